//! Online defragmentation of the database. It runs on request, on a schedule, and after a compaction that has
//! not freed enough pages to end a NOSPACE alarm.

use super::Database;
use oxetcd_storage::Error;
use std::{sync::atomic::Ordering, time::Instant};

impl Database {
    /// Defragments the engine, and blocks until that is done. It logs and updates the metrics itself, because
    /// the client may be gone by then.
    ///
    /// # Errors
    /// When the engine fails; it holds its old files then. If they are damaged, the member stops.
    pub(crate) fn defragment(&self) -> oxetcd_storage::Result<()> {
        let _one = self.defragmenting.lock();
        // The copy is made from a view.
        let _reader = self.long_reader();
        tracing::info!("starting defragment");
        let disk = &self.metrics.disk;
        let began = Instant::now();
        disk.defrag_inflight.set(1);
        // The engine replaces its files by path, so the directory must still be this member's. The buffer
        // commits and syncs before the copy begins; entries are still applied meanwhile.
        let done =
            self.check_files().map_err(Error::from).and_then(|()| self.machine().buffer().defragment());
        self.measure();
        if done.is_ok() {
            self.has_defragmented.store(true, Ordering::Release);
            disk.backend_defrag.observe(began.elapsed().as_secs_f64());
        }
        disk.defrag_inflight.set(0);
        // An I/O error may affect only the copy, and need not stop the member.
        if let Err(error @ Error::Corrupt(_)) = &done {
            self.stop_damaged(error);
        }
        done.inspect(|()| tracing::info!("finished defragment")).inspect_err(|error| {
            // The copy needs about the bytes in use.
            let in_use_bytes = self.size().in_use_bytes;
            let free_bytes = self.free_disk_bytes();
            tracing::warn!(%error, in_use_bytes, free_bytes, "failed to defragment");
        })
    }

    pub(crate) fn is_defragmenting(&self) -> bool {
        self.defragmenting.is_locked()
    }

    /// Whether a defragmentation has finished since the last call.
    pub(crate) fn take_defragmented(&self) -> bool {
        self.has_defragmented.swap(false, Ordering::AcqRel)
    }
}

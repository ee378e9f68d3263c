//! Online defragmentation: on request, and after a compaction that has not freed enough pages to end NOSPACE.

use crate::{shared::Shared, space::quota};
use oxetcd_storage::Error;
use std::{sync::atomic::Ordering, time::Instant};

/// Disk space that an automatic defragmentation leaves to the write-ahead log and to commits.
pub(super) const SPARE_BYTES: u64 = 256 << 20;

/// Defragments the engine, and blocks until that is done. It logs and updates the metrics itself, because the client may
/// be gone by then.
///
/// # Errors
/// When the engine fails; it holds its old files then. If they are damaged, the member stops.
pub(crate) fn run(shared: &Shared) -> oxetcd_storage::Result<()> {
    let _one = shared.defragmenting.lock();
    // The copy is made from a view.
    let _reader = shared.snapshot_readers.clone();
    tracing::info!("starting defragment");
    let (disk, began) = (&shared.metrics().disk, Instant::now());
    disk.defrag_inflight.set(1);
    let done =
        shared.check_files().map_err(Error::from).and_then(|()| shared.machine().buffer().defragment());
    shared.measure();
    if done.is_ok() {
        shared.has_defragmented.store(true, Ordering::Release);
        disk.backend_defrag.observe(began.elapsed().as_secs_f64());
    }
    disk.defrag_inflight.set(0);
    // An I/O error may affect only the copy, and need not stop the member.
    if let Err(error @ Error::Corrupt(_)) = &done {
        shared.check_engine_read(error);
    }
    done.inspect(|()| tracing::info!("finished defragment")).inspect_err(|error| {
        // The copy needs about the bytes in use.
        let (in_use_bytes, free_bytes) = (shared.size().in_use_bytes, shared.free_disk_bytes());
        tracing::warn!(%error, in_use_bytes, free_bytes, "failed to defragment");
    })
}

/// Defragments if the member still has no room in its quota. A compaction that deletes scattered records
/// leaves their pages in use.
pub(crate) fn if_still_full(shared: &Shared) {
    let in_use_bytes = shared.size().in_use_bytes;
    if shared.limits().quota_bytes.is_none_or(|quota_bytes| quota::has_room(in_use_bytes, quota_bytes)) {
        return;
    }
    let needed_bytes = in_use_bytes + SPARE_BYTES;
    if let Some(free_bytes) = shared.free_disk_bytes().filter(|free| *free < needed_bytes) {
        return tracing::warn!(
            free_bytes,
            needed_bytes,
            "still out of quota after a compaction, and the disk is too full for an automatic defragmentation"
        );
    }
    tracing::info!(in_use_bytes, "still out of quota after a compaction");
    // A failure is logged, and the alarm stays.
    let _ = run(shared);
}

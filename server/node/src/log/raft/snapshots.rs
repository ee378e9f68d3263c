//! Raft's snapshots, made on the commit loop's thread. The engine itself is a snapshot's content, so its file is small.

use super::inbox::{Inbox, Input};
use crate::{FatalError, log::Sink};
use bytes::Bytes;
use oxetcd_consensus::{SnapStore, driver::snapshot_record};
use oxetcd_metrics::Metrics;
use oxetcd_storage::{Batch, Durability};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Instant,
};

/// A snapshot is also due after this much log, which bounds the WAL's files and what a start reads. It is about two segments.
const INTERVAL_BYTES: u64 = 128 << 20;

/// Saves snapshots so that the write-ahead log can be truncated, and offers them to raft for lagging members.
pub(crate) struct Snapshotter {
    pub(crate) store: Arc<SnapStore>,
    /// The index of the newest snapshot.
    pub(crate) index: AtomicU64,
    /// Set by the raft loop when a member needs entries that were discarded.
    pub(crate) is_wanted: Arc<AtomicBool>,
    /// Entries between two snapshots (`--snapshot-count`).
    pub(crate) interval: u64,
    /// The bytes appended to the WAL since the last snapshot that was saved here.
    pub(crate) logged_bytes: Arc<AtomicU64>,
    /// Whether the newest snapshot is unreadable or names the wrong members, so that etcd could not start from it.
    pub(crate) is_outdated: AtomicBool,
    /// A volatile engine is rebuilt from the whole log at each start, so no snapshot is saved.
    pub(crate) is_engine_volatile: bool,
    pub(crate) metrics: Arc<Metrics>,
}

impl Snapshotter {
    pub(super) fn run(&self, sink: &dyn Sink, inbox: &Inbox, force: bool) -> Result<(), FatalError> {
        if self.is_wanted.swap(false, Ordering::Relaxed) {
            // Only the metadata: the database is read when the message is sent.
            let mut snapshot = sink.view(false)?.raft_snapshot()?;
            snapshot.data = Some(Bytes::new());
            inbox.send(Input::OfferSnapshot(Box::new(snapshot)));
        }
        let is_log_large = self.logged_bytes.load(Ordering::Relaxed) >= INTERVAL_BYTES;
        let interval =
            if is_log_large || self.is_outdated.load(Ordering::Relaxed) { 1 } else { self.interval };
        let is_due = sink.applied() >= self.index.load(Ordering::Relaxed).saturating_add(interval);
        if (force || is_due) && !self.is_engine_volatile {
            self.save(sink, inbox)?;
        }
        Ok(())
    }

    /// Writes a snapshot file for the engine's current state, and releases the log before it.
    fn save(&self, sink: &dyn Sink, inbox: &Inbox) -> Result<(), FatalError> {
        let view = sink.view(false)?;
        // Entries may be discarded only once the engine has synced them.
        sink.state().buffer().engine().commit(&Batch::new(), Durability::Synced)?;
        let snapshot = view.raft_snapshot()?;
        let record = snapshot_record(&snapshot);
        let index = record.index();
        if index <= self.index.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.logged_bytes.store(0, Ordering::Relaxed);
        let began = Instant::now();
        self.store.save(&snapshot)?;
        self.metrics.disk.snap_save.observe(began.elapsed().as_secs_f64());
        self.is_outdated.store(false, Ordering::Relaxed);
        tracing::info!(index, "saved snapshot");
        self.store.release_databases(index)?;
        self.index.store(index, Ordering::Relaxed);
        inbox.send(Input::SnapshotSaved(record));
        // As in etcd, a small `--snapshot-count` also trims the log in memory more often.
        inbox.send(Input::Applied(index));
        Ok(())
    }
}

//! Takes raft's snapshots, on the commit loop's thread. A snapshot's file is small, because the keys stay in
//! the engine.

use super::{
    PurgeStatus,
    inbox::{Inbox, Input},
};
use crate::{
    FatalError,
    log::{CheckpointTime, Sink, View},
    protocol::snapshots::{SnapshotHost, Snapshots},
};
use bytes::Bytes;
use oxetcd_consensus::{SnapStore, driver::snapshot_record, raftpb::Snapshot};
use oxetcd_datadir::Export;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_metrics::Metrics;
use oxetcd_storage::Buffer;
use parking_lot::Mutex;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Instant,
};

/// A snapshot is also due after this much log, which bounds the WAL's files and what startup reads. It is
/// about two segments.
const INTERVAL_BYTES: u64 = 128 << 20;

/// Saves snapshots so that the write-ahead log can be truncated, and offers them to raft for lagging members.
pub(crate) struct Snapshotter {
    pub(crate) store: Arc<SnapStore>,
    pub(crate) snapshots: Mutex<Snapshots>,
    /// Set by the raft loop when a member needs entries that were discarded.
    pub(crate) is_wanted: Arc<AtomicBool>,
    /// The bytes appended to the WAL since the last snapshot that was saved here.
    pub(crate) logged_bytes: Arc<AtomicU64>,
    pub(crate) metrics: Arc<Metrics>,
    /// The removal of received databases.
    pub(crate) database_purge: PurgeStatus,
}

impl Snapshotter {
    /// Offers raft a snapshot if a member needs one, and saves a snapshot if one is due. An offered snapshot
    /// releases no log, so it needs no sync.
    pub(super) fn run(
        &self,
        sink: &dyn Sink,
        inbox: &Inbox,
        applied: u64,
        when: CheckpointTime,
    ) -> Result<(), FatalError> {
        if self.is_wanted.swap(false, Ordering::Relaxed) {
            // Only the metadata: the database is read when the message is sent.
            let mut snapshot = sink.view()?.raft_snapshot()?;
            snapshot.data = Some(Bytes::new());
            inbox.send(Input::OfferSnapshot(Box::new(snapshot)));
        }
        let is_log_large = CodePath::SnapshotByBytes.taken_if(
            self.logged_bytes.load(Ordering::Relaxed) >= Limit::SnapshotIntervalBytes.cap(INTERVAL_BYTES),
        );
        let mut snapshots = self.snapshots.lock();
        if when == CheckpointTime::Now || snapshots.is_due(applied, is_log_large) {
            snapshots.save(&mut Saving { snapshotter: self, sink, inbox, saved: None })?;
        }
        Ok(())
    }
}

/// The host of one call of [`Snapshots::save`].
struct Saving<'a> {
    snapshotter: &'a Snapshotter,
    sink: &'a dyn Sink,
    inbox: &'a Inbox,
    /// The snapshot, once its file is durable.
    saved: Option<Snapshot>,
}

impl SnapshotHost for Saving<'_> {
    fn buffer(&self) -> Arc<Buffer> {
        self.sink.state().buffer().clone()
    }

    fn view(&self) -> Result<View, FatalError> {
        self.sink.view()
    }

    fn save_file(&mut self, view: &Export) -> Result<(), FatalError> {
        let Snapshotter { store, logged_bytes, metrics, .. } = self.snapshotter;
        let snapshot = view.raft_snapshot()?;
        logged_bytes.store(0, Ordering::Relaxed);
        let began = Instant::now();
        store.save(&snapshot)?;
        self.saved = Some(snapshot);
        metrics.disk.snap_save.observe(began.elapsed().as_secs_f64());
        tracing::info!(index = view.applied().index, "saved snapshot");
        Ok(())
    }

    fn release_log(&mut self) -> Result<(), FatalError> {
        let saved = self.saved.as_ref().expect("a snapshot's file is synced before the log is released");
        let record = snapshot_record(saved);
        let index = record.index();
        // The synced engine has superseded any older database that a leader has sent, so those can go before
        // the WAL has the new record. A database at `index` or later stays: it may await its installation.
        // A volatile engine needs its received database at every startup, but never gets here, because
        // `Snapshots::save` saves nothing for it.
        self.snapshotter.database_purge.record(self.snapshotter.store.release_databases(index));
        // The raft loop syncs the record, and only then releases the log. If that loop has ended, or the
        // process dies first, the log stays whole and the next startup ignores the new file.
        self.inbox.send(Input::SnapshotSaved(record));
        // As in etcd, a small `--snapshot-count` also trims the log in memory more often.
        self.inbox.send(Input::Applied(index));
        Ok(())
    }
}

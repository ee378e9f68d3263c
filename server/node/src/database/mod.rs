//! The member's database: the state machine with its storage engine, the directory that holds the engine's
//! files, their size, and the state of commits, compactions and defragmentations.
//!
//! Only the apply loop applies entries to the state machine, and any thread reads it. The database does not
//! depend on the log, so a holder of it alone can neither propose nor make a read linearizable.

mod damage;
mod defrag;
mod policy;
mod view;

pub(crate) use damage::{is_store_damage, is_unavailable};
pub(crate) use view::OpenView;

use crate::{
    Error,
    bootstrap::{HeldDir, is_small_store},
    tasks::Shutdown,
};
use arc_swap::{ArcSwap, Guard};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_config::Config;
use oxetcd_machine::{Machine, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_storage::Size;
use parking_lot::Mutex;
use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
};
use tokio::sync::watch;

/// The state machine and the files that store it.
pub(crate) struct Database {
    member_id: MemberId,
    /// The directory of the engine's files, or `None` on an external database.
    ///
    /// This field must come before `machine`, because fields are dropped in order. [`Closer`](crate::Closer)
    /// waits until the engine is released, and then reports that all files are closed. That is true only if
    /// the directory was closed first, whichever thread drops the database.
    dir: Option<HeldDir>,
    /// The state machine, which a snapshot from the leader replaces.
    machine: ArcSwap<Machine>,
    policy: watch::Sender<policy::SpacePolicy>,
    /// The engine's last measured size.
    size: Mutex<Size>,
    /// Set by each commit of the engine, and cleared when the commit loop measures the size.
    is_size_stale: Arc<AtomicBool>,
    committing: Stall,
    held_back: Stall,
    /// Whether a snapshot covers the entry with which the current downgrade lowered the cluster version.
    is_downgrade_saved: AtomicBool,
    /// The revision up to which compactions have finished. It is `i64::MIN` until startup has found no
    /// interrupted compaction, or that compaction has finished.
    compacted: watch::Sender<i64>,
    /// Each long reader holds a clone, so the reference count says whether there are any.
    long_readers: Arc<()>,
    /// Held during a defragmentation.
    defragmenting: Mutex<()>,
    /// Set by each defragmentation, and cleared when the index cache is rewritten for it.
    has_defragmented: AtomicBool,
    shutdown: Shutdown,
    metrics: Arc<Metrics>,
}

impl Database {
    pub(crate) fn new(
        member_id: MemberId,
        dir: Option<HeldDir>,
        machine: Machine,
        config: &Config,
        shutdown: Shutdown,
        metrics: Arc<Metrics>,
    ) -> Self {
        let database = Database {
            member_id,
            dir,
            compacted: watch::Sender::new(i64::MIN),
            machine: ArcSwap::from_pointee(machine),
            policy: watch::Sender::default(),
            size: Mutex::default(),
            is_size_stale: Arc::default(),
            committing: Stall::default(),
            held_back: Stall::default(),
            is_downgrade_saved: AtomicBool::default(),
            long_readers: Arc::default(),
            defragmenting: Mutex::default(),
            has_defragmented: AtomicBool::default(),
            shutdown,
            metrics,
        };
        database.set_policy(config);
        database.meter(&database.machine());
        database.measure();
        database
    }

    /// The current state machine. A snapshot from the leader replaces it, so load it once for each operation,
    /// and do not hold it across an await.
    pub(crate) fn machine(&self) -> Guard<Arc<Machine>> {
        self.machine.load()
    }

    /// The current state machine, for an operation that takes long or moves to another thread.
    pub(crate) fn owned_machine(&self) -> Arc<Machine> {
        self.machine.load_full()
    }

    /// Replaces the state machine by that of a snapshot, and returns the old one. Only the apply loop calls
    /// this, between two batches, so no entry is applied to the old one afterwards.
    pub(crate) fn replace_machine(&self, machine: Machine) -> Arc<Machine> {
        self.meter(&machine);
        let machine = Arc::new(machine);
        // The new v2 tree is locked before the swap, so that no watch starts or ends on it before it has the
        // old tree's watchers.
        let mut tree = machine.v2().lock();
        let old = self.machine.swap(machine.clone());
        tree.adopt_watchers(&mut old.v2().lock());
        old
    }

    /// Times the commits of `machine`, and notes that they change its size.
    fn meter(&self, machine: &Machine) {
        let metrics = self.metrics.clone();
        let is_size_stale = self.is_size_stale.clone();
        machine.buffer().observe_commits(move |took| {
            is_size_stale.store(true, Ordering::Release);
            metrics.backend_committed(took);
        });
    }

    /// Whether the engine has its own copy of the records, which could differ from a peer's.
    pub(crate) fn has_own_records(&self) -> bool {
        self.machine.load().buffer().engine().remote().is_none()
    }

    /// The directory of the engine's files, or `None` on an external database.
    pub(crate) fn dir(&self) -> Option<&Path> {
        self.dir.as_ref().map(HeldDir::path)
    }

    /// Fails if the data directory was replaced under the running member.
    pub(crate) fn check_files(&self) -> std::io::Result<()> {
        self.dir.as_ref().map_or(Ok(()), HeldDir::check)
    }

    /// The free space in the data directory, or `None` on an external database.
    pub(crate) fn free_disk_bytes(&self) -> Option<u64> {
        oxetcd_fs::free_bytes(self.dir()?)
    }

    /// The engine's size as of its last commit.
    pub(crate) fn size(&self) -> Size {
        *self.size.lock()
    }

    /// Measures the engine's size again.
    pub(crate) fn measure(&self) {
        match self.machine.load().buffer().size() {
            Ok(size) => *self.size.lock() = size,
            Err(error) => self.shutdown.fail(error),
        }
    }

    /// Measures the size of `machine`'s engine if a commit has changed it. A remote engine is always
    /// measured, because it shrinks later, when the leader deletes the records.
    pub(crate) fn measure_if_stale(&self, machine: &Machine) -> oxetcd_storage::Result<()> {
        let buffer = machine.buffer();
        if self.is_size_stale.swap(false, Ordering::AcqRel) || buffer.engine().remote().is_some() {
            *self.size.lock() = buffer.size()?;
        }
        Ok(())
    }

    /// Whether the store is so small that reading all of it costs little.
    pub(crate) fn has_small_store(&self) -> bool {
        is_small_store(self.size())
    }

    /// Times the commit loop's current commit.
    pub(crate) fn committing(&self) -> &Stall {
        &self.committing
    }

    /// Times the apply loop's wait for room in the write buffer.
    pub(crate) fn held_back(&self) -> &Stall {
        &self.held_back
    }

    /// Whether a snapshot covers the entry with which the current downgrade lowered the cluster version.
    pub(crate) fn is_downgrade_saved(&self) -> bool {
        self.is_downgrade_saved.load(Ordering::Acquire)
    }

    pub(crate) fn set_downgrade_saved(&self, is_saved: bool) {
        self.is_downgrade_saved.store(is_saved, Ordering::Release);
    }

    /// Records that the compactions up to `revision` have finished, and wakes the clients that wait for them.
    /// The revision never falls: a compaction of a replaced state machine may report after a newer snapshot.
    pub(crate) fn note_compacted(&self, revision: i64) {
        self.compacted.send_if_modified(|done| std::mem::replace(done, revision.max(*done)) < revision);
    }

    /// Resolves when a compaction up to `revision` has durably deleted its records on this member.
    pub(crate) fn compaction_finished(&self, revision: i64) -> BoxFuture<'static, Result<(), Error>> {
        let mut compacted = self.compacted.subscribe();
        async move {
            let done = compacted.wait_for(|done| *done >= revision).await;
            done.map(drop).map_err(|_| Error::Stopped)
        }
        .boxed()
    }

    /// Registers a long reader of the engine until the result is dropped: a snapshot, a hash of all tables, a
    /// defragmentation, or the check after a start from the index cache. The engine cannot reuse the pages
    /// that such a reader sees, so a compaction needs more disk space meanwhile.
    pub(crate) fn long_reader(&self) -> Arc<()> {
        self.long_readers.clone()
    }

    pub(crate) fn has_long_readers(&self) -> bool {
        Arc::strong_count(&self.long_readers) > 1
    }
}

// Lets a monitor see for how long another thread has been in a call that can hang.

/// Holds 0 outside the call, and otherwise 1 more than the number of checks that have seen the call. Checks
/// are counted instead of time, so that a process that was frozen does not blame its disk.
#[derive(Debug, Default)]
pub(crate) struct Stall(AtomicU32);

impl Stall {
    /// Makes the call. Only one thread may use this.
    pub(crate) fn during<T>(&self, call: impl FnOnce() -> T) -> T {
        self.0.store(1, Ordering::Relaxed);
        let outcome = call();
        self.0.store(0, Ordering::Relaxed);
        outcome
    }

    /// Counts a check, and returns how many earlier ones have seen the same call.
    pub(crate) fn check(&self) -> u32 {
        let count = |seen: u32| (seen > 0).then(|| seen.saturating_add(1));
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, count).map_or(0, |seen| seen - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_checks_within_one_call_add_up() {
        let stall = Stall::default();
        for _ in 0..2 {
            assert_eq!(stall.during(|| [(); 3].map(|()| stall.check())), [0, 1, 2]);
            assert_eq!([(); 2].map(|()| stall.check()), [0, 0]);
        }
    }
}

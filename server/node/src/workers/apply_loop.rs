//! The apply loop: the one thread that changes the state machine.
//!
//! It receives committed entries and snapshots in log order. It applies entries in batches, each of which
//! reaches the engine atomically with its applied index. The changes go to the write buffer, and the commit
//! loop stores them later. [`apply`] decides the order in which their effects become visible.
//!
//! Any error stops the member. Skipping an entry would make its data differ from its peers', whereas a
//! restart applies the entry again from the log.

use super::{
    CommitLoop, CompactLoop,
    alarm_log::AlarmLog,
    apply_meter::{self, ApplyMeter},
};
use crate::{
    FatalError,
    authn::Logins,
    clock::Clock,
    cluster_view::ClusterView,
    database::{Database, is_unavailable},
    extra::{self, Extra},
    log::{Committed, DecidedChange, Entry, Payload, Snapshot},
    log_client::LogClient,
    protocol::apply::{self, ApplyHost, BatchObserver},
    sharing::Sharing,
    tasks::{Shutdown, Tasks},
};
use bytes::Bytes;
use crossbeam_channel::Receiver;
use oxetcd_auth::AuthStore;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_machine::{AuthChange, Effects, Failure, Kind, Machine, Outcome, meta::Applied};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_storage::Durability;
use oxetcd_watch::Hub;
use std::{
    io,
    mem::DropGuard,
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

/// The most entries per batch. The commit loop has to wait while a batch is open.
const BATCH_LIMIT: usize = 512;
/// A batch also ends once it has put this many bytes. The size of its entries is no measure of that, because
/// a put with `ignore_value` writes the stored value again.
const BATCH_BYTES: u64 = 4 << 20;
/// A batch also ends after an entry that took this long, so that a response waits for at most one slow entry
/// after its own.
const BATCH_ENTRY_TIME: Duration = Duration::from_millis(1);
/// The log is notified after this many applied entries, so that it can free them.
const NOTIFY_AFTER: u64 = 256;

/// Replaces the member's state machine by that of a snapshot. Returns a compaction that was in progress in
/// it.
pub(crate) type Install =
    Box<dyn FnMut(&Database, &ClusterView, &Snapshot) -> Result<Option<Compaction>, FatalError> + Send>;

/// The state of the apply loop's thread.
pub(crate) struct ApplyLoop {
    pub(crate) database: Arc<Database>,
    pub(crate) log: Arc<LogClient>,
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) logins: Arc<Logins>,
    pub(crate) sharing: Arc<Sharing>,
    pub(crate) extras: Arc<[Arc<dyn Extra>]>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clock: Clock,
    /// The size of the write buffer above which applying waits for the engine.
    pub(crate) write_buffer_bytes: usize,
    /// The log's output. `None` ends the loop.
    pub(crate) committed: Receiver<Option<Committed>>,
    pub(crate) commits: CommitLoop,
    pub(crate) compactions: CompactLoop,
    /// `None` for a log that delivers no snapshots.
    pub(crate) install: Option<Install>,
    pub(crate) hub: Arc<Hub>,
    /// The applied index that the log was last told.
    pub(crate) notified: u64,
}

impl ApplyLoop {
    /// Starts the thread, which runs until the log closes its sink, or until the member fails.
    pub(crate) fn start(self, tasks: &Tasks) -> io::Result<JoinHandle<()>> {
        // However the thread ends, even by a panic, readers that wait for an index must fail instead of
        // hanging.
        let closing = DropGuard::new(self.log.clone(), |log| log.applied_waits().close());
        let shutdown = tasks.shutdown().clone();
        tasks.essential_thread("apply", move || {
            let _closing = closing;
            self.run(&shutdown);
        })
    }

    fn run(mut self, shutdown: &Shutdown) {
        let mut alarms = AlarmLog::default();
        alarms.update(self.database.machine().alarms());
        // The log sends `None` behind its last entries, so a clean shutdown applies all that it has
        // delivered.
        while let Ok(Some(committed)) = self.committed.recv() {
            let done = match committed {
                Committed::Entries(entries) => self.apply(entries),
                Committed::Snapshot(snapshot) => {
                    let running = self.metrics.server.snapshot_apply_in_progress.clone();
                    running.set(1);
                    let restored = self.restore(&snapshot);
                    running.set(0);
                    restored
                }
            };
            if let Err(error) = done {
                // A remote engine, which keeps its records in an external database, retries through an
                // outage. It gives up only when the member stops, and has reported its own failure.
                if !matches!(&error, FatalError::Machine(Failure::Store(error)) if is_unavailable(error)) {
                    shutdown.fail(error);
                }
                break;
            }
            alarms.update(self.database.machine().alarms());
        }
    }

    /// Applies all of `entries`, in as many batches as the limits require.
    fn apply(&mut self, entries: Vec<Entry>) -> Result<(), FatalError> {
        // The sink records the commit index before it queues the entries. A removed member waits until it has
        // applied that index, and would stop too early if the index lagged.
        assert!(
            entries.last().is_none_or(|entry| entry.index <= self.log.progress().committed),
            "an entry is recorded as committed before it is applied"
        );
        let bytes = Entry::total_bytes(&entries);
        let mut entries = entries.into_iter();
        let batch_limit = Limit::BatchEntries.cap(BATCH_LIMIT);
        CodePath::SeveralBatches.taken_if(entries.len() > batch_limit);
        while entries.len() > 0 {
            self.prefetch(&entries.as_slice()[..entries.len().min(batch_limit)])?;
            let mut prefetched = entries.by_ref().take(batch_limit);
            while prefetched.len() > 0 {
                self.apply_batch(&mut prefetched)?;
                self.throttle()?;
            }
        }
        self.log.note_applied_bytes(bytes);
        Ok(())
    }

    /// Lets a remote engine fetch the records that `entries` will read, before a batch blocks the commit
    /// loop.
    fn prefetch(&self, entries: &[Entry]) -> Result<(), FatalError> {
        let requests = entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Data(data) => Some(data.clone()),
            Payload::Change(_) => None,
        });
        Ok(self.database.machine().prefetch(requests, &|id| self.log.waiters().has(id))?)
    }

    /// Replaces this member's state by a snapshot from the leader.
    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), FatalError> {
        // The received file of a skipped snapshot stays until a later local snapshot or a startup removes it.
        if !apply::needs_snapshot(self, snapshot.index) {
            return Ok(());
        }
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("applyBeforeOpenSnapshot");
        let applied = self.applied();
        let install = self.install.as_mut().ok_or(FatalError::LogGap { applied, next: snapshot.index })?;
        for extra in self.extras.iter() {
            extra.before_snapshot();
        }
        let compaction = install(&self.database, &self.cluster, snapshot)?;
        tracing::info!("applySnapshot: opened snapshot backend");
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("applyAfterOpenSnapshot");
        let machine = self.database.owned_machine();
        self.sharing.restored();
        self.database.measure();
        self.database.verify_in_background();
        // The old state's compactions are abandoned, so the clients that wait for them are released here. If
        // the snapshot has an unfinished compaction, the compaction loop releases them when it has finished.
        if compaction.is_none() {
            self.database.note_compacted(machine.store().compacted());
        }
        // The snapshot may include membership changes, which this member has not seen as entries. The cached
        // role changes first, so that a client that has seen a promotion is not refused as by a learner.
        self.cluster.update_role();
        apply::publish_snapshot(self, &machine, compaction)?;
        let applied = self.applied();
        tracing::info!(index = applied, revision = machine.store().revision(), "restored snapshot");
        self.cluster.sync_peers();
        self.cluster.check_membership();
        tracing::info!("incoming-leader-snapshot-index" = snapshot.index, "applied snapshot");
        self.notified = applied;
        self.log.backend().applied(applied);
        Ok(())
    }

    /// Applies one batch from the front of `entries`.
    fn apply_batch(&mut self, entries: &mut impl ExactSizeIterator<Item = Entry>) -> Result<(), FatalError> {
        let machine = self.database.machine();
        apply::batch(self, &machine, entries, || Observer {
            cluster: &self.cluster,
            sharing: &self.sharing,
            machine: &machine,
            extras: self.extras.iter().filter_map(|extra| extra.observe(&machine)).collect(),
            meter: ApplyMeter::new(&self.metrics, machine.store(), self.log.limits().warn_apply),
            full_at: machine.store().put_bytes() + Limit::BatchBytes.cap(BATCH_BYTES),
            has_changed_members: false,
        })?;
        self.notify_log(self.applied());
        Ok(())
    }

    /// Lets the log free the memory of applied entries. They need not be durable in the engine: the log's
    /// files keep them until a snapshot, which syncs the engine first.
    fn notify_log(&mut self, applied: u64) {
        if applied >= self.notified + Limit::NotifyEntries.cap(NOTIFY_AFTER) {
            self.notified = applied;
            self.log.backend().applied(applied);
        }
    }

    /// Wakes the commit loop when the write buffer holds a full commit. If the buffer has outgrown its memory
    /// limit, commits it on this thread, which delays all writes until the engine has caught up. It runs
    /// between batches, because a commit fails on a thread that has an open step.
    fn throttle(&self) -> Result<(), FatalError> {
        let machine = self.database.machine();
        let pending = machine.buffer().pending();
        self.commits.wake_if_full(pending.ops);
        if pending.bytes > self.write_buffer_bytes {
            CodePath::ApplyThrottled.taken();
            self.metrics.queues.apply_held_back.inc();
            self.database.held_back().during(|| machine.buffer().commit(Durability::Synced))?;
        }
        Ok(())
    }
}

impl ApplyHost for ApplyLoop {
    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn hub(&self) -> &Hub {
        &self.hub
    }

    fn applied(&self) -> u64 {
        self.log.applied()
    }

    fn set_applied(&self, index: u64) {
        self.log.set_applied(index);
    }

    fn release_reads(&self, index: u64) {
        self.log.applied_waits().reached(index);
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.log.waiters().has(id)
    }

    fn compact(&self, machine: &Arc<Machine>, compaction: Compaction) {
        self.compactions.run(machine, compaction);
    }

    fn update_logins(&self, change: Option<AuthChange>, auth: &AuthStore) {
        let is_login = matches!(change, Some(AuthChange::Login { .. }));
        match change {
            Some(change) => self.logins.applied(change, auth.revision(), self.now_ms()),
            None => self.logins.replaced(auth.revision()),
        }
        if !is_login {
            self.logins.subscribers().notify(auth);
        }
    }

    // `check_membership` only reports a member list that disagrees with raft's configuration. It changes no
    // outcome.
    fn respond_to_changes(&self, outcomes: Vec<(u64, Outcome)>) {
        self.cluster.check_membership();
        for (id, outcome) in outcomes {
            self.log.waiters().answer(id, outcome);
        }
    }

    fn respond(&self, outcomes: Vec<(u64, Kind, Outcome)>) {
        let now = Instant::now();
        for (id, kind, outcome) in outcomes {
            if let Some(since) = self.log.waiters().answer(id, outcome) {
                let took = now.saturating_duration_since(since);
                self.metrics.server.requested(apply_meter::op(kind), true, took);
            }
        }
    }
}

/// Measures one batch, shows it to the extras, and ends it when it has grown large or slow.
struct Observer<'a> {
    cluster: &'a ClusterView,
    sharing: &'a Sharing,
    machine: &'a Machine,
    extras: Vec<Box<dyn extra::Observer + 'a>>,
    meter: ApplyMeter<'a>,
    /// The store's count of put bytes at which the batch ends.
    full_at: u64,
    has_changed_members: bool,
}

impl BatchObserver for Observer<'_> {
    fn entry(&mut self, at: Applied, data: &Bytes, id: u64, outcome: &Outcome, effects: &Effects) {
        for extra in &mut self.extras {
            extra.entry(at, data, id, outcome, effects);
        }
        self.sharing.applied(effects);
        self.meter.note(data, outcome, effects);
    }

    fn change(&mut self, at: Applied, change: &DecidedChange) {
        for extra in &mut self.extras {
            extra.change(at, change);
        }
        self.has_changed_members = true;
    }

    fn is_full(&self) -> bool {
        self.machine.store().put_bytes() >= self.full_at || self.meter.took > BATCH_ENTRY_TIME
    }

    fn finish(self) {
        // The role is cached. It is updated before the batch is published, so that a client that has seen
        // this member's promotion is not refused by it as by a learner.
        if self.has_changed_members {
            self.cluster.update_role();
        }
        for extra in self.extras {
            extra.finish();
        }
    }
}

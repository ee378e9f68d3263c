//! The apply loop: the one thread that changes the state machine.
//!
//! It takes committed entries in turns (see [`Turn`]), then notifies readers by the applied index,
//! watchers by events, proposers by responses - in this order, so that a client that has a response also sees its
//! effect.

use super::{CommitLoop, CompactLoop, apply_meter::ApplyMeter};
use crate::{
    FatalError,
    log::{Committed, DecidedChange, Entry, Payload, Snapshot},
    shared::{Shared, damage::is_unavailable},
};
use crossbeam_channel::Receiver;
use oxetcd_api::EventBatch;
use oxetcd_archive::Batch;
use oxetcd_machine::{ApplyError, Effects, Failure, Machine, Outcome, Response, Turn, meta::Applied};
use oxetcd_metrics::Op;
use oxetcd_mvcc::Compaction;
use oxetcd_storage::Durability;
use oxetcd_watch::Hub;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

/// The most entries per turn. A turn blocks the commit loop.
const TURN_LIMIT: usize = 512;
/// A turn also ends once it has put this many bytes. The size of its entries is no measure of that, because a
/// put with `ignore_value` writes the stored value again.
const TURN_BYTES: u64 = 4 << 20;
/// A turn also ends after an entry that took this long, so that a response waits for at most one slow entry
/// after its own.
const TURN_ENTRY_TIME: Duration = Duration::from_millis(1);
/// The cap on the write buffer with a remote engine, which has a backlog of its own. Beyond it, applying
/// waits.
const REMOTE_PENDING_LIMIT_BYTES: usize = 64 << 20;
/// The log is notified after this many applied entries, so that it can free them.
const NOTIFY_AFTER: u64 = 256;

/// Replaces the member's state machine by that of a snapshot. Returns a compaction that was in progress in it.
pub(crate) type Install = Box<dyn FnMut(&Shared, &Snapshot) -> Result<Option<Compaction>, FatalError> + Send>;

/// The apply loop; see the module's header.
pub(crate) struct ApplyLoop {
    pub(crate) shared: Arc<Shared>,
    pub(crate) committed: Receiver<Option<Committed>>,
    pub(crate) commits: CommitLoop,
    pub(crate) compactions: CompactLoop,
    pub(crate) install: Install,
    pub(crate) hub: Arc<Hub>,
    pub(crate) notified: u64,
}

impl ApplyLoop {
    /// Runs until the log closes its sink, or until the member fails.
    pub(crate) fn run(mut self) {
        let shared = self.shared.clone();
        let _closing = shared.applied_waits.close_on_drop();
        let _guard = shared.shutdown.fail_on_panic();
        while let Ok(Some(committed)) = self.committed.recv() {
            let done = match committed {
                Committed::Entries(entries) => self.apply(entries),
                Committed::Snapshot(snapshot) => {
                    let running = self.shared.metrics.server.snapshot_apply_in_progress.clone();
                    running.set(1);
                    let restored = self.restore(&snapshot);
                    running.set(0);
                    restored
                }
            };
            if let Err(error) = done {
                // A remote engine gives up only when the member stops, and has reported its own failure.
                if !matches!(&error, FatalError::Machine(Failure::Store(error)) if is_unavailable(error)) {
                    self.shared.shutdown.fail(error);
                }
                break;
            }
        }
    }

    fn apply(&mut self, entries: Vec<Entry>) -> Result<(), FatalError> {
        let (bytes, mut entries) = (Entry::total_bytes(&entries), entries.into_iter());
        while entries.len() > 0 {
            self.prefetch(&entries.as_slice()[..entries.len().min(TURN_LIMIT)])?;
            let mut prefetched = entries.by_ref().take(TURN_LIMIT);
            while prefetched.len() > 0 {
                self.turn(&mut prefetched)?;
                self.throttle()?;
            }
        }
        self.shared.position.unapplied_bytes.fetch_sub(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn prefetch(&self, entries: &[Entry]) -> Result<(), FatalError> {
        let requests = entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Data(data) => Some(data.clone()),
            Payload::Change(_) => None,
        });
        Ok(self.shared.machine().prefetch(requests, &|id| self.shared.waiters.has(id))?)
    }

    /// Replaces this member's state by a snapshot from the leader.
    fn restore(&mut self, snapshot: &Snapshot) -> Result<(), FatalError> {
        let shared = &self.shared;
        if shared.position.applied.load(Ordering::Relaxed) >= snapshot.index {
            return Ok(());
        }
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("applyBeforeOpenSnapshot");
        shared.archiver.iter().for_each(|(archiver, _)| archiver.skip());
        let compaction = (self.install)(shared, snapshot)?;
        tracing::info!("applySnapshot: opened snapshot backend");
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("applyAfterOpenSnapshot");
        let machine = shared.machine.load_full();
        let applied = machine.applied()?.index;
        shared.measure();
        let compacted = machine.store().compacted();
        if let Some(compaction) = compaction {
            self.compactions.run(&machine, compaction);
        }
        shared.compacted.send_if_modified(|done| std::mem::replace(done, compacted.max(*done)) < compacted);
        // Publishes the auth revision before reads are released, because they pair their tokens with it.
        shared.logins.replaced(machine.auth().revision());
        shared.position.applied.store(applied, Ordering::Release);
        shared.applied_waits.reached(applied);
        // Watchers catch up from the new store's history, unless it is compacted.
        self.hub.reset();
        tracing::info!(index = applied, revision = machine.store().revision(), "restored snapshot");
        shared.update_role();
        shared.sync_peers();
        shared.check_membership();
        tracing::info!("incoming-leader-snapshot-index" = snapshot.index, "applied snapshot");
        self.notified = applied;
        self.shared.log.applied(applied);
        Ok(())
    }

    /// Applies some of `entries`.
    fn turn(&mut self, entries: &mut impl ExactSizeIterator<Item = Entry>) -> Result<(), FatalError> {
        let shared = self.shared.clone();
        let done = shared.position.applied.load(Ordering::Relaxed);
        let mut answers: Vec<(u64, Op, Outcome)> = Vec::with_capacity(entries.len());
        let (mut changed, mut events) = (Vec::new(), Vec::new());
        let mut last = done;
        let machine = shared.machine.load();
        let mut turn = machine.begin(shared.clock.now_ms());
        let mut archived = shared.archiver.as_ref().map(|(archiver, _)| archiver.batch(&machine));
        let mut meter = ApplyMeter::new(&shared.metrics, machine.store(), shared.limits.warn_apply);
        let full_at = machine.store().put_bytes() + TURN_BYTES;
        for entry in entries {
            let at = Applied { index: entry.index, term: entry.term };
            // After a restart, entries that the engine already has are delivered again.
            if at.index <= done {
                continue;
            }
            last = at.index;
            let data = match entry.payload {
                Payload::Data(data) => data,
                Payload::Change(decided) => {
                    changed.push(self.change_members(&machine, &mut turn, archived.as_mut(), at, *decided));
                    continue;
                }
            };
            #[cfg(feature = "failpoints")]
            oxetcd_failpoints::hit("beforeApplyOneEntryNormal");
            let awaited = |id| shared.waiters.has(id);
            let applied = turn.apply(at, data.clone(), &awaited);
            let (id, outcome, effects) = applied?;
            if let Some(batch) = &mut archived {
                batch.entry(at, &data, id, &outcome, &effects);
            }
            let op = meter.note(&data, &outcome, &effects);
            self.apply_effects(&machine, effects, &mut events);
            if id != 0 {
                answers.push((id, op, outcome));
            }
            if machine.store().put_bytes() >= full_at || meter.took > TURN_ENTRY_TIME {
                break;
            }
        }
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("commitBeforePreCommitHook");
        drop(turn);
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("commitAfterPreCommitHook");
        drop(meter);
        if let Some(batch) = archived {
            batch.finish();
        }
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("beforeWritebackBuf");
        shared.position.applied.store(last, Ordering::Release);
        #[cfg(feature = "failpoints")]
        oxetcd_failpoints::hit("afterWritebackBuf");
        self.announce(last, changed, events);
        self.respond(answers);
        self.notify_log(last);
        Ok(())
    }

    /// Applies a membership change. Returns its proposal's id and outcome.
    fn change_members(
        &self,
        machine: &Machine,
        turn: &mut Turn<'_>,
        archived: Option<&mut Batch<'_>>,
        at: Applied,
        DecidedChange { id, verdict, conf_state }: DecidedChange,
    ) -> (u64, Outcome) {
        let refusal = verdict.as_ref().err().copied();
        if let Some(batch) = archived {
            batch.conf_change(at, verdict.as_ref().ok(), &conf_state);
        }
        turn.apply_conf_change(at, verdict.ok(), conf_state);
        let outcome = match refusal {
            Some(refusal) => Err(ApplyError::Member(refusal)),
            None => Ok(Response::Members(machine.members().list())),
        };
        self.shared.update_role();
        (id, outcome)
    }

    /// Notifies the proposers of membership changes, then readers and watchers.
    fn announce(&self, last: u64, changed: Vec<(u64, Outcome)>, events: Vec<EventBatch>) {
        let shared = &self.shared;
        if !changed.is_empty() {
            shared.check_membership();
        }
        // Answers the proposers before the applied index is announced: at that point a removed member fails
        // every pending proposal.
        for (id, outcome) in changed {
            shared.waiters.answer(id, outcome);
        }
        shared.applied_waits.reached(last);
        if !events.is_empty() {
            self.hub.publish(events);
        }
    }

    fn respond(&self, answers: Vec<(u64, Op, Outcome)>) {
        let now = Instant::now();
        for (id, op, outcome) in answers {
            if let Some(since) = self.shared.waiters.answer(id, outcome) {
                self.shared.metrics.server.requested(op, true, now.saturating_duration_since(since));
            }
        }
    }

    fn apply_effects(&self, machine: &Arc<Machine>, effects: Effects, events: &mut Vec<EventBatch>) {
        events.extend(effects.events);
        if let Some(compaction) = effects.compaction {
            self.compactions.run(machine, compaction);
        }
        if let Some(change) = effects.auth {
            let revision = machine.auth().revision();
            self.shared.logins.applied(change, revision, self.shared.clock.now_ms());
        }
    }

    fn notify_log(&mut self, applied: u64) {
        if applied >= self.notified + NOTIFY_AFTER {
            self.notified = applied;
            self.shared.log.applied(applied);
        }
    }

    /// Wakes the commit loop when the batch is full, and waits for it when the engine cannot keep up at all.
    fn throttle(&self) -> Result<(), FatalError> {
        let machine = self.shared.machine.load();
        let pending = machine.buffer().pending();
        self.commits.look(pending.ops);
        let is_remote = machine.buffer().engine().remote().is_some();
        let limit_bytes = self.shared.admission.memory.write_buffer_bytes();
        if pending.bytes > if is_remote { limit_bytes.min(REMOTE_PENDING_LIMIT_BYTES) } else { limit_bytes } {
            self.shared.metrics.queues.apply_held_back.inc();
            machine.buffer().commit(Durability::Synced)?;
        }
        Ok(())
    }
}

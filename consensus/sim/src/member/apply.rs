//! Connects a member to its machine: forwards requests, and applies entries and snapshots.
//!
//! An entry's payload begins with the id of its proposal, which the machine does not see.

use super::{Committed, EARLY_WITHDRAWALS, Env, PendingRequest, Process, TIMEOUT_MS};
use crate::counts::Seen;
use crate::machine::{Call, Check, Command, Context, Machine};
use crate::plan::TICK_MS;
use bytes::{Buf, Bytes};
use oxetcd_consensus::driver::snapshot_record;
use oxetcd_consensus::raftpb::{ConfChange, Entry, Snapshot, SnapshotMetadata};
use oxetcd_consensus::replica::{Host, Input};

impl Process {
    /// Calls the machine, and forwards the requests that it makes.
    pub(crate) fn call(
        &mut self,
        env: &mut Env<'_>,
        what: impl FnOnce(&mut dyn Machine, &mut Context<'_>) -> Check,
    ) -> Check {
        let mut context = Context {
            random: env.random,
            clock_ms: env.clock,
            true_ms: env.now,
            drift_percent: env.plan.drift,
            election_ms: env.plan.election_ticks as u64 * TICK_MS,
            leads_in: self.leads_in,
            last_id: env.last_id,
            calls: Vec::new(),
        };
        what(&mut *self.machine, &mut context)?;
        for call in context.calls {
            let (Call::Propose { id, .. } | Call::Read(id)) = call;
            self.wait_for(id, env);
            match call {
                Call::Propose { data, term, .. } => {
                    let data = [&id.to_be_bytes()[..], &data].concat().into();
                    self.host.mark_unsent(id);
                    self.inbox.push_back(Input::Propose { id, data, term });
                }
                Call::Read(_) if self.local_reads => self.reads.push((id, 0)),
                Call::Read(_) => self.inbox.push_back(Input::Read(id)),
            }
        }
        Ok(())
    }

    /// Proposes an empty command of the simulator's own.
    pub(crate) fn propose_empty(&mut self, env: &mut Env<'_>) -> Check {
        self.call(env, |_, context| {
            context.propose("");
            Ok(())
        })
    }

    /// Begins a linearizable read of the simulator's own.
    pub(crate) fn begin_read(&mut self, env: &mut Env<'_>) -> Check {
        self.call(env, |_, context| {
            context.read();
            Ok(())
        })
    }

    /// Proposes a membership change, under a new request id.
    pub(crate) fn propose_change(&mut self, change: ConfChange, env: &mut Env<'_>) {
        *env.last_id += 1;
        self.wait_for(*env.last_id, env);
        self.inbox.push_back(Input::ConfChange(ConfChange { id: Some(*env.last_id), ..change }));
    }

    /// Registers a request, with the newest write that its result has to reflect.
    fn wait_for(&mut self, id: u64, env: &Env<'_>) {
        self.host.waiting.insert(
            id,
            PendingRequest { floor: env.oracle.newest_seen_write, began: env.now, is_unsent: false.into() },
        );
    }

    /// Ends the requests that have timed out. The client of an unsent proposal is told to repeat it, so it
    /// must never be applied.
    fn expire(&mut self, env: &mut Env<'_>) -> Check {
        let mut withdrawn = Vec::new();
        self.host.waiting.retain(|&id, waiting| {
            let is_late = env.now >= waiting.began + TIMEOUT_MS;
            let withdraws_early = !env.healed && id.is_multiple_of(EARLY_WITHDRAWALS);
            if waiting.is_unsent.get() && (is_late || withdraws_early) {
                withdrawn.push(id);
                return false;
            }
            !is_late
        });
        Ok(withdrawn.into_iter().try_for_each(|id| env.oracle.fails(id))?)
    }

    /// Does the work of the server's background threads: timeouts, the machine's timers and snapshots.
    pub(crate) fn tick(&mut self, env: &mut Env<'_>) -> Check {
        self.expire(env)?;
        if !env.healed {
            self.call(env, |machine, context| machine.tick(context))?;
        }
        if self.host.applied < env.plan.initial_members {
            return Ok(());
        }
        if std::mem::take(&mut self.snapshot_wanted) {
            let snapshot = self.snapshot(self.machine.snapshot()?, env);
            self.inbox.push_back(Input::OfferSnapshot(Box::new(snapshot)));
        }
        if self.host.applied >= self.snapshot_index + env.plan.snapshot_entries {
            env.oracle.counts.see(Seen::SnapshotMade);
            let data = self.machine.checkpoint()?;
            let snapshot = self.snapshot(data, env);
            self.snaps.save(&snapshot)?;
            self.snapshot_index = self.host.applied;
            self.inbox.extend([
                Input::SnapshotSaved(snapshot_record(&snapshot)),
                Input::Applied(self.host.applied),
            ]);
        }
        Ok(())
    }

    fn snapshot(&self, data: Bytes, env: &Env<'_>) -> Snapshot {
        let index = self.host.applied;
        let conf_state = env.oracle.members_at(index).map(|(members, _)| members);
        let metadata =
            SnapshotMetadata { conf_state, index: Some(index), term: Some(env.oracle.term_at(index)) };
        Snapshot { data: Some(data), metadata: Some(metadata) }
    }

    /// Applies up to `most` committed items.
    pub(crate) fn apply(&mut self, most: usize, env: &mut Env<'_>) -> Check {
        for _ in 0..most {
            match self.queue.pop_front() {
                None => break,
                Some(Committed::Entry(entry)) => self.apply_entry(entry, env)?,
                Some(Committed::Change(entry, change, members)) => {
                    self.check_order(&entry)?;
                    self.machine.change_members(&entry, change.as_ref(), &members)?;
                    self.reach((entry.index(), entry.term()), None, env)?;
                }
                Some(Committed::Snapshot(snapshot)) => {
                    env.oracle.counts.see(Seen::SnapshotReceived);
                    let record = snapshot_record(&snapshot);
                    self.machine.restore(snapshot.data.unwrap_or_default())?;
                    self.snapshot_index = record.index();
                    self.reach((record.index(), record.term()), None, env)?;
                }
            }
        }
        Ok(())
    }

    fn apply_entry(&mut self, entry: Entry, env: &mut Env<'_>) -> Check {
        self.check_order(&entry)?;
        let index = entry.index();
        let term = entry.term();
        let mut data = entry.data.unwrap_or_default();
        let proposal = data.try_get_u64().ok();
        let waiting = proposal.and_then(|id| self.host.waiting.remove(&id));
        let awaited = proposal.filter(|_| waiting.is_some());
        self.call(env, |machine, context| machine.apply(Command { index, term, data, awaited }, context))?;
        self.reach((index, term), proposal, env)?;
        if let Some(waiting) = waiting {
            env.oracle.write_ends(index, waiting.floor)?;
            self.count_if_learner(Seen::LearnerWrite, env);
        }
        Ok(())
    }

    fn check_order(&self, entry: &Entry) -> Check {
        if entry.index() != self.host.applied + 1 {
            return Err(format!("entry {} is applied after {}", entry.index(), self.host.applied).into());
        }
        Ok(())
    }

    /// Records that the machine has reached an index and term, and lets the oracle compare its state with
    /// that of the other members.
    pub(super) fn reach(&mut self, at: (u64, u64), proposal: Option<u64>, env: &mut Env<'_>) -> Check {
        self.host.applied = at.0;
        if env.oracle.is_removed_at(self.replica.node().id(), at.0) {
            self.host.removed_since.get_or_insert(env.now);
        }
        Ok(env.oracle.applies(self.replica.node(), at, self.machine.digest()?, proposal)?)
    }

    /// Counts a call that was served as the server's `--replica` serves it.
    fn count_if_learner(&self, call: Seen, env: &mut Env<'_>) {
        let node = self.replica.node();
        if node.conf_state().learners.contains(&node.id()) {
            env.oracle.counts.see(call);
        }
    }

    /// Answers the reads whose index is applied, and lets the oracle check that none is stale.
    pub(super) fn serve_reads(&mut self, env: &mut Env<'_>) -> Check {
        while let Some(at) = self.reads.iter().position(|(_, index)| *index <= self.host.applied) {
            let (id, _) = self.reads.remove(at);
            let Some(waiting) = self.host.waiting.remove(&id) else { continue };
            env.oracle.read_ends(self.replica.node().id(), self.host.applied, waiting.floor)?;
            self.count_if_learner(Seen::LearnerRead, env);
            self.call(env, |machine, context| machine.read(id, context))?;
        }
        Ok(())
    }
}

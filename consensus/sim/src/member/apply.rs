//! Connects a member to its machine: forwards requests, and applies entries and snapshots.
//!
//! An entry's payload begins with the id of its proposal, which the machine does not see.

use super::{Around, Committed, EARLY_WITHDRAWALS, Process, TIMEOUT, Waiting};
use crate::counts::Seen;
use crate::machine::{Call, Check, Command, Context, Machine};
use crate::plan::TICK;
use bytes::{Buf, Bytes};
use oxetcd_consensus::driver::snapshot_record;
use oxetcd_consensus::raftpb::{ConfChange, Entry, Snapshot, SnapshotMetadata};
use oxetcd_consensus::replica::{Host, Input};

impl Process {
    /// Calls the machine, and forwards the requests that it makes.
    pub(crate) fn call(
        &mut self,
        around: &mut Around<'_>,
        what: impl FnOnce(&mut dyn Machine, &mut Context<'_>) -> Check,
    ) -> Check {
        let mut context = Context {
            random: around.random,
            clock_ms: around.clock,
            true_ms: around.now,
            drift_percent: around.plan.drift,
            election_ms: around.plan.election_ticks as u64 * TICK,
            leads_in: self.leads_in,
            last_id: around.last_id,
            calls: Vec::new(),
        };
        what(&mut *self.machine, &mut context)?;
        for call in context.calls {
            let (Call::Propose { id, .. } | Call::Read(id)) = call;
            self.wait_for(id, around);
            match call {
                Call::Propose { data, term, .. } => {
                    let data = [&id.to_be_bytes()[..], &data].concat().into();
                    self.view.mark_unsent(id);
                    self.inbox.push_back(Input::Propose { id, data, term });
                }
                Call::Read(_) if self.local_reads => self.reads.push((id, 0)),
                Call::Read(_) => self.inbox.push_back(Input::Read(id)),
            }
        }
        Ok(())
    }

    /// Proposes an empty command of the simulator's own.
    pub(crate) fn propose_empty(&mut self, around: &mut Around<'_>) -> Check {
        self.call(around, |_, context| {
            context.propose("");
            Ok(())
        })
    }

    /// Begins a linearizable read of the simulator's own.
    pub(crate) fn begin_read(&mut self, around: &mut Around<'_>) -> Check {
        self.call(around, |_, context| {
            context.read();
            Ok(())
        })
    }

    /// Proposes a membership change, under a new request id.
    pub(crate) fn propose_change(&mut self, change: ConfChange, around: &mut Around<'_>) {
        *around.last_id += 1;
        self.wait_for(*around.last_id, around);
        self.inbox.push_back(Input::ConfChange(ConfChange { id: Some(*around.last_id), ..change }));
    }

    fn wait_for(&mut self, id: u64, around: &Around<'_>) {
        self.view
            .waiting
            .insert(id, Waiting { floor: around.oracle.known, began: around.now, is_unsent: false.into() });
    }

    /// Ends the requests that have timed out. The client of an unsent proposal is told to repeat it, so it must never be applied.
    fn expire(&mut self, around: &mut Around<'_>) -> Check {
        let mut withdrawn = Vec::new();
        self.view.waiting.retain(|&id, waiting| {
            let is_late = around.now >= waiting.began + TIMEOUT;
            let withdraws_early = !around.healed && id.is_multiple_of(EARLY_WITHDRAWALS);
            if waiting.is_unsent.get() && (is_late || withdraws_early) {
                withdrawn.push(id);
                return false;
            }
            !is_late
        });
        Ok(withdrawn.into_iter().try_for_each(|id| around.oracle.fails(id))?)
    }

    /// The counterpart of the server's background threads.
    pub(crate) fn tick(&mut self, around: &mut Around<'_>) -> Check {
        self.expire(around)?;
        if !around.healed {
            self.call(around, |machine, context| machine.tick(context))?;
        }
        if self.view.applied < around.plan.founders {
            return Ok(());
        }
        if std::mem::take(&mut self.snapshot_wanted) {
            let snapshot = self.snapshot(self.machine.snapshot()?, around);
            self.inbox.push_back(Input::OfferSnapshot(Box::new(snapshot)));
        }
        if self.view.applied >= self.snapshot_index + around.plan.snapshot_entries {
            around.oracle.counts.see(Seen::SnapshotMade);
            let data = self.machine.checkpoint()?;
            let snapshot = self.snapshot(data, around);
            self.snaps.save(&snapshot)?;
            self.snapshot_index = self.view.applied;
            self.inbox.extend([
                Input::SnapshotSaved(snapshot_record(&snapshot)),
                Input::Applied(self.view.applied),
            ]);
        }
        Ok(())
    }

    fn snapshot(&self, data: Bytes, around: &Around<'_>) -> Snapshot {
        let index = self.view.applied;
        let conf_state = around.oracle.members_at(index).map(|(members, _)| members);
        let metadata =
            SnapshotMetadata { conf_state, index: Some(index), term: Some(around.oracle.term_at(index)) };
        Snapshot { data: Some(data), metadata: Some(metadata) }
    }

    /// Applies up to `most` committed items.
    pub(crate) fn apply(&mut self, most: usize, around: &mut Around<'_>) -> Check {
        for _ in 0..most {
            match self.queue.pop_front() {
                None => break,
                Some(Committed::Entry(entry)) => self.apply_entry(entry, around)?,
                Some(Committed::Change(entry, change, members)) => {
                    self.check_order(&entry)?;
                    self.machine.change_members(&entry, change.as_ref(), &members)?;
                    self.reach((entry.index(), entry.term()), None, around)?;
                }
                Some(Committed::Snapshot(snapshot)) => {
                    around.oracle.counts.see(Seen::SnapshotReceived);
                    let record = snapshot_record(&snapshot);
                    self.machine.restore(snapshot.data.unwrap_or_default())?;
                    self.snapshot_index = record.index();
                    self.reach((record.index(), record.term()), None, around)?;
                }
            }
        }
        Ok(())
    }

    fn apply_entry(&mut self, entry: Entry, around: &mut Around<'_>) -> Check {
        self.check_order(&entry)?;
        let (index, term, mut data) = (entry.index(), entry.term(), entry.data.unwrap_or_default());
        let proposal = data.try_get_u64().ok();
        let waiting = proposal.and_then(|id| self.view.waiting.remove(&id));
        let awaited = proposal.filter(|_| waiting.is_some());
        self.call(around, |machine, context| machine.apply(Command { index, term, data, awaited }, context))?;
        self.reach((index, term), proposal, around)?;
        if let Some(waiting) = waiting {
            around.oracle.write_ends(index, waiting.floor)?;
        }
        Ok(())
    }

    fn check_order(&self, entry: &Entry) -> Check {
        if entry.index() != self.view.applied + 1 {
            return Err(format!("entry {} is applied after {}", entry.index(), self.view.applied).into());
        }
        Ok(())
    }

    pub(super) fn reach(&mut self, at: (u64, u64), proposal: Option<u64>, around: &mut Around<'_>) -> Check {
        self.view.applied = at.0;
        if around.oracle.is_removed_at(self.replica.node().id(), at.0) {
            self.view.removed_since.get_or_insert(around.now);
        }
        Ok(around.oracle.applies(self.replica.node(), at, self.machine.digest()?, proposal)?)
    }

    pub(super) fn serve_reads(&mut self, around: &mut Around<'_>) -> Check {
        while let Some(at) = self.reads.iter().position(|(_, index)| *index <= self.view.applied) {
            let (id, _) = self.reads.remove(at);
            let Some(waiting) = self.view.waiting.remove(&id) else { continue };
            around.oracle.read_ends(self.replica.node().id(), self.view.applied, waiting.floor)?;
            self.call(around, |machine, context| machine.read(id, context))?;
        }
        Ok(())
    }
}

//! The host of the replica: the counterpart of the server's raft loop.

use super::{Around, Committed, Process, RaftThread};
use crate::machine::Check;
use oxetcd_consensus::NodeError;
use oxetcd_consensus::node::Role;
use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, HardState, MessageType};
use oxetcd_consensus::replica::{Event, Input, Work};
use prost::Message as _;
use std::{error::Error, time::Duration};

impl Process {
    /// Runs until there is nothing to do, or the disk or the machine has to be waited for.
    pub(crate) fn work(&mut self, around: &mut Around<'_>) -> Check {
        let now = Duration::from_millis(around.clock);
        loop {
            if around.plan.apply_time == 0 {
                self.apply(usize::MAX, around)?;
            }
            self.serve_reads(around)?;
            match self.raft {
                RaftThread::Syncing => return Ok(()),
                RaftThread::AwaitingApplied(index) if self.view.applied < index => return Ok(()),
                RaftThread::Idle
                    if self.inbox.is_empty() && self.refusals.is_empty() && now < self.replica.deadline() =>
                {
                    return Ok(());
                }
                RaftThread::Idle => self.take_input(now)?,
                RaftThread::Working | RaftThread::AwaitingApplied(_) => {}
            }
            self.raft = RaftThread::Working;
            match self.replica.work(now, &self.view)? {
                Some(work) => self.carry_out(work, around)?,
                None => self.raft = RaftThread::Idle,
            }
        }
    }

    fn take_input(&mut self, now: Duration) -> Check {
        for input in self.inbox.drain(..) {
            if let Input::Step(message) = &input
                && !self.view.release.receives(message, self.replica.node())?
            {
                continue;
            }
            self.replica.input(input, now, &self.view)?;
        }
        for peer in self.refusals.drain(..) {
            self.replica.peer_refused(peer, now, &self.view);
        }
        Ok(())
    }

    /// The disk finishes the sync that the member waits for.
    pub(crate) fn sync(&mut self) -> Check {
        self.wal.append(&[], None, true)?;
        (self.raft, self.sync_coming) = (RaftThread::Working, false);
        Ok(())
    }

    fn carry_out(&mut self, mut work: Work<u64>, around: &mut Around<'_>) -> Check {
        if let Work::Append { sync, .. } = &mut work
            && *sync
            && !around.fast_disk
        {
            // The sync is an event of its own, so that a crash can come first.
            *sync = false;
            self.raft = RaftThread::Syncing;
        }
        work.persist::<Box<dyn Error>>(&mut self.wal, &self.snaps)?;
        match work {
            Work::Send(mut messages) => around.outbox.append(&mut messages),
            Work::SaveSnapshot(_) | Work::RecordSnapshot(_) => {}
            Work::Append { entries, hard_state, .. } => self.note_append(&entries, hard_state, around)?,
            Work::ReleaseLog(index) => {
                self.wal.release_to(index);
                self.wal.purge(1)?;
            }
            Work::Restore(snapshot) => self.queue.push_back(Committed::Snapshot(snapshot)),
            Work::Apply(entries) if entries.iter().any(|entry| entry.index() > self.logged_index) => {
                return Err("an entry is applied before it is logged".into());
            }
            Work::Apply(entries) => self.queue.extend(entries.into_iter().map(Committed::Entry)),
            Work::AwaitApplied(index) => self.raft = RaftThread::AwaitingApplied(index),
            Work::ChangeMembers(entry) => self.change_members(entry, around)?,
            Work::OfferSnapshot => self.snapshot_wanted = true,
            Work::ServeReads { index, reads } => {
                self.reads.extend(reads.into_iter().map(|read| (read, index)))
            }
            Work::FailReads(reads) => self.view.waiting.retain(|id, _| !reads.contains(id)),
            Work::FailProposal(id) => {
                around.oracle.fails(id)?;
                self.view.waiting.remove(&id);
            }
            Work::Report(event) => self.note(event, around)?,
        }
        Ok(())
    }

    fn note_append(&mut self, entries: &[Entry], state: Option<HardState>, around: &mut Around<'_>) -> Check {
        let node = self.replica.node();
        // A sole voter that crashes before its vote is on disk wins the same term again, with other entries.
        if state.is_none() || !node.leads_in(node.term()) {
            let previous = entries.first().and_then(|first| node.term_at(first.index() - 1));
            around.oracle.appends(node.id(), previous, entries)?;
        }
        self.logged_index = entries.last().map_or(self.logged_index, Entry::index);
        Ok(())
    }

    fn note(&mut self, event: Event, around: &mut Around<'_>) -> Check {
        let node = self.replica.node();
        match event {
            Event::Leader(state) => {
                self.leads_in = (state.role == Role::Leader).then(|| node.term());
                if self.leads_in.is_some() {
                    around.oracle.leads(node.id(), node)?;
                }
                self.call(around, |machine, context| machine.tick(context))?;
            }
            Event::LocalReads(on) => self.local_reads = on,
            // Simulated members send no invalid messages, so this is a bug unless the message is merely
            // late.
            Event::Ignored(kind, NodeError::BadMessage(what))
                if kind != MessageType::MsgTransferLeader
                    && !["transfer request to a non-leader", "unsolicited vote response"].contains(&what) =>
            {
                return Err(format!("{} received an invalid message: {what}", node.id()).into());
            }
            _ => {}
        }
        Ok(())
    }

    fn change_members(&mut self, entry: Entry, around: &mut Around<'_>) -> Check {
        let change = ConfChange::decode(entry.data())?;
        // Validated against the applied state, as in the server.
        let applied = around.oracle.members_at(self.view.applied);
        let valid = applied.is_none_or(|(members, highest_id)| possible(&change, &members, highest_id));
        let members =
            if valid { self.replica.change_members(&change)? } else { self.replica.node().conf_state() };
        // Founding members know each other before the log lists them.
        if entry.index() >= around.plan.founders {
            around.oracle.changes_members(self.replica.node().id(), entry.index(), &members)?;
        }
        self.queue.push_back(Committed::Change(entry, valid.then_some(change), members));
        Ok(())
    }
}

/// Whether a membership change is valid. A removed id cannot be added again.
fn possible(change: &ConfChange, members: &ConfState, highest_id: u64) -> bool {
    let id = change.node_id();
    let (votes, learns) = (members.voters.contains(&id), members.learners.contains(&id));
    match change.r#type() {
        ConfChangeType::ConfChangeAddNode => learns || id > highest_id,
        ConfChangeType::ConfChangeAddLearnerNode => id > highest_id,
        ConfChangeType::ConfChangeRemoveNode => learns || (votes && members.voters.len() > 1),
        ConfChangeType::ConfChangeUpdateNode => false,
    }
}

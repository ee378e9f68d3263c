//! The host of the replica: the counterpart of the server's raft loop.

use super::{Committed, Env, Process, RaftThread};
use crate::machine::Check;
use oxetcd_consensus::NodeError;
use oxetcd_consensus::node::Role;
use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, HardState, MessageType};
use oxetcd_consensus::replica::{Event, Input, Work};
use prost::Message as _;
use std::{error::Error, time::Duration};

impl Process {
    /// Runs until there is nothing to do, or the disk or the machine has to be waited for.
    pub(crate) fn work(&mut self, env: &mut Env<'_>) -> Check {
        let now = Duration::from_millis(env.clock);
        loop {
            if env.plan.apply_time == 0 {
                self.apply(usize::MAX, env)?;
            }
            self.serve_reads(env)?;
            match self.raft {
                RaftThread::Syncing => return Ok(()),
                RaftThread::AwaitingApplied(index) if self.host.applied < index => return Ok(()),
                RaftThread::Idle
                    if self.inbox.is_empty() && self.refusals.is_empty() && now < self.replica.deadline() =>
                {
                    return Ok(());
                }
                RaftThread::Idle => self.take_input(now)?,
                RaftThread::Working | RaftThread::AwaitingApplied(_) => {}
            }
            self.raft = RaftThread::Working;
            match self.replica.work(now, &self.host)? {
                Some(work) => self.carry_out(work, env)?,
                None => self.raft = RaftThread::Idle,
            }
        }
    }

    /// Gives the replica all waiting inputs, except the messages that this member's release would drop.
    fn take_input(&mut self, now: Duration) -> Check {
        for input in self.inbox.drain(..) {
            if let Input::Step(message) = &input
                && !self.host.release.receives(message, self.replica.node())?
            {
                continue;
            }
            self.replica.input(input, now, &self.host)?;
        }
        for peer in self.refusals.drain(..) {
            self.replica.peer_refused(peer, now, &self.host);
        }
        Ok(())
    }

    /// The disk finishes the sync that the member waits for.
    pub(crate) fn sync(&mut self) -> Check {
        self.wal.append(&[], None, true)?;
        (self.raft, self.is_sync_scheduled) = (RaftThread::Working, false);
        Ok(())
    }

    /// Performs one item of the replica's work.
    fn carry_out(&mut self, mut work: Work<u64>, env: &mut Env<'_>) -> Check {
        if let Work::Append { sync, .. } = &mut work
            && *sync
            && !env.fast_disk
        {
            // The sync is an event of its own, so that a crash can come first.
            *sync = false;
            self.raft = RaftThread::Syncing;
        }
        work.persist::<Box<dyn Error>>(&mut self.wal, &self.snaps)?;
        match work {
            Work::Send(mut messages) => env.outbox.append(&mut messages),
            Work::SaveSnapshot(_) | Work::RecordSnapshot(_) => {}
            Work::Append { entries, hard_state, .. } => self.note_append(&entries, hard_state, env)?,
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
            Work::ChangeMembers(entry) => self.change_members(entry, env)?,
            Work::OfferSnapshot => self.snapshot_wanted = true,
            Work::ServeReads { index, reads } => {
                self.reads.extend(reads.into_iter().map(|read| (read, index)))
            }
            Work::FailReads(reads) => self.host.waiting.retain(|id, _| !reads.contains(id)),
            Work::FailProposal(id) => {
                env.oracle.fails(id)?;
                self.host.waiting.remove(&id);
            }
            Work::Report(event) => self.note(event, env)?,
        }
        Ok(())
    }

    /// Lets the oracle check appended entries for log matching.
    fn note_append(&mut self, entries: &[Entry], state: Option<HardState>, env: &mut Env<'_>) -> Check {
        let node = self.replica.node();
        // A sole voter that crashes before its vote is on disk wins the same term again, with other entries.
        if state.is_none() || !node.leads_in(node.term()) {
            let previous = entries.first().and_then(|first| node.term_at(first.index() - 1));
            env.oracle.appends(node.id(), previous, entries)?;
        }
        self.logged_index = entries.last().map_or(self.logged_index, Entry::index);
        Ok(())
    }

    fn note(&mut self, event: Event, env: &mut Env<'_>) -> Check {
        let node = self.replica.node();
        match event {
            Event::Leader(state) => {
                self.leads_in = (state.role == Role::Leader).then(|| node.term());
                if self.leads_in.is_some() {
                    env.oracle.leads(node.id(), node)?;
                }
                self.call(env, |machine, context| machine.tick(context))?;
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

    /// Gives a committed membership change to the replica if it is valid, and queues it for the machine.
    fn change_members(&mut self, entry: Entry, env: &mut Env<'_>) -> Check {
        let change = ConfChange::decode(entry.data())?;
        // Validated against the applied state, as in the server.
        let applied = env.oracle.members_at(self.host.applied);
        let valid =
            applied.is_none_or(|(members, highest_id)| is_valid_change(&change, &members, highest_id));
        let members =
            if valid { self.replica.change_members(&change)? } else { self.replica.node().conf_state() };
        // Initial members know each other before the log lists them.
        if entry.index() >= env.plan.initial_members {
            env.oracle.changes_members(self.replica.node().id(), entry.index(), &members)?;
        }
        self.queue.push_back(Committed::Change(entry, valid.then_some(change), members));
        Ok(())
    }
}

/// Whether a membership change is valid. A removed id cannot be added again.
fn is_valid_change(change: &ConfChange, members: &ConfState, highest_id: u64) -> bool {
    let id = change.node_id();
    let votes = members.voters.contains(&id);
    let learns = members.learners.contains(&id);
    match change.r#type() {
        ConfChangeType::ConfChangeAddNode => learns || id > highest_id,
        ConfChangeType::ConfChangeAddLearnerNode => id > highest_id,
        ConfChangeType::ConfChangeRemoveNode => learns || (votes && members.voters.len() > 1),
        ConfChangeType::ConfChangeUpdateNode => false,
    }
}

//! One member's part in consensus: proposals, linearizable reads, the order of saving, sending and applying, log
//! keeping, snapshots and membership changes. It has no thread, clock or socket, and writes no file.
//!
//! Its host works in rounds. It passes a batch of [`Input`]s to [`Replica::input`], then calls [`Replica::work`] until that
//! returns `None`, and **finishes each [`Work`] before it calls the replica again**. It runs a round without input first, and
//! whenever [`Replica::deadline`] has come. `now` is the time since the replica was made, by a monotonic clock.
//!
//! The server's raft thread is one host, the simulator of `oxetcd-sim` another.

mod election;
mod input;
mod log_keeping;
pub(crate) mod order;
mod proposals;
mod read_round;
mod reads;
#[cfg(feature = "sabotage")]
mod sabotage;
#[cfg(test)]
mod tests;
mod work;

pub use input::{Host, Input, ReplicaConfig, Start};
#[cfg(feature = "sabotage")]
pub use sabotage::Sabotage;
pub use work::{Event, Work};

use crate::node::{LostEntries, Node, NodeError, Ready};
use crate::pb::raftpb::{ConfChange, ConfState, Message, MessageType};
use election::Timer;
use log_keeping::LogKeeping;
use order::{Step, Steps};
use proposals::Proposals;
use read_round::ReadRound;
use std::time::Duration;

/// Enough unacknowledged entries for 160 MB/s at a round trip of 100 ms.
const MAX_CATCH_UP_WINDOW_BYTES: u64 = 16 << 20;

/// Why a replica must not be used again.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The log is inconsistent.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The disk was wiped or rolled back; see [`Node::lost_entries`].
    #[error("the log ends at entry {}, but this member has acknowledged entry {}", .0.last, .0.confirmed)]
    LostEntries(LostEntries),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Emits the entries committed before the start, which may change the voters.
    Replaying,
    TakingInput,
    Working,
    Finishing,
}

/// See [the module](self). `R` is the handle of a pending read, such as the sending end of a channel.
pub struct Replica<R> {
    node: Node,
    config: ReplicaConfig,
    phase: Phase,
    steps: Steps<R>,
    timer: Timer,
    proposals: Proposals,
    reads: ReadRound<R>,
    leader: u64,
    /// As last reported by [`Event::LocalReads`].
    local_reads: bool,
    /// Index of the newest snapshot record in the log.
    snapshot_index: u64,
    keeping: LogKeeping,
    #[cfg(feature = "sabotage")]
    sabotage: Option<Sabotage>,
}

impl<R> Replica<R> {
    /// Takes over a node that was just made from its log.
    pub fn new(mut node: Node, config: ReplicaConfig) -> Self {
        Replica {
            timer: Timer::new(&mut node, &config),
            reads: ReadRound::new(config.first_read_id),
            snapshot_index: node.first_index() - 1,
            phase: Phase::Replaying,
            steps: Steps::default(),
            proposals: Proposals::default(),
            leader: 0,
            local_reads: false,
            keeping: LogKeeping::new(config.catchup_entries),
            node,
            config,
            #[cfg(feature = "sabotage")]
            sabotage: None,
        }
    }

    /// Keeps at most `limit_bytes` of applied entries in memory, or four times as much for a follower that lags. One that lags
    /// further gets a snapshot, during which all entries are kept.
    #[must_use]
    pub fn with_log_limit(mut self, limit_bytes: usize) -> Self {
        self.keeping.memory_bytes = Some(limit_bytes);
        self.node.catch_up_window_bytes = (limit_bytes as u64 / 2).min(MAX_CATCH_UP_WINDOW_BYTES);
        self
    }

    /// Bounds the applied entries that a node from [`Node::on_wal`] keeps on disk. Such a node holds none beyond the limit of
    /// [`Replica::with_log_limit`] in memory, whatever its followers lack.
    #[doc(hidden)]
    pub fn set_wal_limit(&mut self, limit_bytes: u64) {
        self.keeping.wal_bytes = limit_bytes;
    }

    /// The raft state.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// When the next round is due, even without input.
    pub fn deadline(&self) -> Duration {
        self.timer.next_tick
    }

    /// Whether further input should wait for the next round.
    pub fn is_full(&self) -> bool {
        self.proposals.full()
    }

    /// Takes one input of a round.
    ///
    /// # Errors
    /// When the member has to stop.
    pub fn input(&mut self, input: Input<R>, now: Duration, host: &dyn Host<R>) -> Result<(), ReplicaError> {
        match input {
            Input::Propose { id, data, term } => self.proposals.add(id, data, term),
            Input::ConfChange(change) => self.proposals.add_change(change),
            Input::Read(read) => self.add_read(read),
            Input::Step(message) => return self.step(*message, now, host),
            Input::Unreachable(id) => {
                self.keeping.unreachable(id);
                self.node.report_unreachable(id);
            }
            Input::Undelivered(message) => self.proposals.requeue(*message, &self.node, now),
            Input::SnapshotSent { id, arrived } => {
                if arrived {
                    self.keeping.snapshot_arrived(id, now);
                }
                self.node.report_snapshot(id, arrived);
            }
            Input::OfferSnapshot(snapshot) => self.node.offer_snapshot(*snapshot),
            Input::TransferLeader(id) => self.node.transfer_leader(id),
            // The leader has since sent a newer snapshot, and a restart uses the last record.
            Input::SnapshotSaved(record) if record.index() <= self.snapshot_index => {}
            Input::SnapshotSaved(record) => {
                self.snapshot_index = record.index();
                self.steps.push(Work::RecordSnapshot(record));
                self.steps.push(Work::ReleaseLog(self.snapshot_index));
            }
            Input::Applied(index) => self.keeping.compact(&mut self.node, index, now),
        }
        Ok(())
    }

    /// The next piece of work; `None` ends the round. The previous one must be finished.
    ///
    /// # Errors
    /// When the member has to stop.
    pub fn work(&mut self, now: Duration, host: &dyn Host<R>) -> Result<Option<Work<R>>, ReplicaError> {
        loop {
            match self.steps.pop() {
                Some(Step::Work(work)) => return Ok(Some(work)),
                Some(Step::Persisted(number)) => self.node.persisted(number),
                Some(Step::HandedOver(index)) => self.node.applied_to(index),
                None if self.phase == Phase::TakingInput => self.begin_round(now, host)?,
                None if self.phase == Phase::Finishing => {
                    self.phase = Phase::TakingInput;
                    return Ok(None);
                }
                None => match self.node.ready() {
                    Some(ready) => self.plan(ready, now, host)?,
                    None => self.end_round(now, host)?,
                },
            }
        }
    }

    /// Applies the change of a [`Work::ChangeMembers`], and returns the new membership.
    ///
    /// # Errors
    /// [`NodeError::ConfChangeRefused`], on every member alike: nothing has changed.
    pub fn change_members(&mut self, change: &ConfChange) -> Result<ConfState, NodeError> {
        self.node.apply_conf_change(change)
    }

    fn step(&mut self, message: Message, now: Duration, host: &dyn Host<R>) -> Result<(), ReplicaError> {
        if message.r#type() == MessageType::MsgProp {
            if !self.node.takes_proposals() {
                self.proposals.hold(message, now);
                return Ok(());
            }
            // In order of arrival: the end of a lease must not overtake a later grant of the same id.
            self.proposals.flush(&mut self.node, now, &|id| host.is_awaited(id))?;
        }
        let kind = message.r#type();
        let from = message.from();
        match self.node.step(message) {
            Ok(()) | Err(NodeError::ProposalDropped) => {}
            Err(error) => self.steps.report(Event::Ignored(kind, error)),
        }
        self.keeping.heard_from(from, &self.node, now);
        if let Some(index) = self.node.diverged_at() {
            let cause = format!("committed entry {index} differs from the leader's");
            return Err(NodeError::InvalidLog(cause).into());
        }
        self.node.lost_entries().map_or(Ok(()), |lost| Err(ReplicaError::LostEntries(lost)))
    }

    fn begin_round(&mut self, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        self.phase = Phase::Working;
        self.keeping.limit_size(&mut self.node, host.applied());
        let awaited = |id| host.is_awaited(id);
        if self.timer.is_late(now) {
            // After a stall, the retries of clients should not queue behind their own first attempts.
            self.proposals.drop_abandoned(now, &awaited);
            if self.leader == self.node.id() {
                self.steps.report(Event::LateHeartbeat);
            }
        }
        self.timer.run(&mut self.node, now, &|id| host.is_connected(id));
        if let Some(reads) = self.reads.expire(now, self.config.read_timeout) {
            self.steps.push(Work::FailReads(reads));
        }
        self.proposals.flush(&mut self.node, now, &awaited)?;
        for id in self.proposals.take_rejected() {
            self.steps.push(Work::FailProposal(id));
        }
        self.ask_for_reads(false, now, host)
    }

    fn plan(&mut self, mut ready: Ready, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        // First, because raft has made this `Ready` without the entries that it could not read.
        log_keeping::check_reads(&mut self.node)?;
        #[cfg(feature = "sabotage")]
        self.tamper(&mut ready);
        if let Some(state) = &ready.hard_state {
            self.steps.report(Event::Term(state.term()));
        }
        if self.local_reads
            && (ready.soft_state.is_some() || ready.committed.iter().any(order::changes_members))
        {
            self.local_reads = false;
            self.steps.report(Event::LocalReads(false));
        }
        if let Some(state) = ready.soft_state {
            self.steps.report(Event::Leader(state));
            if std::mem::replace(&mut self.leader, state.leader) != state.leader {
                // The old leader will not respond.
                self.ask_for_reads(true, now, host)?;
            }
        }
        // A quorum has responded, so reads need not wait for this member's disk.
        for state in std::mem::take(&mut ready.read_states) {
            if let Some(reads) = self.reads.answered(state.id) {
                self.steps.push(Work::ServeReads { index: state.index, reads });
            }
        }
        if let Some(snapshot) = &ready.snapshot {
            self.snapshot_index = order::snapshot_record(snapshot).index();
        }
        // The disk is read faster than entries are applied, so the state machine's queue would come to hold the whole log.
        if let Some(first) = ready.committed.first()
            && self.node.is_evicted(first.index())
        {
            self.steps.push(Work::AwaitApplied(first.index() - 1));
        }
        self.steps.add(ready);
        Ok(())
    }

    /// Runs when raft has no more work; may create some.
    fn end_round(&mut self, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        if self.phase == Phase::Replaying {
            self.phase = Phase::Working;
            if self.is_sole_voter() {
                self.node.campaign()?;
            }
            return Ok(());
        }
        if self.reads.unasked() {
            // These reads arrived during the ReadIndex round that has just ended.
            self.ask_for_reads(false, now, host)?;
            if self.node.has_ready() {
                return Ok(());
            }
        }
        self.phase = Phase::Finishing;
        if self.node.snapshot_wanted() {
            self.steps.push(Work::OfferSnapshot);
        }
        self.serve_without_quorum(host);
        Ok(())
    }

    fn is_sole_voter(&self) -> bool {
        self.node.conf_state().voters == [self.node.id()]
    }
}

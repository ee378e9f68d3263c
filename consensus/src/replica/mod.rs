//! One member's part in consensus: proposals, linearizable reads, the order of saving, sending and applying,
//! log keeping, snapshots and membership changes. It has no thread, clock or socket, and writes no file.
//!
//! Its host works in rounds. It passes a batch of [`Input`]s to [`Replica::input`], then calls
//! [`Replica::work`] until that returns `None`, and **finishes each [`Work`] before it calls the replica
//! again**. It runs a round without input first, and whenever [`Replica::deadline`] has come. `now` is the
//! time since the replica was made, by a monotonic clock.
//!
//! ```text
//! take input ──> tick, propose the batch, ──> turn each `Ready` of raft ──> serve a sole voter's reads,
//!                request a read index         into an ordered list of work   end the round
//! ```
//!
//! The host never reports that a write is finished: asking for the next piece of work implies it. Only the
//! order of the work therefore keeps a vote or an acknowledgement from being sent before it is durable. The
//! module `order` defines that order.
//!
//! The server's raft thread is one host, the simulator of `oxetcd-sim` another. `docs/design/replication.md`
//! follows a write and a read through a cluster.

mod catch_up_pace;
mod election;
mod input;
mod log_keeping;
pub(crate) mod order;
mod proposals;
mod read_round;
mod reads;
#[cfg(feature = "sabotage")]
pub(crate) mod sabotage;
mod stamped;
mod succession;
#[cfg(test)]
mod tests;
mod work;

pub use input::{Host, Input, ReplicaConfig, Start};
#[cfg(feature = "sabotage")]
pub(crate) use sabotage::{Sabotage, Shortcut};
pub use work::{Event, Work};

use crate::node::{LostEntries, Node, NodeError, Ready, SoftState};
use crate::pb::raftpb::{ConfChange, ConfState, Message, MessageType};
use crate::pb::walpb;
use catch_up_pace::CatchUpPace;
use election::Timer;
use log_keeping::LogKeeping;
use order::{Step, Steps};
use proposals::Proposals;
use read_round::{ReadRound, Resend};
use std::time::Duration;
use succession::Succession;

/// The leader's id in raft's public state while no leader is known.
pub(crate) const NO_LEADER: u64 = 0;
/// The most unacknowledged bytes for a follower that catches up: enough for 160 MB/s at a round trip of
/// 100 ms.
const MAX_CATCH_UP_WINDOW_BYTES: u64 = 16 << 20;

/// Why a replica must not be used again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicaError {
    /// The log is inconsistent.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// The disk was wiped or rolled back; see [`Node::lost_entries`].
    #[error("the log ends at entry {}, but this member has acknowledged entry {}", .0.last, .0.confirmed)]
    LostEntries(LostEntries),
}

/// Where the replica is in its round.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The first round, which emits the entries that were committed before startup. They may change the
    /// voters.
    Replaying,
    /// Between rounds: the next call of [`Replica::work`] begins one.
    TakingInput,
    /// Raft is asked for work until it has none.
    Working,
    /// The round ends when the queued steps are done.
    Finishing,
}

/// See [the module](self). `R` is the handle of a pending read, such as the sending end of a channel.
pub struct Replica<R> {
    node: Node,
    config: ReplicaConfig,
    phase: Phase,
    steps: Steps<R>,
    timer: Timer,
    /// Present while this member suspects that its leader has died, and runs early pre-votes.
    succession: Option<Succession>,
    proposals: Proposals,
    reads: ReadRound<R>,
    /// The leader, as last reported by [`Event::Leader`].
    leader: Option<u64>,
    /// Whether the host may serve linearizable reads without asking the replica, as last reported by
    /// [`Event::LocalReads`]. That is safe only while this member leads and is the only member.
    local_reads: bool,
    /// Index of the newest snapshot record in the log.
    snapshot_index: u64,
    keeping: LogKeeping,
    catch_up: CatchUpPace,
    #[cfg(feature = "sabotage")]
    sabotage: Option<Sabotage>,
    #[cfg(feature = "sabotage")]
    shortcut: Option<Shortcut>,
}

impl<R> std::fmt::Debug for Replica<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").finish_non_exhaustive()
    }
}

impl<R> Replica<R> {
    /// Creates a replica from a node that was just created from its log.
    pub fn new(mut node: Node, config: ReplicaConfig) -> Self {
        Replica {
            timer: Timer::new(&mut node, &config),
            reads: ReadRound::new(config.first_read_id),
            // Nothing is compacted yet, so the log begins right after the record from which it was read.
            snapshot_index: node.first_index() - 1,
            phase: Phase::Replaying,
            steps: Steps::default(),
            succession: None,
            proposals: Proposals::new(),
            leader: None,
            local_reads: false,
            keeping: LogKeeping::new(config.catchup_entries),
            catch_up: CatchUpPace::new(config.tick),
            node,
            config,
            #[cfg(feature = "sabotage")]
            sabotage: None,
            #[cfg(feature = "sabotage")]
            shortcut: None,
        }
    }

    /// Keeps at most `limit_bytes` of applied entries in memory, or four times as much for a follower that
    /// lags. A follower that lags further gets a snapshot, and all entries are kept during its transfer.
    #[must_use]
    pub fn with_log_limit(mut self, limit_bytes: usize) -> Self {
        self.keeping.memory_bytes = Some(limit_bytes);
        self.node.catch_up_window_bytes = (limit_bytes as u64 / 2).min(MAX_CATCH_UP_WINDOW_BYTES);
        self
    }

    /// Bounds the applied entries that a node from [`Node::on_wal`] keeps on disk. Such a node serves lagging
    /// followers from the disk, so they do not raise the memory limit of [`Replica::with_log_limit`].
    #[doc(hidden)]
    pub fn set_wal_limit(&mut self, limit_bytes: u64) {
        self.keeping.wal_bytes = limit_bytes;
    }

    /// The raft state.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// The raft state, for changes between rounds. If a change gives raft work, the host must run another
    /// round.
    pub(crate) fn node_mut(&mut self) -> &mut Node {
        &mut self.node
    }

    /// When the next round is due, even without input.
    pub fn deadline(&self) -> Duration {
        let pre_vote = self.succession.as_ref().map(|succession| succession.next_pre_vote);
        // A sole voter starts no ReadIndex round, so that deadline would stay due and make the host spin.
        let read_round = self.reads.next_round_at().filter(|_| !self.is_sole_voter());
        [self.catch_up.deadline(), pre_vote, read_round]
            .into_iter()
            .flatten()
            .fold(self.timer.next_tick, Duration::min)
    }

    /// Whether further input should wait for the next round.
    pub fn is_full(&self) -> bool {
        self.proposals.is_full()
    }

    /// Takes one input of a round.
    ///
    /// # Errors
    /// When the member has to stop.
    pub fn input(&mut self, input: Input<R>, now: Duration, host: &dyn Host<R>) -> Result<(), ReplicaError> {
        #[cfg(feature = "sabotage")]
        let input = self.tamper_with_input(input);
        match input {
            Input::Propose { id, data, term } => {
                self.proposals.add(id, data, term, now.saturating_add(self.config.read_timeout))
            }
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
            Input::SnapshotSaved(record) => self.record_snapshot(record),
            Input::Applied(index) => self.keeping.compact(&mut self.node, index, now),
        }
        Ok(())
    }

    /// Reports that the streams of peer `id` have ended, and that the peer refuses connections. If that peer
    /// is the leader, this member starts an early election. The call counts as an input of a round. Report
    /// each loss once, and only after the messages that those streams have delivered.
    #[doc(hidden)]
    pub fn peer_refused(&mut self, id: u64, now: Duration, host: &dyn Host<R>) {
        #[cfg(feature = "sabotage")]
        self.tamper_with_refusal();
        // Only a leader that has declared it may be replaced early. etcd's leader renews leases without a
        // quorum, which is safe only if no successor is elected before the election timeout.
        if host.declares_failover(id)
            && let Some(succession) = Succession::begin(&mut self.node, id, now, self.config.tick)
        {
            self.succession = Some(succession);
        }
    }

    /// Reports that an unknown peer has tried to connect; see [`Node::dialed_by`]. The call counts as an
    /// input of a round.
    ///
    /// # Errors
    /// When the member has to stop.
    #[doc(hidden)]
    pub fn dialed_by(&mut self, peer: u64) -> Result<(), ReplicaError> {
        self.node.dialed_by(peer);
        self.check_log_is_intact()
    }

    /// Returns the next piece of work; `None` ends the round. The host must have finished the previous piece.
    ///
    /// # Errors
    /// When the member has to stop.
    pub fn work(&mut self, now: Duration, host: &dyn Host<R>) -> Result<Option<Work<R>>, ReplicaError> {
        loop {
            match self.steps.pop() {
                Some(Step::Work(work)) => return Ok(Some(work)),
                // The host has finished all earlier work, so the append before this step is done.
                Some(Step::Persisted(number)) => self.node.persisted(number),
                // Raft counts queued entries as applied. It needs that index only to know that their
                // membership changes are in effect, and the host has made those by now.
                Some(Step::QueuedForApply(index)) => self.node.applied_to(index),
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
    /// [`NodeError::ConfChangeRefused`]. Every member refuses the same changes, and nothing has changed.
    pub fn change_members(&mut self, change: &ConfChange) -> Result<ConfState, NodeError> {
        let members = self.node.apply_conf_change(change)?;
        self.proposals.note_change(change);
        Ok(members)
    }

    /// Logs the record of a local snapshot, and then releases the log before it. In the opposite order, a
    /// crash could leave neither the entries nor the record that replaces them. The host has made the
    /// snapshot itself durable before it reports `Input::SnapshotSaved`.
    fn record_snapshot(&mut self, record: walpb::Snapshot) {
        // The leader may have sent a newer snapshot meanwhile. A restart uses the last record, so an older
        // one must not follow.
        if record.index() <= self.snapshot_index {
            return;
        }
        self.snapshot_index = record.index();
        self.steps.push(Work::RecordSnapshot(record));
        self.steps.push(Work::ReleaseLog(self.snapshot_index));
    }

    /// Passes a peer's message to raft. A forwarded proposal is held while raft would drop it.
    fn step(&mut self, mut message: Message, now: Duration, host: &dyn Host<R>) -> Result<(), ReplicaError> {
        if message.r#type() == MessageType::MsgProp {
            if !self.proposals.has_leader(&self.node) {
                self.proposals.hold(message, now);
                return Ok(());
            }
            // This member's queued proposals go first. They may include the revocation of a lease, which
            // would otherwise be appended after a later grant of the same id, and revoke the new lease.
            self.proposals.flush(&mut self.node, now, host)?;
            // A proposal that is stamped with another term is dropped without a response. Its sender proposes
            // it again once the log proves that it cannot commit.
            let Some(admitted) = stamped::admit(message, &self.node) else { return Ok(()) };
            message = admitted;
        }
        let kind = message.r#type();
        let from = message.from();
        // A refused message is like a lost one, which raft tolerates. If the message has shown that this
        // member's log is unfit, the node has also halted, and the check at the end stops the member.
        match self.node.step(message) {
            Ok(()) | Err(NodeError::ProposalDropped) => {}
            Err(error) => self.steps.report(Event::Ignored(kind, error)),
        }
        if let Some(succession) = &mut self.succession
            && kind == MessageType::MsgPreVote
            && self.node.has_granted_pre_vote(from)
        {
            // This member postpones its own pre-vote, because a split vote would cost an election timeout.
            succession.give_way(&mut self.node, from, now);
        }
        self.keeping.heard_from(from, &self.node, now);
        self.check_log_is_intact()
    }

    /// Fails if a message has shown that this member's log differs from the committed log, or has lost
    /// acknowledged entries.
    fn check_log_is_intact(&self) -> Result<(), ReplicaError> {
        if let Some(index) = self.node.diverged_at() {
            let cause = format!("committed entry {index} differs from the leader's");
            return Err(NodeError::InvalidLog(cause).into());
        }
        if let Some(peer) = self.node.unlisted_peer() {
            let cause = format!("it has no other voter, but the cluster has member {peer:x}");
            return Err(NodeError::InvalidLog(cause).into());
        }
        self.node.lost_entries().map_or(Ok(()), |lost| Err(ReplicaError::LostEntries(lost)))
    }

    /// Passes the input since the last round to raft: a tick, the proposals and the reads.
    fn begin_round(&mut self, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        self.phase = Phase::Working;
        self.keeping.limit_size(&mut self.node, host.applied());
        if self.timer.is_late(now) {
            // This member has stalled, and its clients may have timed out and retried. Their retries should
            // not queue behind their abandoned first attempts.
            self.proposals.drop_abandoned(now, &|id| host.is_awaited(id));
            if self.is_leader() {
                self.steps.report(Event::LateHeartbeat);
            }
        }
        if now >= self.timer.next_tick {
            self.proposals.expire_records(now);
        }
        self.timer.run(&mut self.node, now, &|id| host.is_connected(id));
        self.succession.take_if(|succession| succession.is_over(&self.node, now));
        if let Some(succession) = &mut self.succession {
            succession.run(&mut self.node, now);
        }
        if let Some(reads) = self.reads.expire(now, self.config.read_timeout) {
            self.steps.push(Work::FailReads(reads));
        }
        self.propose(now, host)?;
        self.request_read_index(Resend::IfOverdue, now, host)
    }

    /// Passes the queued proposals to raft, and fails those that were bound to a term that has ended.
    fn propose(&mut self, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        self.proposals.flush(&mut self.node, now, host)?;
        for id in self.proposals.take_rejected() {
            self.steps.push(Work::FailProposal(id));
        }
        Ok(())
    }

    /// Turns one `Ready` of raft into steps.
    fn plan(&mut self, mut ready: Ready, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        // This check comes first. If raft could not read an unapplied entry, this `Ready` lacks that entry,
        // and none of its work may be carried out.
        log_keeping::handle_unreadable_entry(&mut self.node)?;
        #[cfg(feature = "sabotage")]
        self.tamper(&mut ready);
        if let Some(state) = &ready.hard_state {
            self.steps.report(Event::Term(state.term()));
        }
        // This precedes the messages and entries of `ready`. Local reads must end before a new member can
        // acknowledge a write that this member has not applied.
        self.suspend_local_reads_on_change(&ready);
        if let Some(state) = ready.soft_state {
            self.report_leader(state, now, host)?;
        }
        // A quorum has confirmed these read indexes, so the reads need not wait for this member's disk. An
        // index may be ahead of this member's state; the host holds the reads until it has applied that
        // index.
        for state in std::mem::take(&mut ready.read_states) {
            if let Some(reads) = self.reads.complete(state.id) {
                self.steps.push(Work::ServeReads { index: state.index, reads });
            }
        }
        if let Some(snapshot) = &ready.snapshot {
            self.snapshot_index = order::snapshot_record(snapshot).index();
        }
        self.pace_evicted_entries(&ready);
        // This must see every committed entry, so it runs before `apply_early` takes them out of `ready`. A
        // proposal whose entry it missed would later count as lost, and be applied twice.
        self.proposals.settle(&ready);
        // The committed entries are durable already, so ordinary ones need not wait for this `Ready`'s sync.
        self.steps.apply_early(&mut ready);
        self.steps.add(ready);
        Ok(())
    }

    /// Reports a new leader or role. A ReadIndex request in flight is repeated to a new leader, as the old
    /// one will not respond.
    fn report_leader(
        &mut self,
        state: SoftState,
        now: Duration,
        host: &dyn Host<R>,
    ) -> Result<(), NodeError> {
        self.steps.report(Event::Leader(state));
        let leader = (state.leader != NO_LEADER).then_some(state.leader);
        if leader != self.leader {
            self.leader = leader;
            self.request_read_index(Resend::Now, now, host)?;
        }
        Ok(())
    }

    /// Makes committed entries that were read back from the WAL wait until all earlier entries are applied.
    ///
    /// The disk is read faster than entries are applied, so the state machine's queue would otherwise hold
    /// the whole log.
    fn pace_evicted_entries(&mut self, ready: &Ready) {
        if let Some(first) = ready.committed.first()
            && self.node.is_evicted(first.index())
        {
            self.steps.push(Work::AwaitApplied(first.index() - 1));
        }
    }

    /// Runs when raft has no more work. Finishes the round, unless a campaign, a lost proposal, a ReadIndex
    /// request or a lagging follower gives raft new work.
    fn end_round(&mut self, now: Duration, host: &dyn Host<R>) -> Result<(), NodeError> {
        if self.phase == Phase::Replaying {
            self.phase = Phase::Working;
            // The replayed membership changes are applied, so the voters are known now. A sole voter has no
            // leader to wait for, and campaigns at once.
            if self.is_sole_voter() && !self.node.listens_before_leading() {
                self.node.campaign()?;
            }
            return Ok(());
        }
        if self.proposals.has_new_repeats() {
            return self.propose(now, host);
        }
        if self.reads.needs_new_round(now) {
            // These reads arrived during the ReadIndex round that has just ended.
            self.request_read_index(Resend::IfOverdue, now, host)?;
            if self.node.has_ready() {
                return Ok(());
            }
        }
        // This comes last, so that the round's writes and heartbeats do not wait for the disk's reads.
        if self.catch_up.read_next(&mut self.node, now) {
            return Ok(());
        }
        self.phase = Phase::Finishing;
        if self.node.snapshot_wanted() {
            self.steps.push(Work::OfferSnapshot);
        }
        // Raft has no work left, so every committed membership change has been applied, and the test for a
        // sole voter uses the current voters.
        self.serve_without_quorum(host);
        debug_assert!(
            !self.local_reads
                || self.is_leader() && self.is_sole_voter() && self.node.conf_state().learners.is_empty(),
            "reads are local only while this member leads and is the only member"
        );
        Ok(())
    }

    /// Whether this member is the leader that was last reported to the host.
    fn is_leader(&self) -> bool {
        self.leader == Some(self.node.id())
    }

    /// Whether this member is the only voter as of the last applied membership change. There may be learners.
    fn is_sole_voter(&self) -> bool {
        self.node.conf_state().voters == [self.node.id()]
    }
}

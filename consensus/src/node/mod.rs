//! One member of a raft group, without I/O and without a clock.
//!
//! A [`Node`] takes events ([`Node::tick`], [`Node::step`], [`Node::propose`] ...) and returns the
//! resulting work ([`Node::ready`]). Its driver owns disk, network and time: the server's raft thread, or a
//! single-threaded simulation of a cluster.
//!
//! ```text
//!   proposals ──> propose ┐                 ┌─> messages ────────────────> network
//!   network ────> step    ├─> Node ─> Ready ┼─> entries, hard state ─────> log, one fsync
//!   time ───────> tick    ┘    ^            └─> committed ───────────────> state machine
//!                              └── persisted, applied_to <──────────────────────┘
//! ```
//!
//! An entry goes through three states: *appended* (it has an index, and a `Ready` has emitted it to be
//! written), *committed* (a majority has it on disk) and *applied*. With a single voter the majority is that
//! member's disk, so [`Node::persisted`] commits the entry, and the next `Ready` emits it as committed.
//!
//! The algorithm comes from the `raft` crate, whose types stay inside this module (see `convert`). A batch
//! of proposals is one message; payloads are never copied.

mod cache;
mod catch_up;
mod changes;
mod config;
mod convert;
mod departure;
mod error;
mod failover;
mod guards;
mod inbound;
mod logger;
mod loss_guard;
mod reads;
mod ready;
mod restart;
pub(crate) mod shedding;
pub(crate) mod sole_voter;
mod start;
mod status;

use crate::{pb::raftpb, wal::WalEntries};
use bytes::Bytes;
use cache::LogCache;
use loss_guard::LossGuard;
use prost::Message;
use raft::{Raft, RawNode, SnapshotStatus, StateRole, Storage, eraftpb};
use rand_xoshiro::{
    SplitMix64,
    rand_core::{Rng, SeedableRng},
};

pub(crate) use cache::UnreadableEntry;
pub use config::{NodeConfig, RestoredLog, bootstrap};
pub use error::NodeError;
pub use loss_guard::LostEntries;
pub use ready::{ReadState, Ready, Role, SoftState};
pub use status::{PeerProgress, Status};

/// A member of a raft group.
pub struct Node {
    raw: RawNode<LogCache>,
    last_read_id: u64,
    /// The number of the last ReadIndex request that this member has taken as the leader; see `reads`.
    last_read_round: u64,
    /// Present if election timeouts are seeded.
    timeouts: Option<Timeouts>,
    /// The hard state last emitted.
    emitted: eraftpb::HardState,
    /// The number of the last `Ready` that must be on disk before even a leader's messages are sent; see
    /// [`Node::must_precede_messages`].
    holding_number: u64,
    persisted_number: u64,
    /// Index of the last snapshot emitted.
    snapshot_index: u64,
    /// The term in which this member, as the leader, accepted the proposal of its own removal.
    own_removal_term: u64,
    /// How many ticks have passed since a follower last made progress, while this member leads although it
    /// was removed.
    departed_ticks: usize,
    loss_guard: LossGuard,
    sole_listening: Option<sole_voter::Listening>,
    /// ReadIndex requests that wait for this leader's first commit.
    deferred_reads: Vec<eraftpb::Message>,
    changes: changes::Changes,
    /// The most bytes that one lagging follower may have unacknowledged.
    pub(crate) catch_up_window_bytes: u64,
    /// The last term in which a shed append has matched the log; see `shedding`.
    shed_matched_in: Option<u64>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").finish_non_exhaustive()
    }
}

impl Node {
    /// Advances time by one tick.
    pub fn tick(&mut self) {
        if self.loss_guard.is_halted() {
            return;
        }
        // A halted node has returned above, so it never answers the vote requests that it has deferred.
        for request in self.loss_guard.tick() {
            // These vote requests were deferred after startup. Raft may refuse one, because its candidate may
            // have been removed since.
            let _ = self.raw.step(request);
        }
        self.sole_listening = self.sole_listening.and_then(sole_voter::Listening::tick);
        if let Some(timeouts) = &mut self.timeouts {
            timeouts.pin(&mut self.raw.raft);
        }
        if departure::departed(&self.raw) {
            self.tick_departed();
        } else {
            // The count starts afresh, because a driver may add a removed id again and remove it once more.
            self.departed_ticks = 0;
            if self.may_be_elected() {
                self.raw.tick();
            }
            // A voter forgets a silent leader when it campaigns. A learner never campaigns.
            let raft = &self.raw.raft;
            if raft.state == StateRole::Follower && !raft.promotable() && raft.pass_election_timeout() {
                self.forget_leader();
            }
        }
        self.probe_lagging_followers();
    }

    /// Stands for election now. A single voter leads at once, and its first entry comes with the next
    /// [`Ready`].
    ///
    /// # Errors
    /// [`NodeError::CannotCampaign`] if this member does not vote, has committed membership changes still to
    /// apply, or (as the only voter) entries that are not persisted.
    pub fn campaign(&mut self) -> Result<(), NodeError> {
        if !self.may_be_elected() || !self.raw.raft.promotable() {
            return Err(NodeError::CannotCampaign);
        }
        self.raw.campaign()?;
        match self.raw.raft.state {
            StateRole::Follower => Err(NodeError::CannotCampaign),
            _ => Ok(()),
        }
    }

    /// Proposes entries, all or none, in this order and next to each other. A follower forwards them to its
    /// leader; if they are lost on the way, no error is reported.
    ///
    /// # Errors
    /// [`NodeError::ProposalDropped`].
    pub fn propose(&mut self, payloads: Vec<Bytes>) -> Result<(), NodeError> {
        if payloads.is_empty() {
            return Ok(());
        }
        let entry = |data| eraftpb::Entry { data, ..Default::default() };
        self.propose_entries(payloads.into_iter().map(entry).collect())
    }

    /// Proposes a membership change. Once it is committed, a [`Driver`](crate::Driver) applies it; without
    /// one, call [`Node::apply_conf_change`]. Set `type` and `node_id`; `id` and `context` may stay unset.
    ///
    /// # Errors
    /// [`NodeError::ProposalDropped`]; [`NodeError::ConfChangePending`] while an earlier one is not applied.
    pub fn propose_conf_change(&mut self, change: &raftpb::ConfChange) -> Result<(), NodeError> {
        // Raft allows one unapplied change at a time, and would silently log an empty entry instead of a
        // second one. A follower cannot check this, so the leader may do that to a forwarded change.
        if self.raw.raft.state == StateRole::Leader && self.raw.raft.has_pending_conf() {
            return Err(NodeError::ConfChangePending);
        }
        let entry = raftpb::Entry {
            r#type: Some(raftpb::EntryType::EntryConfChange.into()),
            data: Some(change.encode_to_vec().into()),
            ..Default::default()
        };
        self.propose_entries(vec![convert::entry_in(entry)])?;
        self.note_leaving(departure::removes(change, self.raw.raft.id));
        Ok(())
    }

    fn propose_entries(&mut self, entries: Vec<eraftpb::Entry>) -> Result<(), NodeError> {
        // A leader appends nothing after its own pending removal. If it crashed before replicating such an
        // entry, its longer log would make it refuse the vote that the other member of two still needs.
        if self.is_leaving() {
            return Err(NodeError::ProposalDropped);
        }
        let message = eraftpb::Message {
            msg_type: eraftpb::MessageType::MsgPropose,
            from: self.raw.raft.id,
            entries: entries.into(),
            ..Default::default()
        };
        Ok(self.raw.raft.step(message)?)
    }

    /// Processes a message from another member.
    ///
    /// # Errors
    /// The reason why the message was ignored.
    pub fn step(&mut self, message: raftpb::Message) -> Result<(), NodeError> {
        let from = message.from();
        let id = self.raw.raft.id;
        let removal = departure::proposes_removal(&message, id);
        if message.r#type() == raftpb::MessageType::MsgProp && self.is_leaving() {
            return Err(NodeError::ProposalDropped);
        }
        if self.loss_guard.is_halted() {
            return Err(NodeError::BadMessage("the local log has lost entries or diverged"));
        }
        let mut message = inbound::accept(&self.raw, message)?;
        // The checks for a lost disk come before raft sees the message, because raft would panic on that
        // evidence or overlook it.
        self.check_for_loss(&message)?;
        // After a lost disk, a candidate's log may end in a later term, but before a committed entry. Raft
        // compares the terms first, and would grant the vote.
        if self.is_from_stale_candidate(&message) {
            let candidate = format!("{from:x}");
            tracing::warn!(candidate, "ignored a candidate whose log ends before a committed entry");
            return Ok(());
        }
        self.number_read(&mut message);
        if message.msg_type == eraftpb::MessageType::MsgTimeoutNow && !self.may_be_elected() {
            return Err(NodeError::CannotCampaign);
        }
        // Flow control needs the follower's progress from before raft processes the message.
        let response = self.append_response(&message);
        let message = match departure::departed(&self.raw) {
            true => self.step_departed(message),
            false => self.loss_guard.defer_vote(message),
        };
        // `guard` drops outdated rejections of appends, which would make the leader resend acknowledged
        // entries. It also defers ReadIndex requests until this leader's first commit.
        if let Some(message) = message.and_then(|message| self.guard(message)) {
            // A shed append is one whose entries this member's host has removed for lack of room. Its
            // rejection may be withheld, or the leader would resend those entries without end.
            let stepped =
                if shedding::is_shed(&message) { self.step_shed(message) } else { self.raw.step(message) };
            stepped.map_err(|error| match error {
                raft::Error::StepPeerNotFound => NodeError::UnknownSender(from),
                other => other.into(),
            })?;
            self.note_leaving(removal);
            self.release_reads();
        }
        if let Some(response) = response {
            self.continue_catch_up(response);
        }
        self.check_invariants();
        Ok(())
    }

    /// Transfers leadership to another voter. Proposals are dropped until that completes or an election
    /// timeout passes.
    pub fn transfer_leader(&mut self, to: u64) {
        self.raw.transfer_leader(to);
    }

    /// Reports that the last message to a member was not delivered.
    pub fn report_unreachable(&mut self, id: u64) {
        self.raw.report_unreachable(id);
    }

    /// Reports the result of sending a snapshot to a member.
    pub fn report_snapshot(&mut self, id: u64, arrived: bool) {
        let status = if arrived { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.raw.report_snapshot(id, status);
    }

    /// Whether [`Node::ready`] would return work.
    pub fn has_ready(&self) -> bool {
        !self.loss_guard.is_halted() && self.raw.has_ready()
    }

    /// Takes the pending work, if any.
    pub fn ready(&mut self) -> Option<Ready> {
        if !self.has_ready() {
            return None;
        }
        let mut raw = self.raw.ready();
        let messages = |messages: Vec<eraftpb::Message>| {
            messages.into_iter().map(convert::message_out).map(reads::strip_round_number).collect()
        };
        let entries = raw.take_entries();
        let holds_messages = raw.hs().is_some_and(|state| self.must_precede_messages(state));
        if holds_messages {
            self.holding_number = raw.number();
        }
        if let Some(state) = raw.hs() {
            debug_assert!(state.term >= self.emitted.term, "the term never falls");
            debug_assert!(state.commit >= self.emitted.commit, "the commit index never falls");
            debug_assert!(
                state.term > self.emitted.term || self.emitted.vote == 0 || state.vote == self.emitted.vote,
                "a vote holds for its term"
            );
            self.emitted = state.clone();
        }
        // The commit of a membership change is synced. A member that acted on the change and then lost the
        // commit index would restart with the former voters, and might wait for a voter that is gone.
        let changes_members = raw.committed_entries().iter().any(changes::is_change);
        let mut ready = Ready {
            number: raw.number(),
            soft_state: raw
                .ss()
                .map(|state| SoftState { leader: state.leader_id, role: state.raft_state.into() }),
            hard_state: raw.hs().map(convert::hard_state_out),
            entries: entries.iter().cloned().map(convert::entry_out).collect(),
            snapshot: Some(raw.snapshot())
                .filter(|snapshot| !snapshot.is_empty())
                .map(|snapshot| convert::snapshot_out(snapshot.clone())),
            must_sync: raw.must_sync() || holds_messages || changes_members,
            messages: messages(raw.take_messages()),
            persisted_messages: messages(raw.take_persisted_messages()),
            committed: raw.take_committed_entries().into_iter().map(convert::entry_out).collect(),
            read_states: raw.take_read_states().into_iter().filter_map(reads::read_state).collect(),
        };
        debug_assert!(
            ready.entries.is_empty() || ready.must_sync,
            "new entries are synced before they are acknowledged"
        );
        debug_assert!(
            ready.committed.last().is_none_or(|entry| entry.index() <= self.raw.raft.raft_log.persisted),
            "an entry is applied only once it is durable on this member"
        );
        // A leader's messages normally leave before its sync. They wait here, also in later `Ready`s, until
        // the hard state that they would reveal is durable.
        if self.holding_number > self.persisted_number {
            let early = std::mem::take(&mut ready.messages);
            ready.persisted_messages.splice(0..0, early);
        }
        // Raft now reads the snapshot and the entries from the store, although they are not on disk yet. It
        // neither emits them as committed nor counts a leader's own copy until `persisted` is called.
        let store = self.raw.mut_store();
        if !raw.snapshot().is_empty() {
            self.snapshot_index = raw.snapshot().get_metadata().index;
            store.restore(raw.snapshot().clone());
        }
        store.append(entries);
        debug_assert_eq!(
            self.raw.store().last(),
            self.raw.raft.raft_log.last_index(),
            "the cache holds every entry that raft has emitted"
        );
        self.raw.advance_append_async(raw);
        self.check_invariants();
        Some(ready)
    }

    /// Whether a new hard state must be on disk before a leader's messages show it.
    ///
    /// * **A vote.** A sole voter becomes leader before its vote is on disk. If it crashed and won the same
    ///   term again, a learner could hold a different entry with the same term and index.
    /// * **The commit of a membership change.** A follower stops when it hears that its removal is committed.
    ///   If the leader of two then crashed and forgot that, it would wait for that follower's vote.
    fn must_precede_messages(&self, state: &eraftpb::HardState) -> bool {
        let has_voted = (state.term, state.vote) != (self.emitted.term, self.emitted.vote);
        // Raft keeps this index only on a leader. After an election it is the end of the inherited log.
        let last_change = self.raw.raft.pending_conf_index;
        has_voted || self.emitted.commit < last_change && last_change <= state.commit
    }

    /// Reports that the [`Ready`] of this number, and all earlier ones, are on disk. Call it only after the
    /// sync that they ask for: a leader then counts its own copy of their entries towards the quorum.
    pub fn persisted(&mut self, number: u64) {
        self.persisted_number = self.persisted_number.max(number);
        // The `raft` crate would panic, because it has no progress record for a leader that was removed.
        if !departure::departed(&self.raw) {
            self.raw.on_persist_ready(number);
            self.release_reads();
        }
        self.check_invariants();
    }

    /// Reports that the state machine has applied up to `index`. The applied index never decreases or
    /// exceeds the entries emitted.
    ///
    /// The membership changes up to `index` must have been passed to `apply_conf_change`, because raft may
    /// now campaign, or accept the next change. Other entries may still wait in the state machine's queue; a
    /// `Replica` reports them as soon as they are queued.
    pub fn applied_to(&mut self, index: u64) {
        let log = &self.raw.raft.raft_log;
        let index = index.min(log.committed).min(log.persisted);
        assert!(log.applied <= log.committed, "only committed entries are applied");
        if index > log.applied {
            self.raw.advance_apply_to(index);
        }
    }

    /// A snapshot for followers whose next entry was compacted away.
    pub fn offer_snapshot(&mut self, snapshot: raftpb::Snapshot) {
        self.raw.mut_store().offer(convert::snapshot_in(snapshot));
    }

    /// Whether a follower waits for [`Node::offer_snapshot`].
    pub fn snapshot_wanted(&self) -> bool {
        self.raw.store().snapshot_wanted()
    }

    /// Discards entries up to `index`, or up to the applied index if that is lower. A follower that lacks
    /// them then needs a snapshot. It removes no file, so the applied state need not be durable.
    pub fn compact(&mut self, index: u64) {
        let index = index.min(self.raw.raft.raft_log.applied);
        self.raw.mut_store().compact(index);
        self.check_invariants();
    }

    /// As [`Node::compact`], but stops once the entries in memory have at most `kept_bytes`.
    pub(crate) fn shrink(&mut self, index: u64, kept_bytes: usize) {
        let index = index.min(self.raw.raft.raft_log.applied);
        self.raw.mut_store().shrink(index, kept_bytes);
    }

    /// As [`Node::compact`], but only frees the WAL: entries stay in the log for as long as they are in
    /// memory.
    pub(crate) fn unpin(&mut self, index: u64) {
        let index = index.min(self.raw.raft.raft_log.applied);
        self.raw.mut_store().unpin(index);
    }

    /// Drops the oldest durable entries from memory, but none after `index`, until the rest takes at most
    /// `kept_bytes`. Only for a node that has a [WAL](Node::wal).
    pub(crate) fn evict(&mut self, index: u64, kept_bytes: usize) {
        // A later entry may still be in the WAL's buffer, or not appended at all, and could not be read back.
        let index = index.min(self.raw.raft.raft_log.persisted);
        self.raw.mut_store().evict(index, kept_bytes);
    }

    /// Where evicted entries are read.
    pub(crate) fn wal(&self) -> Option<&WalEntries> {
        self.raw.store().wal()
    }

    /// Whether the entry at `index` is in the log, but only on disk.
    pub(crate) fn is_evicted(&self, index: u64) -> bool {
        self.raw.store().is_evicted(index)
    }

    /// An evicted entry that could not be read since the last call.
    pub(crate) fn take_unreadable(&mut self) -> Option<UnreadableEntry> {
        self.raw.store().take_unreadable()
    }

    /// The term of the entry at `index`, if it is not compacted (the last compacted one's is still known).
    pub fn term_at(&self, index: u64) -> Option<u64> {
        self.raw.raft.raft_log.term(index).ok().filter(|&term| term > 0)
    }

    /// The first index that is not compacted.
    pub fn first_index(&self) -> u64 {
        self.raw.store().first()
    }

    /// Checks, in debug builds, the order of the log's indexes.
    fn check_invariants(&self) {
        let log = &self.raw.raft.raft_log;
        debug_assert!(log.applied <= log.committed, "only committed entries are applied");
        debug_assert!(log.committed <= log.last_index(), "every committed entry is in the log");
        debug_assert!(log.persisted <= log.last_index(), "a replaced entry no longer counts as durable");
        debug_assert!(self.first_index() - 1 <= log.committed, "only committed entries are compacted");
    }

    /// Whether this member may campaign. A sole voter wins its election at once, and raft requires a new
    /// leader's log to be persisted, so a sole voter must wait for its disk. With more voters, the log is
    /// persisted by the time the votes arrive. No member campaigns before it has applied a leader's snapshot,
    /// because raft would look for entries that the snapshot has replaced.
    fn may_be_elected(&self) -> bool {
        let raft = &self.raw.raft;
        if self.loss_guard.is_halted() || raft.raft_log.applied < self.snapshot_index {
            return false;
        }
        let settled = raft.raft_log.persisted == raft.raft_log.last_index() && !self.listens_before_leading();
        settled || raft.state == StateRole::Leader || !raft.prs().is_singleton()
    }
}

// Reproducible election timeouts.
//
// The `raft` crate draws a new timeout whenever role or term changes, from a generator that cannot be
// seeded. This overrides it with a seeded one before each tick.

/// Draws timeouts from a seed.
struct Timeouts {
    random: SplitMix64,
    drawn: u64,
    drawn_for: Option<(u64, StateRole)>,
}

impl Timeouts {
    fn new(seed: u64) -> Timeouts {
        Timeouts { random: SplitMix64::seed_from_u64(seed), drawn: 0, drawn_for: None }
    }

    /// Sets the timeout, drawing a new one if role or term has changed.
    fn pin<S: Storage>(&mut self, raft: &mut Raft<S>) {
        let now = (raft.term, raft.state);
        if self.drawn_for != Some(now) {
            self.drawn_for = Some(now);
            self.drawn = self.random.next_u64();
        }
        let ticks = raft.election_timeout();
        raft.set_randomized_election_timeout(ticks + (self.drawn % ticks as u64) as usize);
    }
}

//! A follower: it tracks the leader, and claims the next term when the head has not changed for an election
//! timeout, or longer on a slow database (see `Pace`).
//!
//! The *head* is the row that every write updates, and its *beat* is a counter that every write raises. The
//! election timer restarts when the follower *observes* a new term or beat. It does not restart on every
//! message, because a leader that reaches its peers but cannot write must be replaced. The leader's messages
//! carry the beat, so a follower polls the head only when they stop. A claim is conditional on the observed
//! term and beat, so it fails if the leader has written since, or if another member has claimed first.

use super::{Call, Output, Replica, WriteCall, delivery::BatchTerm, optional_id, reads::Round};
use crate::{Claim, Commit, Evidence, Head, Message, entry::mix};
use oxetcd_hooks::Limit;
use std::time::Duration;

/// A follower acknowledges at least once per this many bytes.
const ACK_BYTES: u64 = 1 << 20;

/// The state of a follower. It is reset for each new term.
#[derive(Default)]
pub(super) struct Following {
    heard: Option<Heard>,
    /// Whether forwarded proposals have come back undelivered since the leader was last heard.
    pub(super) is_unreachable: bool,
    observed: Option<Observed>,
    /// Whether the head must be read before the next claim or read of the log.
    pub(super) needs_head: bool,
    /// Whether the last leader has named this member as its successor.
    is_successor: bool,
    /// When to read the head, unless the leader is heard before.
    next_poll: Duration,
    next_ack: Duration,
    /// The last [`Commit::offset`] that was acknowledged.
    acked_offset: u64,
}

/// The sender and arrival time of the last [`Commit`] of the current term.
#[derive(Clone, Copy)]
struct Heard {
    leader: u64,
    at: Duration,
}

/// The last known state of the head.
#[derive(Clone, Copy)]
struct Observed {
    term: u64,
    beat: u64,
    /// When to claim the next term, if the head still has this state.
    claim_at: Duration,
    /// Whether the wait is for another member's write, which a slow database delays.
    awaits_write: bool,
}

impl Following {
    /// Handles a [`Message::Handover`]: this member reads the head, and claims without the usual wait if the
    /// head is vacant.
    pub(super) fn take_over(&mut self) {
        self.is_successor = true;
        self.needs_head = true;
    }

    pub(super) fn forget_leader(&mut self) {
        self.heard = None;
    }

    /// Whether a message shows a later state of the head than the observed one. Messages may arrive out of
    /// order.
    fn is_later_beat(&self, term: u64, beat: u64) -> bool {
        self.observed.is_none_or(|seen| (seen.term, seen.beat) < (term, beat))
    }

    /// Whether `head` differs from the observed state. A lower beat counts too: a failover can lose
    /// unconfirmed beats, and a claim must name the beat that the head has now.
    fn has_head_changed(&self, head: &Head) -> bool {
        self.observed.is_none_or(|seen| (seen.term, seen.beat) != (head.term, head.beat))
    }

    /// Whether to acknowledge a commit: regularly to show that this member is alive, and by size to keep its
    /// window open.
    fn is_ack_due(&self, offset: u64, now: Duration) -> bool {
        now >= self.next_ack
            || offset >= self.acked_offset.saturating_add(Limit::DatastoreWindowBytes.cap(ACK_BYTES))
    }

    /// The state of a leader that has stepped down, and last saw the head at `term` and `beat`. It claims
    /// after `patience`.
    pub(super) fn after_leading(term: u64, beat: u64, now: Duration, patience: Duration) -> Self {
        let observed = Observed { term, beat, claim_at: now + patience, awaits_write: !patience.is_zero() };
        Following { observed: Some(observed), ..Following::default() }
    }
}

impl<R> Replica<R> {
    /// The leader, if it was heard within the election timeout.
    pub(super) fn heard_leader(&self) -> Option<u64> {
        let heard = self.following.heard?;
        (self.now < heard.at + self.election_timeout).then_some(heard.leader)
    }

    /// Handles a leader's batch or heartbeat, and follows the sender unless its log contradicts this
    /// member's.
    pub(super) fn on_commit(&mut self, from: u64, commit: Commit) {
        let Commit { batch, beat, timeout_ms, offset } = commit;
        let term = batch.term;
        let batch_term = if term > self.term { BatchTerm::New } else { BatchTerm::Current };
        let is_own_term = term == self.term && self.leading.is_some();
        if term < self.term || is_own_term {
            return;
        }
        self.confirm(&batch, batch_term);
        if self.is_in_doubt() {
            return;
        }
        // If `confirm` delivered the batch, this member has entered the term already.
        if term > self.term {
            self.enter_term(term);
        }
        self.registrations.yields = 0;
        self.following.heard = optional_id(from).map(|leader| Heard { leader, at: self.now });
        self.following.is_unreachable = false;
        self.following.next_poll = self.now + self.poll_interval();
        if self.following.is_later_beat(term, beat) {
            self.observe(term, beat, self.timeout_for_leader(timeout_ms));
        }
        if self.following.is_ack_due(offset, self.now) {
            self.following.next_ack = self.now + self.config.heartbeat / 2;
            self.following.acked_offset = offset;
            self.send(from, Message::Ack { term, offset, index: self.delivery.index });
        }
    }

    /// Becomes a follower in a later term, whose claim is confirmed.
    pub(super) fn enter_term(&mut self, term: u64) {
        assert!(term > self.term, "the term never falls");
        self.step_down();
        self.term = term;
        self.following = Following::default();
        self.reads.forget_request();
    }

    /// How long to wait for a leader's next beat. A leader assumes that nobody claims a term within half of
    /// its own election timeout, and serves reads on that assumption. So a follower with a shorter timeout
    /// must use the leader's.
    fn timeout_for_leader(&self, leader_timeout_ms: u64) -> Duration {
        self.election_timeout.max(Duration::from_millis(leader_timeout_ms))
    }

    /// The time between reads of the head. It exceeds the heartbeat interval, so that punctual heartbeats
    /// prevent all polls.
    fn poll_interval(&self) -> Duration {
        (self.election_timeout / 4).max(self.config.heartbeat * 3 / 2)
    }

    /// Records a new state of the head, and restarts the election timer with at least `patience`.
    fn observe(&mut self, term: u64, beat: u64, patience: Duration) {
        // A random extra wait of up to one eighth spreads the members' claims. Simultaneous claims are safe,
        // but all except one are wasted.
        let jitter = patience / 8 / 256 * u32::from(mix(self.config.seed ^ term) as u8);
        let claim_at = self.now.saturating_add(patience).saturating_add(jitter + self.yield_handicap());
        self.following.observed = Some(Observed { term, beat, claim_at, awaits_write: !patience.is_zero() });
    }

    /// Handles a read of the head, on a leader or a follower.
    pub(super) fn on_head(&mut self, evidence: Evidence, round: Option<Round>, head: Head) {
        if !self.check_head(evidence, &head) {
            return;
        }
        // An unchanged term proves that this member still led after the round's reads had arrived.
        if let Some(round) = round
            && round.term == head.term
        {
            self.release_reads(round.reads_end, round.index);
        }
        if head.term > self.term {
            self.step_down();
        }
        if self.leading.is_some() {
            return;
        }
        self.following.needs_head = false;
        self.delivery.visible = head.last.index;
        if let Some(patience) = self.patience_for(&head) {
            self.observe(head.term, head.beat, patience);
        }
        // The leader sends only to members that it knows, and this member may be new.
        if let Some(leader) = optional_id(head.leader.id)
            && leader != self.config.member.id
        {
            self.emit(Output::Discovered(head.leader));
            self.introduce(leader);
        }
    }

    /// How long `head` must stay unchanged before this member claims; `None` leaves the election timer
    /// running.
    fn patience_for(&self, head: &Head) -> Option<Duration> {
        let is_vacant = optional_id(head.leader.id).is_none();
        let is_first_observation = self.following.observed.is_none();
        if is_vacant && (is_first_observation || self.following.is_successor) {
            Some(Duration::ZERO)
        } else if !self.following.has_head_changed(head) {
            None
        } else if is_vacant {
            // The leader has resigned. Its successor gets the time to claim first.
            Some(self.election_timeout / 2)
        } else {
            Some(self.timeout_for_leader(head.leader.timeout_ms))
        }
    }

    /// Starts the follower's work that is due: forwarding requests, polling the head, and claiming the next
    /// term.
    pub(super) fn follow(&mut self, is_awaited: &dyn Fn(u64) -> bool) {
        if let Some(leader) = self.heard_leader() {
            if !self.following.is_unreachable {
                self.forward_proposals(leader, is_awaited);
            }
            self.forward_reads(leader);
        }
        let is_poll_due = self.following.needs_head || self.now >= self.following.next_poll;
        if is_poll_due && self.read_lane.is_free(self.now) {
            self.following.next_poll = self.now + self.poll_interval();
            self.read_head(None);
        }
        if self.write_lane.is_free(self.now)
            && let Some(claim) = self.due_claim()
        {
            debug_assert!(!self.is_in_doubt(), "a member in doubt claims no term");
            self.write_lane.call = Some(WriteCall::Claim(self.evidence()));
            self.emit(Output::Call(Call::Claim(claim)));
        }
    }

    /// The claim of the next term, if this member may lead and its election timer has run out.
    fn due_claim(&self) -> Option<Claim> {
        if !self.can_lead || self.following.needs_head {
            return None;
        }
        let Observed { term, beat, claim_at, awaits_write } = self.following.observed?;
        let delay = if awaits_write { self.claim_delay() } else { Duration::ZERO };
        let is_due = self.now >= claim_at.saturating_add(delay + self.detachment_handicap());
        is_due.then(|| Claim { term, beat, leader: self.config.member.clone() })
    }
}

//! Batches linearizable reads into ReadIndex rounds.
//!
//! A read is linearizable once the state machine has applied everything that was committed when the read
//! arrived. The leader provides that index after confirming its leadership with a quorum (ReadIndex).
//!
//! A *round* is a batch of reads that share one request to the leader. A response serves the rounds that
//! began before its request was sent. It must not serve a later round, because its index may predate that
//! round's reads.
//!
//! An unanswered request is repeated under a new id, and the node refuses a reused id. Raft matches heartbeat
//! acknowledgements by the request's context, so old acknowledgements could confirm a repeated id. An oxetcd
//! leader also guards against that itself, by making each context unique; see `node::reads`.
//!
//! Reads that arrive during a round form the next round. If the members are close to each other, the next
//! round begins when the response arrives, which makes large batches. If they are far apart, it begins after
//! [`SPACING`], so that a read does not wait for two round trips.

use crate::node::{Node, NodeError};
use std::{collections::VecDeque, time::Duration};

/// An unanswered round is retried after this time.
const RETRY: Duration = Duration::from_millis(500);
/// The least time between the starts of two rounds in flight.
const SPACING: Duration = Duration::from_millis(5);
/// The most rounds in flight.
const MAX_ROUNDS: usize = 32;

/// When to repeat the request of a round that is in flight.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Resend {
    /// After [`RETRY`] without a response.
    IfOverdue,
    /// At once, because the leader has changed.
    Now,
}

/// Reads that wait for a read index.
pub(super) struct ReadRound<R> {
    /// The reads for the next round. They cannot join a round in flight, whose index may predate their
    /// arrival.
    waiting: Vec<R>,
    /// The rounds in flight, oldest first.
    rounds: VecDeque<Round<R>>,
    /// The id of the last request.
    pub(super) last_id: u64,
}

struct Round<R> {
    /// The round's first request id; a response to it or any later id completes the round.
    first_id: u64,
    began: Duration,
    /// When the request was last sent; `None` if the node has not accepted it.
    sent_at: Option<Duration>,
    waiters: Vec<R>,
}

impl<R> Round<R> {
    fn is_overdue(&self, now: Duration) -> bool {
        self.sent_at.is_some_and(|sent_at| now.saturating_sub(sent_at) >= RETRY)
    }
}

impl<R> ReadRound<R> {
    /// Ids begin after `start`. A response is matched by its id alone, so the ids must not overlap with those
    /// of another member or an earlier run, whose response could carry a stale index. The server derives
    /// `start` from its member id and the time, and a `Member` chooses it at random.
    pub(super) fn new(start: u64) -> Self {
        ReadRound { last_id: start, waiting: Vec::new(), rounds: VecDeque::new() }
    }

    /// Queues a read.
    pub(super) fn add(&mut self, waiter: R) {
        self.waiting.push(waiter);
    }

    /// Whether no read waits here.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.rounds.is_empty()
    }

    /// Removes all reads, including those of the rounds in flight. A removed member fails them. A leader that
    /// is the sole voter serves them at its commit index, once it has committed an entry of its term: no
    /// other leader can exist, so there is nothing for a quorum to confirm.
    pub(super) fn drain(&mut self) -> Vec<R> {
        let mut all = std::mem::take(&mut self.waiting);
        all.extend(self.rounds.drain(..).flat_map(|round| round.waiters));
        all
    }

    /// Sends one request, if a new round is due or the rounds in flight need a repetition. The one request
    /// covers all rounds in flight. Returns whether a round was overdue.
    ///
    /// # Errors
    /// The permanent errors of [`Node::read_index`].
    pub(super) fn request(
        &mut self,
        node: &mut Node,
        resend: Resend,
        now: Duration,
        is_abandoned: &dyn Fn(&R) -> bool,
    ) -> Result<bool, NodeError> {
        let is_overdue = self.rounds.front().is_some_and(|round| round.is_overdue(now));
        let is_unsent = self.rounds.back().is_some_and(|round| round.sent_at.is_none());
        let repeats = is_overdue || is_unsent || resend == Resend::Now;
        // Without a repetition, only the new round that may start below needs a request.
        let first_to_send = if repeats { 0 } else { self.rounds.len() };
        for round in self.rounds.range_mut(first_to_send..) {
            round.waiters.retain(|waiter| !is_abandoned(waiter));
        }
        if self.needs_new_round(now) {
            self.start_round(now, is_abandoned);
        }
        if first_to_send < self.rounds.len() {
            let sent_at = self.send_request(node)?.then_some(now);
            for round in self.rounds.range_mut(first_to_send..) {
                round.sent_at = sent_at;
            }
        }
        debug_assert!(self.rounds.len() <= MAX_ROUNDS, "the rounds in flight are bounded");
        debug_assert!(
            self.rounds.back().is_none_or(|newest| newest.first_id <= self.last_id),
            "every round in flight has used a request id"
        );
        Ok(is_overdue)
    }

    /// Starts a round for the reads whose clients still wait, if there are any.
    fn start_round(&mut self, now: Duration, is_abandoned: &dyn Fn(&R) -> bool) {
        self.waiting.retain(|waiter| !is_abandoned(waiter));
        if !self.waiting.is_empty() {
            let has_own_id = self.rounds.back().is_none_or(|newest| newest.first_id <= self.last_id);
            assert!(has_own_id, "each round begins with a request id of its own");
            let waiters = std::mem::take(&mut self.waiting);
            self.rounds.push_back(Round { first_id: self.last_id + 1, began: now, sent_at: None, waiters });
        }
    }

    /// Sends a request under a new id. Returns whether the node has accepted it.
    fn send_request(&mut self, node: &mut Node) -> Result<bool, NodeError> {
        self.last_id += 1;
        match node.read_index(self.last_id) {
            Ok(()) => Ok(true),
            // The request is repeated at the next event, which may be the leader's first commit.
            Err(NodeError::NoLeader | NodeError::NotReady) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// When the waiting reads get their round, unless an answer comes first.
    pub(super) fn next_round_at(&self) -> Option<Duration> {
        let can_start = !self.waiting.is_empty() && self.rounds.len() < MAX_ROUNDS;
        can_start.then(|| self.rounds.back().map_or(Duration::ZERO, |newest| newest.began + SPACING))
    }

    /// Whether a round for the waiting reads is due.
    pub(super) fn needs_new_round(&self, now: Duration) -> bool {
        self.next_round_at().is_some_and(|at| at <= now)
    }

    /// Gives up the rounds that have had no response for `timeout`, and returns their reads.
    pub(super) fn expire(&mut self, now: Duration, timeout: Duration) -> Option<Vec<R>> {
        self.take_oldest(|round| now.saturating_sub(round.began) >= timeout)
    }

    /// Ends the rounds that began before request `id` was sent, and returns their reads. An id from before a
    /// restart is outside the range of this process's ids, and ends no round.
    ///
    /// A late response, even from a leader that has been deposed since, is still valid: that leader confirmed
    /// its leadership after it had received the request.
    pub(super) fn complete(&mut self, id: u64) -> Option<Vec<R>> {
        let last_id = self.last_id;
        self.take_oldest(|round| (round.first_id..=last_id).contains(&id))
    }

    fn take_oldest(&mut self, has_ended: impl Fn(&Round<R>) -> bool) -> Option<Vec<R>> {
        let count = self.rounds.iter().take_while(|round| has_ended(round)).count();
        self.rounds.drain(..count).map(|round| round.waiters).reduce(|mut all, more| {
            all.extend(more);
            all
        })
    }
}

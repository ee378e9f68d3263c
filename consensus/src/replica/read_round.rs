//! Batches linearizable reads into ReadIndex rounds.
//!
//! A read is linearizable once the state machine has applied everything that was committed when the read
//! arrived. The leader provides that index after confirming its leadership with a quorum (ReadIndex). One
//! round is in flight at a time; reads that arrive during it form the next. An unanswered round is retried
//! under a new id, because raft would count the acknowledgements that it collected for the old one.

use crate::node::{Node, NodeError};
use std::time::Duration;

/// An unanswered round is retried after this time.
const RETRY: Duration = Duration::from_millis(500);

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
    /// The reads for the next round. They cannot join the round in flight, whose index may predate their arrival.
    waiting: Vec<R>,
    /// The round in flight.
    round: Option<Round<R>>,
    /// The id of the last request.
    last_id: u64,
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
    /// Ids begin after `start`, which must differ between runs so that a response to an earlier run is not
    /// accepted.
    pub(super) fn new(start: u64) -> Self {
        ReadRound { last_id: start, waiting: Vec::new(), round: None }
    }

    /// Queues a read.
    pub(super) fn add(&mut self, waiter: R) {
        self.waiting.push(waiter);
    }

    /// Whether no read waits here.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.round.is_none()
    }

    /// Removes all reads, for when they need no round.
    pub(super) fn drain(&mut self) -> Vec<R> {
        let mut all = std::mem::take(&mut self.waiting);
        all.extend(self.round.take().into_iter().flat_map(|round| round.waiters));
        all
    }

    /// Starts a round for the waiting reads, or repeats the request of the round in flight. Returns whether that round was overdue.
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
        let Some(round) = &mut self.round else {
            self.start_round(node, now, is_abandoned)?;
            return Ok(false);
        };
        let is_overdue = round.is_overdue(now);
        if is_overdue || resend == Resend::Now || round.sent_at.is_none() {
            round.waiters.retain(|waiter| !is_abandoned(waiter));
            self.send_request(node, now)?;
        }
        Ok(is_overdue)
    }

    /// Starts a round for the reads whose clients still wait, if there are any.
    fn start_round(
        &mut self,
        node: &mut Node,
        now: Duration,
        is_abandoned: &dyn Fn(&R) -> bool,
    ) -> Result<(), NodeError> {
        self.waiting.retain(|waiter| !is_abandoned(waiter));
        if self.waiting.is_empty() {
            return Ok(());
        }
        let waiters = std::mem::take(&mut self.waiting);
        self.round = Some(Round { first_id: self.last_id + 1, began: now, sent_at: None, waiters });
        self.send_request(node, now)
    }

    /// Sends the request of the round in flight, under a new id.
    fn send_request(&mut self, node: &mut Node, now: Duration) -> Result<(), NodeError> {
        let Some(round) = &mut self.round else { return Ok(()) };
        self.last_id += 1;
        round.sent_at = match node.read_index(self.last_id) {
            Ok(()) => Some(now),
            // The request is repeated at the next event, which may be the leader's first commit.
            Err(NodeError::NoLeader | NodeError::NotReady) => None,
            Err(error) => return Err(error),
        };
        Ok(())
    }

    /// Whether reads are waiting and no round is in flight.
    pub(super) fn needs_new_round(&self) -> bool {
        self.round.is_none() && !self.waiting.is_empty()
    }

    /// Gives up a round that has had no response for `timeout`, and returns its reads.
    pub(super) fn expire(&mut self, now: Duration, timeout: Duration) -> Option<Vec<R>> {
        self.round.take_if(|round| now.saturating_sub(round.began) >= timeout).map(|round| round.waiters)
    }

    /// Ends the round in flight and returns its reads, if `id` is one of its requests. Any other response is stale.
    pub(super) fn complete(&mut self, id: u64) -> Option<Vec<R>> {
        self.round.take_if(|round| (round.first_id..=self.last_id).contains(&id)).map(|round| round.waiters)
    }
}

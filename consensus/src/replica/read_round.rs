//! Linearizable reads: one question to the cluster for all that wait.
//!
//! A read is linearizable once the state machine has applied everything that was committed when the read came
//! in. Which index that is, the leader knows, provided that it still leads: it asks a majority (ReadIndex). One
//! such round is under way at a time; reads that come meanwhile are the next round. A round that is not answered
//! is asked again under a new id, because the algorithm keys its answers on the id, and an old id asked twice
//! could be answered by what was collected the first time.

use crate::node::{Node, NodeError};
use std::time::Duration;

/// A round that is not answered for this long is asked again.
const RETRY: Duration = Duration::from_millis(500);

/// Reads that wait for an index.
pub(super) struct ReadRound<R> {
    waiting: Vec<R>,
    round: Option<Round<R>>,
    last_id: u64,
}

struct Round<R> {
    /// The first id under which it was asked; any answer from then on will do.
    first_id: u64,
    began: Duration,
    /// When it was last asked; `None` if the node did not take the question.
    asked: Option<Duration>,
    waiters: Vec<R>,
}

impl<R> ReadRound<R> {
    /// Ids of rounds begin after `start`, which has to differ between runs of a member: an answer to one that
    /// died must not be taken for an answer to this one.
    pub(super) fn new(start: u64) -> Self {
        ReadRound { last_id: start, waiting: Vec::new(), round: None }
    }

    /// One more read.
    pub(super) fn add(&mut self, waiter: R) {
        self.waiting.push(waiter);
    }

    /// Whether no read waits here.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.round.is_none()
    }

    /// Takes all reads out, when they may go on without a question.
    pub(super) fn drain(&mut self) -> Vec<R> {
        let mut all = std::mem::take(&mut self.waiting);
        all.extend(self.round.take().into_iter().flat_map(|round| round.waiters));
        all
    }

    /// Asks, if a read waits and no question is open; `again` repeats an open one. Returns whether the
    /// open one had gone without an answer for too long.
    ///
    /// # Errors
    /// Those of [`Node::read_index`] that are not passing.
    pub(super) fn ask(
        &mut self,
        node: &mut Node,
        again: bool,
        now: Duration,
        is_abandoned: &dyn Fn(&R) -> bool,
    ) -> Result<bool, NodeError> {
        let mut late = false;
        if let Some(round) = &mut self.round {
            late = round.asked.is_some_and(|asked| now.saturating_sub(asked) >= RETRY);
            if !again && !late && round.asked.is_some() {
                return Ok(false);
            }
            round.waiters.retain(|waiter| !is_abandoned(waiter));
        } else {
            self.waiting.retain(|waiter| !is_abandoned(waiter));
            if self.waiting.is_empty() {
                return Ok(false);
            }
            let waiters = std::mem::take(&mut self.waiting);
            let first_id = self.last_id + 1;
            self.round = Some(Round { first_id, began: now, asked: None, waiters });
        }
        self.last_id += 1;
        let asked = match node.read_index(self.last_id) {
            Ok(()) => Some(now),
            // Asked again with the next event, which may be the leader's first entry.
            Err(NodeError::NoLeader | NodeError::NotReady) => None,
            Err(error) => return Err(error),
        };
        if let Some(round) = &mut self.round {
            round.asked = asked;
        }
        Ok(late)
    }

    /// Whether reads wait for a question that can be asked now.
    pub(super) fn unasked(&self) -> bool {
        self.round.is_none() && !self.waiting.is_empty()
    }

    /// Gives up a round that has had no response for `timeout`, and returns its reads.
    pub(super) fn expire(&mut self, now: Duration, timeout: Duration) -> Option<Vec<R>> {
        self.round.take_if(|round| now.saturating_sub(round.began) >= timeout).map(|round| round.waiters)
    }

    /// The reads that the response of this id is for.
    pub(super) fn answered(&mut self, id: u64) -> Option<Vec<R>> {
        self.round.take_if(|round| (round.first_id..=self.last_id).contains(&id)).map(|round| round.waiters)
    }
}

//! Requests waiting for their proposals to be applied.
//!
//! A proposal goes to the log under its request id; the apply loop completes the waiter with that id.
//! Proposals that are never applied (an entry lost in a leader change) are failed by [`Waiters::expire`].
//!
//! The log marks a proposal as sent before it appends or forwards it, and drops a proposal that has no
//! waiter. Removing an unsent waiter therefore *withdraws* its proposal: it can never be applied, so the
//! client may safely retry elsewhere. A sent proposal may still commit after its request has failed. Marking
//! and withdrawing take the same lock, so exactly one of them wins.

use crate::leader::Lost;
use oxetcd_admission::Reservation;
use oxetcd_machine::Outcome;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
    time::Instant,
};
use tokio::sync::oneshot;

/// A proposal's result.
pub(crate) type Settled = Result<Outcome, Lost>;

/// How the log treats a new proposal.
#[derive(Clone, Copy)]
pub(super) struct Handling {
    /// Whether the proposal is a client's write, which need not enter the log once the client has gone.
    pub(super) is_cancellable: bool,
    /// Whether the proposal may commit without another [`Waiters::mark_sent`]. It is set from the start for a
    /// membership change, which raft does not mark.
    pub(super) is_sent: bool,
}

struct Waiter {
    since: Instant,
    handling: Handling,
    answer: oneshot::Sender<Settled>,
    /// The entry's memory, which is kept here after its call was cancelled.
    reservation: Option<Box<Reservation>>,
}

impl Waiter {
    fn is_cancelled(&self) -> bool {
        self.handling.is_cancellable && self.answer.is_closed()
    }
}

/// Hashes request ids, which clients cannot choose.
#[derive(Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, id: u64) {
        // The table uses the top bits too.
        self.0 = id.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
}

/// Open proposals of this member by request id.
#[derive(Default)]
pub(crate) struct Waiters {
    open: Mutex<HashMap<u64, Waiter, BuildHasherDefault<IdHasher>>>,
    /// The requests that were withdrawn within the last request timeout, and when. [`Settled`] is released
    /// API, and cannot say so.
    withdrawn: Mutex<HashMap<u64, Instant>>,
}

impl Waiters {
    /// Adds a waiter for request `id`. Call it before proposing, because the log drops a proposal without
    /// one.
    pub(super) fn register(&self, id: u64, handling: Handling) -> oneshot::Receiver<Settled> {
        let (answer, receiver) = oneshot::channel();
        let waiter = Waiter { since: Instant::now(), handling, answer, reservation: None };
        let replaced = self.open.lock().insert(id, waiter);
        assert!(replaced.is_none(), "request ids never repeat");
        receiver
    }

    /// Marks requests as sent. Returns those that must not be sent, because they have timed out or were
    /// cancelled.
    pub(crate) fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        let mut gone = Vec::new();
        let mut open = self.open.lock();
        for id in ids {
            match open.get_mut(&id).filter(|waiter| !waiter.is_cancelled()) {
                Some(waiter) => waiter.handling.is_sent = true,
                None => gone.push(id),
            }
        }
        drop(open);
        for id in &gone {
            self.forget(*id);
        }
        gone
    }

    /// Notes that no attempt of request `id` so far can commit, so that it may be withdrawn again. The log
    /// calls this for a proposal that it has queued again, because it was undelivered or is proved lost. It
    /// marks the proposal again before the next attempt.
    pub(crate) fn mark_unsent(&self, id: u64) {
        if let Some(waiter) = self.open.lock().get_mut(&id) {
            waiter.handling.is_sent = false;
        }
    }

    /// Withdraws request `id` unless it was sent or answered, and returns whether it did.
    pub(crate) fn withdraw(&self, id: u64) -> bool {
        let mut open = self.open.lock();
        open.get(&id).is_some_and(|waiter| !waiter.handling.is_sent) && open.remove(&id).is_some()
    }

    /// Whether request `id`, which has just failed, is certain never to be applied.
    pub(crate) fn was_withdrawn(&self, id: u64) -> bool {
        self.withdrawn.lock().contains_key(&id)
    }

    /// Keeps `reservation` until request `id` is applied or has timed out.
    pub(crate) fn keep(&self, id: u64, reservation: Reservation) {
        if let Some(waiter) = self.open.lock().get_mut(&id) {
            waiter.reservation = Some(Box::new(reservation));
        }
    }

    /// Completes request `id` if it has a local waiter, and returns when the wait began.
    pub(crate) fn answer(&self, id: u64, outcome: Outcome) -> Option<Instant> {
        let waiter = self.open.lock().remove(&id)?;
        // The client may have disconnected.
        let _ = waiter.answer.send(Ok(outcome));
        Some(waiter.since)
    }

    /// Fails the requests that began before `deadline`, with the reason that `why` gives for their start
    /// time. Returns their number.
    pub(crate) fn expire(&self, deadline: Instant, why: impl Fn(Instant) -> Lost) -> usize {
        let late: Vec<_> = self.open.lock().extract_if(|_, waiter| waiter.since < deadline).collect();
        let now = Instant::now();
        // The withdrawals are recorded before the answers are sent, because a request asks `was_withdrawn` as
        // soon as it has its answer. A missing record is safe: the request then counts as possibly applied.
        let mut withdrawn = self.withdrawn.lock();
        withdrawn.retain(|_, at| *at >= deadline);
        withdrawn
            .extend(late.iter().filter(|(_, waiter)| !waiter.handling.is_sent).map(|(id, _)| (*id, now)));
        drop(withdrawn);
        let count = late.len();
        for (_, waiter) in late {
            let _ = waiter.answer.send(Err(why(waiter.since)));
        }
        count
    }

    /// Fails request `id`.
    pub(crate) fn lose(&self, id: u64, why: Lost) {
        if let Some(waiter) = self.open.lock().remove(&id) {
            let _ = waiter.answer.send(Err(why));
        }
    }

    /// Fails all requests, because nothing more will be applied here. The other members may still commit
    /// those that were sent.
    pub(crate) fn close(&self) {
        self.open.lock().clear();
    }

    /// The number of pending requests.
    pub(crate) fn len(&self) -> usize {
        self.open.lock().len()
    }

    /// Removes one waiter.
    pub(crate) fn forget(&self, id: u64) {
        self.open.lock().remove(&id);
    }

    /// Whether the result of request `id` would still be received.
    pub(crate) fn has_client(&self, id: u64) -> bool {
        self.open.lock().get(&id).is_some_and(|waiter| !waiter.answer.is_closed())
    }

    /// Whether request `id` has a waiter.
    pub(crate) fn has(&self, id: u64) -> bool {
        self.open.lock().get(&id).is_some_and(|waiter| !waiter.is_cancelled())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A client repeats a request that was withdrawn.
    #[test]
    fn only_a_request_that_cannot_commit_is_withdrawn() {
        for is_timeout in [false, true] {
            let waiters = Waiters::default();
            let ids @ [queued, returned, sent, resent, unmarked, failed] = [1, 2, 3, 4, 5, 6];
            let _answers = ids
                .map(|id| waiters.register(id, Handling { is_cancellable: true, is_sent: id == unmarked }));
            waiters.mark_sent(&mut [returned, sent, resent, failed].into_iter());
            waiters.mark_unsent(returned);
            waiters.mark_unsent(resent);
            waiters.mark_sent(&mut [resent].into_iter());
            waiters.lose(failed, Lost::LeaderFailed);
            if is_timeout {
                waiters.expire(Instant::now() + Duration::from_secs(1), |_| Lost::TimedOut);
            }
            let is_withdrawn = |id: &u64| waiters.withdraw(*id) || waiters.was_withdrawn(*id);
            let withdrawn: Vec<_> = ids.into_iter().filter(is_withdrawn).collect();
            assert_eq!(withdrawn, [queued, returned]);
            assert_eq!(waiters.mark_sent(&mut withdrawn.iter().copied()), withdrawn, "the log drops them");
        }
    }
}

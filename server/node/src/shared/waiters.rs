//! Requests waiting for their proposals to be applied.
//!
//! A proposal goes to the log under its request id; the apply loop completes the waiter with that id. Proposals that
//! are never applied (an entry lost in a leader change) are failed by [`Waiters::expire`].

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

struct Waiter {
    since: Instant,
    /// A client's write, which need not enter the log once the client has gone.
    is_cancellable: bool,
    answer: oneshot::Sender<Settled>,
    /// The entry's memory, which is kept here after its call was cancelled.
    reservation: Option<Box<Reservation>>,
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
pub(crate) struct Waiters(Mutex<HashMap<u64, Waiter, BuildHasherDefault<IdHasher>>>);

impl Waiters {
    /// Waits for the outcome of request `id`.
    pub(crate) fn register(&self, id: u64, is_cancellable: bool) -> oneshot::Receiver<Settled> {
        let (answer, receiver) = oneshot::channel();
        self.0.lock().insert(id, Waiter { since: Instant::now(), is_cancellable, answer, reservation: None });
        receiver
    }

    /// Keeps `reservation` until request `id` is applied or has timed out.
    pub(crate) fn keep(&self, id: u64, reservation: Reservation) {
        if let Some(waiter) = self.0.lock().get_mut(&id) {
            waiter.reservation = Some(Box::new(reservation));
        }
    }

    /// Completes request `id` if it has a local waiter, and returns when the wait began.
    pub(crate) fn answer(&self, id: u64, outcome: Outcome) -> Option<Instant> {
        let waiter = self.0.lock().remove(&id)?;
        // The client may have disconnected.
        let _ = waiter.answer.send(Ok(outcome));
        Some(waiter.since)
    }

    /// Fails the requests that began before `deadline`, with the reason that `why` gives for their start time. Returns
    /// their number.
    pub(crate) fn expire(&self, deadline: Instant, why: impl Fn(Instant) -> Lost) -> usize {
        let late: Vec<Waiter> =
            self.0.lock().extract_if(|_, waiter| waiter.since < deadline).map(|(_, waiter)| waiter).collect();
        let count = late.len();
        for waiter in late {
            let _ = waiter.answer.send(Err(why(waiter.since)));
        }
        count
    }

    /// Fails request `id`.
    pub(crate) fn lose(&self, id: u64, why: Lost) {
        if let Some(waiter) = self.0.lock().remove(&id) {
            let _ = waiter.answer.send(Err(why));
        }
    }

    /// Fails all requests, because nothing more will be applied.
    pub(crate) fn close(&self) {
        self.0.lock().clear();
    }

    /// The number of pending requests.
    pub(crate) fn len(&self) -> usize {
        self.0.lock().len()
    }

    /// Removes one waiter.
    pub(crate) fn forget(&self, id: u64) {
        self.0.lock().remove(&id);
    }

    /// Whether the result of request `id` would still be received.
    pub(crate) fn has_client(&self, id: u64) -> bool {
        self.0.lock().get(&id).is_some_and(|waiter| !waiter.answer.is_closed())
    }

    /// Whether request `id` has a waiter.
    pub(crate) fn has(&self, id: u64) -> bool {
        self.0.lock().get(&id).is_some_and(|waiter| !(waiter.is_cancellable && waiter.answer.is_closed()))
    }
}

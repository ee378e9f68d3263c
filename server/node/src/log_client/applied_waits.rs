//! Readers waiting for the state machine to reach a log index.
//!
//! The log determines the index at which a read is linearizable; the apply loop reaches it. Usually no reader
//! waits, so the apply loop checks one atomic before it takes the lock.

use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};
use tokio::sync::oneshot;

/// Waiters by index.
#[derive(Debug)]
pub(crate) struct AppliedWaits {
    applied: AtomicU64,
    /// The lowest index waited for; `u64::MAX` when no reader waits.
    next: AtomicU64,
    closed: AtomicBool,
    waiters: Mutex<BTreeMap<u64, Vec<oneshot::Sender<()>>>>,
}

impl Default for AppliedWaits {
    fn default() -> Self {
        let next = AtomicU64::new(u64::MAX);
        AppliedWaits {
            applied: AtomicU64::new(0),
            next,
            closed: AtomicBool::new(false),
            waiters: Mutex::default(),
        }
    }
}

impl AppliedWaits {
    /// Notifies all `waiters` once `index` has been applied; at once if it already has.
    pub(crate) fn add(&self, index: u64, waiters: Vec<oneshot::Sender<()>>) {
        let mut waiting = self.waiters.lock();
        // `next` is stored before `applied` is loaded, and `reached` does the opposite. So at least one side
        // sees the other's value, and no waiter is left waiting for an index that was already reached.
        self.next.fetch_min(index, Ordering::SeqCst);
        if self.applied.load(Ordering::SeqCst) >= index {
            self.next.store(lowest(&waiting), Ordering::SeqCst);
            drop(waiting);
            answer(waiters);
        } else if !self.closed.load(Ordering::SeqCst) {
            // After `close` the waiters are dropped instead, which fails them. `close` sets the flag before
            // it takes the lock, so it clears any waiter that is added here.
            waiting.entry(index).or_default().extend(waiters);
        }
    }

    /// A receiver that resolves once `index` has been applied.
    pub(crate) fn until(&self, index: u64) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.add(index, vec![sender]);
        receiver
    }

    /// Notifies the waiters for all indexes up to `index`. Only startup and then the apply loop call this,
    /// once the entries' effects are readable, so `index` never falls.
    pub(crate) fn reached(&self, index: u64) {
        self.applied.store(index, Ordering::SeqCst);
        if self.next.load(Ordering::SeqCst) > index {
            return;
        }
        let mut waiting = self.waiters.lock();
        let later = waiting.split_off(&(index + 1));
        let now = std::mem::replace(&mut *waiting, later);
        self.next.store(lowest(&waiting), Ordering::SeqCst);
        drop(waiting);
        for waiter in now.into_values() {
            answer(waiter);
        }
    }

    /// Fails all present and future waiters, because the apply loop has ended.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        self.waiters.lock().clear();
    }
}

fn lowest(waiting: &BTreeMap<u64, Vec<oneshot::Sender<()>>>) -> u64 {
    waiting.first_key_value().map_or(u64::MAX, |(index, _)| *index)
}

fn answer(waiters: Vec<oneshot::Sender<()>>) {
    for waiter in waiters {
        // The waiter may be gone.
        let _ = waiter.send(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiters_are_answered_in_order_of_their_index() {
        let waits = AppliedWaits::default();
        waits.reached(3);
        let mut past = waits.until(3);
        let mut soon = waits.until(5);
        let mut later = waits.until(9);
        assert!(past.try_recv().is_ok() && soon.try_recv().is_err());
        waits.reached(4);
        assert!(soon.try_recv().is_err());
        waits.reached(8);
        assert!(soon.try_recv().is_ok() && later.try_recv().is_err());
        waits.reached(9);
        assert!(later.try_recv().is_ok());
    }

    #[test]
    fn closing_releases_all_waiters() {
        let waits = AppliedWaits::default();
        let receiver = waits.until(1);
        waits.close();
        assert_eq!(waits.until(2).try_recv(), Err(oneshot::error::TryRecvError::Closed));
        assert!(receiver.blocking_recv().is_err());
    }
}

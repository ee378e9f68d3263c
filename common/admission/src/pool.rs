//! A semaphore whose waiters are served by a [`FairQueue`].

use crate::{ClientId, FairQueue, Ticket};
use futures::FutureExt;
use parking_lot::Mutex;
use std::{
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Poll, Waker},
};

/// An amount of a resource, such as bytes or threads.
pub struct Pool {
    capacity: usize,
    /// Changed only under the lock.
    used: AtomicUsize,
    waiters: Mutex<Waiters>,
}

#[derive(Default)]
struct Waiters {
    /// The waiters. A waiter's cost in the queue is the amount that it requests.
    queue: FairQueue<Option<Waker>>,
    wanted: usize,
}

/// A part of a [`Pool`], until it is dropped.
pub struct Permit {
    pool: Arc<Pool>,
    amount: usize,
    /// Set while it waits.
    ticket: Option<Ticket>,
}

impl Pool {
    /// A pool of `capacity` units.
    pub fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Pool { capacity, used: AtomicUsize::new(0), waiters: Mutex::default() })
    }

    pub(crate) fn capacity(&self) -> usize {
        self.capacity
    }

    /// The units that are held. They exceed the capacity in an overdraft.
    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(crate) fn has_waiters(&self) -> bool {
        !self.waiters.lock().queue.is_empty()
    }

    /// If the next waiter cannot be served while `stuck` units stay held: how many of them must be freed to
    /// serve all waiters.
    pub(crate) fn shortfall(&self, stuck: usize) -> Option<usize> {
        let waiters = self.waiters.lock();
        let is_blocked = !self.fits_beside(stuck, waiters.queue.next_cost()? as usize);
        is_blocked.then(|| (stuck + waiters.wanted).saturating_sub(self.capacity))
    }

    /// Whether `client` waits.
    pub fn is_waiting(&self, client: ClientId) -> bool {
        self.waiters.lock().queue.is_waiting(client)
    }

    /// Takes `amount` if that needs no wait.
    pub fn try_acquire(self: &Arc<Self>, client: ClientId, amount: usize) -> Option<Permit> {
        self.acquire(client, amount).now_or_never()
    }

    /// Waits in turn for `amount`. Cancel-safe.
    pub async fn acquire(self: &Arc<Self>, client: ClientId, amount: usize) -> Permit {
        let mut permit = self.request(amount, |queue| queue.ticket(client));
        permit.granted().await;
        permit
    }

    /// Takes `amount` at once, even if that overdraws the pool.
    pub(crate) fn force(self: &Arc<Self>, amount: usize) -> Permit {
        let mut permit = Permit { pool: self.clone(), amount: 0, ticket: None };
        permit.resize(amount);
        permit
    }

    pub(crate) fn ticket(&self, client: ClientId) -> Ticket {
        self.waiters.lock().queue.ticket(client)
    }

    /// Charges `client` an additional cost, which delays its next turn.
    pub(crate) fn charge(&self, client: ClientId, cost: u64) {
        self.waiters.lock().queue.charge(client, cost);
    }

    /// A permit that may have to wait until it is [granted](Permit::granted).
    pub(crate) fn request(
        self: &Arc<Self>,
        amount: usize,
        ticket: impl FnOnce(&mut FairQueue<Option<Waker>>) -> Ticket,
    ) -> Permit {
        let mut waiters = self.waiters.lock();
        if waiters.queue.is_empty() && self.fits_beside(self.used(), amount) {
            self.used.fetch_add(amount, Relaxed);
            return Permit { pool: self.clone(), amount, ticket: None };
        }
        let ticket = ticket(&mut waiters.queue);
        waiters.queue.push(ticket, amount as u64, None);
        waiters.wanted += amount;
        self.serve(&mut waiters);
        Permit { pool: self.clone(), amount, ticket: Some(ticket) }
    }

    /// Whether `amount` can be granted while `used` units are held. At most half the capacity has to be free,
    /// or a large request might never be granted.
    fn fits_beside(&self, used: usize, amount: usize) -> bool {
        used + amount.min(self.capacity.div_ceil(2)) <= self.capacity
    }

    fn serve(&self, waiters: &mut Waiters) {
        while waiters.queue.next_cost().is_some_and(|amount| self.fits_beside(self.used(), amount as usize))
            && let Some((amount, waker)) = waiters.queue.pop()
        {
            waiters.wanted -= amount as usize;
            self.used.fetch_add(amount as usize, Relaxed);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
        debug_assert!(!waiters.queue.is_empty() || waiters.wanted == 0, "an empty queue wants nothing");
    }
}

impl Permit {
    pub(crate) fn amount(&self) -> usize {
        self.amount
    }

    pub(crate) async fn granted(&mut self) {
        let Some(ticket) = self.ticket else { return };
        poll_fn(|context| match self.pool.waiters.lock().queue.get_mut(ticket) {
            Some(waker) => {
                *waker = Some(context.waker().clone());
                Poll::Pending
            }
            None => Poll::Ready(()),
        })
        .await;
        self.ticket = None;
    }

    /// Changes the amount of a granted permit. It may overdraw the pool.
    pub(crate) fn resize(&mut self, amount: usize) {
        if amount != self.amount {
            let mut waiters = self.pool.waiters.lock();
            debug_assert!(self.amount <= self.pool.used(), "a granted permit counts as used");
            self.pool.used.store(self.pool.used() - self.amount + amount, Relaxed);
            self.amount = amount;
            self.pool.serve(&mut waiters);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(ticket) = self.ticket {
            let mut waiters = self.pool.waiters.lock();
            if waiters.queue.remove(ticket).is_some() {
                waiters.wanted -= self.amount;
                return self.pool.serve(&mut waiters);
            }
        }
        self.resize(0);
    }
}

//! The threads for long reads, which clients share by time.

use crate::{ClientId, Permit, Pool, Ticket};
use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Wake, Waker},
    thread::{self, Thread},
    time::{Duration, Instant},
};

/// How long a read keeps its thread while others wait.
const QUANTUM: Duration = Duration::from_millis(5);

/// Limits the long reads that run at once.
pub struct Threads {
    running: Arc<Pool>,
    /// Limits the reads that have yielded their turn, because each keeps its stack and its buffers.
    suspended: Arc<Pool>,
}

/// A read's right to run, until it is dropped.
pub struct ThreadPermit {
    threads: Arc<Threads>,
    /// The ticket is kept across yields, so that a client finishes its reads before it begins new ones.
    ticket: Ticket,
    permit: Permit,
    since: Instant,
}

impl Threads {
    /// Allows `running` reads to run at once, and up to `suspended` more to be started but suspended.
    pub fn new(running: usize, suspended: usize) -> Arc<Self> {
        Arc::new(Threads { running: Pool::new(running), suspended: Pool::new(suspended) })
    }

    /// Waits for `client`'s turn. Cancel-safe.
    pub async fn turn(self: &Arc<Self>, client: ClientId) -> ThreadPermit {
        let ticket = self.running.ticket(client);
        let mut permit = self.running.request(1, |_| ticket);
        permit.granted().await;
        ThreadPermit { threads: self.clone(), ticket, permit, since: Instant::now() }
    }

    /// Whether any read waits for a turn, including one that has yielded its turn.
    pub fn has_waiters(&self) -> bool {
        self.running.has_waiters()
    }
}

impl ThreadPermit {
    /// Yields to other reads if their turn has come, and blocks until this read may continue. Call it often,
    /// with no lock held.
    pub fn yield_if_due(&mut self) {
        if self.since.elapsed() < QUANTUM {
            return;
        }
        self.charge();
        let Threads { running, suspended } = &*self.threads;
        if running.has_waiters()
            && let Some(_suspended) = suspended.try_acquire(self.ticket.client(), 1)
        {
            // The read queues again before the assignment drops its old permit, so it may well be the next to
            // run.
            self.permit = running.request(1, |_| self.ticket);
            block_on(self.permit.granted());
        }
        self.since = Instant::now();
    }

    fn charge(&self) {
        let took_us = u64::try_from(self.since.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.threads.running.charge(self.ticket.client(), took_us);
    }
}

impl Drop for ThreadPermit {
    fn drop(&mut self) {
        self.charge();
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

fn block_on(future: impl Future<Output = ()>) {
    let mut future = pin!(future);
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    while future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
        thread::park();
    }
}

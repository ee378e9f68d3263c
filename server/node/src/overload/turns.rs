//! Makes reads and writes wait as [`Shares`](super::shares::Shares) decides.

use super::{Admission, Client, ClientId, Permit, shares::Write};
use std::{
    future::poll_fn,
    pin::pin,
    time::{Duration, Instant},
};

/// A shorter execution is covered by the fixed cost of a read.
const CHEAP_READ: Duration = Duration::from_micros(20);

/// A write's place in its client's share, until it is dropped.
pub(crate) struct Ticket<'a> {
    admission: &'a Admission,
    write: Write,
    is_queued: bool,
    is_applied: bool,
}

impl Ticket<'_> {
    /// Whether the write must wait for [`Ticket::admitted`].
    pub(crate) fn is_queued(&self) -> bool {
        self.is_queued
    }

    /// Waits for the write's turn.
    pub(crate) async fn admitted(&self, client: Client<'_>) {
        self.admission.held_back(client, "writes");
        poll_fn(|context| self.admission.shares.lock().poll_admitted(&self.write, context.waker())).await;
        let rest = self.admission.shares.lock().rest(&self.write, self.admission.began.elapsed());
        if let Some(rest) = rest {
            tokio::time::sleep(rest).await;
        }
    }

    /// The write has passed through the log.
    pub(crate) fn applied(mut self) {
        self.is_applied = true;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.admission
            .shares
            .lock()
            .end_write(&self.write, self.is_applied, || self.admission.began.elapsed());
    }
}

impl Admission {
    /// Waits until `client` has no debt of very slow writes. Keep the permit until the write has been applied.
    pub(crate) async fn slow_write_turn(&self, client: Client<'_>) -> Option<Permit<ClientId>> {
        let debt = || self.shares.lock().debt(client.id(), self.began.elapsed());
        debt()?;
        let permit = self.exclusive((client.id(), "slow writes")).await;
        while let Some(wait) = debt().filter(|wait| !wait.is_zero()) {
            self.held_back(client, "writes");
            tokio::time::sleep(wait).await;
        }
        debt().map(|_| permit)
    }

    /// Counts a write of `bytes` against its client's share.
    pub(crate) fn begin_write(&self, client: ClientId, bytes: u64) -> Ticket<'_> {
        let now = self.began.elapsed();
        let mut shares = self.shares.lock();
        let write = shares.begin_write(client, bytes, now);
        Ticket { admission: self, is_queued: shares.is_queued(&write), write, is_applied: false }
    }

    /// Charges `client` for an entry that was slow to apply.
    pub(crate) fn applied_slowly(&self, client: ClientId, took: Duration, put_bytes: u64) {
        self.shares.lock().applied_slowly(client, took, put_bytes, self.began.elapsed());
    }

    /// Runs a read when it is `client`'s turn, and charges the time until it first waits: work after that is on other threads.
    pub(crate) async fn read_in_turn<F: Future>(
        &self,
        client: Client<'_>,
        read: impl FnOnce(ClientId) -> F,
    ) -> F::Output {
        let (id, mut began) = (client.id(), Instant::now());
        let lane = self.shares.lock().begin_read(id, began - self.began);
        let mut permit = None;
        if let Some(lane) = lane {
            // The semaphore is never closed.
            permit = lane.acquire_owned().await.ok();
            if self.shares.lock().must_yield(id, self.began.elapsed()) {
                self.held_back(client, "reads");
                // The worker polls the sockets before it returns here.
                tokio::task::yield_now().await;
            }
            began = Instant::now();
        }
        let (mut read, mut began) = (pin!(read(id)), Some(began));
        poll_fn(|context| {
            let outcome = read.as_mut().poll(context);
            if let Some(took) = began.take().map(|began| began.elapsed()).filter(|took| *took > CHEAP_READ) {
                self.shares.lock().end_read(id, took, self.began.elapsed());
            }
            drop(permit.take());
            outcome
        })
        .await
    }
}

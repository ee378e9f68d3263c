//! A memory budget for the requests and responses of client connections.
//!
//! Each connection has an [`Account`], and each buffer of some size a [`Charge`] that is released when it is dropped.
//!
//! * Memory that is yet to be allocated is *reserved*, which waits while the budget is exhausted. Connections take turns, and a
//!   few kilobytes are always granted, so small calls never wait for another connection.
//! * Memory that exists already is *charged*, which may overdraw the budget.
//! * While the budget is exhausted, connections that hold memory and make no progress are closed.
//!
//! It cannot deadlock as long as no task waits for a reservation while it holds a charge: every charge then ends by the
//! member's own work, by its client's progress, or with its connection.

mod body;
mod ledger;
#[cfg(test)]
mod tests;
mod upload;

pub(super) use body::Outgoing;
pub use upload::{BodyError, read_body};

use super::Remote;
use crate::limits::server::{
    BULK_FRAME_BYTES, CALL_BYTES, CHARGED_BYTES, MIN_SEND_BUFFER_BYTES, MIN_STREAM_WINDOW_BYTES,
    RECLAIM_INTERVAL, SEND_BUFFER_BYTES, STREAM_WINDOW_BYTES, UNCHARGED_CALLS,
};
use futures::task::AtomicWaker;
use ledger::{Awaits, Ledger};
use parking_lot::Mutex;
use std::{
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll},
};
use tokio::sync::Notify;
use tonic::Status;

/// What an exhausted budget did to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shortage {
    /// A call waits for memory.
    Delayed,
    /// A call failed, because too many wait.
    Refused,
    /// The connection was closed, because it held memory and made no progress.
    Disconnected,
}

/// The budget is exhausted, and too many calls wait for it.
#[derive(Debug, thiserror::Error)]
#[error("etcdserver: too many requests")]
#[non_exhaustive]
pub struct Exhausted;

impl From<Exhausted> for Status {
    /// etcd sends this error without a code.
    fn from(error: Exhausted) -> Status {
        Status::unknown(error.to_string())
    }
}

/// The memory that the connections of some listeners may hold together.
pub struct Budget {
    limit_bytes: usize,
    ledger: Mutex<Ledger>,
    next_account: AtomicU64,
    /// Wakes [`Budget::reclaim`].
    exhausted: Notify,
    report: Box<dyn Fn(Remote, Shortage) + Send + Sync>,
}

impl Budget {
    /// A budget of `limit_bytes`. Requests that wait for it hold at most as much again. Run [`Budget::reclaim`] beside it.
    pub fn new(limit_bytes: usize, report: impl Fn(Remote, Shortage) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Budget {
            limit_bytes,
            ledger: Mutex::new(Ledger::new(limit_bytes)),
            next_account: AtomicU64::new(0),
            exhausted: Notify::new(),
            report: Box::new(report),
        })
    }

    /// The bytes that are charged now.
    pub fn used_bytes(&self) -> usize {
        self.ledger.lock().used_bytes()
    }

    /// Whether more than the limit is charged.
    pub fn is_overdrawn(&self) -> bool {
        self.ledger.lock().is_overdrawn()
    }

    /// Closes stalled connections whenever the budget is exhausted. Never returns.
    pub async fn reclaim(&self) {
        loop {
            self.exhausted.notified().await;
            while self.ledger.lock().is_exhausted() {
                tokio::time::sleep(RECLAIM_INTERVAL).await;
                let stalled = self.ledger.lock().tick();
                for connection in stalled {
                    connection.is_evicted.store(true, Ordering::Release);
                    connection.task.wake();
                    (self.report)(connection.remote, Shortage::Disconnected);
                }
            }
        }
    }

    /// HTTP/2's flow control window: what a request may send before it has a reservation.
    pub(super) fn stream_window_bytes(&self) -> u32 {
        let share = u32::try_from(self.limit_bytes / 256).unwrap_or(u32::MAX);
        share.clamp(MIN_STREAM_WINDOW_BYTES, STREAM_WINDOW_BYTES)
    }

    /// The unsent bytes of one response, beyond which its body is not polled.
    pub(super) fn send_buffer_bytes(&self) -> usize {
        (self.limit_bytes / 1024).clamp(MIN_SEND_BUFFER_BYTES, SEND_BUFFER_BYTES)
    }

    pub(super) fn open(self: &Arc<Self>, remote: Remote) -> Account {
        let id = self.next_account.fetch_add(1, Ordering::Relaxed);
        let connection =
            Connection { id, remote, is_evicted: AtomicBool::new(false), task: AtomicWaker::new() };
        Account(Arc::new((self.clone(), Arc::new(connection))))
    }
}

/// The holder of charges.
struct Connection {
    id: u64,
    remote: Remote,
    is_evicted: AtomicBool,
    task: AtomicWaker,
}

/// One connection's access to a [`Budget`]. It comes with each request, and its clones count the open calls.
#[derive(Clone)]
pub struct Account(Arc<(Arc<Budget>, Arc<Connection>)>);

impl Account {
    /// Adds `account`, if there is one, to the extensions of `request`.
    pub fn attach<B>(account: Option<Self>, mut request: http::Request<B>) -> http::Request<B> {
        if let Some(account) = account {
            request.extensions_mut().insert(account);
        }
        request
    }

    /// Whether a message is worth a charge. The smallest are, once the connection has very many open calls.
    pub fn counts(&self, message_bytes: usize) -> bool {
        message_bytes >= CHARGED_BYTES || Arc::strong_count(&self.0) > UNCHARGED_CALLS
    }

    /// Whether the unsent frames of all streams alone exceed the budget.
    pub fn is_congested(&self) -> bool {
        self.0.0.ledger.lock().congested.load(Ordering::Relaxed)
    }

    /// The same account, whose clones do not count as open calls.
    #[must_use]
    pub fn detached(self) -> Account {
        Account(Arc::new((*self.0).clone()))
    }

    /// Charges memory that is allocated already.
    pub fn charge(&self, bytes: usize) -> Charge {
        self.charge_for(bytes, Awaits::Member)
    }

    fn charge_for(&self, bytes: usize, awaits: Awaits) -> Charge {
        let (budget, connection) = &*self.0;
        let mut ledger = budget.ledger.lock();
        let id = ledger.charge(connection, bytes, awaits);
        if ledger.is_exhausted() {
            budget.exhausted.notify_one();
        }
        Charge::new(budget, id)
    }

    /// Reserves `bytes` if that needs no wait.
    pub fn try_reserve(&self, bytes: usize) -> Option<Charge> {
        self.try_reserve_for(bytes, Awaits::Member)
    }

    fn try_reserve_for(&self, bytes: usize, awaits: Awaits) -> Option<Charge> {
        let (budget, connection) = &*self.0;
        let id = budget.ledger.lock().try_reserve(connection, bytes, awaits)?;
        Some(Charge::new(budget, id))
    }

    /// Waits until `bytes` are reserved for a response. `idle_bytes` is what the call holds meanwhile. Cancel-safe.
    ///
    /// # Errors
    /// When the waiting calls hold too much.
    pub async fn reserve(&self, bytes: usize, idle_bytes: usize) -> Result<Charge, Exhausted> {
        self.reserve_for(bytes, idle_bytes, Awaits::Member).await
    }

    /// As [`Account::try_reserve`], for a bulk response: a long one that is read as it is sent. Those leave a quarter of the budget
    /// to other calls.
    pub fn try_reserve_bulk(&self, bytes: usize) -> Option<Charge> {
        self.try_reserve_for(self.with_unsent(bytes), Awaits::BulkRead)
    }

    /// As [`Account::try_reserve_bulk`], for the response of a write that has been applied. It passes those that wait, and leaves only
    /// an eighth of the budget free.
    pub fn try_reserve_applied(&self, bytes: usize) -> Option<Charge> {
        self.try_reserve_bulk(bytes).or_else(|| {
            let ((budget, connection), bytes) = (&*self.0, self.with_unsent(bytes));
            let mut ledger = budget.ledger.lock();
            ledger
                .fits_applied(bytes)
                .then(|| Charge::new(budget, ledger.charge(connection, bytes, Awaits::BulkRead)))
        })
    }

    /// As [`Account::reserve`], for a [bulk response](Account::try_reserve_bulk).
    ///
    /// # Errors
    /// As [`Account::reserve`].
    pub async fn reserve_bulk(&self, bytes: usize, idle_bytes: usize) -> Result<Charge, Exhausted> {
        self.reserve_for(self.with_unsent(bytes), idle_bytes, Awaits::BulkRead).await
    }

    /// Adds the frames that the connection will hold. The last one may overfill its buffer.
    fn with_unsent(&self, bytes: usize) -> usize {
        bytes + 2 * self.0.0.send_buffer_bytes().max(BULK_FRAME_BYTES)
    }

    async fn reserve_for(
        &self,
        bytes: usize,
        idle_bytes: usize,
        awaits: Awaits,
    ) -> Result<Charge, Exhausted> {
        if let Some(charge) = self.try_reserve_for(bytes, awaits) {
            return Ok(charge);
        }
        let (budget, connection) = &*self.0;
        let queued =
            budget.ledger.lock().enqueue(connection, bytes, idle_bytes.saturating_add(CALL_BYTES), awaits);
        budget.exhausted.notify_one();
        (budget.report)(
            connection.remote,
            if queued.is_some() { Shortage::Delayed } else { Shortage::Refused },
        );
        let charge = Charge::new(budget, queued.ok_or(Exhausted)?);
        poll_fn(|context| budget.ledger.lock().poll_granted(charge.0.id, context.waker())).await;
        Ok(charge)
    }

    /// Reserves memory for a request of `length` bytes, of which the member makes `copies`. The client is expected to send it.
    ///
    /// # Errors
    /// As [`Account::reserve`].
    pub async fn reserve_request(&self, length: usize, copies: usize) -> Result<Charge, Exhausted> {
        let unread_bytes = length.min(self.0.0.stream_window_bytes() as usize);
        let bytes = length.saturating_mul(copies).saturating_add(CALL_BYTES);
        self.reserve_for(bytes, unread_bytes, Awaits::Upload).await
    }

    /// Resolves when the connection must close. For the task that has taken over an upgraded connection.
    pub async fn evicted(&self) {
        poll_fn(|context| self.poll_evicted(context)).await;
    }

    /// Is ready when the connection must close.
    pub(super) fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        let connection = &self.0.1;
        connection.task.register(context.waker());
        if connection.is_evicted.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Memory that counts against a [`Budget`] until the last clone is dropped.
#[derive(Clone)]
pub struct Charge(Arc<Held>);

struct Held {
    budget: Arc<Budget>,
    id: u64,
}

impl Charge {
    fn new(budget: &Arc<Budget>, id: u64) -> Self {
        Charge(Arc::new(Held { budget: budget.clone(), id }))
    }

    /// Releases the memory now, for all clones.
    pub fn release(&self) {
        self.0.budget.ledger.lock().remove(self.0.id);
    }

    /// Sets what the producer of a response holds in addition. It may overdraw the budget.
    pub fn set_extra(&self, bytes: usize) {
        self.change(|ledger, id| ledger.set_extra(id, bytes));
    }

    /// As [`Charge::set_extra`], but only if `bytes` are free.
    pub fn try_set_extra(&self, bytes: usize) -> bool {
        self.change(|ledger, id| {
            (bytes <= ledger.free_bytes()).then(|| ledger.set_extra(id, bytes)).is_some()
        })
    }

    /// As [`Charge::set_extra`], with as much of `max_bytes` as the budget can spare: half of it stays free. Returns that amount.
    pub fn take_spare(&self, max_bytes: usize) -> usize {
        self.change(|ledger, id| ledger.take_spare(id, max_bytes))
    }

    /// Sets its size. It may overdraw the budget.
    pub(super) fn resize(&self, bytes: usize) {
        self.change(|ledger, id| ledger.resize(id, bytes));
    }

    /// Makes a change that may exhaust the budget.
    fn change<T>(&self, change: impl FnOnce(&mut Ledger, u64) -> T) -> T {
        let mut ledger = self.0.budget.ledger.lock();
        let result = change(&mut ledger, self.0.id);
        if ledger.is_exhausted() {
            self.0.budget.exhausted.notify_one();
        }
        result
    }

    /// The client has sent or received `bytes` more.
    pub(super) fn progress(&self, bytes: usize) {
        self.0.budget.ledger.lock().progress(self.0.id, bytes);
    }

    /// The connection has taken `bytes` more of the response, which the client is expected to read.
    pub(super) fn sent(&self, bytes: usize) {
        self.change(|ledger, id| {
            ledger.progress(id, bytes);
            ledger.set_awaits(id, Awaits::Download);
        });
    }

    /// The request is complete: its client is no longer to blame for delays.
    pub(super) fn received(&self) {
        self.set_awaits(Awaits::Member);
    }

    fn set_awaits(&self, awaits: Awaits) {
        self.0.budget.ledger.lock().set_awaits(self.0.id, awaits);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.budget.ledger.lock().remove(self.id);
    }
}

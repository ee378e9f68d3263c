//! One connection's use of the [`Memory`].

use super::{Memory, Shortage};
use crate::{ClientId, Permit, Pool};
use futures::{future::select_all, task::AtomicWaker};
use std::{
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
};

/// Reservations below this are small. The parts of a streamed response are not.
const SMALL_BYTES: usize = 64 << 10;
/// What the small reservations of one connection may hold beyond the limit.
const ALLOWANCE_BYTES: usize = 256 << 10;

/// One reservation takes at most this fraction of the [reserve](Memory::reserve).
const RESERVE_DIVISOR: usize = 8;

/// The memory is exhausted, and the calls that wait for it hold too much.
#[derive(Debug, thiserror::Error)]
#[error("too many calls wait for memory")]
pub struct Exhausted;

/// What a connection holds, and whether it makes progress.
pub struct Account {
    memory: Arc<Memory>,
    id: u64,
    client: ClientId,
    address: Option<SocketAddr>,
    user: OnceLock<String>,
    allowance: Arc<Pool>,
    held_bytes: AtomicUsize,
    waiting_bytes: AtomicUsize,
    max_waiting_bytes: usize,
    /// Its reservations that only the client's sending or reading can end.
    awaiting_client: AtomicUsize,
    stalled_intervals: AtomicU32,
    is_closed: AtomicBool,
    task: AtomicWaker,
}

/// Memory that counts against the limit until it is dropped.
pub struct Reservation {
    account: Arc<Account>,
    shared: Permit,
    /// Set if it did not fit, and came out of a [fallback](Account::fallback).
    fallback: Option<Permit>,
    awaits_client: bool,
}

impl Account {
    pub(super) fn new(
        memory: Arc<Memory>,
        id: u64,
        address: Option<SocketAddr>,
        max_waiting_bytes: usize,
    ) -> Self {
        Account {
            memory,
            id,
            client: ClientId::of(id),
            address,
            user: OnceLock::new(),
            allowance: Pool::new(ALLOWANCE_BYTES),
            held_bytes: AtomicUsize::new(0),
            waiting_bytes: AtomicUsize::new(0),
            max_waiting_bytes,
            awaiting_client: AtomicUsize::new(0),
            stalled_intervals: AtomicU32::new(0),
            is_closed: AtomicBool::new(false),
            task: AtomicWaker::new(),
        }
    }

    /// The memory that it is an account of.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// The client's address; `None` on a unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// The first user that the connection's calls have named.
    pub fn user(&self) -> Option<&str> {
        self.user.get().map(String::as_str)
    }

    /// Records the user of a call, for reports.
    pub fn note_user(&self, user: &str) {
        self.user.get_or_init(|| user.to_owned());
    }

    /// Counts memory that is allocated already. It may overdraw the limit.
    pub fn charge(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.hold(self.memory.pool.force(bytes), None)
    }

    /// Reserves `bytes` if that needs no wait.
    pub fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        match self.memory.pool.try_acquire(self.client, bytes) {
            Some(shared) => Some(self.hold(shared, None)),
            None => Some(self.overdraw(self.fallback(bytes)?.try_acquire(self.client, bytes)?)),
        }
    }

    /// The pool that lets a reservation of `bytes` overdraw the limit, and so pass the larger ones that wait.
    fn fallback(&self, bytes: usize) -> Option<&Arc<Pool>> {
        let reserve = &self.memory.reserve;
        if bytes < SMALL_BYTES {
            Some(&self.allowance)
        } else {
            (bytes <= reserve.capacity() / RESERVE_DIVISOR).then_some(reserve)
        }
    }

    /// Waits in turn for `bytes`. `idle_bytes` is what the call holds meanwhile. Cancel-safe.
    ///
    /// # Errors
    /// When the waiting calls hold too much. The first to wait is never refused, nor is a connection whose waiting calls hold little.
    pub async fn reserve(
        self: &Arc<Self>,
        bytes: usize,
        idle_bytes: usize,
    ) -> Result<Reservation, Exhausted> {
        if let Some(reservation) = self.try_reserve(bytes) {
            return Ok(reservation);
        }
        let (all_bytes, own_bytes) =
            (self.memory.waiting_bytes.load(Relaxed), self.waiting_bytes.load(Relaxed));
        // Requests that would fit the limit must be able to wait, with their overhead.
        let is_crowded = all_bytes > 0 && all_bytes + idle_bytes > self.memory.limit_bytes() / 4 * 5;
        if (is_crowded && own_bytes + idle_bytes >= SMALL_BYTES) || own_bytes >= self.max_waiting_bytes {
            (self.memory.report)(self, Shortage::Refused);
            return Err(Exhausted);
        }
        Ok(self.wait(bytes, idle_bytes).await)
    }

    /// As [`Account::reserve`], for a call that is too far along to be refused. Keep polling it: what it is granted meanwhile belongs
    /// to no connection.
    pub async fn wait(self: &Arc<Self>, bytes: usize, idle_bytes: usize) -> Reservation {
        if let Some(reservation) = self.try_reserve(bytes) {
            return reservation;
        }
        (self.memory.report)(self, Shortage::Delayed);
        let _waiting = Waiting::begin(self, idle_bytes);
        let pools = std::iter::once(&self.memory.pool).chain(self.fallback(bytes));
        match select_all(pools.map(|pool| Box::pin(pool.acquire(self.client, bytes)))).await {
            (shared, 0, _) => self.hold(shared, None),
            (fallback, ..) => self.overdraw(fallback),
        }
    }

    fn overdraw(self: &Arc<Self>, fallback: Permit) -> Reservation {
        self.hold(self.memory.pool.force(fallback.amount()), Some(fallback))
    }

    fn hold(self: &Arc<Self>, shared: Permit, fallback: Option<Permit>) -> Reservation {
        self.held_bytes.fetch_add(shared.amount(), Relaxed);
        Reservation { account: self.clone(), shared, fallback, awaits_client: false }
    }

    /// Is ready when the connection must close.
    pub fn poll_closed(&self, context: &Context<'_>) -> Poll<()> {
        self.task.register(context.waker());
        if self.is_closed.load(Relaxed) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Returns whether it was open.
    pub(super) fn close(&self) -> bool {
        let was_open = !self.is_closed.swap(true, Relaxed);
        self.task.wake();
        was_open
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.held_bytes.load(Relaxed)
    }

    /// Returns the number of intervals in a row that ended with the member waiting for the client, and saw no progress.
    pub(super) fn count_interval(&self) -> u32 {
        if self.awaiting_client.load(Relaxed) == 0 {
            self.stalled_intervals.store(0, Relaxed);
            return 0;
        }
        self.stalled_intervals.fetch_add(1, Relaxed).saturating_add(1)
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.memory.accounts.lock().remove(&self.id);
    }
}

/// Counts what a waiting call holds.
struct Waiting<'a>(&'a Account, usize);

impl<'a> Waiting<'a> {
    fn begin(account: &'a Account, bytes: usize) -> Self {
        account.waiting_bytes.fetch_add(bytes, Relaxed);
        account.memory.waiting_bytes.fetch_add(bytes, Relaxed);
        Waiting(account, bytes)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting_bytes.fetch_sub(self.1, Relaxed);
        self.0.memory.waiting_bytes.fetch_sub(self.1, Relaxed);
    }
}

impl Reservation {
    /// The account that holds it.
    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Its size, in bytes.
    pub fn bytes(&self) -> usize {
        self.shared.amount()
    }

    /// Sets its size. It may overdraw the limit.
    pub fn resize(&mut self, bytes: usize) {
        self.account.held_bytes.fetch_add(bytes.wrapping_sub(self.bytes()), Relaxed);
        self.shared.resize(bytes);
        self.fallback.iter_mut().for_each(|fallback| fallback.resize(bytes));
    }

    /// Says whether its transfer waits for the client to send or read, rather than for the member.
    pub fn set_awaits_client(&mut self, awaits_client: bool) {
        match (std::mem::replace(&mut self.awaits_client, awaits_client), awaits_client) {
            (false, true) => drop(self.account.awaiting_client.fetch_add(1, Relaxed)),
            (true, false) => drop(self.account.awaiting_client.fetch_sub(1, Relaxed)),
            _ => {}
        }
    }

    /// Its transfer has moved some bytes.
    pub fn progress(&self) {
        self.account.stalled_intervals.store(0, Relaxed);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set_awaits_client(false);
        self.account.held_bytes.fetch_sub(self.bytes(), Relaxed);
    }
}

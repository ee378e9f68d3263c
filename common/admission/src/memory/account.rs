//! One call's use of the [`Memory`].

use super::{
    ConnectionInfo, Memory, Part, Pools, Shortage,
    stall::{Progress, Remedy, Traffic},
};
use crate::{ClientId, Permit, Pool};
use futures::future::select_all;
use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
};

/// Reservations below this are small. The parts of a streamed response are not.
const SMALL_BYTES: usize = 64 << 10;
/// The bytes by which one connection's small reservations may exceed the limit.
const ALLOWANCE_BYTES: usize = 256 << 10;

/// One reservation takes at most this fraction of the [reserve](Pools::reserve).
const RESERVE_DIVISOR: usize = 8;

/// The memory is exhausted, and the calls that wait for it hold too much.
#[derive(Debug, thiserror::Error)]
#[error("too many calls wait for memory")]
pub struct Exhausted;

/// The memory that one call holds, and the call's progress.
pub struct Account {
    connection: Arc<Connection>,
    /// The key among the accounts that are checked for stalls. Assigned lazily: most calls never wait for
    /// their client.
    id: OnceLock<u64>,
    is_watch: AtomicBool,
    /// The bytes held in [`Part::Calls`] or [`Part::Watches`].
    held_bytes: AtomicUsize,
    /// The bytes held in [`Part::Assembly`].
    assembled_bytes: AtomicUsize,
    /// Whether the call waits for memory of [`Part::Assembly`].
    awaits_assembly: AtomicBool,
    event_bytes: AtomicUsize,
    progress: Progress,
}

/// The accounting state that the calls of a connection share.
struct Connection {
    memory: Arc<Memory>,
    info: Arc<ConnectionInfo>,
    /// By [`Part`].
    allowances: [Arc<Pool>; 3],
    waiting_bytes: AtomicUsize,
    max_waiting_bytes: usize,
    traffic: Traffic,
}

impl Drop for Connection {
    fn drop(&mut self) {
        debug_assert_eq!(
            self.waiting_bytes.load(Relaxed),
            0,
            "a connection without calls has no waiting bytes"
        );
        self.memory.connections.lock().remove(&self.info.id);
    }
}

/// Memory that counts against the limit until it is dropped.
pub struct Reservation {
    account: Arc<Account>,
    part: Part,
    shared: Permit,
    /// The permit of the [fallback](Account::fallback) pool, if the reservation did not fit into the main
    /// pool.
    fallback: Option<Permit>,
    awaits_client: bool,
    /// The interval in which the reservation was made.
    made_at: u32,
}

impl Account {
    pub(super) fn new(memory: Arc<Memory>, info: Arc<ConnectionInfo>, max_waiting_bytes: usize) -> Self {
        Account::of(Arc::new(Connection {
            memory,
            info,
            allowances: [ALLOWANCE_BYTES; 3].map(Pool::new),
            waiting_bytes: AtomicUsize::new(0),
            max_waiting_bytes,
            traffic: Traffic::default(),
        }))
    }

    fn of(connection: Arc<Connection>) -> Self {
        Account {
            connection,
            id: OnceLock::new(),
            is_watch: AtomicBool::new(false),
            held_bytes: AtomicUsize::new(0),
            assembled_bytes: AtomicUsize::new(0),
            awaits_assembly: AtomicBool::new(false),
            event_bytes: AtomicUsize::new(0),
            progress: Progress::default(),
        }
    }

    /// The account of another call on the same connection.
    pub fn for_call(&self) -> Arc<Account> {
        Arc::new(Account::of(self.connection.clone()))
    }

    /// Makes the call take its further reservations from the part for watch streams.
    pub fn mark_as_watch(&self) {
        self.is_watch.store(true, Relaxed);
    }

    /// Reports that the client resumes this call after a lost connection, but gives it up after a reset.
    pub fn prefer_close(&self) {
        self.progress.resumes_only_after_close.store(true, Relaxed);
    }

    /// Reports the size of the events that a watch stream is sending. The hub has charged them, and other
    /// streams may share them.
    pub fn set_event_bytes(&self, bytes: usize) {
        self.event_bytes.store(bytes, Relaxed);
    }

    /// Reports that the response has begun.
    pub fn note_response(&self) {
        self.progress.is_responding.store(true, Relaxed);
    }

    /// Reports that an HTTP/2 frame has arrived on the connection.
    pub fn note_input(&self) {
        self.connection.traffic.heard_at.store(self.memory().now(), Relaxed);
    }

    /// The [`Memory`] that this account is charged to.
    pub fn memory(&self) -> &Memory {
        &self.connection.memory
    }

    /// Whether ending the call could free memory of `part`.
    pub(super) fn uses(&self, part: Part) -> bool {
        if part == Part::Assembly { self.assembled_bytes() > 0 } else { part == self.part() }
    }

    fn part(&self) -> Part {
        if self.is_watch.load(Relaxed) { Part::Watches } else { Part::Calls }
    }

    fn pools(&self) -> &Pools {
        self.memory().pools(self.part())
    }

    /// As [`Memory::is_overdrawn`], for its own part.
    pub fn is_overdrawn(&self) -> bool {
        self.pools().is_overdrawn()
    }

    /// As [`Memory::spare_bytes`], for its own part.
    pub fn spare_bytes(&self) -> usize {
        self.pools().spare_bytes()
    }

    /// The client of the call's connection.
    pub fn connection(&self) -> &Arc<ConnectionInfo> {
        &self.connection.info
    }

    /// The identity of the connection's user in the fair queues; `None` for an anonymous connection.
    fn user(&self) -> Option<ClientId> {
        self.connection().user().map(ClientId::of)
    }

    /// Counts memory that is allocated already. It may overdraw the limit.
    pub fn charge(self: &Arc<Self>, bytes: usize) -> Reservation {
        let part = self.part();
        self.hold(part, self.memory().pools(part).main.force(bytes), None)
    }

    /// Reserves `bytes` if that needs no wait.
    pub fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        self.try_reserve_in(self.part(), bytes)
    }

    fn try_reserve_in(self: &Arc<Self>, part: Part, bytes: usize) -> Option<Reservation> {
        let client = self.connection().client();
        match self.memory().pools(part).main.try_acquire(client, bytes) {
            Some(shared) => Some(self.hold(part, shared, None)),
            None => Some(self.overdraw(part, self.fallback(part, bytes)?.try_acquire(client, bytes)?)),
        }
    }

    /// The pool that lets a reservation of `bytes` overdraw the limit, and so pass the larger ones that wait.
    fn fallback(&self, part: Part, bytes: usize) -> Option<&Arc<Pool>> {
        let reserve = &self.memory().pools(part).reserve;
        if bytes < SMALL_BYTES {
            Some(&self.connection.allowances[part as usize])
        } else {
            (bytes <= reserve.capacity() / RESERVE_DIVISOR).then_some(reserve)
        }
    }

    /// Waits in turn for `bytes`. `idle_bytes` is what the call holds meanwhile. Cancel-safe.
    ///
    /// # Errors
    /// When the waiting calls hold too much. The first to wait is never refused, nor is a connection whose
    /// waiting calls hold little, nor a user within its share.
    pub async fn reserve(
        self: &Arc<Self>,
        bytes: usize,
        idle_bytes: usize,
    ) -> Result<Reservation, Exhausted> {
        if let Some(reservation) = self.try_reserve(bytes) {
            return Ok(reservation);
        }
        let own_bytes = self.connection.waiting_bytes.load(Relaxed);
        let is_crowded = self.memory().is_crowded(self.user(), idle_bytes);
        if (is_crowded && own_bytes + idle_bytes >= SMALL_BYTES)
            || own_bytes >= self.connection.max_waiting_bytes
        {
            (self.memory().report)(self, Shortage::Refused);
            return Err(Exhausted);
        }
        Ok(self.wait(bytes, idle_bytes).await)
    }

    /// As [`Account::reserve`], for a call that is too far along to be refused. Keep polling the future:
    /// memory that is granted between polls counts for no connection until the next poll.
    pub async fn wait(self: &Arc<Self>, bytes: usize, idle_bytes: usize) -> Reservation {
        self.wait_in(self.part(), bytes, idle_bytes).await
    }

    /// As [`Account::wait`], for a message that must be assembled whole before any of it is sent. The call
    /// may hold other memory meanwhile, and may wait for more while it assembles the message. Drop the future
    /// only with the call.
    pub async fn wait_to_assemble(self: &Arc<Self>, bytes: usize) -> Reservation {
        self.awaits_assembly.store(true, Relaxed);
        let reservation = self.wait_in(Part::Assembly, bytes, 0).await;
        self.awaits_assembly.store(false, Relaxed);
        reservation
    }

    async fn wait_in(self: &Arc<Self>, part: Part, bytes: usize, idle_bytes: usize) -> Reservation {
        if let Some(reservation) = self.try_reserve_in(part, bytes) {
            return reservation;
        }
        (self.memory().report)(self, Shortage::Delayed);
        let _waiting = Waiting::begin(self, idle_bytes);
        let pools = std::iter::once(&self.memory().pools(part).main).chain(self.fallback(part, bytes));
        match select_all(pools.map(|pool| Box::pin(pool.acquire(self.connection().client(), bytes)))).await {
            (shared, 0, _) => self.hold(part, shared, None),
            (fallback, ..) => self.overdraw(part, fallback),
        }
    }

    fn overdraw(self: &Arc<Self>, part: Part, fallback: Permit) -> Reservation {
        self.hold(part, self.memory().pools(part).main.force(fallback.amount()), Some(fallback))
    }

    /// The counter of the bytes that it holds in `part`.
    fn held_in(&self, part: Part) -> &AtomicUsize {
        if part == Part::Assembly { &self.assembled_bytes } else { &self.held_bytes }
    }

    fn hold(self: &Arc<Self>, part: Part, shared: Permit, fallback: Option<Permit>) -> Reservation {
        self.held_in(part).fetch_add(shared.amount(), Relaxed);
        Reservation {
            account: self.clone(),
            part,
            shared,
            fallback,
            awaits_client: false,
            made_at: self.memory().now(),
        }
    }

    /// Is ready when the connection must close.
    pub fn poll_closed(&self, context: &Context<'_>) -> Poll<()> {
        self.connection.traffic.close.poll(context)
    }

    /// Ready when the call must be reset. Poll the call first: this registers no waker until the call has
    /// waited for its client.
    pub fn poll_reset(&self, context: &Context<'_>) -> Poll<()> {
        if self.id.get().is_some() { self.progress.reset.poll(context) } else { Poll::Pending }
    }

    /// Identifies the call or the connection that `remedy` ends.
    pub(super) fn target(&self, remedy: Remedy) -> Option<u64> {
        match remedy {
            Remedy::ResetCall => self.id.get().copied(),
            Remedy::CloseConnection => Some(self.connection().id),
        }
    }

    /// Returns whether `remedy` was applied for the first time.
    pub(super) fn apply(&self, remedy: Remedy) -> bool {
        match remedy {
            Remedy::ResetCall => self.progress.reset.raise(),
            Remedy::CloseConnection => self.connection.traffic.close.raise(),
        }
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.held_bytes.load(Relaxed)
    }

    pub(super) fn assembled_bytes(&self) -> usize {
        self.assembled_bytes.load(Relaxed)
    }

    pub(super) fn event_bytes(&self) -> usize {
        self.event_bytes.load(Relaxed)
    }

    pub(super) fn connection_id(&self) -> u64 {
        self.connection().id
    }

    /// Chooses how to end this stalled call. `stalled_calls` counts the stalled calls of its connection, this
    /// one included.
    pub(super) fn remedy(&self, stalled_calls: usize) -> Remedy {
        // One account is the connection's own.
        let has_other_calls = Arc::strong_count(&self.connection) > 1 + stalled_calls;
        self.progress.remedy(&self.connection.traffic, self.memory().now(), has_other_calls)
    }

    pub(super) fn count_interval(&self) -> bool {
        // A call that waits for assembly memory is not stalled: its client has nothing to read.
        if self.awaits_assembly.load(Relaxed) && self.assembled_bytes() == 0 {
            self.progress.stalled_intervals.store(0, Relaxed);
            return false;
        }
        self.progress.count_interval(&self.connection.traffic, self.memory().now())
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        debug_assert!(
            self.held_bytes() == 0 && self.assembled_bytes() == 0,
            "an account without reservations holds no bytes"
        );
        debug_assert_eq!(
            self.progress.awaiting_client.load(Relaxed),
            0,
            "only a reservation waits for the client"
        );
        if let Some(id) = self.id.get() {
            self.memory().accounts.lock().remove(id);
        }
    }
}

/// Counts what a waiting call holds.
struct Waiting<'a> {
    account: &'a Account,
    bytes: usize,
    user: Option<ClientId>,
}

impl<'a> Waiting<'a> {
    fn begin(account: &'a Account, bytes: usize) -> Self {
        account.connection.waiting_bytes.fetch_add(bytes, Relaxed);
        account.memory().waiting_bytes.fetch_add(bytes, Relaxed);
        let user = account.user().filter(|_| bytes > 0);
        if let Some(user) = user {
            *account.memory().waiting_users.lock().entry(user).or_default() += bytes;
        }
        Waiting { account, bytes, user }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let Waiting { account, bytes, user } = *self;
        account.connection.waiting_bytes.fetch_sub(bytes, Relaxed);
        account.memory().waiting_bytes.fetch_sub(bytes, Relaxed);
        if let Some(user) = user {
            let mut users = account.memory().waiting_users.lock();
            debug_assert!(
                users.get(&user).is_some_and(|held_bytes| *held_bytes >= bytes),
                "a waiting call counts for its user"
            );
            if let Some(held_bytes) = users.remove(&user).filter(|held_bytes| *held_bytes > bytes) {
                users.insert(user, held_bytes - bytes);
            }
        }
    }
}

impl Reservation {
    /// The account that holds this reservation.
    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// The reservation's size, in bytes.
    pub fn bytes(&self) -> usize {
        self.shared.amount()
    }

    /// Sets the reservation's size, even if that overdraws the limit.
    pub fn resize(&mut self, bytes: usize) {
        self.account.held_in(self.part).fetch_add(bytes.wrapping_sub(self.bytes()), Relaxed);
        self.shared.resize(bytes);
        if let Some(fallback) = &mut self.fallback {
            fallback.resize(bytes);
        }
    }

    /// Records whether the transfer of the reserved bytes is waiting for the client to send or read, rather
    /// than for the member.
    pub fn set_awaits_client(&mut self, awaits_client: bool) {
        match (std::mem::replace(&mut self.awaits_client, awaits_client), awaits_client) {
            (false, true) => {
                self.account.id.get_or_init(|| self.account.memory().enlist(&self.account));
                self.account.progress.awaiting_client.fetch_add(1, Relaxed);
            }
            (true, false) => drop(self.account.progress.awaiting_client.fetch_sub(1, Relaxed)),
            _ => {}
        }
    }

    /// Records that the transfer has moved some bytes.
    pub fn progress(&self) {
        self.account.progress.stalled_intervals.store(0, Relaxed);
        self.account.connection.traffic.moved_at.store(self.account.memory().now(), Relaxed);
    }

    /// As [`Reservation::progress`], for a response frame that is being written to the socket.
    pub fn written(&self) {
        self.progress();
        let traffic = &self.account.connection.traffic;
        traffic.wrote_at.store(self.account.memory().now(), Relaxed);
        traffic.queued_at.fetch_max(self.made_at, Relaxed);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        debug_assert!(
            self.fallback.as_ref().is_none_or(|fallback| fallback.amount() == self.bytes()),
            "an overdraft counts equally in both of its pools"
        );
        self.set_awaits_client(false);
        self.account.held_in(self.part).fetch_sub(self.bytes(), Relaxed);
    }
}

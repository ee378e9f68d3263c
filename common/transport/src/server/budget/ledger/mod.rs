//! The bookkeeping of a budget: charges and the queue of reservations. It reads no clock.
//!
//! The queue is ordered by fair queueing: a reservation's tag is its size plus the later of its connection's previous tag
//! and the virtual time. Connections thus get equal bytes, however many calls each has queued. That time follows the start
//! of the reservation served last, and at least half an equal share. So one of less than half the others' size goes first.

mod caps;
mod stalls;

use super::Connection;
use crate::limits::server::{ALLOWANCE_BYTES, WAITING_BYTES};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Poll, Waker},
};

/// Whose progress releases a charge.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaits {
    Member,
    /// The same, for a bulk response until it is sent.
    BulkRead,
    /// The client must send its request.
    Upload,
    /// The client must read its response.
    Download,
    /// The same for a frame of a response that is produced as it is sent, and has no other charge.
    Stream,
}

pub(super) struct Ledger {
    limit_bytes: usize,
    used_bytes: usize,
    /// The sum of the queued reservations.
    wanted_bytes: usize,
    /// What their calls hold while they wait.
    idle_bytes: usize,
    /// What was reserved for the bulk responses in progress.
    bulk_bytes: usize,
    bulk_waiters: usize,
    next_id: u64,
    entries: HashMap<u64, Entry>,
    /// By connection; only those with entries.
    balances: HashMap<u64, Balance>,
    /// By tag and id.
    queue: BTreeMap<(u64, u64), Waiter>,
    virtual_time: u64,
    /// The part of `used_bytes` that awaits [`Awaits::Stream`].
    streamed_bytes: usize,
    /// Whether that alone exceeds the limit. Streams check it without the lock.
    pub(super) congested: Arc<AtomicBool>,
}

struct Entry {
    connection: u64,
    bytes: usize,
    /// The part of `bytes` that the producer of a response has added.
    extra_bytes: usize,
    /// Set while it is queued.
    tag: Option<u64>,
    awaits: Awaits,
    /// Whether it was reserved for a response.
    is_response: bool,
    /// Its first size, if that response is a bulk one.
    bulk_bytes: usize,
    moved_bytes: usize,
    stalled_ticks: u32,
}

impl Entry {
    fn upload_bytes(&self) -> usize {
        if self.awaits == Awaits::Upload && self.tag.is_none() { self.bytes } else { 0 }
    }

    fn response_bytes(&self) -> usize {
        if self.is_response && self.tag.is_none() { self.bytes } else { 0 }
    }
}

struct Balance {
    connection: Arc<Connection>,
    entries: usize,
    /// What its waiting calls hold; 0 if none waits.
    idle_bytes: usize,
    used_bytes: usize,
    /// The part of `used_bytes` that awaits [`Awaits::Upload`].
    upload_bytes: usize,
    /// The part that was reserved for responses.
    response_bytes: usize,
    bulk_bytes: usize,
    /// Whether one of its transfers went on after a pause. Such a client is slow rather than stuck.
    has_resumed: bool,
    last_tag: u64,
    streamed_bytes: usize,
    /// Its paused streams, by the id that each chose.
    paused: HashMap<u64, Waker>,
}

impl Balance {
    fn resume(&mut self) {
        std::mem::take(&mut self.paused).into_values().for_each(Waker::wake);
    }
}

struct Waiter {
    idle_bytes: usize,
    waker: Option<Waker>,
}

impl Ledger {
    pub(super) fn new(limit_bytes: usize) -> Self {
        Ledger {
            limit_bytes,
            used_bytes: 0,
            wanted_bytes: 0,
            idle_bytes: 0,
            bulk_bytes: 0,
            bulk_waiters: 0,
            next_id: 0,
            entries: HashMap::new(),
            balances: HashMap::new(),
            queue: BTreeMap::new(),
            virtual_time: 0,
            streamed_bytes: 0,
            congested: Arc::default(),
        }
    }

    pub(super) fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    pub(super) fn is_exhausted(&self) -> bool {
        !self.queue.is_empty() || self.is_overdrawn()
    }

    /// A reservation above half the limit needs only that half, or it might never be granted.
    fn fits(&self, bytes: usize) -> bool {
        self.used_bytes + bytes.min(self.limit_bytes / 2) <= self.limit_bytes
    }

    pub(super) fn is_overdrawn(&self) -> bool {
        self.used_bytes > self.limit_bytes
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn insert(
        &mut self,
        connection: &Arc<Connection>,
        bytes: usize,
        tag: Option<u64>,
        awaits: Awaits,
        is_response: bool,
    ) -> u64 {
        let id = self.next_id();
        let bulk_bytes = if awaits == Awaits::BulkRead { bytes } else { 0 };
        let entry = Entry {
            connection: connection.id,
            bytes,
            extra_bytes: 0,
            tag,
            awaits,
            is_response,
            bulk_bytes,
            moved_bytes: 0,
            stalled_ticks: 0,
        };
        let balance = self.balances.entry(connection.id).or_insert_with(|| Balance {
            connection: connection.clone(),
            entries: 0,
            idle_bytes: 0,
            used_bytes: 0,
            upload_bytes: 0,
            response_bytes: 0,
            bulk_bytes: 0,
            has_resumed: false,
            last_tag: 0,
            streamed_bytes: 0,
            paused: HashMap::new(),
        });
        balance.entries += 1;
        balance.upload_bytes += entry.upload_bytes();
        balance.response_bytes += entry.response_bytes();
        self.entries.insert(id, entry);
        if let Some(tag) = tag {
            balance.last_tag = tag;
            self.bulk_waiters += usize::from(bulk_bytes > 0);
        } else {
            balance.used_bytes += bytes;
            self.used_bytes += bytes;
            balance.bulk_bytes += bulk_bytes;
            self.bulk_bytes += bulk_bytes;
        }
        if awaits == Awaits::Stream {
            balance.streamed_bytes += bytes;
            self.streamed_bytes += bytes;
            self.publish_congestion();
        }
        id
    }

    pub(super) fn charge(&mut self, connection: &Arc<Connection>, bytes: usize, awaits: Awaits) -> u64 {
        self.insert(connection, bytes, None, awaits, false)
    }

    pub(super) fn try_reserve(
        &mut self,
        connection: &Arc<Connection>,
        bytes: usize,
        awaits: Awaits,
    ) -> Option<u64> {
        let held_bytes = || self.balances.get(&connection.id).map_or(0, |balance| balance.used_bytes);
        let has_room = self.fits(bytes) && !self.is_capped(connection.id, bytes, awaits);
        let is_first =
            || self.next_waiter().is_none() && (awaits != Awaits::BulkRead || self.bulk_waiters == 0);
        let is_granted = (has_room && is_first()) || held_bytes() + bytes <= ALLOWANCE_BYTES;
        is_granted.then(|| self.insert(connection, bytes, None, awaits, awaits != Awaits::Upload))
    }

    /// `None` if the waiting calls hold too much. The last eighth is left to connections without a waiting call.
    pub(super) fn enqueue(
        &mut self,
        connection: &Arc<Connection>,
        bytes: usize,
        idle_bytes: usize,
        awaits: Awaits,
    ) -> Option<u64> {
        let (own_bytes, last_tag) = self
            .balances
            .get(&connection.id)
            .map_or((0, 0), |balance| (balance.idle_bytes, balance.last_tag));
        let room_bytes = if own_bytes == 0 { self.limit_bytes } else { self.limit_bytes / 8 * 7 };
        let is_full = self.idle_bytes + idle_bytes > room_bytes || own_bytes + idle_bytes > WAITING_BYTES;
        if is_full && !self.queue.is_empty() {
            return None;
        }
        let start = if own_bytes == 0 { self.virtual_time } else { self.virtual_time.max(last_tag) };
        let tag = start + bytes as u64;
        let id = self.insert(connection, bytes, Some(tag), awaits, awaits != Awaits::Upload);
        self.queue.insert((tag, id), Waiter { idle_bytes, waker: None });
        self.wanted_bytes += bytes;
        self.idle_bytes += idle_bytes;
        self.balances.entry(connection.id).and_modify(|balance| balance.idle_bytes += idle_bytes);
        self.serve();
        Some(id)
    }

    pub(super) fn poll_granted(&mut self, id: u64, waker: &Waker) -> Poll<()> {
        let tag = self.entries.get(&id).and_then(|entry| entry.tag);
        let Some(waiter) = tag.and_then(|tag| self.queue.get_mut(&(tag, id))) else { return Poll::Ready(()) };
        waiter.waker = Some(waker.clone());
        Poll::Pending
    }

    /// Is pending while streams alone exceed the limit, and `connection` has unsent frames of some.
    pub(super) fn poll_resumed(&mut self, connection: u64, stream: u64, waker: &Waker) -> Poll<()> {
        let is_congested = self.streamed_bytes > self.limit_bytes;
        let balance = self.balances.get_mut(&connection);
        let Some(balance) = balance.filter(|balance| is_congested && balance.streamed_bytes > 0) else {
            return Poll::Ready(());
        };
        balance.paused.insert(stream, waker.clone());
        Poll::Pending
    }

    /// Releases a charge, or cancels a reservation.
    pub(super) fn remove(&mut self, id: u64) {
        let Some(entry) = self.entries.remove(&id) else { return };
        let Some(balance) = self.balances.get_mut(&entry.connection) else { return };
        balance.entries -= 1;
        balance.upload_bytes -= entry.upload_bytes();
        balance.response_bytes -= entry.response_bytes();
        if let Some(waiter) = entry.tag.and_then(|tag| self.queue.remove(&(tag, id))) {
            balance.idle_bytes -= waiter.idle_bytes;
            self.wanted_bytes -= entry.bytes;
            self.idle_bytes -= waiter.idle_bytes;
            self.bulk_waiters -= usize::from(entry.bulk_bytes > 0);
        } else {
            balance.bulk_bytes -= entry.bulk_bytes;
            self.bulk_bytes -= entry.bulk_bytes;
            balance.used_bytes -= entry.bytes;
            self.used_bytes -= entry.bytes;
        }
        if entry.awaits == Awaits::Stream {
            balance.streamed_bytes -= entry.bytes;
            self.streamed_bytes -= entry.bytes;
            if balance.streamed_bytes == 0 {
                balance.resume();
            }
        }
        if balance.entries == 0 {
            self.balances.remove(&entry.connection);
        }
        self.publish_congestion();
        self.serve();
    }

    /// The bytes that can be charged without an overdraft, and without overtaking a reservation.
    pub(super) fn free_bytes(&self) -> usize {
        if self.queue.is_empty() { self.limit_bytes.saturating_sub(self.used_bytes) } else { 0 }
    }

    /// Changes the extra bytes of a charge that was granted.
    pub(super) fn set_extra(&mut self, id: u64, extra_bytes: usize) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let bytes = entry.bytes - std::mem::replace(&mut entry.extra_bytes, extra_bytes);
        self.resize(id, bytes);
    }

    /// Sets the extra bytes to `max_bytes`, as far as half the limit stays free and nobody waits. Returns them.
    pub(super) fn take_spare(&mut self, id: u64, max_bytes: usize) -> usize {
        self.set_extra(id, 0);
        let bytes = self.free_bytes().saturating_sub(self.limit_bytes / 2).min(max_bytes);
        self.set_extra(id, bytes);
        bytes
    }

    /// Changes the size of a charge that was granted, apart from its extra bytes.
    pub(super) fn resize(&mut self, id: u64, bytes: usize) {
        self.change(id, |entry| entry.bytes = bytes + entry.extra_bytes);
    }

    pub(super) fn set_awaits(&mut self, id: u64, awaits: Awaits) {
        self.change(id, |entry| entry.awaits = awaits);
    }

    /// Changes a charge that was granted.
    fn change(&mut self, id: u64, change: impl FnOnce(&mut Entry)) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let (bytes, upload_bytes, response_bytes) =
            (entry.bytes, entry.upload_bytes(), entry.response_bytes());
        change(entry);
        self.used_bytes = self.used_bytes - bytes + entry.bytes;
        if let Some(balance) = self.balances.get_mut(&entry.connection) {
            balance.used_bytes = balance.used_bytes - bytes + entry.bytes;
            balance.upload_bytes = balance.upload_bytes - upload_bytes + entry.upload_bytes();
            balance.response_bytes = balance.response_bytes - response_bytes + entry.response_bytes();
        }
        self.serve();
    }

    /// Grants the reservations that fit.
    fn serve(&mut self) {
        while let Some((tag, id)) = self.next_waiter()
            && self.entries.get(&id).is_some_and(|entry| self.fits(entry.bytes))
            && let (Some(waiter), Some(entry)) = (self.queue.remove(&(tag, id)), self.entries.get_mut(&id))
        {
            let (bytes, waiting) = (entry.bytes as u64, self.queue.len() as u64 + 1);
            self.virtual_time =
                (self.virtual_time + bytes.div_ceil(2 * waiting)).max(tag.saturating_sub(bytes));
            entry.tag = None;
            self.bulk_bytes += entry.bulk_bytes;
            self.bulk_waiters -= usize::from(entry.bulk_bytes > 0);
            self.used_bytes += entry.bytes;
            self.wanted_bytes -= entry.bytes;
            self.idle_bytes -= waiter.idle_bytes;
            if let Some(balance) = self.balances.get_mut(&entry.connection) {
                balance.idle_bytes -= waiter.idle_bytes;
                balance.used_bytes += entry.bytes;
                balance.bulk_bytes += entry.bulk_bytes;
                balance.upload_bytes += entry.upload_bytes();
                balance.response_bytes += entry.response_bytes();
            }
            waiter.waker.into_iter().for_each(Waker::wake);
        }
    }

    fn publish_congestion(&mut self) {
        let is_congested = self.streamed_bytes > self.limit_bytes;
        if self.congested.load(Ordering::Relaxed) != is_congested {
            self.congested.store(is_congested, Ordering::Relaxed);
            self.balances.values_mut().for_each(Balance::resume);
        }
    }
}

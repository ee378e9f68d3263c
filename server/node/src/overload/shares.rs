//! Decides whose reads and writes must wait. It reads no clock.
//!
//! A client within its share is *light*, and never waits here. Beyond it a client is *heavy*, which has no consequence until a
//! light one is active too.
//!
//! The log is first in, first out, so the only way to keep a write from waiting is to keep the log short. A client's
//! share is a *window* of writes in flight: in proportion to the time that a single write takes, so that a slow
//! disk or network does not lower its throughput. What clients have in flight beyond their windows is their *excess*. All excess shares one more window, in
//! the order of self-clocked fair queueing. A client's writes are admitted in order, so that none waits for its successors.
//! Costs are in bytes; time is converted at [`BYTES_PER_US`].

mod reads;

use super::{ClientId, IdHasher};
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    hash::BuildHasherDefault,
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};
use tokio::sync::Semaphore;

/// Roughly the rate at which the log and the state machine process data.
const BYTES_PER_US: u64 = 512;
/// The cost of a write without its data.
const WRITE_COST: u64 = 2 << 10;
const MIN_WINDOW: u64 = 64 << 10;
/// Also the window of the excess while no light client is active.
const MAX_WINDOW: u64 = 16 << 20;
/// The latency of a single write, until one has been measured.
const FIRST_LATENCY: Duration = Duration::from_micros(500);
/// A window costs this fraction of that latency. The latency under load grows with the windows, so a larger one would run away.
const WINDOW_DIVISOR: u64 = 8;
/// Latency is sampled only while at most so many windows are in flight.
const SAMPLED_WINDOWS: u64 = 3;
/// The estimate moves by these fractions towards a shorter and a longer sample. So it follows the fastest writes.
const FALL_DIVISOR: u32 = 2;
const RISE_DIVISOR: u32 = 32;

/// A write that costs more than this waits after its admission, for at most [`MAX_REST`].
const LARGE_WRITE_BYTES: u64 = 1000 * BYTES_PER_US;
const MAX_REST: Duration = Duration::from_millis(50);
/// That wait, as a multiple of the write's cost. With less, the syncs of a light client often queue behind large writes.
const REST_FACTOR: u64 = 4;
/// A write that turns out to cost more than this leaves its client such a wait as a debt, of at most [`MAX_DEBT`].
const VERY_SLOW_BYTES: u64 = 2 << 20;
const MAX_DEBT: Duration = Duration::from_secs(1);

/// A light client counts as active for this long after a request.
const ACTIVE_FOR: Duration = Duration::from_secs(2);
/// A client counts as heavy for this long after it has exceeded its share.
const HEAVY_FOR: Duration = Duration::from_millis(500);
/// Accounts that are unused for this long are dropped.
const IDLE_AFTER: Duration = Duration::from_secs(10);

/// See the module's header.
pub(super) struct Shares {
    accounts: HashMap<ClientId, Account, BuildHasherDefault<IdHasher>>,
    swept_at: Duration,
    /// The last two light clients, and when they called.
    light: [Option<(ClientId, Duration)>; 2],
    /// The latency of a write that need not queue.
    latency: Duration,
    /// The serial number of the write whose latency is being sampled, and when it was admitted.
    sample: Option<(u64, Duration)>,
    /// The sum of all clients' load.
    load: u64,
    /// The sum of all clients' excess.
    excess: u64,
    queue: BTreeMap<Place, Queued>,
    served_tag: u64,
    serial: u64,
    /// The number of reads that a heavy client runs at once.
    read_lanes: usize,
}

/// A write's tag and serial number.
type Place = (u64, u64);

/// A write that waits.
struct Queued {
    client: ClientId,
    cost: u64,
    task: Option<Waker>,
}

#[derive(Default)]
struct Account {
    seen_at: Duration,
    heavy_until: Duration,
    /// Writes in flight.
    writes: usize,
    /// Its queued writes, oldest first.
    queued: VecDeque<Place>,
    /// The cost of its writes in flight, without the surcharge.
    cost: u64,
    /// The part of its load beyond the window, as of its last change.
    excess: u64,
    /// The last slow entry: when it was applied, and its cost.
    slow: Option<(Duration, u64)>,
    /// Added to the cost of each of its writes, while they are slower than their size suggests. Every fast write halves it.
    surcharge: u64,
    /// Its writes that were slow to apply, and have not ended yet.
    slow_writes: usize,
    /// When the debt of its very slow writes ends.
    writes_paid_at: Option<Duration>,
    /// When its bucket of reads will be empty.
    reads_paid_at: Duration,
    unyielded: Duration,
    lane: Option<Arc<Semaphore>>,
}

/// A write that is admitted or queued. It must be passed to [`Shares::end_write`].
pub(super) struct Write {
    client: ClientId,
    cost: u64,
    /// Its place in the queue, if it was queued.
    place: Option<Place>,
    serial: u64,
}

impl Shares {
    pub(super) fn new(read_lanes: usize) -> Self {
        Shares {
            accounts: HashMap::default(),
            swept_at: Duration::ZERO,
            light: [None; 2],
            latency: FIRST_LATENCY,
            sample: None,
            load: 0,
            excess: 0,
            queue: BTreeMap::new(),
            served_tag: 0,
            serial: 0,
            read_lanes,
        }
    }

    fn window(&self) -> u64 {
        (cost_of(self.latency) / WINDOW_DIVISOR).clamp(MIN_WINDOW, MAX_WINDOW)
    }

    /// Whether a light client other than `except` is active.
    fn is_contended(&self, except: Option<ClientId>, now: Duration) -> bool {
        self.light.iter().flatten().any(|(client, at)| Some(*client) != except && now < *at + ACTIVE_FOR)
    }

    fn account(&mut self, client: ClientId, now: Duration) -> &mut Account {
        if now >= self.swept_at + IDLE_AFTER {
            self.swept_at = now;
            self.accounts.retain(|_, account| {
                account.writes + account.queued.len() > 0 || now < account.seen_at + IDLE_AFTER
            });
            self.accounts.shrink_to_fit();
        }
        let account = self.accounts.entry(client).or_default();
        account.seen_at = now;
        account
    }

    fn classify(&mut self, client: ClientId, is_heavy: bool, now: Duration) {
        let other = self.light.into_iter().flatten().find(|(light, _)| *light != client);
        if !is_heavy {
            self.light = [Some((client, now)), other];
        } else if self.light.iter().flatten().any(|(light, _)| *light == client) {
            self.light = [other, None];
        }
    }

    /// The limit of all excess.
    fn shared_window(&self, now: Duration) -> u64 {
        if self.is_contended(None, now) { self.window() } else { MAX_WINDOW }
    }

    /// If `client` has sent very slow writes lately, its next ones go one at a time. Returns how long the first of them must wait.
    ///
    /// A window does not restrain a client with a single write in flight, and those would fill the write buffer for everybody.
    pub(super) fn debt(&self, client: ClientId, now: Duration) -> Option<Duration> {
        let paid_at = self.accounts.get(&client)?.writes_paid_at?;
        (now < paid_at + HEAVY_FOR && self.is_contended(Some(client), now))
            .then(|| paid_at.saturating_sub(now))
    }

    /// Admits or queues a write of `bytes`.
    pub(super) fn begin_write(&mut self, client: ClientId, bytes: u64, now: Duration) -> Write {
        let (window, cost) = (self.window(), bytes + WRITE_COST);
        self.serial += 1;
        let account = self.account(client, now);
        let last_tag = account.queued.back().map(|(tag, _)| *tag);
        let is_within = last_tag.is_none() && account.load_with(cost) <= window;
        if !is_within {
            account.heavy_until = now + HEAVY_FOR;
        }
        let (is_heavy, full_cost) = (now < account.heavy_until, cost + account.surcharge);
        self.classify(client, is_heavy, now);
        let mut write = Write { client, cost, place: None, serial: self.serial };
        if is_within || self.queue.is_empty() && self.fits_excess(client, cost, self.shared_window(now)) {
            self.start(client, cost, write.serial, now);
        } else {
            let place = (self.served_tag.max(last_tag.unwrap_or(0)) + full_cost, self.serial);
            self.account(client, now).queued.push_back(place);
            self.queue.insert(place, Queued { client, cost, task: None });
            write.place = Some(place);
            self.serve(now);
        }
        write
    }

    pub(super) fn is_queued(&self, write: &Write) -> bool {
        write.place.is_some_and(|place| self.queue.contains_key(&place))
    }

    pub(super) fn poll_admitted(&mut self, write: &Write, waker: &Waker) -> Poll<()> {
        let Some(queued) = write.place.and_then(|place| self.queue.get_mut(&place)) else {
            return Poll::Ready(());
        };
        queued.task = Some(waker.clone());
        Poll::Pending
    }

    /// How long a write that was queued waits after its admission. One that exceeds a window cannot be kept short, so it
    /// leaves the log and the disk to the light clients for a multiple of the time that it will take them.
    pub(super) fn rest(&self, write: &Write, now: Duration) -> Option<Duration> {
        let cost = write.cost + self.accounts.get(&write.client)?.surcharge;
        let is_due =
            cost > self.window().max(LARGE_WRITE_BYTES) && self.is_contended(Some(write.client), now);
        is_due.then(|| rest_for(cost).min(MAX_REST))
    }

    /// The write was answered or abandoned. `now` is evaluated only if it is needed.
    pub(super) fn end_write(&mut self, write: &Write, is_applied: bool, now: impl Fn() -> Duration) {
        if let Some((_, began)) = self.sample.take_if(|(serial, _)| *serial == write.serial)
            && is_applied
            && self.is_log_short(write.cost)
        {
            self.update_latency(now().saturating_sub(began));
        }
        if write.place.and_then(|place| self.dequeue(place)).is_none() {
            self.change(write.client, |account| account.end(write.cost));
        }
        if !self.queue.is_empty() {
            let now = now();
            while let Some(place) = self.next_within_window(write.client) {
                self.admit(place, now);
            }
            self.serve(now);
        }
    }

    /// Whether a write of `cost` that is in flight has few others to wait for.
    fn is_log_short(&self, cost: u64) -> bool {
        self.load <= cost + SAMPLED_WINDOWS * self.window()
    }

    fn update_latency(&mut self, sample: Duration) {
        self.latency = match sample.checked_sub(self.latency) {
            // An election or a stall must not open the window.
            Some(more) => self.latency + more.min(self.latency.max(FIRST_LATENCY)) / RISE_DIVISOR,
            None => self.latency - (self.latency - sample) / FALL_DIVISOR,
        };
    }

    /// The oldest queued write of `client`, if its own window has room for it.
    fn next_within_window(&self, client: ClientId) -> Option<Place> {
        let account = self.accounts.get(&client)?;
        let place = *account.queued.front()?;
        (account.load_with(self.queue.get(&place)?.cost) <= self.window()).then_some(place)
    }

    /// Whether all excess stays within `limit` if `client` adds `cost`. A single write always fits.
    fn fits_excess(&self, client: ClientId, cost: u64, limit: u64) -> bool {
        let (load, own) = self.accounts.get(&client).map_or((cost, 0), |it| (it.load_with(cost), it.excess));
        self.excess == 0 || self.excess - own + load.saturating_sub(self.window()) <= limit
    }

    /// Changes the load of `client`, and with it the excess.
    fn change(&mut self, client: ClientId, change: impl FnOnce(&mut Account)) {
        let window = self.window();
        if let Some(account) = self.accounts.get_mut(&client) {
            let before = account.load();
            change(account);
            self.load = self.load - before + account.load();
            let excess = account.load().saturating_sub(window);
            self.excess = self.excess - std::mem::replace(&mut account.excess, excess) + excess;
        }
    }

    /// Admits the queued writes that fit the shared window.
    fn serve(&mut self, now: Duration) {
        let limit = self.shared_window(now);
        while let Some((&place, next)) = self.queue.first_key_value()
            && self.fits_excess(next.client, next.cost, limit)
        {
            self.served_tag = self.served_tag.max(place.0);
            self.admit(place, now);
        }
    }

    fn admit(&mut self, place: Place, now: Duration) {
        if let Some(Queued { client, cost, task }) = self.dequeue(place) {
            self.start(client, cost, place.1, now);
            task.into_iter().for_each(Waker::wake);
        }
    }

    /// Counts a write as in flight.
    fn start(&mut self, client: ClientId, cost: u64, serial: u64, now: Duration) {
        self.change(client, |account| account.admit(cost));
        if self.sample.is_none() && cost <= LARGE_WRITE_BYTES && self.is_log_short(cost) {
            self.sample = Some((serial, now));
        }
    }

    fn dequeue(&mut self, place: Place) -> Option<Queued> {
        let queued = self.queue.remove(&place)?;
        if let Some(account) = self.accounts.get_mut(&queued.client)
            && let Ok(at) = account.queued.binary_search(&place)
        {
            account.queued.remove(at);
        }
        Some(queued)
    }

    /// An entry of `client` took long to apply. A single one may be chance, such as a page fault, so it takes two to raise its costs.
    pub(super) fn applied_slowly(&mut self, client: ClientId, took: Duration, put_bytes: u64, now: Duration) {
        let (account, cost) = (self.account(client, now), cost_of(took).max(put_bytes));
        if cost > VERY_SLOW_BYTES {
            account.writes_paid_at = Some(now + rest_for(cost).min(MAX_DEBT));
        }
        account.slow_writes = (account.slow_writes + 1).min(account.writes);
        if let Some((at, cost)) = account.slow.replace((now, cost_of(took)))
            && now < at + took + HEAVY_FOR
        {
            self.change(client, |account| account.surcharge = cost.min(cost_of(took)));
        }
    }
}

impl Account {
    /// The cost of its writes in flight.
    fn load(&self) -> u64 {
        self.cost + self.writes as u64 * self.surcharge
    }

    fn load_with(&self, cost: u64) -> u64 {
        self.load() + cost + self.surcharge
    }

    fn admit(&mut self, cost: u64) {
        (self.writes, self.cost) = (self.writes + 1, self.cost + cost);
    }

    fn end(&mut self, cost: u64) {
        (self.writes, self.cost) = (self.writes - 1, self.cost - cost);
        match self.slow_writes.checked_sub(1) {
            Some(left) => self.slow_writes = left,
            None => self.surcharge /= 2,
        }
    }
}

fn rest_for(cost: u64) -> Duration {
    Duration::from_micros(cost / BYTES_PER_US * REST_FACTOR)
}

fn cost_of(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX).saturating_mul(BYTES_PER_US)
}

#[cfg(test)]
mod tests;

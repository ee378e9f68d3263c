//! Decides whose reads and writes must wait. It reads no clock.
//!
//! A client within its share is *light*, and never waits here. Beyond it a client is *heavy*, which has no consequence until a
//! light one is active too.
//!
//! **Writes.** The log is first in, first out, so the only way to keep a write from waiting is to keep the log short. A client's
//! share is a *window* of writes in flight: as much work as the member does in the time that a single write takes, which keeps
//! disk and network busy. All writes beyond their clients' windows share one more window, in the order of self-clocked fair
//! queueing. Costs are in bytes; time is converted at [`BYTES_PER_US`].
//!
//! **Reads.** A client's share is a quarter of a core, as a leaky bucket. Beyond it, its reads run a few at a time, and let the
//! other tasks go first after every slice.

use super::{ClientId, IdHasher};
use std::{
    collections::{BTreeMap, HashMap},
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
/// Also the window of the heavy writes while no light client is active.
const MAX_WINDOW: u64 = 16 << 20;
/// The latency of a single write, until one has been measured.
const FIRST_LATENCY: Duration = Duration::from_micros(500);
/// A write that is followed by more may have shared their batch, and is no sample.
const MAX_COMPANIONS: u64 = 8;

/// A light client counts as active for this long after a request.
const ACTIVE_FOR: Duration = Duration::from_secs(2);
/// A client counts as heavy for this long after it has exceeded its share.
const HEAVY_FOR: Duration = Duration::from_millis(500);
/// Accounts that are unused for this long are dropped.
const IDLE_AFTER: Duration = Duration::from_secs(10);

/// The cost of a read without its execution.
const READ_COST: Duration = Duration::from_micros(10);
/// The bucket of reads drains at this fraction of the clock's rate.
const READ_SHARE_DIVISOR: u32 = 4;
const READ_BURST: Duration = Duration::from_millis(2);
const MAX_READ_DEBT: Duration = Duration::from_millis(10);
/// A heavy client's reads run for this long between two yields.
const READ_SLICE: Duration = Duration::from_micros(200);

/// See the module's header.
pub(super) struct Shares {
    accounts: HashMap<ClientId, Account, BuildHasherDefault<IdHasher>>,
    swept_at: Duration,
    /// The last two light clients, and when they called.
    light: [Option<(ClientId, Duration)>; 2],
    /// The mean latency of writes that had the log to themselves.
    latency: Duration,
    writes_in_flight: usize,
    heavy_cost: u64,
    /// Heavy writes that wait, by tag and serial number: their costs and tasks.
    queue: BTreeMap<(u64, u64), (u64, Option<Waker>)>,
    served_tag: u64,
    serial: u64,
    /// The number of reads that a heavy client runs at once.
    read_lanes: usize,
}

#[derive(Default)]
struct Account {
    seen_at: Duration,
    heavy_until: Duration,
    /// Writes in flight or queued.
    writes: usize,
    queued: usize,
    light_cost: u64,
    last_tag: u64,
    /// The last slow entry: when it was applied, and its cost.
    slow: Option<(Duration, u64)>,
    /// Added to the cost of its writes, while they are slower than their size suggests.
    surcharge: u64,
    /// When its bucket of reads will be empty.
    reads_paid_at: Duration,
    unyielded: Duration,
    lane: Option<Arc<Semaphore>>,
}

/// A write that is admitted or queued. It must be passed to [`Shares::end_write`].
pub(super) struct Write {
    client: ClientId,
    cost: u64,
    is_surcharged: bool,
    /// Its place in the queue, if it is heavy.
    place: Option<(u64, u64)>,
    /// When it began and its serial number, if it found the log idle.
    sampled_at: Option<(Duration, u64)>,
}

impl Shares {
    pub(super) fn new(read_lanes: usize) -> Self {
        Shares {
            accounts: HashMap::default(),
            swept_at: Duration::ZERO,
            light: [None; 2],
            latency: FIRST_LATENCY,
            writes_in_flight: 0,
            heavy_cost: 0,
            queue: BTreeMap::new(),
            served_tag: 0,
            serial: 0,
            read_lanes,
        }
    }

    fn window(&self) -> u64 {
        cost_of(self.latency).clamp(MIN_WINDOW, MAX_WINDOW)
    }

    /// Whether a light client other than `except` is active.
    fn is_contended(&self, except: Option<ClientId>, now: Duration) -> bool {
        self.light.iter().flatten().any(|(client, at)| Some(*client) != except && now < *at + ACTIVE_FOR)
    }

    fn account(&mut self, client: ClientId, now: Duration) -> &mut Account {
        if now >= self.swept_at + IDLE_AFTER {
            self.swept_at = now;
            self.accounts.retain(|_, account| account.writes > 0 || now < account.seen_at + IDLE_AFTER);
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

    /// Admits or queues a write of `bytes`.
    pub(super) fn begin_write(&mut self, client: ClientId, bytes: u64, now: Duration) -> Write {
        let (window, served_tag) = (self.window(), self.served_tag);
        let is_contended = self.is_contended(Some(client), now);
        let is_alone = self.writes_in_flight == 0;
        self.writes_in_flight += 1;
        let account = self.account(client, now);
        let surcharge = if is_contended { account.surcharge } else { 0 };
        let cost = bytes + WRITE_COST + surcharge;
        account.writes += 1;
        let mut tag = None;
        if account.light_cost + cost <= window {
            account.light_cost += cost;
        } else {
            account.last_tag =
                cost + if account.queued == 0 { served_tag } else { served_tag.max(account.last_tag) };
            (tag, account.heavy_until) = (Some(account.last_tag), now + HEAVY_FOR);
            account.queued += 1;
        }
        let is_heavy = now < account.heavy_until;
        self.classify(client, is_heavy, now);
        self.serial += 1;
        let place = tag.map(|tag| (tag, self.serial));
        if let Some(place) = place {
            self.queue.insert(place, (cost, None));
            self.serve(now);
        }
        let sampled_at = (is_alone && cost < MIN_WINDOW).then_some((now, self.serial));
        Write { client, cost, is_surcharged: surcharge > 0, place, sampled_at }
    }

    pub(super) fn is_queued(&self, write: &Write) -> bool {
        write.place.is_some_and(|place| self.queue.contains_key(&place))
    }

    pub(super) fn poll_admitted(&mut self, write: &Write, waker: &Waker) -> Poll<()> {
        let Some((_, task)) = write.place.and_then(|place| self.queue.get_mut(&place)) else {
            return Poll::Ready(());
        };
        *task = Some(waker.clone());
        Poll::Pending
    }

    /// The write was answered or abandoned. `now` is evaluated only if it is needed.
    pub(super) fn end_write(&mut self, write: &Write, is_applied: bool, now: impl Fn() -> Duration) {
        self.writes_in_flight -= 1;
        if let Some((began, serial)) = write.sampled_at
            && is_applied
            && self.serial - serial <= MAX_COMPANIONS
        {
            // An election or a stall must not open the window.
            self.latency = (self.latency * 3 + now().saturating_sub(began).min(self.latency * 2)) / 4;
        }
        if let Some(account) = self.accounts.get_mut(&write.client) {
            account.writes -= 1;
            match write.place {
                Some(_) => account.queued -= 1,
                None => account.light_cost -= write.cost,
            }
            if write.is_surcharged {
                account.surcharge /= 2;
            }
        }
        if let Some(place) = write.place {
            if self.queue.remove(&place).is_none() {
                self.heavy_cost -= write.cost;
            }
            if !self.queue.is_empty() {
                self.serve(now());
            }
        }
    }

    /// Admits the queued writes that fit. One always does.
    fn serve(&mut self, now: Duration) {
        let window = if self.is_contended(None, now) { self.window() } else { MAX_WINDOW };
        while let Some(next) = self.queue.first_entry()
            && (self.heavy_cost == 0 || self.heavy_cost + next.get().0 <= window)
        {
            let ((tag, _), (cost, task)) = next.remove_entry();
            (self.served_tag, self.heavy_cost) = (tag, self.heavy_cost + cost);
            task.into_iter().for_each(Waker::wake);
        }
    }

    /// An entry of `client` took long to apply. A single one may be the scheduler's fault, so it takes two to raise its costs.
    pub(super) fn applied_slowly(&mut self, client: ClientId, took: Duration, now: Duration) {
        let account = self.account(client, now);
        if let Some((at, cost)) = account.slow.replace((now, cost_of(took)))
            && now < at + took + HEAVY_FOR
        {
            // Doubled, because the end of this very write halves it.
            account.surcharge = 2 * cost.min(cost_of(took));
        }
    }

    /// Counts a read, and returns the semaphore that it must pass if its client is heavy.
    pub(super) fn begin_read(&mut self, client: ClientId, now: Duration) -> Option<Arc<Semaphore>> {
        let (is_contended, lanes) = (self.is_contended(Some(client), now), self.read_lanes);
        let account = self.account(client, now);
        let is_over = account.reads_paid_at > now + READ_BURST * READ_SHARE_DIVISOR;
        account.spend(READ_COST, now);
        if is_over {
            account.heavy_until = now + HEAVY_FOR;
        }
        let lane = (is_over && is_contended)
            .then(|| account.lane.get_or_insert_with(|| Arc::new(Semaphore::new(lanes))).clone());
        let is_heavy = now < account.heavy_until;
        self.classify(client, is_heavy, now);
        lane
    }

    /// A read has occupied a worker for `took`.
    pub(super) fn end_read(&mut self, client: ClientId, took: Duration, now: Duration) {
        let account = self.account(client, now);
        account.spend(took, now);
        account.unyielded += took;
    }

    /// Whether a read that has passed its semaphore must let the other tasks go first.
    pub(super) fn must_yield(&mut self, client: ClientId, now: Duration) -> bool {
        let account = self.account(client, now);
        account.unyielded += READ_COST;
        let is_due = account.unyielded >= READ_SLICE;
        if is_due {
            account.unyielded = Duration::ZERO;
        }
        is_due
    }
}

impl Account {
    fn spend(&mut self, time: Duration, now: Duration) {
        let paid_at = self.reads_paid_at.max(now) + time * READ_SHARE_DIVISOR;
        self.reads_paid_at = paid_at.min(now + MAX_READ_DEBT * READ_SHARE_DIVISOR);
    }
}

fn cost_of(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX).saturating_mul(BYTES_PER_US)
}

#[cfg(test)]
mod tests;

//! The memory of all client connections, and the rule that ends stalled calls. It reads no clock.

mod account;
mod connections;
mod stall;

pub use account::{Account, Exhausted, Reservation};
pub use connections::{CallCounts, ConnectionInfo};

use crate::{ClientId, Pool};
use parking_lot::Mutex;
use stall::Remedy;
use std::{
    cmp::Reverse,
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

/// The effect of a memory shortage on a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// A call waits.
    Delayed,
    /// A call failed, because too many wait.
    Refused,
    /// A stalled call was reset, or its connection closed.
    Disconnected,
}

type Report = Box<dyn Fn(&Account, Shortage) + Send + Sync>;

/// Watch streams are long-lived, and their clients set their pace. They have their own memory, so that no
/// other call has to wait for them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Calls,
    Watches,
    /// Messages that are assembled whole before they are sent. Assembling one takes memory of the other
    /// parts, and would deadlock if the messages could use that up.
    Assembly,
}

/// The memory of one [`Part`].
struct Pools {
    main: Arc<Pool>,
    /// An extra eighth of the limit, for medium-sized reservations. Many large ones can block `main` for
    /// minutes.
    reserve: Arc<Pool>,
}

impl Pools {
    fn new(limit_bytes: usize) -> Self {
        Pools { main: Pool::new(limit_bytes), reserve: Pool::new(limit_bytes / 8) }
    }

    fn is_overdrawn(&self) -> bool {
        self.main.used() > self.main.capacity()
    }

    fn spare_bytes(&self) -> usize {
        (self.main.capacity() / 2).saturating_sub(self.main.used())
    }
}

/// The memory that requests and responses may hold together.
pub struct Memory {
    /// By [`Part`].
    parts: [Pools; 3],
    /// The number of intervals so far.
    now: AtomicU32,
    /// The bytes that the watch hub holds.
    event_bytes: AtomicUsize,
    /// The bytes held by calls that are waiting for a reservation.
    waiting_bytes: AtomicUsize,
    /// The same for each user that has waiting calls.
    waiting_users: Mutex<HashMap<ClientId, usize>>,
    /// The open connections, by id.
    connections: Mutex<HashMap<u64, Arc<ConnectionInfo>>>,
    accounts: Mutex<HashMap<u64, Weak<Account>>>,
    next_account: AtomicU64,
    report: Report,
}

impl Memory {
    /// How often [`Memory::close_stalled`] must be called.
    pub const CHECK_INTERVAL: Duration = Duration::from_secs(1);

    /// Creates a budget of `limit_bytes` for calls, another of the same size for watch streams, and one of
    /// half that size for [whole messages](Account::wait_to_assemble). On top of that, calls that wait for a
    /// reservation may hold slightly more than `limit_bytes`, and twice that if several users wait.
    pub fn new(limit_bytes: usize, report: impl Fn(&Account, Shortage) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Memory {
            parts: [limit_bytes, limit_bytes, limit_bytes / 2].map(Pools::new),
            now: AtomicU32::new(0),
            event_bytes: AtomicUsize::new(0),
            waiting_bytes: AtomicUsize::new(0),
            waiting_users: Mutex::default(),
            connections: Mutex::default(),
            accounts: Mutex::default(),
            next_account: AtomicU64::new(0),
            report: Box::new(report),
        })
    }

    /// The limit, in bytes.
    pub fn limit_bytes(&self) -> usize {
        self.pools(Part::Calls).main.capacity()
    }

    /// The bytes that are held now, except by watch streams.
    pub fn used_bytes(&self) -> usize {
        self.pools(Part::Calls).main.used()
    }

    /// Whether more than the limit is held.
    pub fn is_overdrawn(&self) -> bool {
        self.pools(Part::Calls).is_overdrawn()
    }

    /// The bytes available for optional uses that only add speed. Those must leave half of the limit free.
    pub fn spare_bytes(&self) -> usize {
        self.pools(Part::Calls).spare_bytes()
    }

    /// Opens the account of a connection, whose waiting calls may hold `max_waiting_bytes`. A unix socket has
    /// no `address`.
    pub fn open(self: &Arc<Self>, address: Option<SocketAddr>, max_waiting_bytes: usize) -> Arc<Account> {
        let info = Arc::new(ConnectionInfo::new(self.next_account.fetch_add(1, Relaxed), address));
        self.connections.lock().insert(info.id, info.clone());
        Arc::new(Account::new(self.clone(), info, max_waiting_bytes))
    }

    /// The open connections, in no order.
    pub fn connections(&self) -> Vec<Arc<ConnectionInfo>> {
        self.connections.lock().values().cloned().collect()
    }

    /// Whether a call that holds `idle_bytes` must not join the waiting calls. The user who has caused the
    /// crowding is refused, but others are not, as long as they are within an equal share.
    fn is_crowded(&self, user: Option<ClientId>, idle_bytes: usize) -> bool {
        // Requests that would fit the limit must be able to wait, with their overhead.
        let max_bytes = self.limit_bytes() / 4 * 5;
        let all_bytes = self.waiting_bytes.load(Relaxed);
        let is_within_share = |user| {
            let users = self.waiting_users.lock();
            let has_anonymous = users.values().sum::<usize>() < all_bytes;
            let sharers = users.len() + usize::from(!users.contains_key(&user)) + usize::from(has_anonymous);
            users.get(&user).unwrap_or(&0) + idle_bytes <= max_bytes / sharers
                && all_bytes + idle_bytes <= 2 * max_bytes
        };
        all_bytes > 0 && all_bytes + idle_bytes > max_bytes && !user.is_some_and(is_within_share)
    }

    /// Reports the memory of all events in the watch hub, where a shared one counts once.
    pub fn set_event_bytes(&self, bytes: usize) {
        self.event_bytes.store(bytes, Relaxed);
    }

    fn pools(&self, part: Part) -> &Pools {
        &self.parts[part as usize]
    }

    fn now(&self) -> u32 {
        self.now.load(Relaxed)
    }

    /// Checks `account` for stalls from now on, and returns its key.
    fn enlist(&self, account: &Arc<Account>) -> u64 {
        let id = self.next_account.fetch_add(1, Relaxed);
        self.accounts.lock().insert(id, Arc::downgrade(account));
        id
    }

    /// Advances the clock by one interval. If stalled calls hold so much that the next waiter cannot be
    /// served, ends them, largest first, until there is room for all waiters.
    pub fn close_stalled(&self) {
        self.now.fetch_add(1, Relaxed);
        // Release the lock before any account is dropped, because dropping an account takes it too.
        let mut accounts: Vec<_> = self.accounts.lock().values().filter_map(Weak::upgrade).collect();
        accounts.retain(|account| account.count_interval());
        let mut by_connection = HashMap::new();
        for account in &accounts {
            *by_connection.entry(account.connection_id()).or_insert(0) += 1;
        }
        for part in [Part::Calls, Part::Watches, Part::Assembly] {
            let size = if part == Part::Assembly { Account::assembled_bytes } else { Account::held_bytes };
            let own = accounts.iter().filter(|account| account.uses(part));
            let stalled: Vec<_> = own
                .map(|account| (&**account, account.remedy(by_connection[&account.connection_id()])))
                .collect();
            let held_bytes = stalled.iter().map(|(account, _)| size(account)).sum();
            if let Some(missing_bytes) = self.pools(part).main.shortfall(held_bytes) {
                self.free(&stalled, missing_bytes, size);
            } else if part == Part::Watches {
                self.free_for_watches(&stalled, held_bytes);
            }
        }
    }

    /// Ends stalled watch streams that together hold more than the limit. Most events are queued without
    /// waiting for memory, so no waiter would trigger this. The largest message is not counted: a revision
    /// cannot be split, so its watcher would only reconnect and request it again.
    fn free_for_watches(&self, stalled: &[(&Account, Remedy)], held_bytes: usize) {
        let sizes = stalled.iter().map(|(account, _)| account.event_bytes());
        let largest_bytes = sizes.clone().max().unwrap_or(0);
        let event_bytes =
            sizes.sum::<usize>().min(self.event_bytes.load(Relaxed)).saturating_sub(largest_bytes);
        let excess_bytes = (held_bytes + event_bytes).saturating_sub(self.limit_bytes());
        self.free(stalled, excess_bytes, |account| account.held_bytes() + account.event_bytes());
    }

    /// Ends stalled calls or their connections, largest `size` first, until `missing_bytes` are freed.
    fn free(&self, stalled: &[(&Account, Remedy)], mut missing_bytes: usize, size: fn(&Account) -> usize) {
        let mut targets = HashMap::new();
        for &(account, remedy) in stalled {
            targets.entry(account.target(remedy)).or_insert((0, account, remedy)).0 += size(account);
        }
        let mut targets: Vec<_> = targets.into_values().collect();
        targets.sort_by_key(|&(bytes, account, remedy)| (Reverse(bytes), account.target(remedy)));
        for (bytes, account, remedy) in targets {
            if missing_bytes == 0 {
                break;
            }
            missing_bytes = missing_bytes.saturating_sub(bytes);
            if account.apply(remedy) {
                (self.report)(account, Shortage::Disconnected);
            }
        }
    }
}

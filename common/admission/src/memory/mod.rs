//! The memory of all client connections, and the rule that closes stalled ones. It reads no clock.

mod account;

pub use account::{Account, Exhausted, Reservation};

use crate::Pool;
use parking_lot::Mutex;
use std::{
    cmp::Reverse,
    collections::HashMap,
    net::SocketAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

/// A connection is stalled after more than this many [intervals](Memory::CHECK_INTERVAL) without progress.
const STALL_INTERVALS: u32 = 10;

/// What exhausted memory did to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// A call waits.
    Delayed,
    /// A call failed, because too many wait.
    Refused,
    /// The connection was closed.
    Disconnected,
}

type Report = Box<dyn Fn(&Account, Shortage) + Send + Sync>;

/// The memory that requests and responses may hold together.
pub struct Memory {
    pool: Arc<Pool>,
    /// Another eighth, for reservations of medium size. A crowd of large ones can block the queue for minutes.
    reserve: Arc<Pool>,
    /// What the calls that wait for it hold meanwhile.
    waiting_bytes: AtomicUsize,
    accounts: Mutex<HashMap<u64, Weak<Account>>>,
    next_account: AtomicU64,
    report: Report,
}

impl Memory {
    /// How often [`Memory::close_stalled`] must be called.
    pub const CHECK_INTERVAL: Duration = Duration::from_secs(1);

    /// Memory of `limit_bytes`. Calls that wait for it hold a little more than as much again.
    pub fn new(limit_bytes: usize, report: impl Fn(&Account, Shortage) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Memory {
            pool: Pool::new(limit_bytes),
            reserve: Pool::new(limit_bytes / 8),
            waiting_bytes: AtomicUsize::new(0),
            accounts: Mutex::default(),
            next_account: AtomicU64::new(0),
            report: Box::new(report),
        })
    }

    /// The limit, in bytes.
    pub fn limit_bytes(&self) -> usize {
        self.pool.capacity()
    }

    /// The bytes that are held now.
    pub fn used_bytes(&self) -> usize {
        self.pool.used()
    }

    /// Whether more than the limit is held.
    pub fn is_overdrawn(&self) -> bool {
        self.used_bytes() > self.limit_bytes()
    }

    /// The bytes that can be taken for speed rather than need: half of the limit stays free.
    pub fn spare_bytes(&self) -> usize {
        (self.limit_bytes() / 2).saturating_sub(self.used_bytes())
    }

    /// Opens the account of a connection, whose waiting calls may hold `max_waiting_bytes`. A unix socket has no `address`.
    pub fn open(self: &Arc<Self>, address: Option<SocketAddr>, max_waiting_bytes: usize) -> Arc<Account> {
        let id = self.next_account.fetch_add(1, Relaxed);
        let account = Arc::new(Account::new(self.clone(), id, address, max_waiting_bytes));
        self.accounts.lock().insert(id, Arc::downgrade(&account));
        account
    }

    /// Counts an interval. If the next waiter cannot be served beside the stalled connections, it closes those that hold most, as
    /// many as all waiters need.
    pub fn close_stalled(&self) {
        // An account that is dropped takes this lock.
        let mut stalled: Vec<_> = self.accounts.lock().values().filter_map(Weak::upgrade).collect();
        stalled.retain(|account| account.count_interval() > STALL_INTERVALS);
        let stalled_bytes = stalled.iter().map(|account| account.held_bytes()).sum();
        let Some(mut missing_bytes) = self.pool.shortfall(stalled_bytes) else { return };
        stalled.sort_by_cached_key(|account| Reverse(account.held_bytes()));
        for account in stalled {
            if missing_bytes == 0 {
                break;
            }
            missing_bytes = missing_bytes.saturating_sub(account.held_bytes());
            if account.close() {
                (self.report)(&account, Shortage::Disconnected);
            }
        }
    }
}

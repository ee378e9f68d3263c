//! A pool's open connections, and how the pools share connections when the server admits no more.
//!
//! A member can work with a single connection in each pool. So when the server refuses a pool another one,
//! the pool's calls queue for those that it has. If it has none, the other pools close their spare ones.

use crate::connection::{Connection, SILENCE_TIMEOUT};
use parking_lot::Mutex;
use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

/// For how long after the server has refused a connection no pool asks for an additional one.
const LIMIT_BACKOFF: Duration = Duration::from_secs(2);

/// The connections of one pool.
#[derive(Default)]
pub(crate) struct ConnectionSet {
    idle: Mutex<Vec<Open>>,
    slots: Arc<Slots>,
    /// Orders the calls that wait for a connection.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Slots {
    /// The connections that are idle, in use, or being opened.
    count: AtomicUsize,
    /// Signals that a connection has become idle, or is gone.
    changed: Notify,
}

/// Counts one connection of a [`ConnectionSet`].
pub(crate) struct Slot(Arc<Slots>);

pub(crate) struct Open {
    pub(crate) connection: Connection,
    /// See [`Hosts::current`](crate::hosts::Hosts::current).
    pub(crate) generation: u64,
    pub(crate) _slot: Slot,
}

impl ConnectionSet {
    pub(crate) fn slot(&self) -> Slot {
        self.slots.count.fetch_add(1, Ordering::SeqCst);
        Slot(self.slots.clone())
    }

    pub(crate) fn put(&self, open: Open) {
        self.idle.lock().push(open);
        self.slots.changed.notify_waiters();
    }

    /// Takes an idle connection of the `current` generation, and closes those of others.
    pub(crate) fn take(&self, current: u64) -> Option<Open> {
        let mut idle = self.idle.lock();
        idle.retain(|open| open.generation == current);
        std::iter::from_fn(|| idle.pop()).find_map(|mut open| open.connection.is_open().then_some(open))
    }

    /// [`ConnectionSet::take`], but waits its turn for a connection that is in use.
    pub(crate) async fn wait(&self, current: impl Fn() -> u64) -> Option<Open> {
        let wait = async {
            let _turn = self.turn.lock().await;
            loop {
                let changed = self.slots.changed.notified();
                let open = self.take(current());
                if open.is_some() || self.slots.count.load(Ordering::SeqCst) == 0 {
                    return open;
                }
                changed.await;
            }
        };
        timeout(SILENCE_TIMEOUT, wait).await.ok()?
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::SeqCst);
        self.0.changed.notify_waiters();
    }
}

/// The connection sets of all pools that count against the same limit.
#[derive(Default)]
pub(crate) struct ConnectionSets {
    all: Mutex<Vec<Weak<ConnectionSet>>>,
    refused_at: Mutex<Option<Instant>>,
}

impl ConnectionSets {
    pub(crate) fn add(&self) -> Arc<ConnectionSet> {
        let connections = Arc::default();
        let mut all = self.all.lock();
        all.retain(|connections| connections.strong_count() > 0);
        all.push(Arc::downgrade(&connections));
        connections
    }

    /// Notes that the server has refused a connection because of its limit.
    pub(crate) fn refused(&self) {
        *self.refused_at.lock() = Some(Instant::now());
    }

    /// Whether the server has recently refused a connection because of its limit.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.refused_at.lock().is_some_and(|at| at.elapsed() < LIMIT_BACKOFF)
    }

    /// Closes idle connections, but leaves each pool one of the `current` generation.
    pub(crate) fn close_spare(&self, current: u64) {
        for connections in self.all.lock().iter().filter_map(Weak::upgrade) {
            let mut idle = connections.idle.lock();
            idle.retain(|open| open.generation == current);
            while connections.slots.count.load(Ordering::SeqCst) > 1 && !idle.is_empty() {
                idle.pop();
            }
        }
    }
}

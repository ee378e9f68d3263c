//! A member's admission control: its memory budget, and its queues for threads. [`oxetcd_admission`] has the
//! rules, and this module creates and sizes the resources.

pub(crate) mod background;
mod client;
mod memory;
mod watch_backpressure;

pub(crate) use client::Client;
pub use memory::{MemoryBudget, async_workers, free_memory_bytes, peak_memory_bytes};
pub(crate) use oxetcd_admission::ClientId;
pub(crate) use watch_backpressure::StreamLag;

use client::Reporter;
use oxetcd_admission::{Memory, ThreadPermit, Threads};
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_metrics::Metrics;
use oxetcd_transport::server::Remote;
use oxetcd_watch::Hub;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::{Arc, Weak, atomic::AtomicU64},
    time::{Duration, Instant},
};
use tokio::sync::OwnedMutexGuard;
use watch_backpressure::WatchBackpressure;

/// A longer wait for a thread is reported.
const LONG_WAIT: Duration = Duration::from_millis(100);

/// A member's admission control state.
pub(crate) struct Admission {
    pub(crate) memory: MemoryBudget,
    /// The part of `memory` for client connections.
    pub(crate) connections: Arc<Memory>,
    /// The total size of the responses' spool files.
    pub(crate) spooled_bytes: Arc<AtomicU64>,
    pub(crate) watch_backpressure: WatchBackpressure,
    threads: Arc<Threads>,
    small_read_threads: Arc<Threads>,
    exclusive: Mutex<HashMap<ClientId, Weak<tokio::sync::Mutex<()>>>>,
    reporter: Arc<Reporter>,
}

impl Admission {
    pub(crate) fn new(memory: MemoryBudget, metrics: &Arc<Metrics>) -> Self {
        metrics.queues.overload.budget_bytes.set(memory.total_bytes as i64);
        let reporter = Arc::new(Reporter::new(metrics.clone()));
        let of_memory = reporter.clone();
        Admission {
            memory,
            connections: Memory::new(memory.connections_bytes(), move |account, shortage| {
                of_memory.short_of_memory(account, shortage);
            }),
            spooled_bytes: Arc::default(),
            watch_backpressure: WatchBackpressure::default(),
            threads: Threads::new(memory.threads(), memory.suspended_reads()),
            small_read_threads: Threads::new(memory.small_read_threads(), 0),
            exclusive: Mutex::default(),
            reporter,
        }
    }

    /// Waits for a thread on which `client` may run a long read.
    pub(crate) async fn thread_for(&self, client: &Client) -> ThreadPermit {
        self.permit_from(&self.threads, client).await
    }

    /// Waits for a thread on which `client` may read a few records. No long read takes those threads.
    pub(crate) async fn small_read_thread_for(&self, client: &Client) -> ThreadPermit {
        self.permit_from(&self.small_read_threads, client).await
    }

    async fn permit_from(&self, threads: &Arc<Threads>, client: &Client) -> ThreadPermit {
        let began = Instant::now();
        let turn = threads.turn(client.id).await;
        if began.elapsed() > LONG_WAIT {
            self.reporter.waited_for_thread(client);
        }
        turn
    }

    /// Delays a new write from `remote` while a watch stream holds back writes of its keys.
    ///
    /// Holds have no effect while long reads queue for threads. A lookup then spends its time waiting for
    /// other clients' lists, and the writers must not wait for those too.
    pub(crate) async fn wait_for_watchers(&self, entry: &InternalRaftRequest, remote: Remote) {
        if self.watch_backpressure.is_held(entry) && !self.threads.has_waiters() {
            self.reporter.waited_for_watchers(remote);
            // Boxed to keep the future of every write small.
            Box::pin(self.watch_backpressure.wait(entry)).await;
        }
    }

    /// Waits until no other task holds the lock of `key`.
    pub(crate) async fn exclusive(&self, key: impl std::hash::Hash) -> OwnedMutexGuard<()> {
        let lock = {
            let key = ClientId::of(key);
            let mut locks = self.exclusive.lock();
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = locks.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(key, Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }

    /// Ends stalled calls while other calls wait for memory. Never returns.
    pub(crate) async fn close_stalled(&self, hub: Weak<Hub>) {
        loop {
            tokio::time::sleep(Memory::CHECK_INTERVAL).await;
            self.connections.set_event_bytes(hub.upgrade().map_or(0, |hub| hub.memory_bytes()));
            self.connections.close_stalled();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use oxetcd_api::{KeyRange, etcdserverpb::PutRequest};

    #[tokio::test]
    async fn hold_delays_no_write_while_long_reads_queue() {
        let budget = MemoryBudget::new(Some(16 << 20));
        let admission = Admission::new(budget, &Metrics::new(Default::default()));
        let put = InternalRaftRequest { put: Some(PutRequest::new("a", "")), ..Default::default() };
        let is_write_delayed = || admission.wait_for_watchers(&put, Remote::Unix).now_or_never().is_none();
        let lister = Client::named("lister", Remote::Unix);
        let mut turns = Vec::new();
        for _ in 0..budget.threads() {
            turns.push(admission.thread_for(&lister).await);
        }
        let _hold = admission.watch_backpressure.hold(vec![KeyRange::Single("a".into())]);
        assert!(is_write_delayed());

        let watcher = Client::named("watch", Remote::Unix);
        let mut lookup = Box::pin(admission.thread_for(&watcher));
        assert!(lookup.as_mut().now_or_never().is_none());
        assert!(!is_write_delayed());

        turns.pop();
        let _turn = lookup.await;
        assert!(is_write_delayed());
    }
}

//! Admission control: keeps one client from slowing down all others.
//!
//! Each mechanism is testable without a clock or network:
//!
//! * **Shares** (`shares`, `turns`): a client that reads or writes much waits for its turn while a lighter one is active.
//! * **Permits** (`Permits`): large responses are built on dedicated threads, a few at a time. No client
//!   holds all permits, and short holds go first, so an occasional request does not wait behind busy clients. Those threads take turns on two cores (`cores`).
//! * **Pacing** ([`Pacer`]): such a response is built in slices of 250 µs. While other clients are active,
//!   the thread sleeps as long as the slice took; on an idle member it never sleeps.
//! * **Memory** (`memory`): one budget bounds the work in flight.
//! * **Vital requests** (`is_vital`) are never rejected: those that free space or end what has expired. Rejecting
//!   them under overload would prolong the overload.

pub(crate) mod background;
mod client;
mod cores;
mod hold_times;
mod memory;
mod order;
mod pace;
mod permits;
mod shares;
mod turns;

pub(crate) use client::{Client, ClientId, IdHasher};
pub(crate) use memory::MemoryBudget;
pub(crate) use pace::OffCpu;
pub use pace::Pacer;
pub(crate) use permits::{Permit, Permits};

use client::Reporter;
use cores::Cores;
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_metrics::Metrics;
use oxetcd_transport::server::{Budget, Scheduler, Shortage};
use parking_lot::Mutex;
use shares::Shares;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The cores that large reads may use.
const CORES: usize = 2;
/// How often a wait for the end of an overdraft checks for it.
const OVERDRAFT_INTERVAL: Duration = Duration::from_millis(10);

/// A member's admission control state.
pub struct Admission {
    permits: Arc<Permits<ClientId>>,
    cores: Cores,
    /// One permit per key, without a total.
    exclusive: Arc<Permits<ClientId>>,
    /// For the previous values that writes in flight will return, in KiB.
    returning: Semaphore,
    shares: Mutex<Shares>,
    pub(crate) memory: MemoryBudget,
    /// The part of `memory` for client connections.
    pub(crate) connections: Arc<Budget>,
    pub(crate) scheduler: Arc<Scheduler>,
    reporter: Option<Arc<Reporter>>,
    calls: AtomicU64,
    /// The origin of the pacers' clock.
    began: Instant,
    /// When a pacer last saw new calls.
    calls_seen: Mutex<Option<Duration>>,
}

impl Default for Admission {
    fn default() -> Self {
        Admission::with_reporter(MemoryBudget::new(None), None)
    }
}

impl Admission {
    pub(crate) fn new(memory: MemoryBudget, metrics: &Arc<Metrics>) -> Self {
        metrics.queues.overload.budget_bytes.set(memory.total_bytes as i64);
        Admission::with_reporter(memory, Some(Arc::new(Reporter::new(metrics.clone()))))
    }

    fn with_reporter(memory: MemoryBudget, reporter: Option<Arc<Reporter>>) -> Self {
        let of_connections = reporter.clone();
        let held_back = move |remote, reason| {
            of_connections.iter().for_each(|reporter| reporter.held_back(Client::new(None, remote), reason));
        };
        let of_scheduler = held_back.clone();
        let report = move |remote, shortage| {
            let reason = match shortage {
                Shortage::Refused => "memory_refused",
                Shortage::Disconnected => "stalled",
                _ => "memory",
            };
            held_back(remote, reason);
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let reads = memory.large_reads();
        Admission {
            shares: Mutex::new(Shares::new((cores / 2).max(1))),
            memory,
            connections: Budget::new(memory.connections_bytes(), report),
            scheduler: Scheduler::new(2 * memory.connections_bytes(), move |remote| {
                of_scheduler(remote, "cpu")
            }),
            reporter,
            permits: Arc::new(Permits::new(reads, (reads / 4).min(2)).shortest_first(reads / 4)),
            cores: Cores::new(CORES),
            exclusive: Arc::new(Permits::new(usize::MAX, 1)),
            returning: Semaphore::new(memory.returning_kib() as usize),
            calls: AtomicU64::new(0),
            began: Instant::now(),
            calls_seen: Mutex::default(),
        }
    }

    fn held_back(&self, client: Client<'_>, reason: &'static str) {
        self.reporter.iter().for_each(|reporter| reporter.held_back(client, reason));
    }

    /// Counts an incoming call.
    pub fn called(&self) {
        self.calls.fetch_add(1, Ordering::Relaxed);
    }

    /// Calls so far.
    pub(crate) fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Waits for a permit to build a large response for `client`.
    pub(crate) async fn acquire(&self, client: ClientId) -> Permit<ClientId> {
        self.permits.take(client).await
    }

    /// Waits until no other task holds a permit for `key`.
    pub(crate) async fn exclusive(&self, key: impl std::hash::Hash) -> Permit<ClientId> {
        self.exclusive.take(ClientId::of(key)).await
    }

    /// Waits until one more write in flight may return `bytes`, and then for the end of any overdraft.
    pub(crate) async fn room_to_return(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let kib = u32::try_from(bytes >> 10).unwrap_or(u32::MAX).min(self.memory.returning_kib());
        // The semaphore is never closed.
        let permit = self.returning.acquire_many(kib).await.ok();
        self.end_of_overdraft().await;
        permit
    }

    async fn end_of_overdraft(&self) {
        while self.connections.is_overdrawn() {
            tokio::time::sleep(OVERDRAFT_INTERVAL).await;
        }
    }
}

/// Whether a request is proposed regardless of the apply backlog. Keep-alives bypass the log and are always
/// served.
pub(crate) fn is_vital(request: &InternalRaftRequest) -> bool {
    request.compaction.is_some()
        || request.lease_revoke.is_some()
        || request.lease_checkpoint.is_some()
        || request.alarm.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use oxetcd_api::etcdserverpb::{
        AlarmRequest, CompactionRequest, DeleteRangeRequest, LeaseCheckpointRequest, LeaseGrantRequest,
        LeaseRevokeRequest, PutRequest,
    };
    use tokio::task::coop::unconstrained;

    #[tokio::test]
    async fn writes_that_return_much_wait_only_for_memory() {
        let admission = Admission::with_reporter(MemoryBudget::new(Some(400 << 20)), None);
        let ask = |bytes| unconstrained(admission.room_to_return(bytes)).now_or_never();
        let in_flight: Vec<_> = (0..1000).map_while(|_| ask(1 << 20)).collect();
        assert_eq!(in_flight.len(), 100);
        drop(in_flight);
        assert!(ask(usize::MAX).is_some(), "one that exceeds the budget goes alone");
    }

    #[test]
    fn what_makes_room_is_vital_and_what_takes_it_is_not() {
        let none = InternalRaftRequest::default;
        let vital = [
            InternalRaftRequest { compaction: Some(CompactionRequest::default()), ..none() },
            InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest::default()), ..none() },
            InternalRaftRequest { lease_checkpoint: Some(LeaseCheckpointRequest::default()), ..none() },
            InternalRaftRequest { alarm: Some(AlarmRequest::default()), ..none() },
        ];
        let others = [
            InternalRaftRequest { put: Some(PutRequest::default()), ..none() },
            InternalRaftRequest { delete_range: Some(DeleteRangeRequest::default()), ..none() },
            InternalRaftRequest { lease_grant: Some(LeaseGrantRequest::default()), ..none() },
        ];
        assert!(vital.iter().all(is_vital) && !others.iter().any(is_vital));
    }
}

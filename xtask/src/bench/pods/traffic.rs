//! The requests of kube-apiserver: updates guarded by a revision, one watch with `prev_kv`, and a lease.

use super::data::{self, PREFIX, Values};
use crate::paced::{Waits, pace_while};
use anyhow::{Context, Result, anyhow, ensure};
use oxetcd_api::{
    etcdserverpb::{Compare, LeaseGrantRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest},
    mvccpb::KeyValue,
};
use oxetcd_client::{Client, ErrorKind};
use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

pub(super) const POLL: Duration = Duration::from_millis(50);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const UNPACED_WRITERS: usize = 64;
const LEASE_TTL_S: i64 = 15;
const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

/// What was last acknowledged of a pod.
#[derive(Debug, Default)]
struct Pod {
    revision: i64,
    version: i64,
    /// A call has failed since, so the store may be one version ahead.
    is_unsure: bool,
}

impl Pod {
    fn allows(&self, found: &KeyValue) -> bool {
        (found.version, found.mod_revision) == (self.version, self.revision)
            || (self.is_unsure && found.version == self.version + 1)
    }
}

/// What the requests have seen.
#[derive(Default)]
pub(super) struct Seen {
    /// The highest acknowledged revision.
    pub(super) newest: i64,
    /// The revision of the fill's end, or of the latest compaction.
    pub(super) history_start: i64,
    /// The revision of the latest event; `None` before the watch starts.
    pub(super) watched: Option<i64>,
    /// When each revision that the watch still lacks was acknowledged.
    awaited: HashMap<i64, Instant>,
    /// The longest time from an acknowledgement to its event.
    pub(super) watch_lag: Duration,
    pub(super) lost_leases: u32,
    /// The first wrong data, or the end of the watch.
    pub(super) fault: Option<anyhow::Error>,
}

impl Seen {
    pub(super) fn old_versions(&self) -> usize {
        (self.newest - self.history_start).max(0) as usize
    }
}

pub(super) struct Traffic {
    /// Calls all voters in turn.
    pub(super) client: Client,
    pub(super) values: Values,
    pods: Vec<tokio::sync::Mutex<Pod>>,
    seen: Mutex<Seen>,
}

impl Traffic {
    pub(super) fn new(client: Client, pods: usize, values: Values) -> Arc<Traffic> {
        let pods = (0..pods).map(|_| tokio::sync::Mutex::default()).collect();
        Arc::new(Traffic { client, values, pods, seen: Mutex::default() })
    }

    pub(super) fn pods(&self) -> usize {
        self.pods.len()
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that `found` is the acknowledged version of pod `number`.
    pub(super) async fn check_latest(&self, number: usize, found: &KeyValue) -> Result<()> {
        let pod = self.pods[number].lock().await;
        ensure!(pod.allows(found), mismatch(number, &pod, found));
        Ok(())
    }

    /// Writes the next version of a pod.
    async fn update(&self, number: usize) -> Result<(), Status> {
        let client = self.client.with_deadline((Instant::now() + CALL_TIMEOUT).into());
        let key = data::key(number);
        let mut pod = self.pods[number].lock().await;
        loop {
            let request = TxnRequest::when([Compare::mod_revision_eq(key.clone(), pod.revision)])
                .and_then(PutRequest::new(key.clone(), data::value(self.values, number, pod.version + 1)))
                .or_else(RangeRequest::key(key.clone()));
            let response = client.txn(request).await.map_err(|error| {
                pod.is_unsure = true;
                Status::new(error.code(), error.message())
            })?;
            if response.succeeded {
                *pod = Pod { revision: response.revision(), version: pod.version + 1, is_unsure: false };
                let mut seen = self.seen();
                seen.newest = seen.newest.max(pod.revision);
                if seen.watched.is_some_and(|watched| watched < pod.revision) {
                    seen.awaited.insert(pod.revision, Instant::now());
                }
                return Ok(());
            }
            let found = response.ranges().find_map(|range| range.kvs.first()).cloned().unwrap_or_default();
            if !pod.allows(&found) {
                self.seen().fault.get_or_insert(anyhow!(mismatch(number, &pod, &found)));
            }
            *pod = Pod { revision: found.mod_revision, version: found.version, is_unsure: false };
        }
    }

    /// Updates random pods until `stop`, `per_s` a second; 0 is unpaced.
    pub(super) async fn churn(self: Arc<Self>, per_s: u32, stop: CancellationToken) -> Waits {
        let pods = self.pods();
        if per_s == 0 {
            return self.unpaced(move |_| (!stop.is_cancelled()).then(|| fastrand::usize(..pods))).await;
        }
        let update = |_| {
            let traffic = self.clone();
            async move { traffic.update(fastrand::usize(..pods)).await }
        };
        pace_while(|_| !stop.is_cancelled(), per_s, update).await
    }

    /// Updates the pods that `choose` names for 0, 1, 2 and so on, until it names none. Retries each until it
    /// succeeds.
    pub(super) async fn unpaced(
        self: &Arc<Self>,
        choose: impl Fn(usize) -> Option<usize> + Clone + Send + 'static,
    ) -> Waits {
        let next = Arc::new(AtomicUsize::new(0));
        let mut writers = JoinSet::new();
        for _ in 0..UNPACED_WRITERS {
            let traffic = self.clone();
            let next = next.clone();
            let choose = choose.clone();
            writers.spawn(async move {
                let mut waits = Waits::default();
                while let Some(number) = choose(next.fetch_add(1, Ordering::Relaxed)) {
                    loop {
                        let began = Instant::now();
                        let outcome = traffic.update(number).await;
                        waits.record(began, began.elapsed(), &outcome);
                        if outcome.is_ok() {
                            break;
                        }
                        sleep(POLL).await;
                    }
                }
                waits
            });
        }
        writers.join_all().await.into_iter().fold(Waits::default(), Waits::merge)
    }

    /// Starts the watch, through `watch_client`, and the lease. Both last as long as the runtime.
    pub(super) fn follow(self: &Arc<Self>, watch_client: Client) {
        let mut seen = self.seen();
        let newest = seen.newest;
        seen.history_start = newest;
        seen.watched = Some(newest);
        let traffic = self.clone();
        tokio::spawn(async move {
            if let Err(error) = traffic.watch(&watch_client, newest).await {
                traffic.seen().fault.get_or_insert(error);
            }
        });
        tokio::spawn(self.clone().renew_lease());
    }

    /// Checks all events after `revision`. Only pods are written, so each revision has exactly one.
    async fn watch(&self, client: &Client, mut revision: i64) -> Result<()> {
        let request = WatchCreateRequest {
            start_revision: revision + 1,
            prev_kv: true,
            ..WatchCreateRequest::prefix(PREFIX)
        };
        // Without backpressure, the client would answer a burst by cancelling the watch and creating it
        // again.
        let watcher = client.watcher().with_backpressure();
        let mut watch = watcher.watch(request);
        loop {
            let update = watch.next().await.context("the watch has ended")?;
            update.error.map_or(Ok(()), Err).context("the watch has ended")?;
            for event in &update.response.events {
                revision += 1;
                data::check_event(self.values, revision, event)?;
                let mut seen = self.seen();
                seen.watched = Some(revision);
                if let Some(acknowledged) = seen.awaited.remove(&revision) {
                    seen.watch_lag = seen.watch_lag.max(acknowledged.elapsed());
                }
            }
        }
    }

    async fn renew_lease(self: Arc<Self>) {
        let client = self.client.with_timeout(CALL_TIMEOUT);
        loop {
            if let Ok(lease) = client.lease_grant(LeaseGrantRequest::new(LEASE_TTL_S)).await {
                let is_lost = |error: oxetcd_client::Error| error.kind() == Some(ErrorKind::LeaseNotFound);
                while !client.keep_alive_once(lease.id).await.is_err_and(is_lost) {
                    sleep(RENEWAL_INTERVAL).await;
                }
                self.seen().lost_leases += 1;
            }
            sleep(RENEWAL_INTERVAL).await;
        }
    }
}

fn mismatch(number: usize, pod: &Pod, found: &KeyValue) -> String {
    format!(
        "pod {number} has version {} at revision {}; acknowledged: {pod:?}",
        found.version, found.mod_revision
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_may_be_one_version_ahead_only_after_a_failed_call() {
        for is_unsure in [false, true] {
            let pod = Pod { revision: 20, version: 2, is_unsure };
            let allows = |(version, mod_revision)| {
                pod.allows(&KeyValue { version, mod_revision, ..KeyValue::default() })
            };
            let found = [(1, 10), (2, 20), (2, 21), (3, 30), (4, 40)];
            assert_eq!(found.map(allows), [false, true, false, is_unsure, false]);
        }
    }
}

//! The task that monitors the leader: ends streams when there has been none for too long, and fails requests
//! that can no longer get a response, with the reason.

use crate::{cluster_view::ClusterView, log_client::LogClient};
use oxetcd_machine::MemberId;
use oxetcd_metrics::Metrics;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The interval between checks for timed-out proposals and reads.
const INTERVAL: Duration = Duration::from_millis(500);

/// Never returns. Dropping the future fails all pending proposals, which would otherwise never time out.
pub(crate) fn watch_leader(
    log: Arc<LogClient>,
    cluster: Arc<ClusterView>,
    metrics: Arc<Metrics>,
) -> impl Future<Output = ()> {
    let log = std::mem::DropGuard::new(log, |log| log.waiters().close());
    async move {
        let mut timer = tokio::time::interval(INTERVAL);
        timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let watching = log.leadership().watch();
        tokio::pin!(watching);
        loop {
            tokio::select! {
                () = &mut watching => break,
                _ = timer.tick() => expire(&log, &cluster, &metrics),
            }
        }
    }
}

fn expire(log: &LogClient, cluster: &ClusterView, metrics: &Metrics) {
    let Some(deadline) = Instant::now().checked_sub(log.limits().request_timeout) else { return };
    let why = |began| log.leadership().why_lost(began, |leader| connected(log, cluster, leader, began));
    let failed = log.waiters().expire(deadline, why);
    metrics.server.proposals_failed.inc_by(failed as u64);
    if log.backend().expire_reads(deadline) {
        metrics.server.read_indexes_failed.inc();
    }
}

/// Whether this member has been connected to the leader since `began`; or, if it leads itself, to a majority.
fn connected(log: &LogClient, cluster: &ClusterView, leader: MemberId, began: Instant) -> bool {
    let since = |id: MemberId| cluster.connected_since(id).is_some_and(|since| since < began);
    if leader != log.member_id() {
        return since(leader);
    }
    let voters = cluster.voters();
    let reached = voters.iter().filter(|id| **id == log.member_id() || since(**id)).count();
    reached > voters.len() / 2 || !log.rules().has_quorum || log.is_sole_leader()
}

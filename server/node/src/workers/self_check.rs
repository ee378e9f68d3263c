//! The task that decides whether this member [redirects its clients](crate::health::Redirection). It reads
//! only atomics, so that a hung disk cannot stop it.

use crate::{cluster_view::ClusterView, health::Health, log_client::LogClient};
use oxetcd_metrics::Metrics;
use tokio::time::{Instant, MissedTickBehavior};

const CHECKS_PER_ELECTION: u32 = 10;
/// Three election timeouts, which a slow election does not take. Checks are counted instead of time, so that
/// a process that was frozen does not blame its raft loop.
const FAILED_CHECKS: u32 = 3 * CHECKS_PER_ELECTION;

/// The number of checks in a row that found no leader or no progress.
#[derive(Default)]
struct Failures(u32);

impl Failures {
    /// Counts a check, and returns whether to redirect.
    fn count(&mut self, has_passed: bool) -> bool {
        self.0 = if has_passed { 0 } else { self.0.saturating_add(1) };
        self.0 >= FAILED_CHECKS
    }
}

/// Never returns. Unless it `may_redirect`, it only measures a stall for the peers.
pub(crate) async fn check_self(
    log: &LogClient,
    cluster: &ClusterView,
    health: &Health,
    metrics: &Metrics,
    may_redirect: bool,
) {
    let redirection = health.redirection();
    let mut timer = tokio::time::interval(log.leadership().election / CHECKS_PER_ELECTION);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut failures = Failures::default();
    let mut progressed_at = Instant::now();
    loop {
        timer.tick().await;
        let has_leader = log.progress().leader.is_some();
        let has_progressed = health.take_progress();
        if has_progressed {
            progressed_at = Instant::now();
        }
        health.set_stalled(progressed_at.elapsed());
        // No other member could serve a sole voter's clients.
        let is_exempt = cluster.is_sole_voter();
        let redirects = failures.count(has_leader && has_progressed || is_exempt) && may_redirect;
        if redirects == redirection.is_on() {
            continue;
        }
        redirection.set(redirects);
        metrics.server.redirecting_clients.set(i64::from(redirects));
        if redirects {
            let reason = if has_leader { "the raft loop is stalled: check the disk" } else { "no leader" };
            tracing::warn!(reason, "redirecting clients to other members");
        } else {
            tracing::info!("no longer redirecting clients");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirection_begins_after_three_election_timeouts_and_ends_at_once() {
        let mut failures = Failures::default();
        for _ in 0..2 {
            assert_eq!((1..).find(|_| failures.count(false)), Some(30));
            assert!(failures.count(false));
            assert!(!failures.count(true));
        }
    }
}

//! The task that measures this member's disk, and transfers leadership if the disk is slow. [`SlowLeader`]
//! decides.

use crate::{
    cluster_view::ClusterView,
    coordination::transfer,
    health::{Health, MemberReport},
    log_client::LogClient,
};
use futures::future::join_all;
use oxetcd_config::Config;
use oxetcd_leadership::{SlowLeader, Successor};
use oxetcd_machine::MemberId;
use oxetcd_metrics::Metrics;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);
/// The least time between two attempts. One that fails holds up writes for an election timeout.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(30);

/// Finds a voter that could lead instead of this member, and transfers the leadership to it.
#[derive(Clone)]
pub(crate) struct LeadershipTransfer {
    pub(crate) log: Arc<LogClient>,
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) health: Arc<Health>,
    pub(crate) metrics: Arc<Metrics>,
}

impl LeadershipTransfer {
    /// Runs until the member begins to stop. With the feature gate disabled it only measures, because a
    /// leader that has it enabled compares its disk with this one.
    pub(crate) async fn watch_disk(self, config: Config) {
        let is_enabled = config.features.enabled("SlowDiskHandover");
        let mut rule = SlowLeader::default();
        let mut next_attempt = Instant::now();
        loop {
            let before = self.log.progress();
            if self.health.stopping().run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_none() {
                return;
            }
            // An idle round is no evidence either way.
            let Some(own_ms) = self.measure() else { continue };
            let still_leads = || {
                let now = self.log.progress();
                now.leader == Some(self.log.member_id()) && now.term == before.term
            };
            let is_due = is_enabled && SlowLeader::is_slow(own_ms) && Instant::now() >= next_attempt;
            let answers = if is_due && still_leads() { self.ask_voters().await } else { Vec::new() };
            let decided = rule.decide(own_ms, &self.successors(&answers, before.committed));
            let Some((to, cause)) = decided else { continue };
            if !still_leads() {
                continue;
            }
            next_attempt = Instant::now() + ATTEMPT_INTERVAL;
            if self.health.is_leader_pinned() || answers.iter().any(|(report, _)| report.is_leader_pinned) {
                tracing::warn!(
                    faster = format!("{to:x}"),
                    %cause,
                    "keeping the leadership despite a slow disk, because it was moved within ten minutes; use etcdctl move-leader"
                );
            } else {
                let wal_dir = config.member.wal_path();
                self.transfer_to(
                    MemberId::new(to),
                    &format!("{cause}: check the disk of {}", wal_dir.display()),
                )
                .await;
            }
        }
    }

    /// Ends a round of the disk's monitor.
    fn measure(&self) -> Option<u64> {
        let syncs = &self.metrics.disk.wal_fsync;
        self.health.observe_syncs(Duration::from_secs_f64(syncs.get_sample_sum()), syncs.get_sample_count())
    }

    /// The reports of the connected voters, and their round trips.
    pub(super) async fn ask_voters(&self) -> Vec<(MemberReport, Duration)> {
        let began = Instant::now();
        let ask = |id| async move { Some((self.health.report_of(id).await?, began.elapsed())) };
        let asked: Vec<_> = self
            .cluster
            .voters()
            .into_iter()
            .filter(|id| self.cluster.connected_since(*id).is_some())
            .map(ask)
            .collect();
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Whether a voter could lead, whatever its speed.
    ///
    /// It must have applied what was `committed` a round ago, because a disk that hangs keeps its last
    /// estimate. It must also reach all members that this one does, so that none loses its leader.
    /// Replicas are exempt, because a replica's broken link must not keep all writes on a slow disk.
    pub(super) fn could_take_over(&self, report: &MemberReport, committed: u64) -> bool {
        let mut needed = self.cluster.connected();
        needed.retain(|id| *id != report.id && !self.health.is_replica(*id));
        let reaches_all = needed.iter().all(|id| report.connected.contains(id));
        report.may_lead && report.applied >= committed && reaches_all
    }

    /// The voters that could take over, with their speeds.
    fn successors(&self, answers: &[(MemberReport, Duration)], committed: u64) -> Vec<Successor> {
        let successor = |(report, round_trip): &(MemberReport, Duration)| {
            self.could_take_over(report, committed).then_some(Successor {
                id: report.id.get(),
                sync_ms: report.sync_ms?,
                round_trip_ms: round_trip.as_millis() as u64,
                priority: report.priority,
            })
        };
        answers.iter().filter_map(successor).collect()
    }

    pub(super) async fn transfer_to(&self, to: MemberId, reason: &str) {
        tracing::warn!(to = format!("{to:x}"), reason, "transferring the leadership because of a slow disk");
        if let Err(error) = transfer(&self.log, to, self.log.limits().request_timeout).await {
            return tracing::warn!(%error, "leadership transfer failed");
        }
        self.health.demote(to, reason);
    }
}

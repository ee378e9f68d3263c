//! The status reports that members exchange outside raft. Neither the sender nor the receiver waits for a
//! disk or a raft loop.

use super::Health;
use crate::peer::{PeerRequest, PeerRequestError, routes::MEMBER_REPORT};
use futures::future::join_all;
use http::StatusCode;
use oxetcd_machine::{ClusterId, MemberId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// A member's state at the time of its answer.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberReport {
    cluster_id: ClusterId,
    pub(crate) id: MemberId,
    pub(crate) term: u64,
    #[serde(serialize_with = "write_leader", deserialize_with = "read_leader")]
    pub(crate) leader: Option<MemberId>,
    pub(crate) applied: u64,
    /// The members that its transport is connected to.
    pub(crate) connected: Vec<MemberId>,
    /// The latency of its WAL's syncs, once known.
    pub(crate) sync_ms: Option<u64>,
    /// How long its raft loop has made no progress, as when its disk hangs.
    pub(crate) stalled_ms: u64,
    /// `--leader-priority`.
    pub(crate) priority: i64,
    /// False if it is stopping or stalled, or has recently given up the leadership because of its disk.
    pub(crate) may_lead: bool,
    /// Whether it knows that an operator has recently chosen the leader.
    pub(crate) is_leader_pinned: bool,
    /// `--replica`.
    pub(super) is_replica: bool,
}

/// In a report, 0 stands for "no leader".
fn write_leader<S: Serializer>(leader: &Option<MemberId>, serializer: S) -> Result<S::Ok, S::Error> {
    MemberId::or_zero(*leader).serialize(serializer)
}

fn read_leader<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<MemberId>, D::Error> {
    u64::deserialize(deserializer).map(MemberId::unless_zero)
}

impl Health {
    pub(crate) fn own_report(&self) -> MemberReport {
        let progress = self.log.progress();
        MemberReport {
            cluster_id: self.cluster.cluster_id(),
            id: self.cluster.member_id(),
            term: progress.term,
            leader: progress.leader,
            applied: progress.applied,
            connected: self.cluster.connected(),
            sync_ms: self.sync_ms(),
            stalled_ms: self.stalled_ms.load(Ordering::Relaxed),
            priority: self.priority,
            may_lead: !(self.stopping.is_cancelled() || self.is_demoted() || self.redirection.is_on()),
            is_leader_pinned: self.is_leader_pinned(),
            is_replica: self.cluster.declares_replica(),
        }
    }

    /// Whether this member and every other voter say that they have a leader, and no replica says otherwise. A replica
    /// that is down or far away must not keep all streams at a degraded member. The result is cached for a quarter of an election timeout, so that concurrent callers share one survey.
    pub(crate) async fn do_all_have_leader(&self) -> bool {
        if self.log.progress().leader.is_none() {
            return false;
        }
        let mut survey = self.leader_survey.lock().await;
        if let Some((_, result)) = survey.filter(|(at, _)| at.elapsed() < self.redirection.shortest_hold()) {
            return result;
        }
        let serving = self.cluster.members().into_iter().filter(|member| !self.is_plain_learner(member));
        let others = serving.map(|member| member.id).filter(|id| *id != self.cluster.member_id());
        let has_leader = async |id| match self.report_of(id).await {
            Some(report) => report.leader.is_some(),
            None => self.is_replica(id),
        };
        let result = !join_all(others.map(has_leader)).await.contains(&false);
        *survey = Some((Instant::now(), result));
        result
    }

    /// Fetches the report of member `id`. Returns `None` if that member does not respond, if it runs etcd or
    /// an earlier release, or if another process answers at its URL.
    pub(crate) async fn report_of(&self, id: MemberId) -> Option<MemberReport> {
        self.fetch_report(id).await.ok()?
    }

    /// As [`Health::report_of`], but fails if nothing responds.
    pub(super) async fn fetch_report(&self, id: MemberId) -> Result<Option<MemberReport>, PeerRequestError> {
        let request =
            PeerRequest::post(MEMBER_REPORT, "application/json", "").within(self.log.leadership().election);
        let response = self.cluster.ask(id, request).await?;
        if response.status != StatusCode::OK {
            return Ok(None);
        }
        let report = serde_json::from_slice::<MemberReport>(&response.body).ok();
        Ok(report.filter(|report| report.cluster_id == self.cluster.cluster_id() && report.id == id))
    }
}

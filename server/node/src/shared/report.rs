//! What a member tells the others outside raft. Neither end waits for a disk or a raft loop.

use super::Shared;
use crate::peer::{PeerRequest, routes::MEMBER_REPORT};
use futures::future::join_all;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// A member's state at the time of its answer.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberReport {
    cluster_id: u64,
    pub(crate) id: u64,
    pub(crate) term: u64,
    pub(crate) leader: u64,
    pub(crate) applied: u64,
    /// The members that its transport is connected to.
    pub(crate) connected: Vec<u64>,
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
}

impl Shared {
    pub(crate) fn own_report(&self) -> MemberReport {
        let Shared { candidacy, redirection, .. } = self;
        let progress = self.progress();
        let sync_ms = candidacy.disk.lock().sync_ms();
        MemberReport {
            cluster_id: self.cluster_id,
            id: self.member_id,
            term: progress.term,
            leader: progress.leader,
            applied: progress.applied,
            connected: self.connected(),
            sync_ms,
            stalled_ms: self.position.stalled_ms.load(Ordering::Relaxed),
            priority: candidacy.priority,
            may_lead: !(candidacy.stopping.is_cancelled() || candidacy.is_demoted() || redirection.is_on()),
            is_leader_pinned: candidacy.is_leader_pinned(),
        }
    }

    /// Whether this member and every other voter say that they have a leader. All callers within a hold share one survey.
    pub(crate) async fn do_all_have_leader(&self) -> bool {
        if self.progress().leader == 0 {
            return false;
        }
        let mut survey = self.redirection.leader_survey.lock().await;
        if let Some((_, result)) = survey.filter(|(at, _)| at.elapsed() < self.redirection.shortest_hold()) {
            return result;
        }
        let others = self.voters().into_iter().filter(|id| *id != self.member_id);
        let reports = join_all(others.map(|id| self.report_of(id))).await;
        let result = reports.iter().all(|report| report.as_ref().is_some_and(|report| report.leader != 0));
        *survey = Some((Instant::now(), result));
        result
    }

    /// `None` from an official member, an earlier release, another process at the member's URL, or none.
    pub(crate) async fn report_of(&self, id: u64) -> Option<MemberReport> {
        let request =
            PeerRequest::post(MEMBER_REPORT, "application/json", "").within(self.leadership.election);
        let response =
            self.ask(id, request).await.ok().filter(|response| response.status == StatusCode::OK)?;
        let report: MemberReport = serde_json::from_slice(&response.body).ok()?;
        (report.cluster_id == self.cluster_id && report.id == id).then_some(report)
    }
}

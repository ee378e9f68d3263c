//! What a member tells its leader outside raft. Neither end waits for a disk or a raft loop.

use super::Shared;
use crate::peer::{PeerRequest, routes::MEMBER_REPORT};
use http::StatusCode;
use serde::{Deserialize, Serialize};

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
            priority: candidacy.priority,
            may_lead: !(candidacy.stopping.is_cancelled() || candidacy.is_demoted() || redirection.is_on()),
            is_leader_pinned: candidacy.is_leader_pinned(),
        }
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

//! Which learners are *replicas*, and so serve clients as followers do. Any other learner is *plain*.
//!
//! The member list cannot say so, because etcd must be able to read it. A replica declares itself in its
//! [report](super::MemberReport) instead. A member needs the answer most when it is cut off, so it asks in
//! advance, and keeps the last answer. A learner that has never answered counts as plain.

use super::Health;
use futures::future::join_all;
use oxetcd_machine::{Member, MemberId};
use std::time::Duration;

/// The pause between two surveys. A learner's answer changes only when it restarts with other settings.
const PAUSE: Duration = Duration::from_secs(2);

impl Health {
    /// Keeps asking the learners whether they are replicas. Never returns.
    pub(crate) async fn survey_learners(&self) {
        loop {
            let mut learners = self.cluster.members();
            learners.retain(is_started_learner);
            self.replicas.lock().retain(|id| learners.iter().any(|learner| learner.id == *id));
            join_all(learners.iter().map(|learner| self.update_declaration(learner.id))).await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Asks the learner `id` whether it is a replica, and records the answer if there is one.
    pub(crate) async fn update_declaration(&self, id: MemberId) {
        if id == self.cluster.member_id() {
            return;
        }
        let Ok(report) = self.fetch_report(id).await else { return };
        let is_replica = report.is_some_and(|report| report.is_replica);
        let has_changed =
            if is_replica { self.replicas.lock().insert(id) } else { self.replicas.lock().remove(&id) };
        if has_changed {
            tracing::info!(learner = format!("{id:x}"), is_replica, "a learner has declared its role");
        }
    }

    /// Whether member `id` is a replica, by its last answer.
    pub(crate) fn is_replica(&self, id: MemberId) -> bool {
        self.cluster.member(id).is_some_and(|member| member.is_learner && self.has_declared(id))
    }

    /// Whether clients can reach a learner that would refuse their watches.
    pub(crate) fn has_started_plain_learner(&self) -> bool {
        self.cluster
            .members()
            .iter()
            .any(|member| is_started_learner(member) && self.is_plain_learner(member))
    }

    pub(super) fn is_plain_learner(&self, member: &Member) -> bool {
        member.is_learner && !self.has_declared(member.id)
    }

    fn has_declared(&self, id: MemberId) -> bool {
        if id == self.cluster.member_id() {
            self.cluster.declares_replica()
        } else {
            self.replicas.lock().contains(&id)
        }
    }
}

/// Whether `member` is a learner that has published its client URLs.
fn is_started_learner(member: &Member) -> bool {
    member.is_learner && !member.client_urls.is_empty()
}

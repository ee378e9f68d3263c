//! Requests to other members, and what is known about them.

use super::Shared;
use crate::{
    log::Replication,
    peer::{AskError, PeerRequest, PeerResponse},
};
use futures::{FutureExt, future::BoxFuture};
use std::time::Instant;

impl Shared {
    /// Sends a request to a member, trying each of its peer URLs.
    pub fn ask(
        &self,
        member_id: u64,
        question: PeerRequest,
    ) -> BoxFuture<'static, Result<PeerResponse, AskError>> {
        let member = self.machine.load().members().get(member_id);
        let (client, urls) = (self.peer_client.clone(), member.unwrap_or_default().peer_urls);
        async move { client.ask_any(&urls, &question).await }.boxed()
    }

    /// Since when this member is connected to another one, if it is.
    pub(crate) fn connected_since(&self, member_id: u64) -> Option<Instant> {
        self.peers.active_since(member_id)
    }

    /// The members that this one is connected to.
    pub(crate) fn connected(&self) -> Vec<u64> {
        self.peers.ids().into_iter().filter(|id| self.connected_since(*id).is_some()).collect()
    }

    /// The voters in the member list, which may include this member.
    pub(crate) fn voters(&self) -> Vec<u64> {
        let members = self.machine().members().list();
        members.iter().filter(|member| !member.is_learner).map(|member| member.id).collect()
    }

    /// Whether clients can reach a learner: one has published its client URLs.
    pub(crate) fn has_started_learner(&self) -> bool {
        self.machine()
            .members()
            .list()
            .iter()
            .any(|member| member.is_learner && !member.client_urls.is_empty())
    }

    /// Whether a peer last reported support for v2 entries; `None` if it has not reported.
    pub fn reads_v2(&self, member_id: u64) -> Option<bool> {
        self.peers.reads_v2(member_id)
    }

    /// The replication status; `None` when the log has stopped.
    pub(crate) async fn replication(&self) -> Option<Replication> {
        self.log.replication().await.ok()
    }
}

//! Answers the replica's questions from the sink and the transport.

use super::pending_reads::ReadsUpTo;
use crate::log::Sink;
use oxetcd_consensus::replica::Host;
use oxetcd_peer::Peers;

pub(super) struct ReplicaHost<'a> {
    pub(super) sink: &'a dyn Sink,
    pub(super) peers: &'a Peers,
}

impl Host<ReadsUpTo> for ReplicaHost<'_> {
    fn applied(&self) -> u64 {
        self.sink.applied()
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.sink.is_awaited(id)
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.sink.is_client_waiting(id)
    }

    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        self.sink.mark_sent(ids)
    }

    fn mark_unsent(&self, id: u64) {
        self.sink.mark_unsent(id);
    }

    /// Always true. The replica repeats only an entry that it has proved unable to commit, and never outside
    /// the term to which a proposal is bound, so no request is applied twice.
    fn repeats_appended(&self) -> bool {
        true
    }

    /// The replica then recognizes forwarded proposals in the log by their payloads. Those are unique,
    /// because each contains its request id.
    fn declares_failover(&self, peer: u64) -> bool {
        self.peers.declares_failover(peer)
    }

    /// Always false: the replica holds only a number for each batch of reads. The reads themselves wait in
    /// `PendingReads`, where they time out.
    fn is_abandoned(&self, _: &ReadsUpTo) -> bool {
        false
    }

    fn is_connected(&self, id: u64) -> bool {
        self.peers.active_since(id).is_some()
    }

    fn is_removed(&self) -> bool {
        self.sink.is_removed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::startup::tests::{Outcome, with_member};
    use oxetcd_api::etcdserverpb::{InternalRaftRequest, Request};
    use oxetcd_machine::MemberChange;
    use std::sync::atomic::Ordering;

    /// The replica repeats a lost proposal only for a waiting client. A later repeat could undo that client's
    /// next request.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_client_waits_for_an_abandoned_request_of_any_kind() -> Outcome {
        let kinds: [fn(&mut InternalRaftRequest); 9] = [
            |request| _ = request.put.get_or_insert_default(),
            |request| _ = request.txn.get_or_insert_default(),
            |request| _ = request.delete_range.get_or_insert_default(),
            |request| _ = request.compaction.get_or_insert_default(),
            |request| _ = request.lease_grant.get_or_insert_default(),
            |request| _ = request.lease_revoke.get_or_insert_default(),
            |request| _ = request.alarm.get_or_insert_default(),
            |request| _ = request.auth_user_change_password.get_or_insert_default(),
            |request| _ = request.auth_role_delete.get_or_insert_default(),
        ];
        with_member(async |node, log| {
            let client = &node.0.log;
            let host = ReplicaHost { sink: &*node.0.sink, peers: node.0.cluster.transport() };
            log.drops_all.store(true, Ordering::Relaxed);
            let mut proposals = vec![
                client.submit_v2(Request::default(), None)?,
                client.submit_change(MemberChange::Remove(1))?,
            ];
            for fill in kinds {
                let mut request = InternalRaftRequest::default();
                fill(&mut request);
                proposals.push(client.submit(request)?);
            }
            log.drops_all.store(false, Ordering::Relaxed);
            for (number, proposal) in proposals.into_iter().enumerate() {
                let id = proposal.id;
                assert!(host.is_client_waiting(id), "proposal {number}");
                drop(proposal);
                assert!(!host.is_client_waiting(id), "proposal {number}");
            }
            Ok(())
        })
        .await
    }
}

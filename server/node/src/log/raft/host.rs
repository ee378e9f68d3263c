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

    fn repeats_appended(&self) -> bool {
        true
    }

    fn declares_failover(&self, peer: u64) -> bool {
        self.peers.declares_failover(peer)
    }

    /// Always false: the replica holds only a number for each batch of reads.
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

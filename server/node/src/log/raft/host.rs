//! Answers the replica's questions from the sink and the transport.

use crate::log::Read;
use crate::log::Sink;
use oxetcd_consensus::replica::Host;
use oxetcd_peer::Peers;

pub(super) struct ReplicaHost<'a> {
    pub(super) sink: &'a dyn Sink,
    pub(super) peers: &'a Peers,
}

impl Host<Read> for ReplicaHost<'_> {
    fn applied(&self) -> u64 {
        self.sink.applied()
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.sink.is_awaited(id)
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.sink.is_client_waiting(id)
    }

    fn declares_failover(&self, peer: u64) -> bool {
        self.peers.declares_failover(peer)
    }

    fn is_abandoned(&self, read: &Read) -> bool {
        read.waiter.is_closed()
    }

    fn is_connected(&self, id: u64) -> bool {
        self.peers.active_since(id).is_some()
    }

    fn is_removed(&self) -> bool {
        self.sink.is_removed()
    }
}

//! What the peer transport needs from the member, whatever its log.

use crate::{log::Sink, log_client::LogClient};
use oxetcd_machine::MemberId;
use oxetcd_metrics::{Metrics, PeerMetrics};
use oxetcd_peer::PeerObserver;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};

/// The member, as its log's [`PeerHost`](oxetcd_peer::PeerHost) sees it.
pub struct PeerLink {
    /// These two are weak, because the member owns the transport.
    pub(crate) sink: Weak<dyn Sink>,
    pub(crate) client: Weak<LogClient>,
    /// This member's id.
    pub(crate) id: MemberId,
    pub(crate) metrics: Arc<Metrics>,
}

impl PeerLink {
    /// Whether a member has been removed from the cluster.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.sink.upgrade().is_some_and(|sink| sink.state().members().is_removed(id))
    }

    /// Counts the traffic with a peer.
    pub fn observer(&self, id: MemberId) -> Arc<dyn PeerObserver> {
        // Drops the metrics of removed members. Scrapes do this too, but the member may never be scraped.
        self.metrics.forget_removed(self.id.get(), |id| self.is_removed(MemberId::new(id)));
        let peer = self.metrics.network.peer(self.id.get(), id.get());
        Arc::new(Traffic { id: id.get(), peer, metrics: self.metrics.clone() })
    }
}

/// Counts the traffic with one peer.
struct Traffic {
    id: u64,
    peer: PeerMetrics,
    metrics: Arc<Metrics>,
}

impl PeerObserver for Traffic {
    fn active(&self, active: bool) {
        self.peer.active.set(i64::from(active));
        if !active {
            self.peer.disconnects.inc();
            self.metrics.appends.lost(self.id);
        }
    }

    fn sent(&self, bytes: u64) {
        self.peer.sent_bytes.inc_by(bytes);
    }

    fn append_sent(&self, bytes: u64) {
        self.metrics.appends.sent(self.id, bytes);
    }

    fn send_failed(&self) {
        self.peer.send_failures.inc();
    }

    fn received(&self, bytes: u64) {
        self.peer.received_bytes.inc_by(bytes);
    }

    fn receive_failed(&self) {
        self.peer.receive_failures.inc();
    }

    fn round_trip(&self, time: Duration) {
        self.peer.round_trip.observe(time.as_secs_f64());
    }

    fn snapshot_sending(&self) {
        self.peer.snapshots_sending.inc();
    }

    fn snapshot_send_ended(&self, took: Option<Duration>) {
        self.peer.snapshots_sending.dec();
        match took {
            Some(took) => {
                self.peer.snapshots_sent.inc();
                self.peer.snapshot_send.observe(took.as_secs_f64());
            }
            None => self.peer.snapshot_send_failures.inc(),
        }
    }

    fn snapshot_written(&self, whole: Duration, sync: Duration) {
        self.metrics.disk.snap_db_save.observe(whole.as_secs_f64());
        self.metrics.disk.snap_db_fsync.observe(sync.as_secs_f64());
    }

    fn snapshot_receiving(&self) {
        self.peer.snapshots_receiving.inc();
    }

    fn snapshot_receive_ended(&self, took: Option<Duration>) {
        self.peer.snapshots_receiving.dec();
        match took {
            Some(took) => {
                self.peer.snapshots_received.inc();
                self.peer.snapshot_receive.observe(took.as_secs_f64());
            }
            None => self.peer.snapshot_receive_failures.inc(),
        }
    }
}

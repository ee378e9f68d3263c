//! How a [`Log`] other than raft is plugged into a member.

use crate::{
    FatalError, PeerLink,
    leader::Lost,
    log::{ClusterRules, Log, Read, Sink},
    log_client::LogClient,
};
use oxetcd_machine::{ClusterId, Machine, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_peer::{PeerHost, Peers};
use std::sync::Arc;

/// A log that replaces raft and the member's files, with the state that it has loaded. It delivers no snapshots.
pub struct OpenedLog {
    /// This member's id.
    pub member_id: MemberId,
    /// The cluster's id.
    pub cluster_id: ClusterId,
    /// The state, on an engine that the log provides.
    pub machine: Machine,
    /// A compaction that was interrupted.
    pub compaction: Option<Compaction>,
    /// The rules of its clusters.
    pub rules: ClusterRules,
    /// Takes the member's calls.
    pub log: Arc<dyn Log>,
    /// Creates the receiver of the peers' messages.
    pub peer_host: Box<dyn FnOnce(PeerLink) -> Arc<dyn PeerHost> + Send>,
    /// The log's thread. It must return after [`Log::stop`].
    pub run: Box<dyn FnOnce(LogLink) + Send>,
}

/// The member, as the thread of its log sees it.
pub struct LogLink {
    /// Takes the committed entries, and the changes of leadership.
    pub sink: Arc<dyn Sink>,
    /// Sends messages to the other members.
    pub peers: Peers,
    /// The member's metrics.
    pub metrics: Arc<Metrics>,
    pub(crate) client: Arc<LogClient>,
}

impl LogLink {
    /// Marks a proposal as sent, after which the member can no longer withdraw it. Returns `false` if it is
    /// withdrawn already, and must be dropped.
    pub fn mark_sent(&self, id: u64) -> bool {
        self.client.waiters().mark_sent(&mut std::iter::once(id)).is_empty()
    }

    /// Whether a request still waits for a proposal.
    pub fn is_awaited(&self, id: u64) -> bool {
        self.client.waiters().has(id)
    }

    /// Fails the request of a proposal that the leader has rejected. It must be certain never to commit.
    pub fn reject(&self, id: u64) {
        self.client.waiters().lose(id, Lost::LeaderFailed);
    }

    /// Releases confirmed reads, once the entry at `index` is applied.
    pub fn release_reads(&self, index: u64, reads: Vec<Read>) {
        self.client.release_reads(index, reads);
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> u64 {
        self.client.applied()
    }

    /// Stops the member.
    pub fn fail(&self, error: FatalError) {
        self.client.shutdown().fail(error);
    }
}

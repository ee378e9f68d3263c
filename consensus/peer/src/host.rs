//! The interface that the peer transport needs from its member.

use bytes::Bytes;
use futures::{future::BoxFuture, stream::BoxStream};
use oxetcd_consensus::raftpb;
use std::{io, path::PathBuf, sync::Arc, time::Duration};

/// The member behind the transport.
///
/// Called from tasks of the runtime and from the raft thread: nothing here may block.
pub trait PeerHost: Send + Sync + 'static {
    /// Delivers a message to raft. It is untrusted; the node validates it.
    fn step(&self, message: raftpb::Message);

    /// Messages to this member were lost.
    fn unreachable(&self, id: u64);

    /// Returns a proposal that was certainly not sent, so that the host can propose it again. Other messages
    /// are not returned, because raft resends them itself. A proposal that may have arrived is not returned
    /// either, because repeating it could apply it twice.
    fn undelivered(&self, message: raftpb::Message) {
        let _ = message;
    }

    /// Whether to declare two abilities to peers: this member appends a proposal that is stamped with a term
    /// only in that term, and as a leader it is safe to replace before its election timeout. The result must
    /// never change.
    fn declares_failover(&self) -> bool;

    /// All streams from member `id` have ended, and it has refused a new connection. Called once for each
    /// such loss.
    fn refused(&self, id: u64);

    /// Reports that a peer that is not a known member has requested a stream, and has named this member's id
    /// and cluster id.
    fn dialed_by_unknown(&self, id: u64);

    /// Reports a snapshot transfer's result: `arrived` if the peer has it on disk.
    fn snapshot_sent(&self, id: u64, arrived: bool);

    /// Whether member `id` was removed from the cluster. Removal is permanent.
    fn is_removed(&self, id: u64) -> bool;

    /// Whether this member holds v2 data. While it does, peers that cannot read v2 entries are excluded.
    fn has_v2(&self) -> bool {
        false
    }

    /// Whether a message contains v2 entries, which are sent only to peers that can read them.
    fn carries_v2(&self, message: &raftpb::Message) -> bool {
        let _ = message;
        false
    }

    /// An id for this run of the member's process, for hosts whose member id alone does not identify it.
    fn session(&self) -> Option<u64>;

    /// Whether a peer with this session may open a stream. A new stream closes the previous one of the same
    /// member id.
    fn admits(&self, session: Option<u64>) -> bool;

    /// A peer reports that this member was removed.
    fn this_member_was_removed(&self);

    /// The database to send with `message`, a `MsgSnap`.
    fn open_snapshot(&self, message: &raftpb::Message) -> BoxFuture<'static, io::Result<OutgoingSnapshot>>;

    /// The path for a received database at this log index.
    fn snapshot_path(&self, index: u64) -> PathBuf;

    /// The observer of the traffic with member `id`.
    fn observer(&self, id: u64) -> Arc<dyn PeerObserver> {
        let _ = id;
        Arc::new(())
    }
}

/// A database to be sent to another member.
pub struct OutgoingSnapshot {
    /// Replaces the message's snapshot. It describes the database actually sent, which may be newer than
    /// the one raft asked for.
    pub snapshot: raftpb::Snapshot,
    /// Bytes of the database.
    pub length_bytes: u64,
    /// The database. An error in it ends the transfer. It is dropped when the transfer ends, for whatever
    /// reason.
    pub chunks: BoxStream<'static, io::Result<Bytes>>,
}

/// Observes the traffic with one member, for metrics. All methods default to no-ops.
pub trait PeerObserver: Send + Sync {
    /// The member became active or inactive.
    fn active(&self, active: bool) {
        let _ = active;
    }
    /// Bytes of messages were sent.
    fn sent(&self, bytes: u64) {
        let _ = bytes;
    }
    /// An append of entries was sent.
    fn append_sent(&self, bytes: u64) {
        let _ = bytes;
    }
    /// A message was not sent.
    fn send_failed(&self) {}
    /// Bytes of messages were received.
    fn received(&self, bytes: u64) {
        let _ = bytes;
    }
    /// A message was received that could not be used.
    fn receive_failed(&self) {}
    /// A round-trip time was measured.
    fn round_trip(&self, time: Duration) {
        let _ = time;
    }
    /// Sending a snapshot has started.
    fn snapshot_sending(&self) {}
    /// Sending a snapshot has ended; `took` is present if it arrived.
    fn snapshot_send_ended(&self, took: Option<Duration>) {
        let _ = took;
    }
    /// A received database is on disk. `whole` is the total time, `sync` that of the final fsync.
    fn snapshot_written(&self, whole: Duration, sync: Duration) {
        let _ = (whole, sync);
    }
    /// Receiving a snapshot has started.
    fn snapshot_receiving(&self) {}
    /// Receiving a snapshot has ended; `took` is present if it is complete.
    fn snapshot_receive_ended(&self, took: Option<Duration>) {
        let _ = took;
    }
}

impl PeerObserver for () {}

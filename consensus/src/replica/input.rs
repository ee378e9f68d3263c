//! A replica's settings, its inputs, and its view of its host.

use crate::pb::{raftpb, walpb};
use bytes::Bytes;
use std::time::Duration;

/// Whether a member bootstraps a new cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// The very first startup of an initial member of a new cluster. The member votes at once, so the host
    /// must first rule out, as far as it can, that the member has run before and lost its disk.
    Bootstrap,
    /// Any other startup. The member defers its vote until a leader's heartbeat has had time to arrive,
    /// because that heartbeat would reveal a lost disk.
    Joining,
}

/// Settings of a [`Replica`](super::Replica).
#[derive(Clone, Copy, Debug)]
pub struct ReplicaConfig {
    /// The length of a tick.
    pub tick: Duration,
    /// Whether this member bootstraps a new cluster.
    pub start: Start,
    /// The election timeout in ticks, if the first election after startup should come early. With `None` the
    /// member waits for a full timeout.
    pub early_election: Option<usize>,
    /// Reads fail after this time without a quorum, and lost proposals of this age are not repeated.
    pub read_timeout: Duration,
    /// The base of ReadIndex ids. They must not collide with those of another member or an earlier run,
    /// whose responses would be stale.
    pub first_read_id: u64,
    /// How many applied entries stay in the log for members that lag.
    pub catchup_entries: u64,
}

/// An event for the replica.
#[derive(Debug)]
pub enum Input<R> {
    /// A request for the log. It waits while there is no leader. It may be proposed again if it is lost, but
    /// commits at most once.
    Propose {
        /// Identifies the proposal in [`Host::is_awaited`] and
        /// [`Work::FailProposal`](super::Work::FailProposal).
        id: u64,
        /// The entry's payload.
        data: Bytes,
        /// If set, the proposal fails unless this member still leads in this term. A leader sets it for its
        /// own decisions, such as the expiry of a lease.
        term: Option<u64>,
    },
    /// A membership change for the log. It is dropped unless [`Host::is_awaited`] is true for its `id`.
    ConfChange(raftpb::ConfChange),
    /// A linearizable read.
    Read(R),
    /// A message from a peer. Duplicates are harmless, except those of a proposal, which would be applied
    /// twice.
    Step(Box<raftpb::Message>),
    /// The last message to this peer may not have arrived.
    Unreachable(u64),
    /// These proposals for the leader certainly never left this member. They are proposed again, so a message
    /// that may have been sent must not be reported: its proposals could be applied twice.
    Undelivered(Box<raftpb::Message>),
    /// The transfer of a snapshot has ended.
    SnapshotSent {
        /// The receiver.
        id: u64,
        /// Whether the receiver has the snapshot.
        arrived: bool,
    },
    /// The response to [`Work::OfferSnapshot`](super::Work::OfferSnapshot).
    OfferSnapshot(Box<raftpb::Snapshot>),
    /// Transfers leadership to this member.
    TransferLeader(u64),
    /// The state up to this record is durable without the log. The replica logs the record and releases the
    /// log before it, so the snapshot must be synced before this input.
    SnapshotSaved(walpb::Snapshot),
    /// Entries up to this index are applied, and may leave memory. The result need not be durable, because
    /// only a snapshot releases the log on disk.
    Applied(u64),
}

/// The replica's view of the member that hosts it. No method may block.
pub trait Host<R> {
    /// The index of the last entry that the state machine has applied.
    fn applied(&self) -> u64;

    /// Whether a client still waits for this proposal.
    fn is_awaited(&self, id: u64) -> bool;

    /// Whether the client of this read has gone.
    fn is_abandoned(&self, read: &R) -> bool;

    /// Whether there is a connection to this peer. It only times the first election of a new cluster.
    fn is_connected(&self, id: u64) -> bool;

    /// Whether this member was removed from the cluster. Its pending reads then fail at once.
    fn is_removed(&self) -> bool;

    /// Whether `peer` has declared two abilities: it appends a proposal that is stamped with a term only in
    /// that term, and it is safe to replace it before its election timeout. A host that returns `true` must
    /// give each proposal a unique payload, because stamped proposals are recognized in the log by their
    /// payloads.
    fn declares_failover(&self, peer: u64) -> bool;

    /// As [`Host::is_awaited`], but `false` for a proposal that the host keeps although its client has gone.
    /// A lost proposal is repeated only while this is true, because it could otherwise overwrite that
    /// client's next write.
    fn is_client_waiting(&self, id: u64) -> bool;

    /// Marks the proposals that are about to be appended or forwarded, after which the host must not withdraw
    /// them. Returns the ids that the host has withdrawn already, which the replica then drops. Marking and
    /// withdrawing must exclude each other: a withdrawn proposal is repeated by its client, and could
    /// otherwise be applied twice. A host that never withdraws a proposal returns no ids.
    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64>;

    /// Reverts [`Host::mark_sent`] for a proposal that is queued again: none of its attempts so far can
    /// commit.
    fn mark_unsent(&self, id: u64);

    /// Whether this member proposes again the entries that it has appended as the leader, once a later leader
    /// has replaced them. Later proposals may overtake the repeated ones.
    fn repeats_appended(&self) -> bool;
}

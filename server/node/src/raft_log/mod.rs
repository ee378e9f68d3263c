//! The log, replicated by raft over etcd's peer protocol and stored in etcd's write-ahead log.
//!
//! [`RaftLog`] passes each call to the [`RaftLoop`], the thread that owns the replica and the write-ahead
//! log.

mod backlog;
pub mod conf_change;
#[cfg(feature = "failpoints")]
mod failpoints;
mod inbox;
mod outgoing_snapshot;
mod peer_gate;
mod peer_host;
mod pending_reads;
mod purge_status;
mod raft_loop;
mod snapshots;
mod wal_space;

pub(crate) use backlog::BacklogLimit;
pub(crate) use inbox::Inbox;
pub(crate) use peer_gate::PeerGate;
pub(crate) use peer_host::MemberHost;
pub(crate) use pending_reads::ReadsUpTo;
pub(crate) use purge_status::PurgeStatus;
pub(crate) use raft_loop::RaftLoop;
pub(crate) use snapshots::Snapshotter;
pub(crate) use wal_space::WalSpace;

use crate::{
    FatalError,
    log::{CheckpointTime, Log, MemberProgress, Read, Replication, Sink, Stopped},
};
use bytes::Bytes;
use inbox::{Input, Mail};
use oxetcd_consensus::node::{PeerProgress, Status};
use oxetcd_machine::{MemberChange, MemberId};
use std::time::Instant;
use tokio::sync::oneshot;

/// The [`Log`] of a raft member.
pub(crate) struct RaftLog {
    pub(crate) inbox: Inbox,
    pub(crate) snapshotter: Snapshotter,
}

impl RaftLog {
    /// Asks for raft's status, converted by `convert`.
    pub(crate) fn status<T: Send + 'static>(&self, convert: fn(Status) -> T) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        self.inbox.send(Mail::Status(Box::new(move |status| drop(sender.send(convert(status))))));
        receiver
    }
}

impl Log for RaftLog {
    fn propose(&self, id: u64, data: Bytes, term: Option<u64>) -> Result<(), Stopped> {
        self.inbox.send(Input::Propose { id, data, term }).then_some(()).ok_or(Stopped)
    }

    fn propose_change(&self, id: u64, change: MemberChange) -> Result<(), Stopped> {
        self.inbox.send(Input::ConfChange(conf_change::encode(id, change))).then_some(()).ok_or(Stopped)
    }

    fn read(&self, read: Read) {
        self.inbox.read(read);
    }

    fn expire_reads(&self, deadline: Instant) -> bool {
        !self.inbox.reads.take_expired(deadline).is_empty()
    }

    fn transfer_leadership(&self, to: MemberId) {
        self.inbox.send(Input::TransferLeader(to.get()));
    }

    fn replication(&self) -> oneshot::Receiver<Replication> {
        self.status(|Status { id, leader, progress, .. }| {
            let convert = |PeerProgress { id, matched, next, recently_active, learner, snapshot_pending }| {
                MemberProgress {
                    id: MemberId::new(id),
                    matched,
                    next,
                    recently_active,
                    learner,
                    snapshot_pending,
                }
            };
            Replication {
                id: MemberId::new(id),
                leader: MemberId::unless_zero(leader),
                progress: progress.into_iter().map(convert).collect(),
            }
        })
    }

    fn queue_len(&self) -> usize {
        self.inbox.len()
    }

    fn applied(&self, index: u64) {
        self.inbox.send(Input::Applied(index));
    }

    fn checkpoint(&self, sink: &dyn Sink, applied: u64, when: CheckpointTime) -> Result<(), FatalError> {
        self.snapshotter.run(sink, &self.inbox, applied, when)
    }

    fn stop(&self) {
        self.inbox.send(Mail::Stop);
    }
}

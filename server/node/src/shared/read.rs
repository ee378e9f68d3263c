//! Reading the member's state, and waiting until it is current.

use super::{RequestLimits, Shared};
use crate::{Error, authn::Logins, leader::Leadership, overload::Admission};
use arc_swap::Guard;
use futures::{FutureExt, future::BoxFuture};
use oxetcd_api::etcdserverpb::ResponseHeader;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::KeyValueHash;
use oxetcd_storage::Size;
use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
};
use tokio::sync::oneshot;

impl Shared {
    /// The state machine. A snapshot from the leader replaces it: load it once per operation, and do not hold it across an
    /// await.
    pub fn machine(&self) -> Guard<Arc<Machine>> {
        self.machine.load()
    }

    /// Resolves once the state here is at least as new as any write that was acknowledged by any member
    /// before the call.
    pub(crate) fn read_barrier(&self) -> ReadBarrier {
        let is_local = self.position.sole_leader.load(Ordering::Acquire);
        // Goes through the log while these failpoints are set. In etcd a sleep there stalls reads too, and
        // its robustness suite relies on that to keep histories checkable.
        #[cfg(feature = "failpoints")]
        let is_local =
            is_local && !["raftBeforeSave", "raftAfterSave"].into_iter().any(oxetcd_failpoints::is_set);
        if is_local { ReadBarrier::Ready } else { self.log_barrier() }
    }

    /// As [`Shared::read_barrier`], but passes through the log on a sole member too, and so waits while the log's disk hangs.
    pub(crate) fn log_barrier(&self) -> ReadBarrier {
        if self.position.is_unavailable.load(Ordering::Relaxed) {
            return ReadBarrier::Unavailable;
        }
        let (sender, receiver) = oneshot::channel();
        self.log.read_barrier(sender);
        ReadBarrier::Waiting(receiver)
    }

    /// Whether a revocation of the lease is in the log, but not yet applied here.
    pub(crate) fn is_revocation_pending(&self, id: oxetcd_api::LeaseId) -> bool {
        self.position.revocations.is_pending(id, self.position.applied.load(Ordering::Acquire))
    }

    /// Whether this member has lost its external database, without which it can read only what it has cached.
    pub(crate) fn is_detached(&self) -> bool {
        self.position.is_detached.load(Ordering::Relaxed)
    }

    /// Resolves once a quorum has confirmed the leader. Unlike a read barrier, it does not wait for the apply loop.
    pub(crate) fn leader_confirmed(&self) -> ReadBarrier {
        if self.position.sole_leader.load(Ordering::Acquire) {
            return self.read_barrier();
        }
        let (sender, receiver) = oneshot::channel();
        self.log.confirm_leader(sender);
        ReadBarrier::Waiting(receiver)
    }

    /// Resolves when the data of a compaction up to `revision` is gone from this member's disk.
    pub(crate) fn compaction_finished(&self, revision: i64) -> BoxFuture<'static, Result<(), Error>> {
        let mut compacted = self.compacted.subscribe();
        async move {
            let done = compacted.wait_for(|done| *done >= revision).await;
            done.map(drop).map_err(|_| Error::Stopped)
        }
        .boxed()
    }

    /// [`oxetcd_mvcc::Store::hash_kv`]. It blocks.
    ///
    /// # Errors
    /// When the revision is compacted or in the future, or the engine fails.
    pub fn hash_kv(&self, revision: i64) -> oxetcd_mvcc::Result<(KeyValueHash, i64)> {
        self.machine().store().hash_kv(revision).inspect_err(|error| self.check_read(error))
    }

    /// The member's monotonic clock in milliseconds, used for lease deadlines.
    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// The member's position in the log.
    pub fn progress(&self) -> Progress {
        let position = &self.position;
        Progress {
            term: position.term.load(Ordering::Relaxed),
            leader: position.leader.load(Ordering::Relaxed),
            committed: position.committed.load(Ordering::Relaxed),
            applied: position.applied.load(Ordering::Relaxed),
        }
    }

    /// The current leader.
    pub fn leadership(&self) -> &Leadership {
        &self.leadership
    }

    /// Whether this member is a learner.
    pub fn is_learner(&self) -> bool {
        self.position.learner.load(Ordering::Relaxed)
    }

    /// A response header without a revision.
    pub fn header(&self) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            revision: 0,
            raft_term: self.position.term.load(Ordering::Relaxed),
        }
    }

    /// Completes a header from the state machine. If it has no revision, it gets the current one.
    pub(crate) fn complete_header(&self, header: Option<ResponseHeader>) -> Option<ResponseHeader> {
        let revision = header.map_or(0, |header| header.revision);
        let revision = if revision == 0 { self.machine().store().revision() } else { revision };
        Some(ResponseHeader { revision, ..self.header() })
    }

    /// The engine's size as of its last commit.
    pub fn size(&self) -> Size {
        *self.size.lock()
    }

    /// Measures the engine's size again.
    pub fn measure(&self) {
        match self.machine.load().buffer().size() {
            Ok(size) => *self.size.lock() = size,
            Err(error) => self.shutdown.fail(error),
        }
    }

    /// The limits in force.
    pub fn limits(&self) -> &RequestLimits {
        &self.limits
    }

    /// The metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Admission control.
    pub fn admission(&self) -> &Admission {
        &self.admission
    }

    /// Tokens and passwords.
    pub fn logins(&self) -> &Logins {
        &self.logins
    }

    /// Resolves when this member has applied the entry at `index`.
    pub fn when_applied(&self, index: u64) -> BoxFuture<'static, ()> {
        let applied = self.applied_waits.until(index);
        // An error means that the apply loop has stopped.
        async move { drop(applied.await) }.boxed()
    }
}

/// A pending linearizable read; see [`Shared::read_barrier`].
pub(crate) enum ReadBarrier {
    /// Nothing to wait for.
    Ready,
    /// The external database is unavailable.
    Unavailable,
    /// Resolves when the read may proceed.
    Waiting(oneshot::Receiver<()>),
}

impl Future for ReadBarrier {
    type Output = Result<(), Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut *self {
            ReadBarrier::Ready => Poll::Ready(Ok(())),
            ReadBarrier::Unavailable => Poll::Ready(Err(Error::DatastoreUnavailable)),
            ReadBarrier::Waiting(receiver) => {
                Pin::new(receiver).poll(context).map(|done| done.map_err(|_| Error::Timeout))
            }
        }
    }
}

/// A member's position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Term of the log.
    pub term: u64,
    /// Id of the leader; 0 when there is none.
    pub leader: u64,
    /// Index of the last entry known to be committed.
    pub committed: u64,
    /// Index of the last entry applied here.
    pub applied: u64,
}

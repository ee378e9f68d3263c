//! The member's client of the replicated log: it proposes entries, waits for them, and knows how far the log
//! has been committed and applied, and who leads it.
//!
//! Requests call it from any thread. The log settles their proposals and reads here, and the apply
//! loop reports each batch that it has applied. It does not depend on the database.

mod applied_waits;
mod position;
mod propose;
mod revocations;
mod waiters;

pub use position::Progress;

use crate::{
    Error,
    leader::Leadership,
    log::{ClusterRules, Log, Read, Replication},
    tasks::Shutdown,
};
use applied_waits::AppliedWaits;
use futures::FutureExt;
use oxetcd_api::etcdserverpb::ResponseHeader;
use oxetcd_config::Config;
use oxetcd_machine::{ClusterId, MemberId};
use oxetcd_metrics::Metrics;
use position::Position;
use propose::RequestIds;
use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::oneshot;
use waiters::Waiters;

/// Proposes to the log, and tracks this member's position in it.
pub(crate) struct LogClient {
    member_id: MemberId,
    cluster_id: ClusterId,
    limits: RequestLimits,
    log: Arc<dyn Log>,
    rules: ClusterRules,
    ids: RequestIds,
    waiters: Waiters,
    applied_waits: AppliedWaits,
    position: Position,
    leadership: Leadership,
    shutdown: Shutdown,
    metrics: Arc<Metrics>,
}

impl LogClient {
    pub(crate) fn new(
        config: &Config,
        member_id: MemberId,
        cluster_id: ClusterId,
        log: Arc<dyn Log>,
        rules: ClusterRules,
        shutdown: Shutdown,
        metrics: Arc<Metrics>,
    ) -> Self {
        LogClient {
            member_id,
            cluster_id,
            limits: RequestLimits::new(config, rules),
            log,
            rules,
            ids: RequestIds::new(member_id),
            waiters: Waiters::default(),
            applied_waits: AppliedWaits::default(),
            position: Position::default(),
            leadership: Leadership::new(config.raft.election_timeout()),
            shutdown,
            metrics,
        }
    }

    pub(crate) fn member_id(&self) -> MemberId {
        self.member_id
    }

    pub(crate) fn limits(&self) -> &RequestLimits {
        &self.limits
    }

    pub(crate) fn rules(&self) -> ClusterRules {
        self.rules
    }

    pub(crate) fn shutdown(&self) -> &Shutdown {
        &self.shutdown
    }

    pub(crate) fn leadership(&self) -> &Leadership {
        &self.leadership
    }

    /// The requests that wait for their proposals to be applied.
    pub(crate) fn waiters(&self) -> &Waiters {
        &self.waiters
    }

    /// The readers that wait for an index to be applied.
    pub(crate) fn applied_waits(&self) -> &AppliedWaits {
        &self.applied_waits
    }

    /// The log itself. Propose with [`LogClient::submit`] instead, because the log drops a proposal that has
    /// no waiter.
    pub(crate) fn backend(&self) -> &dyn Log {
        &*self.log
    }

    /// The replication status, or `None` if the log has stopped.
    pub(crate) async fn replication(&self) -> Option<Replication> {
        self.log.replication().await.ok()
    }

    /// A response header without a revision.
    pub(crate) fn header(&self) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.cluster_id.get(),
            member_id: self.member_id.get(),
            revision: 0,
            raft_term: self.position.term.load(Ordering::Relaxed),
        }
    }

    /// Resolves once the state here is at least as new as any write that was acknowledged by any member
    /// before the call.
    pub(crate) fn read_barrier(&self) -> ReadBarrier {
        // A member without any peer, not even a learner, has applied each write before anyone could
        // acknowledge it. The log clears this flag before a change of role or membership takes effect.
        let is_local = self.position.sole_leader.load(Ordering::Acquire);
        // Goes through the log while these failpoints are set. In etcd a sleep there stalls reads too, and
        // its robustness suite relies on that to keep histories checkable.
        #[cfg(feature = "failpoints")]
        let is_local = is_local
            && !["raftBeforeSave", "raftAfterSave"].into_iter().any(oxetcd_hooks::failpoints::is_set);
        if is_local { ReadBarrier::Ready } else { self.log_barrier() }
    }

    /// As [`LogClient::read_barrier`], but passes through the log on a sole member too, and so waits while
    /// the log's disk hangs.
    pub(crate) fn log_barrier(&self) -> ReadBarrier {
        if self.position.is_unavailable.load(Ordering::Relaxed) {
            return ReadBarrier::Unavailable;
        }
        self.request_read(true)
    }

    /// Resolves once a quorum has confirmed the leader. Unlike a read barrier, it does not wait for the apply
    /// loop.
    pub(crate) fn leader_confirmed(&self) -> ReadBarrier {
        if self.position.sole_leader.load(Ordering::Acquire) {
            // The only member is a quorum by itself, and cannot have been deposed.
            return self.read_barrier();
        }
        self.request_read(false)
    }

    fn request_read(&self, needs_state: bool) -> ReadBarrier {
        let (waiter, receiver) = oneshot::channel();
        self.log.read(Read { waiter, needs_state });
        ReadBarrier::Waiting(receiver)
    }

    /// Releases the reads that the log has confirmed: at once, or when the entry at `index` is applied.
    pub(crate) fn release_reads(&self, index: u64, reads: Vec<Read>) {
        let waiting = reads.into_iter().filter_map(|Read { waiter, needs_state }| match needs_state {
            true => Some(waiter),
            // The waiter may be gone.
            false => waiter.send(()).ok().and(None),
        });
        self.applied_waits.add(index, waiting.collect());
    }

    /// Resolves when this member has applied the entry at `index`, or the apply loop has stopped.
    pub(crate) fn when_applied(&self, index: u64) -> impl Future<Output = ()> + Send + Unpin + use<> {
        self.applied_waits.until(index).map(drop)
    }
}

/// A pending linearizable read; see [`LogClient::read_barrier`].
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
                // The waiter is dropped if no quorum has answered in time, or if the log or the apply loop
                // has stopped. The read must then fail, because the state may be stale.
                Pin::new(receiver).poll(context).map(|done| done.map_err(|_| Error::Timeout))
            }
        }
    }
}

/// Limits on requests.
#[derive(Clone, Copy, Debug)]
pub struct RequestLimits {
    /// Largest encoded request, in bytes.
    pub max_request_bytes: usize,
    /// The most operations in one branch of a transaction.
    pub max_txn_ops: usize,
    /// The request timeout.
    pub request_timeout: Duration,
    /// Whether membership changes that could lose the quorum are rejected.
    pub(crate) strict_reconfig_check: bool,
    /// The interval of watch progress notifications, in milliseconds.
    pub watch_progress_interval_ms: u64,
    /// Entries that take longer to apply, and reads that take longer, are logged.
    pub warn_apply: Duration,
    /// Unary calls that take longer are logged.
    pub warn_request: Duration,
}

/// The highest request limit that takes effect. A bbolt file holds no record above 1,023 MiB, and every
/// engine writes such files as snapshots. A larger put would commit, and then stop a member at each replay.
const LARGEST_REQUEST_BYTES: usize = 1000 << 20;
/// A message between members holds at most 512 MiB, as in etcd, and a request shares it with a batch of
/// others. A larger request works only in a cluster of one member.
const LARGEST_REPLICATED_BYTES: usize = 480 << 20;

impl RequestLimits {
    fn new(config: &Config, rules: ClusterRules) -> Self {
        if config.limits.max_request_bytes > LARGEST_REPLICATED_BYTES {
            tracing::warn!(
                "max-request-bytes" = config.limits.max_request_bytes,
                "--max-request-bytes is too high: a request above 480 MiB can stall replication, and one above \
                 1,000 MiB is refused, because it cannot be stored"
            );
        }
        RequestLimits {
            max_request_bytes: config.limits.max_request_bytes.min(LARGEST_REQUEST_BYTES),
            max_txn_ops: config.limits.max_txn_ops,
            request_timeout: config.raft.request_timeout(),
            strict_reconfig_check: config.cluster.strict_reconfig_check && rules.has_quorum,
            watch_progress_interval_ms: config.limits.watch_progress_interval.as_millis() as u64,
            warn_apply: config.limits.warning_apply,
            warn_request: config.limits.warning_unary_request,
        }
    }

    /// The largest gRPC message: a request plus an allowance for overhead.
    pub fn max_message_bytes(&self) -> usize {
        self.max_request_bytes.saturating_add(512 * 1024)
    }
}

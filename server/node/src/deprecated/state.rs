//! The member's state, as in earlier releases.

use super::{Error, Status, to_status};
use crate::{
    Node,
    authn::Logins,
    leader::{Leadership, Lost},
    log_client::ReadBarrier,
    overload::Admission,
    peer::{AskError, PeerRequest, PeerResponse},
    protocol::leases::LeaseHost,
    startup::Components,
};
pub use crate::{
    clock::unix_nanos,
    log_client::{Progress, RequestLimits},
    tasks::Shutdown,
};
use arc_swap::{ArcSwap, Guard};
use futures::{TryFutureExt, future::BoxFuture};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{InternalRaftRequest, Request, ResponseHeader},
};
use oxetcd_machine::{Machine, Outcome, Response};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::KeyValueHash;
use oxetcd_peer::Peers;
use oxetcd_storage::Size;
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::oneshot;

/// A facade over the components of a running member. It has no state of its own.
pub struct Shared {
    pub machine: Arc<ArcSwap<Machine>>,
    pub peers: Peers,
    pub shutdown: Shutdown,
    pub metrics: Arc<Metrics>,
    pub(super) inner: Arc<Components>,
}

#[doc(hidden)]
impl From<Arc<Shared>> for Node {
    fn from(shared: Arc<Shared>) -> Self {
        Node(shared.inner.clone())
    }
}

impl Shared {
    pub(super) fn over(inner: Arc<Components>) -> Self {
        Shared {
            machine: inner.database.machine_cell(),
            peers: inner.cluster.transport().clone(),
            shutdown: inner.tasks.shutdown().clone(),
            metrics: inner.metrics.clone(),
            inner,
        }
    }

    pub fn ask(
        &self,
        member_id: u64,
        question: PeerRequest,
    ) -> BoxFuture<'static, Result<PeerResponse, AskError>> {
        self.inner.cluster.ask(member_id, question)
    }

    pub fn reads_v2(&self, member_id: u64) -> Option<bool> {
        self.inner.cluster.reads_v2(member_id)
    }

    pub fn is_learner(&self) -> bool {
        self.inner.cluster.is_learner()
    }

    pub fn machine(&self) -> Guard<Arc<Machine>> {
        self.machine.load()
    }

    pub fn hash_kv(&self, revision: i64) -> oxetcd_mvcc::Result<(KeyValueHash, i64)> {
        self.machine().store().hash_kv(revision).inspect_err(|error| self.inner.database.check_read(error))
    }

    pub fn size(&self) -> Size {
        self.inner.database.size()
    }

    pub fn measure(&self) {
        self.inner.database.measure();
    }

    pub fn next_id(&self) -> u64 {
        self.inner.log.next_id()
    }

    pub fn progress(&self) -> Progress {
        self.inner.log.progress()
    }

    pub fn leadership(&self) -> &Leadership {
        self.inner.log.leadership()
    }

    pub fn header(&self) -> ResponseHeader {
        self.inner.log.header()
    }

    pub fn limits(&self) -> &RequestLimits {
        self.inner.log.limits()
    }

    pub fn when_applied(&self, index: u64) -> BoxFuture<'static, ()> {
        Box::pin(self.inner.log.when_applied(index))
    }

    pub fn stop_loops(&self) {
        self.inner.log.backend().stop();
    }

    pub fn fail_proposals(&self) {
        self.inner.log.waiters().close();
    }

    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    pub fn admission(&self) -> &Admission {
        &self.inner.admission
    }

    pub fn logins(&self) -> &Logins {
        self.inner.authorizer.logins()
    }

    #[deprecated(note = "use `Cluster::replication`")]
    #[doc(hidden)]
    pub fn raft_status(&self) -> BoxFuture<'static, Option<oxetcd_consensus::node::Status>> {
        let raft =
            (self.inner.log.backend() as &dyn std::any::Any).downcast_ref::<crate::log::raft::RaftLog>();
        let status = raft.map(|raft| raft.status(|status| status));
        Box::pin(async move { status?.await.ok() })
    }

    #[deprecated(note = "use the handles of `Node`")]
    #[doc(hidden)]
    pub fn propose(&self, request: InternalRaftRequest) -> Result<Proposal, Status> {
        Ok(Proposal(self.inner.log.submit(request).map_err(to_status)?.answer))
    }

    #[deprecated(note = "use the handles of `Node`")]
    #[doc(hidden)]
    pub fn propose_in_term(&self, request: InternalRaftRequest, term: u64) -> Result<Proposal, Status> {
        Ok(Proposal(self.inner.log.submit_in_term(request, term).map_err(to_status)?.answer))
    }

    #[deprecated(note = "use `V2::write`")]
    #[doc(hidden)]
    pub fn propose_v2(&self, request: Request, term: Option<u64>) -> Result<Proposal, Status> {
        Ok(Proposal(self.inner.log.submit_v2(request, term).map_err(to_status)?.answer))
    }

    #[deprecated(note = "use the handles of `Node`")]
    #[doc(hidden)]
    pub fn barrier(&self) -> Barrier {
        to_barrier(self.inner.log.read_barrier())
    }

    #[deprecated(note = "use `Maintenance::check_health`")]
    #[doc(hidden)]
    pub fn raft_barrier(&self) -> Barrier {
        to_barrier(self.inner.log.log_barrier())
    }

    #[deprecated(note = "use `Keys::compact`")]
    #[doc(hidden)]
    pub fn when_compacted(&self, revision: i64) -> BoxFuture<'static, Result<(), Status>> {
        Box::pin(self.inner.database.compaction_finished(revision).map_err(to_status))
    }
}

fn to_barrier(barrier: ReadBarrier) -> Barrier {
    match barrier {
        ReadBarrier::Ready => Barrier::Ready,
        ReadBarrier::Unavailable => Barrier::Waiting(tokio::sync::oneshot::channel().1),
        ReadBarrier::Waiting(receiver) => Barrier::Waiting(receiver),
    }
}

impl LeaseHost for Shared {
    type Proposal = BoxFuture<'static, Result<(), Error>>;

    fn machine(&self) -> Guard<Arc<Machine>> {
        self.machine.load()
    }

    fn now_ms(&self) -> u64 {
        self.inner.leases.now_ms()
    }

    fn election_ms(&self) -> u64 {
        self.inner.leases.election_ms()
    }

    fn leads_in(&self) -> Option<u64> {
        self.inner.leases.leads_in()
    }

    fn logs_checkpoints(&self) -> bool {
        self.inner.leases.logs_checkpoints()
    }

    fn is_revocation_pending(&self, id: LeaseId) -> bool {
        self.inner.leases.is_revocation_pending(id)
    }

    fn confirm_leader(&self) -> impl Future<Output = Result<(), Error>> {
        self.inner.leases.confirm_leader()
    }

    fn read_barrier(&self) -> impl Future<Output = Result<(), Error>> {
        self.inner.leases.read_barrier()
    }

    fn propose(&self, request: InternalRaftRequest, term: u64) -> Result<Self::Proposal, Error> {
        self.inner.leases.propose(request, term)
    }
}

pub struct Proposal(pub oneshot::Receiver<Result<Outcome, Lost>>);

impl Future for Proposal {
    type Output = Result<Response, Status>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|settled| {
            settled.map_err(|_| to_status(Error::Stopped))?.map_err(to_status)?.map_err(to_status)
        })
    }
}

pub enum Barrier {
    Ready,
    Waiting(oneshot::Receiver<()>),
}

impl Future for Barrier {
    type Output = Result<(), Status>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut *self {
            Barrier::Ready => Poll::Ready(Ok(())),
            Barrier::Waiting(receiver) => {
                Pin::new(receiver).poll(context).map_err(|_| to_status(Error::Timeout))
            }
        }
    }
}

//! The read path: barrier, permission check, read, second permission check, metrics.
//!
//! Whether a read is long is found by trying it. Every read starts on the async worker with the
//! [`short_budget`]. If that runs out, it is dropped and repeated [in the background](in_background). A read
//! that would wait for the disk is first tried as a [small read](as_small_read), which has its own threads
//! and so never queues behind a long read.

use crate::{
    Error,
    authz::{self, Authorizer, Context},
    cluster_view::ClusterView,
    database::Database,
    log_client::{LogClient, RequestLimits},
    observe::describe,
    overload::{Admission, Client, background},
};
use arc_swap::Guard;
use oxetcd_admission::ThreadPermit;
use oxetcd_api::etcdserverpb::{
    RangeRequest, ResponseHeader, TxnRequest, TxnResponse, request_op::Request, response_op::Response,
};
use oxetcd_auth::Caller;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_machine::Machine;
use oxetcd_metrics::{Metrics, Op};
use oxetcd_mvcc::{Budget, Store, Work, check};
use prost::Message;
use std::{
    cell::RefCell,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

/// The most records that a read may visit before it counts as long. They take a fraction of a millisecond.
const SHORT_RECORDS: usize = 1000;
/// The most records that a small read may fetch from the disk. They take a tenth of a second on a spinning
/// disk.
pub(super) const SMALL_RECORDS: usize = 16;

/// The budget of a read that is not long.
pub(super) fn short_budget() -> Budget {
    Budget::of_records(Limit::ShortReadRecords.cap(SHORT_RECORDS))
}

/// What a read of keys needs. A read that continues on another thread, or as a stream, holds a reference to
/// it.
pub(crate) struct ReadPath {
    database: Arc<Database>,
    log: Arc<LogClient>,
    cluster: Arc<ClusterView>,
    authorizer: Arc<Authorizer>,
    admission: Arc<Admission>,
    metrics: Arc<Metrics>,
}

impl ReadPath {
    pub(crate) fn new(
        database: Arc<Database>,
        log: Arc<LogClient>,
        cluster: Arc<ClusterView>,
        authorizer: Arc<Authorizer>,
        admission: Arc<Admission>,
        metrics: Arc<Metrics>,
    ) -> Self {
        ReadPath { database, log, cluster, authorizer, admission, metrics }
    }

    pub(super) fn machine(&self) -> Guard<Arc<Machine>> {
        self.database.machine()
    }

    /// See [`Database::read_failed`].
    pub(super) fn read_failed(&self, error: oxetcd_mvcc::Error) -> Error {
        self.database.read_failed(error)
    }

    /// The directory for the files of responses that are too large to keep in memory.
    pub(super) fn spool_dir(&self) -> PathBuf {
        self.database.dir().map_or_else(std::env::temp_dir, PathBuf::from)
    }

    /// A response header without a revision.
    pub(super) fn header(&self) -> ResponseHeader {
        self.log.header()
    }

    /// The header of a response at `revision`.
    pub(super) fn header_at(&self, revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader { revision, ..self.log.header() })
    }

    pub(super) fn limits(&self) -> &RequestLimits {
        self.log.limits()
    }

    pub(super) fn admission(&self) -> &Admission {
        &self.admission
    }

    pub(super) fn metrics(&self) -> &Metrics {
        &self.metrics
    }
}

/// A valid request that only reads keys.
#[derive(Clone, Copy)]
pub(super) enum Query<'a> {
    Range(&'a RangeRequest),
    /// A range in pages. Only its opening passes here; each page is timed when it is read.
    Stream(&'a RangeRequest),
    Txn(&'a TxnRequest),
}

/// Runs `work` on a background thread when it is `client`'s turn. `work` must call the given pause function
/// between batches, with no lock held. That function lets other reads run, and ends `work` if the caller was
/// cancelled.
pub(super) async fn in_background<T: Send + 'static>(
    reads: &Arc<ReadPath>,
    client: &Client,
    work: impl FnOnce(&Arc<ReadPath>, &dyn Fn()) -> oxetcd_mvcc::Result<T> + Send + 'static,
) -> Result<T, Error> {
    with_permit(reads, reads.admission().thread_for(client).await, work).await
}

/// As [`in_background`], for a caller that already holds a [`ThreadPermit`], the permit to use a thread.
pub(super) async fn with_permit<T: Send + 'static>(
    reads: &Arc<ReadPath>,
    turn: ThreadPermit,
    work: impl FnOnce(&Arc<ReadPath>, &dyn Fn()) -> oxetcd_mvcc::Result<T> + Send + 'static,
) -> Result<T, Error> {
    CodePath::LongRead.taken();
    let turn = RefCell::new(turn);
    let reads = reads.clone();
    let done = background::cancellable(move |end_if_cancelled| {
        let pause = || {
            end_if_cancelled();
            turn.borrow_mut().yield_if_due();
        };
        work(&reads, &pause).map_err(|error| reads.read_failed(error))
    });
    done.await.ok_or(Error::Stopped)?
}

/// Runs `work`, which fetches at most [`SMALL_RECORDS`], on a background thread. It queues only behind other
/// small reads.
pub(super) async fn as_small_read<T: Send + 'static>(
    reads: &Arc<ReadPath>,
    client: &Client,
    work: impl FnOnce(&ReadPath) -> oxetcd_mvcc::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let turn = reads.admission().small_read_thread_for(client).await;
    let reads = reads.clone();
    let done = background::offload(move || {
        // The work outlives a cancelled caller, and so must its turn.
        let _turn = turn;
        work(&reads).map_err(|error| reads.read_failed(error))
    });
    done.await?
}

/// Tries `read` within `budget`: on this worker, or as a small read if it needs the disk. `None` if it is
/// long. A try may be abandoned, so `read` must have no effects.
pub(super) async fn unless_long<R: Clone + Send + 'static, T: Send + 'static>(
    reads: &Arc<ReadPath>,
    client: impl FnOnce() -> Client,
    request: &R,
    budget: Budget,
    read: impl Fn(&Store, &R, &Work<'_>) -> oxetcd_mvcc::Result<T> + Send + 'static,
) -> Result<Option<T>, Error> {
    let attempt = move |reads: &ReadPath, request: &R, budget: Budget| {
        budget.attempt(|work| read(reads.machine().store(), request, work))
    };
    if let Some(done) = oxetcd_storage::internal::without_blocking(|| attempt(reads, request, budget)) {
        return done.map_err(|error| reads.read_failed(error));
    }
    // Boxed to keep the future of every read small.
    Box::pin(async move {
        let request = request.clone();
        let budget = budget.fetching_at_most(SMALL_RECORDS);
        as_small_read(reads, &client(), move |reads| attempt(reads, &request, budget)).await
    })
    .await
}

/// Runs `execute` once the caller may see the result of `query`.
pub(super) async fn read<T, F: Future<Output = Result<T, Error>>>(
    reads: &ReadPath,
    context: &Context,
    query: Query<'_>,
    execute: impl FnOnce(Option<Caller>) -> F,
) -> Result<T, Error> {
    let began = Instant::now();
    let result = async {
        if !query.is_serializable() {
            if reads.cluster.is_plain_learner() {
                return Err(Error::NotSupportedForLearner);
            }
            context.read_barrier(&reads.authorizer).await?;
        }
        let caller = context.caller(&reads.authorizer).await?;
        query.authorize(reads, caller.clone())?;
        #[cfg(feature = "failpoints")]
        background::failpoint("afterReadPermissionCheck").await;
        let executing = Instant::now();
        let result = execute(caller.clone()).await;
        authz::check_unchanged(&reads.machine(), caller.as_ref())?;
        if caller.is_none() && reads.machine().auth().is_enabled() {
            // Authentication was enabled meanwhile, so the result may hold keys that were never public.
            query.authorize(reads, Box::pin(context.caller(&reads.authorizer)).await?)?;
        }
        query.count(reads, result.is_ok(), executing);
        result
    }
    .await;
    query.record_duration(reads, result.is_ok(), began.elapsed());
    result
}

impl Query<'_> {
    fn is_serializable(self) -> bool {
        match self {
            Query::Range(range) | Query::Stream(range) => range.serializable,
            Query::Txn(txn) => check::is_serializable(txn),
        }
    }

    fn authorize(self, reads: &ReadPath, caller: Option<Caller>) -> Result<(), Error> {
        let machine = reads.machine();
        let permissions = authz::permissions(&machine, caller);
        Ok(match self {
            Query::Range(range) | Query::Stream(range) => permissions.range(range),
            Query::Txn(txn) => permissions.reading_txn(txn),
        }?)
    }

    /// Counts a range. Those of a transaction depend on its outcome, and are left to [`count_branch`].
    fn count(self, reads: &ReadPath, success: bool, executing: Instant) {
        if let Query::Range(range) | Query::Stream(range) = self {
            count_range(reads.metrics(), range);
        }
        if let Query::Range(_) = self {
            reads.metrics().server.ranged(success, executing.elapsed());
        }
    }

    fn record_duration(self, reads: &ReadPath, success: bool, took: Duration) {
        let server = &reads.metrics().server;
        let expected = reads.limits().warn_apply;
        let op = match self {
            Query::Range(_) => Op::Range,
            Query::Txn(_) => Op::ReadonlyTxn,
            Query::Stream(_) => return,
        };
        server.requested(op, success, took);
        if took <= expected {
            return;
        }
        server.slow_applies.inc();
        let (prefix, request) = match self {
            Query::Range(range) | Query::Stream(range) => {
                ("read-only range ", describe::request("Range", range.encode_to_vec().into()))
            }
            Query::Txn(txn) => ("read-only txn ", describe::request("Txn", txn.encode_to_vec().into())),
        };
        tracing::warn!(?took, "expected-duration" = ?expected, prefix, request, "apply request took too long");
    }
}

fn count_range(metrics: &Metrics, range: &RangeRequest) {
    metrics.mvcc.ranges.inc();
    metrics.prefixes.read(&range.key);
}

/// Counts the ranges that a read-only transaction has served.
pub(super) fn count_branch(metrics: &Metrics, txn: &TxnRequest, succeeded: bool) {
    let mut ranges = 0;
    for op in if succeeded { &txn.success } else { &txn.failure } {
        if let Some(Request::RequestRange(range)) = &op.request {
            count_range(metrics, range);
            ranges += 1;
        }
    }
    if ranges > 1 {
        metrics.mvcc.txns.inc();
    }
}

/// Visits the ranges in the branches of `txn` that ran.
pub(super) fn for_each_executed_range(
    txn: &TxnRequest,
    response: &TxnResponse,
    visit: &mut impl FnMut(&RangeRequest),
) {
    let branch = if response.succeeded { &txn.success } else { &txn.failure };
    for (op, result) in branch.iter().zip(&response.responses) {
        match (&op.request, &result.response) {
            (Some(Request::RequestRange(range)), _) => visit(range),
            (Some(Request::RequestTxn(txn)), Some(Response::ResponseTxn(response))) => {
                for_each_executed_range(txn, response, visit);
            }
            _ => {}
        }
    }
}

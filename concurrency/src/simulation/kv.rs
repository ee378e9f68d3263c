//! A client's connection to the simulated cluster.

use super::{
    describe,
    network::{Applied, Call},
    schedule::Fault,
    world::{ClientId, TEST, Watch, World},
};
use crate::{Error, ErrorKind, Kv, Leases, MemoryError, Renewal, memory::check};
use futures::{
    FutureExt, StreamExt, TryFutureExt,
    channel::{mpsc, oneshot},
    future::{self, BoxFuture},
    stream::BoxStream,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse,
        request_op::Request,
    },
};
use std::{
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// The faults that can happen to any request.
const ANY_REQUEST: [Fault; 6] =
    [Fault::SlowMessage, Fault::Pause, Fault::Crash, Fault::Outage, Fault::LeaderChange, Fault::Partition];
/// The further faults of a write.
const WRITE: [Fault; 3] = [Fault::LostRequest, Fault::LostResponse, Fault::DelayedWrite];

/// Why a call to the simulated cluster failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SimError {
    /// The store refused the request, and changed nothing.
    #[error(transparent)]
    Refused(MemoryError),
    /// No response arrived. As with a real cluster, the caller cannot know whether a write has been applied,
    /// will still be applied, or is lost.
    #[error("the connection was lost, so the outcome of the request is unknown")]
    Unavailable,
}

/// The [`Kv`] and [`Leases`] of one simulated client. Clones, and the tasks that they spawn, belong to the
/// same client: they pause and crash together.
#[derive(Clone)]
pub struct SimKv {
    pub(super) world: Arc<Mutex<World>>,
    pub(super) client: ClientId,
}

impl SimKv {
    /// Makes `fault` happen to the next request, watch event or renewal of this client that can have it,
    /// whatever the schedule and the settings say. A pause, a partition or a loss of renewals lasts a second
    /// longer than the longest TTL so far. An outage lasts 30 seconds, in which calls and watches fail at once.
    /// Any other fault lasts a second.
    ///
    /// ```
    /// use oxetcd_api::etcdserverpb::{PutRequest, TxnRequest};
    /// use oxetcd_concurrency::Kv;
    /// use oxetcd_concurrency::simulation::{Fault, Schedule, Simulation};
    ///
    /// Simulation::new().run(&Schedule::default(), async |cluster| {
    ///     cluster.spawn("alice", async |kv| {
    ///         kv.inject(Fault::LostResponse);
    ///         assert!(kv.txn(TxnRequest::default().and_then(PutRequest::new("a", "1"))).await.is_err());
    ///     }).await;
    ///     assert!(cluster.get("a").is_some());
    /// })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Panics
    /// On the handle of [`Cluster::kv`](super::Cluster::kv), which never has faults.
    #[track_caller]
    pub fn inject(&self, fault: Fault) {
        assert!(self.client != TEST, "faults can only be injected into a client of `Cluster::spawn`");
        self.world().decider.inject(self.client, fault);
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn new_call<F>(&self, text: String, faults: &[Fault], apply: F) -> Call<F> {
        Call { client: self.client, text, faults: [&ANY_REQUEST, faults].concat(), apply, watch_from: None }
    }

    /// Returns a future that sends a request when it is first polled, as a real client's does. The arguments
    /// become the fields of a [`Call`].
    fn call<T: Send + 'static>(
        &self,
        text: String,
        faults: &[Fault],
        apply: impl FnOnce(&mut World, i64) -> Applied<T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, SimError>> {
        let call = self.new_call(text, faults, apply);
        let kv = self.clone();
        async move {
            let (reply, response) = oneshot::channel();
            let mut pending = PendingCall { kv: &kv, text: Some(call.text.clone()) };
            kv.world().send(call, reply);
            let result = receive(response).await;
            pending.text.take();
            result
        }
        .boxed()
    }
}

/// Adds a line to the trace if a call is dropped after it was sent, for example by a timeout.
struct PendingCall<'a> {
    kv: &'a SimKv,
    /// A description of the request, or `None` once the call has returned.
    text: Option<String>,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        let Some(text) = self.text.take() else { return };
        let mut world = self.kv.world();
        if !world.clients[self.kv.client].has_crashed {
            world.log(self.kv.client, format!("drops its call before it sees the response: {text}"));
        }
    }
}

async fn receive<T>(response: oneshot::Receiver<Result<T, SimError>>) -> Result<T, SimError> {
    match response.await {
        Ok(result) => result,
        // The client has crashed, and its tasks are about to be dropped.
        Err(oneshot::Canceled) => future::pending().await,
    }
}

/// Returns whether a member may serve `txn` from its own state, without asking the leader. Official etcd also
/// does that for a transaction without operations. oxetcd does not, but the code under test may run against
/// either.
fn is_serializable(txn: &TxnRequest) -> bool {
    let mut requests = txn.success.iter().chain(&txn.failure).map(|operation| &operation.request);
    requests.all(|request| matches!(request, Some(Request::RequestRange(range)) if range.serializable))
}

/// Returns whether `txn` has a range at a given revision, which a compaction can make fail.
fn reads_the_past(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|operation: &RequestOp| match &operation.request {
        Some(Request::RequestRange(range)) => range.revision > 0,
        Some(Request::RequestTxn(nested)) => reads_the_past(nested),
        _ => false,
    })
}

impl Kv for SimKv {
    type Error = SimError;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, SimError>> {
        // For a read, a lost response or a late request looks the same as a lost request.
        let mut faults = vec![Fault::LostRequest];
        faults.extend((request.revision > 0).then_some(Fault::Compaction));
        faults.extend(request.serializable.then_some(Fault::StaleRead));
        self.call(describe::range(&request), &faults, move |world, lag| {
            let response = world.history.with_lag(lag, |history| history.range(&request))?;
            let text =
                format!("{} (revision {})", describe::range_result(&request, &response), response.revision());
            Ok((response, text))
        })
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, SimError>> {
        let mut faults = WRITE.to_vec();
        faults.extend(reads_the_past(&request).then_some(Fault::Compaction));
        faults.extend(is_serializable(&request).then_some(Fault::StaleRead));
        self.call(describe::txn(&request, None), &faults, move |world, lag| {
            check::limits(&request, world.max_txn_ops, world.max_request_bytes)?;
            let response = world.history.with_lag(lag, |history| history.txn(&request))?;
            let text =
                format!("{} (revision {})", describe::txn(&request, Some(&response)), response.revision());
            Ok((response, text))
        })
    }

    /// As with a real client, the watch starts some time after this call, when its request reaches the store.
    /// Later calls wait for that if the watch has no start revision. The request cannot be lost, because a
    /// real client would repeat it.
    fn watch(&self, mut request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, SimError>> {
        let (responses, receiver) = mpsc::unbounded();
        let client = self.client;
        let text = format!("watch {}", describe::keys(&request.key, &request.range_end));
        let faults: &[Fault] = if request.start_revision > 0 { &[Fault::Compaction] } else { &[] };
        let watch_from = Some(request.start_revision);
        let call = self.new_call(text.clone(), faults, move |world: &mut World, _| {
            let origin = if request.start_revision == 0 { "now, which is " } else { "" };
            world.history.start_watch(&mut request)?;
            let text = format!("{text} from {origin}revision {}", request.start_revision);
            world.idle_watches.push(Watch { client, request, responses });
            Ok(((), text))
        });
        let (reply, started) = oneshot::channel();
        self.world().send(Call { watch_from, ..call }, reply);
        receive(started).map_ok(|()| receiver).try_flatten_stream().boxed()
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.world().spawned.push((self.client, work));
    }

    fn now(&self) -> Instant {
        self.world().instant()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let elapsed = self.world().sleep(self.client, duration);
        async move {
            if elapsed.await.is_err() {
                future::pending().await
            }
        }
        .boxed()
    }

    fn error_kind(&self, error: &SimError) -> ErrorKind {
        match error {
            SimError::Refused(error) => error.kind(),
            SimError::Unavailable => ErrorKind::OutcomeUnknown,
        }
    }
}

impl Leases for SimKv {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId, SimError>> {
        let client = self.client;
        let text = format!("grant a lease of {ttl_s}s");
        self.call(text.clone(), &WRITE, move |world, _| {
            let (lease, late_expiry) = world.grant(client, ttl_s)?;
            let late =
                late_expiry.map_or(String::new(), |late| format!(", which will expire {}", late.lateness()));
            Ok((lease, format!("{text} -> lease {lease}{late}")))
        })
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        self.world().keep_alive(self.client, lease).boxed()
    }

    fn time_to_live(&self, lease: LeaseId) -> BoxFuture<'static, Result<i64, Error<SimError>>> {
        let text = format!("get the time to live of lease {lease}");
        let call = self.call(text.clone(), &[Fault::LostRequest], move |world, _| {
            let left_s = world.time_to_live(lease)?;
            Ok((left_s, format!("{text} -> {left_s}s")))
        });
        call.err_into().boxed()
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), SimError>> {
        let text = format!("revoke lease {lease}");
        self.call(text.clone(), &WRITE, move |world, _| Ok(((), format!("{text}, {}", world.revoke(lease)?))))
    }
}

impl fmt::Debug for SimKv {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimKv")
            .field("client", &self.world().clients[self.client].name)
            .finish_non_exhaustive()
    }
}

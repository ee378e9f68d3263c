//! Runs the replica's calls to the external database, and tracks whether the database is available.
//!
//! Calls run in two *lanes*, one for reads and one for writes. Each lane has at most one call in progress.

use crate::DatastoreError;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use oxetcd_datastore::{Call, Lane, LogStore, Recovery, Response, Severity, StoreError};
use oxetcd_metrics::Metrics;
use oxetcd_node::FatalError;
use std::{
    fmt::Display,
    sync::Arc,
    time::{Duration, Instant},
};

/// The least time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);
/// An append of this size may be slow because of its link.
const LARGE_APPEND_BYTES: usize = 16 << 10;

/// The calls in progress.
pub(crate) struct Calls {
    pub(super) store: Arc<dyn LogStore>,
    metrics: Arc<Metrics>,
    timeout: Duration,
    running: FuturesUnordered<BoxFuture<'static, (Lane, Result<Outcome, StoreError>)>>,
    lanes: [LaneState; 2],
    warned_at: Option<Instant>,
    /// The size of the largest batch since the last confirmed append.
    pub(super) unconfirmed_bytes: usize,
}

/// How a call has ended.
pub(super) enum Outcome {
    Completed(Response),
    /// The database was checked. Holds the reason if the cluster is halted.
    Verified(Option<String>),
}

#[derive(Default)]
struct LaneState {
    /// When the call begins, after its pause, which is not the database's time.
    began: Option<Instant>,
    has_failed: bool,
}

impl Calls {
    /// Creates the runner. A small call is abandoned after `timeout`. A large call has no timeout here,
    /// because a retry would take just as long; the store itself checks that the call makes progress.
    pub(crate) fn new(store: Arc<dyn LogStore>, metrics: Arc<Metrics>, timeout: Duration) -> Self {
        Calls {
            store,
            metrics,
            timeout,
            running: FuturesUnordered::new(),
            lanes: Default::default(),
            warned_at: None,
            unconfirmed_bytes: 0,
        }
    }

    /// Starts `call`. An append first waits for `append_pause`.
    pub(super) fn start(&mut self, call: Call, append_pause: impl FnOnce() -> Duration) {
        let mut pause = Duration::ZERO;
        if let Call::Append(batch) = &call {
            pause = append_pause();
            self.unconfirmed_bytes = self.unconfirmed_bytes.max(batch.data.len());
        }
        let is_large = match &call {
            Call::Read { .. } => true,
            Call::Append(batch) => batch.data.len() >= LARGE_APPEND_BYTES,
            Call::Head | Call::Claim(_) | Call::Resign { .. } => false,
        };
        let store = self.store.clone();
        self.spawn(call.lane(), pause, if is_large { Duration::MAX } else { self.timeout }, async move {
            let response = match call {
                Call::Head => store.head().await.map(Response::Head),
                Call::Read { after, through } => store.read(after, through).await.map(Response::Read),
                Call::Claim(claim) => store.claim(claim).await.map(Response::Claim),
                Call::Append(batch) => store.append(batch).await.map(Response::Append),
                Call::Resign { term } => store.resign(term).await.map(|()| Response::Resign),
            };
            response.map(Outcome::Completed)
        });
    }

    pub(super) fn recover(&mut self, recovery: Recovery) {
        let store = self.store.clone();
        match recovery {
            Recovery::Reconnect => store.reconnect(),
            Recovery::Verify(evidence, reason) => {
                let doubt = "a database server lacks acknowledged commits, or marks the cluster as halted";
                self.warn(&doubt, "checking whether the server is stale, or data were lost");
                self.spawn(Lane::Read, Duration::ZERO, self.timeout, async move {
                    store.halt_if_behind(evidence, reason).await.map(Outcome::Verified)
                });
            }
        }
    }

    fn warn(&mut self, error: &dyn Display, message: &str) {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(%error, "{message}");
        }
    }

    fn spawn(
        &mut self,
        lane: Lane,
        pause: Duration,
        timeout: Duration,
        execute: impl Future<Output = Result<Outcome, StoreError>> + Send + 'static,
    ) {
        let late = move |_| Err(StoreError::new(Severity::Transient, DatastoreError::Timeout(timeout)));
        self.lanes[lane as usize].began = Some(Instant::now() + pause);
        let run = async move {
            // Even a sleep of no length would wait for the timer's next tick.
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            (lane, tokio::time::timeout(timeout, execute).await.unwrap_or_else(late))
        };
        self.running.push(run.boxed());
    }

    /// Waits for the next call to end. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Outcome, FatalError> {
        let Some((lane, result)) = self.running.next().await else { return std::future::pending().await };
        let state = LaneState { began: None, has_failed: result.is_err() };
        let LaneState { began, .. } = std::mem::replace(&mut self.lanes[lane as usize], state);
        match result {
            Ok(response) => {
                if let (Outcome::Completed(Response::Append(Some(_))), Some(began)) = (&response, began) {
                    self.unconfirmed_bytes = 0;
                    self.metrics.disk.wal_fsync.observe(began.elapsed().as_secs_f64());
                }
                Ok(response)
            }
            Err(error) if error.severity == Severity::Fatal => Err(DatastoreError::Store(error).into()),
            Err(error) => {
                self.warn(&error, "a call to the database failed, and will be retried");
                Ok(Outcome::Completed(Response::Failed(lane)))
            }
        }
    }

    /// Whether the last call of a lane has failed, or the current one has taken longer than `limit`.
    pub(super) fn is_failing(&self, limit: Duration) -> bool {
        self.lanes
            .iter()
            .any(|lane| lane.has_failed || lane.began.is_some_and(|began| began.elapsed() > limit))
    }

    /// Clears the lanes' failures. Called while there is a leader, when they no longer matter.
    pub(super) fn forget_failures(&mut self) {
        for lane in &mut self.lanes {
            lane.has_failed = false;
        }
    }
}

//! The traits that a store must implement.

use crate::{Error, ErrorKind};
use futures::{
    FutureExt,
    channel::oneshot,
    future::{self, BoxFuture},
    stream::BoxStream,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse},
};
use std::{
    mem,
    sync::mpsc,
    task::Poll,
    thread,
    time::{Duration, Instant},
};

/// A store of keys that can be compared, changed and watched. Cheap to clone.
///
/// [`KvExt`](crate::KvExt) adds `put`, `get` and the other common calls.
pub trait Kv: Clone + Send + Sync + 'static {
    /// The error of a call.
    type Error: std::error::Error + Send + Sync + 'static;

    /// Reads a range of keys.
    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, Self::Error>>;

    /// Runs a transaction atomically. Must not be retried automatically.
    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, Self::Error>>;

    /// The changes of a range, each once and in order, across reconnections. A response with a compacted
    /// revision, or an error, is the last item. Dropping the stream ends the watch.
    ///
    /// A watch without a start revision sees every write that this handle or a clone starts after this call.
    /// A response may have no events. A time limit for calls does not end a watch.
    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, Self::Error>>;

    /// Runs a detached task to completion, such as deleting the key of a dropped waiter.
    fn spawn(&self, work: BoxFuture<'static, ()>);

    /// Returns the current time on the clock of [`Kv::sleep`] and [`Renewal::valid_until`]. Code that takes
    /// its time from here also runs in a simulation, where time is virtual.
    ///
    /// The default is the system's monotonic clock. A store that wraps another must forward this method.
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// Returns a future that completes when `duration` has passed since this call.
    ///
    /// The default works on any runtime, at the cost of a thread for each sleep. Override it with your
    /// runtime's timer. A store that wraps another must forward this method.
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let (elapsed, wait) = oneshot::channel::<()>();
        let (cancel, canceled) = mpsc::channel::<()>();
        thread::spawn(move || {
            // Nothing is ever sent. Dropping the future drops `cancel`, which ends the thread early.
            _ = canceled.recv_timeout(duration);
            drop(elapsed);
        });
        wait.map(move |_| drop(cancel)).boxed()
    }

    /// Reads a waiter's key at its turn. A store with users can require the permission to write it, which a
    /// holder needs to release it.
    #[doc(hidden)]
    fn read_claim(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, Self::Error>> {
        self.range(request)
    }

    /// Runs the transaction that deletes the key of a failed or dropped call. That call has written the key,
    /// so a store with users can allow this to one who has lost the permission since.
    #[doc(hidden)]
    fn withdraw_claim(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, Self::Error>> {
        self.txn(request)
    }

    /// Classifies an error of this store. By default, every error is [`ErrorKind::OutcomeUnknown`]. A store
    /// that wraps another must forward this method.
    fn error_kind(&self, _error: &Self::Error) -> ErrorKind {
        ErrorKind::OutcomeUnknown
    }
}

/// Returns the pause after so many failures in a row. It doubles up to about two and a half seconds.
pub(crate) fn backoff(failures: u32) -> Duration {
    Duration::from_millis(5 << failures.min(9))
}

/// Lets the executor run other tasks and its timers, on any runtime. A store whose calls complete at once needs
/// this, or a loop of calls would keep even its own timeout from firing.
pub async fn yield_now() {
    let mut has_yielded = false;
    future::poll_fn(|context| {
        if mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A store that can grant, renew and revoke leases.
pub trait Leases: Kv {
    /// Grants a lease with this TTL in seconds.
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId, Self::Error>>;

    /// Renews a lease for as long as the stream is kept. One item for each confirmed renewal; the stream ends
    /// when the lease has ended or could not be renewed within its TTL.
    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal>;

    /// Revokes a lease, and deletes its attached keys.
    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), Self::Error>>;

    /// Returns the whole seconds until a lease expires, unless it is renewed. The call does not renew it.
    ///
    /// # Errors
    /// Any error of the store, which is of the kind [`ErrorKind::LeaseNotFound`] if the lease has ended. The
    /// default returns [`Error::Unsupported`], so a store that wraps another must forward this method.
    fn time_to_live(&self, _lease: LeaseId) -> BoxFuture<'static, Result<i64, Error<Self::Error>>> {
        future::err(Error::Unsupported("Leases::time_to_live")).boxed()
    }
}

/// A confirmed renewal of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// The lease is valid at least until this time, on the clock of [`Kv::now`]. Measure the TTL from before
    /// the renewal was *sent*, because the store starts counting later.
    pub valid_until: Instant,
}

//! A store in memory, for tests of code that locks, elects or transacts.

pub(crate) mod check;
mod history;

use crate::{Error, ErrorKind, Kv, Leases, Renewal, kv::yield_now};
use futures::{
    FutureExt, StreamExt, TryFutureExt,
    channel::mpsc,
    future::{BoxFuture, ready},
    stream::{self, BoxStream},
};
pub(crate) use history::History;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse},
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// How long a renewal is valid: longer than any test.
const VALID: Duration = Duration::from_secs(365 * 24 * 3600);
/// Calls complete at once, but one in so many yields first, so that a loop of calls lets other tasks run.
const CALLS_PER_YIELD: u64 = 4096;

/// Why [`MemoryKv`] refused a request. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MemoryError {
    /// The lease was never granted, or is revoked.
    #[error("requested lease not found")]
    LeaseNotFound,
    /// A put wants to keep the value or lease of a key that does not exist.
    #[error("key not found")]
    KeyNotFound,
    /// The revision has not happened yet.
    #[error("required revision is a future revision")]
    FutureRevision,
    /// An operation of a transaction has no request.
    #[error("an operation of the transaction is empty")]
    Empty,
    /// The revision has been compacted, which happens only in a simulation.
    #[error("required revision has been compacted")]
    Compacted,
    /// A request or a comparison has an empty key.
    #[error("key is not provided")]
    EmptyKey,
    /// A put has both a value and `ignore_value`.
    #[error("value is provided")]
    ValueProvided,
    /// A put has both a lease and `ignore_lease`.
    #[error("lease is provided")]
    LeaseProvided,
    /// A transaction puts a key twice, or puts and deletes it.
    #[error("duplicate key given in txn request")]
    DuplicateKey,
    /// A range has an unknown sort order or sort target.
    #[error("invalid sort option")]
    InvalidSortOption,
    /// A transaction is larger than 10 MB, or than the limit of a simulation.
    #[error("request is too large")]
    TooLarge,
    /// A transaction has more operations or comparisons than a simulation allows.
    #[error("too many operations in txn request")]
    TooManyOperations,
    /// A lease's TTL is not between one second and nine billion seconds.
    #[error("a lease's TTL must be from 1 to 9000000000 seconds")]
    InvalidTtl,
    /// A watch has a negative start revision, or a range that ends before it starts.
    #[error("a watch needs a range that is not empty, and a start revision that is not negative")]
    InvalidWatch,
}

impl MemoryError {
    pub(crate) fn kind(self) -> ErrorKind {
        match self {
            MemoryError::Compacted => ErrorKind::Compacted,
            MemoryError::LeaseNotFound => ErrorKind::LeaseNotFound,
            _ => ErrorKind::Refused,
        }
    }
}

/// A [`Kv`] with [`Leases`] in memory, for tests. Clones share the keys.
///
/// The store gives the same responses as `oxetcd-db`, and refuses the same requests. It keeps every
/// revision. Leases end only by [`Leases::revoke`], so a test decides when a session expires. For delays,
/// faults and virtual time, see the module `simulation`, which the feature of that name enables.
///
/// ```
/// use futures::executor::block_on;
/// use oxetcd_concurrency::{MemoryKv, Mutex, Session};
///
/// // With tokio: `MemoryKv::new(tokio::spawn)`.
/// let kv = MemoryKv::new(|work| std::thread::spawn(|| block_on(work)));
/// let session = block_on(Session::new(kv, 60))?;
/// block_on(Mutex::new(&session, "jobs").lock())?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct MemoryKv {
    state: Arc<Mutex<SharedStore>>,
    spawn: Arc<dyn Fn(BoxFuture<'static, ()>) + Send + Sync>,
}

impl std::fmt::Debug for MemoryKv {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemoryKv").finish_non_exhaustive()
    }
}

struct SharedStore {
    history: History,
    /// Streams to wake after a change.
    listeners: Vec<mpsc::Sender<()>>,
    call_count: u64,
}

impl MemoryKv {
    /// An empty store. `spawn` runs a future in the background; what it returns is dropped.
    pub fn new<T>(spawn: impl Fn(BoxFuture<'static, ()>) -> T + Send + Sync + 'static) -> Self {
        let state = SharedStore { history: History::new(), listeners: Vec::new(), call_count: 0 };
        MemoryKv { state: Arc::new(Mutex::new(state)), spawn: Arc::new(move |work| drop(spawn(work))) }
    }

    fn state(&self) -> MutexGuard<'_, SharedStore> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a future that serves a call with `serve`.
    fn call<T: 'static>(
        &self,
        serve: impl FnOnce(&mut SharedStore) -> T + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let this = self.clone();
        async move {
            let number = {
                let mut state = this.state();
                state.call_count += 1;
                state.call_count
            };
            if number.is_multiple_of(CALLS_PER_YIELD) {
                yield_now().await;
            }
            serve(&mut this.state())
        }
        .boxed()
    }

    /// Returns a future that applies `change`, and wakes all watches and renewals.
    fn change<T: 'static>(
        &self,
        change: impl FnOnce(&mut History) -> T + Send + 'static,
    ) -> BoxFuture<'static, T> {
        self.call(move |state| {
            // A full channel holds a wake-up already.
            state
                .listeners
                .retain_mut(|listener| listener.try_send(()).err().is_none_or(|error| error.is_full()));
            change(&mut state.history)
        })
    }

    /// Returns a stream that yields at once, and then after changes of the store.
    fn wake_ups(&self) -> BoxStream<'static, ()> {
        let (listener, changes) = mpsc::channel(0);
        self.state().listeners.push(listener);
        stream::iter([()]).chain(changes).boxed()
    }
}

impl Kv for MemoryKv {
    type Error = MemoryError;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, MemoryError>> {
        self.call(move |state| state.history.range(&request))
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, MemoryError>> {
        self.change(move |history| history.txn(&request))
    }

    fn watch(
        &self,
        mut request: WatchCreateRequest,
    ) -> BoxStream<'static, Result<WatchResponse, MemoryError>> {
        if let Err(error) = self.state().history.start_watch(&mut request) {
            return stream::iter([Err(error)]).boxed();
        }
        let this = self.clone();
        self.wake_ups()
            .filter_map(move |()| ready(this.state().history.advance(&mut request).map(Ok)))
            .boxed()
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        (self.spawn)(work);
    }

    fn error_kind(&self, error: &MemoryError) -> ErrorKind {
        error.kind()
    }
}

impl Leases for MemoryKv {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId, MemoryError>> {
        self.change(move |history| history.grant(ttl_s))
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        let this = self.clone();
        let mut renewal = Some(Renewal { valid_until: Instant::now() + VALID });
        let alive = self.wake_ups().take_while(move |()| ready(this.state().history.has_lease(lease)));
        alive.filter_map(move |()| ready(renewal.take())).boxed()
    }

    /// Returns the whole TTL, because the leases of this store do not age.
    fn time_to_live(&self, lease: LeaseId) -> BoxFuture<'static, Result<i64, Error<MemoryError>>> {
        self.call(move |state| state.history.granted_ttl_s(lease)).err_into().boxed()
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), MemoryError>> {
        self.change(move |history| history.revoke(lease))
    }
}

//! The database as the store of `oxetcd-concurrency`.

use crate::{
    Error, Result,
    running::Running,
    shared::Shared,
    tasks, watch,
    writer::{Write, check_txn},
};
use futures::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse},
};
use oxetcd_concurrency::{self as concurrency, ErrorKind, Kv, Leases, Renewal, internal::yield_now};
use std::{fmt, sync::Arc};

/// A [`Kv`] with [`Leases`] over a [`Db`](crate::Db), for sessions, locks, elections and STM. Cheap to clone.
///
/// Its futures work on any runtime. They wait for writes, locks and events without blocking; only a range
/// reads the engine on the polling thread. A write that was polled once may commit even if its future is
/// dropped, as by a timeout. Each session, sleep and spawned task has a thread. A spawned task may use tokio's
/// timers, sockets and tasks, which one further thread serves for the whole process.
///
/// Like a clone of the [`Db`](crate::Db), it keeps the database open until [`Db::close`](crate::Db::close).
///
/// ```
/// use oxetcd_db::concurrency::{Error, Mutex, Session};
///
/// # oxetcd_db::block_on(async {
/// let db = oxetcd_db::Db::open(oxetcd_db::Memory::new())?;
/// let (first, second) = (Session::new(db.kv(), 60).await?, Session::new(db.kv(), 60).await?);
/// let mut holder = Mutex::new(&first, "jobs");
/// holder.lock().await?;
/// assert!(matches!(Mutex::new(&second, "jobs").try_lock().await, Err(Error::Locked)));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct DbKv {
    running: Arc<Running>,
}

impl DbKv {
    pub(crate) fn new(running: &Arc<Running>) -> Self {
        DbKv { running: running.clone() }
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.running.shared
    }

    /// Returns a future that reads on the polling thread. It yields first, because a loop of reads would
    /// otherwise keep its own timeout and the other tasks of its thread from running.
    fn read<T: 'static>(&self, read: impl FnOnce(&Shared) -> T + Send + 'static) -> BoxFuture<'static, T> {
        let kv = self.clone();
        async move {
            yield_now().await;
            read(kv.shared())
        }
        .boxed()
    }

    fn write<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Write<'_>) -> Result<T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let kv = self.clone();
        async move { kv.shared().queue.submit(change).await }.boxed()
    }
}

impl fmt::Debug for DbKv {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DbKv").field("revision", &self.shared().revision()).finish_non_exhaustive()
    }
}

impl Kv for DbKv {
    type Error = Error;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse>> {
        self.read(move |shared| shared.committed.range(&request))
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse>> {
        match check_txn(&request) {
            Ok(()) => self.write(move |write| write.txn(&request)),
            Err(error) => self.read(|_| Err(error)),
        }
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse>> {
        watch::responses(self.shared(), &request).unwrap_or_else(|error| stream::iter([Err(error)]).boxed())
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        tasks::spawn(work);
    }

    fn error_kind(&self, error: &Error) -> ErrorKind {
        match error {
            Error::Compacted => ErrorKind::Compacted,
            Error::LeaseNotFound => ErrorKind::LeaseNotFound,
            Error::Closed | Error::Storage(_) => ErrorKind::Closed,
            _ => ErrorKind::Refused,
        }
    }
}

impl Leases for DbKv {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId>> {
        self.write(move |write| write.grant(ttl_s))
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        let Ok(first) = self.shared().deadlines.renew(lease) else { return stream::empty().boxed() };
        let later = self.shared().deadlines.keep_alive(lease);
        stream::iter([first]).chain(later).take_until(self.shared().committed.stopped()).boxed()
    }

    fn time_to_live(&self, lease: LeaseId) -> BoxFuture<'static, Result<i64, concurrency::Error<Error>>> {
        self.read(move |shared| Ok(shared.deadlines.time_to_live(lease)?))
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<()>> {
        self.write(move |write| write.revoke(lease))
    }
}

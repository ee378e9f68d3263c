//! The database as the store of `oxetcd-concurrency`.

use crate::{Error, Result, shared::Shared, wait::wait, watch};
use futures::{
    FutureExt, StreamExt,
    channel::mpsc,
    future::{BoxFuture, lazy},
    stream::{self, BoxStream},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse},
};
use oxetcd_concurrency::{Kv, Leases, Renewal};
use std::{sync::Arc, thread};

/// A [`Kv`] with [`Leases`] over a [`Db`](crate::Db), for sessions, locks, elections and STM. Cheap to clone.
///
/// Its futures work on any runtime. They wait for locks and events asynchronously, but block while the engine reads or
/// syncs. Each session has a thread. Once the database is dropped, calls fail with [`Error::Closed`].
///
/// ```
/// use oxetcd_db::concurrency::{Error, Mutex, Session};
///
/// # futures::executor::block_on(async {
/// let db = oxetcd_db::Db::open(oxetcd_db::Memory::new())?;
/// let (first, second) = (Session::new(db.kv(), 60).await?, Session::new(db.kv(), 60).await?);
/// let mut holder = Mutex::new(&first, "jobs");
/// holder.lock().await?;
/// assert!(matches!(Mutex::new(&second, "jobs").try_lock().await, Err(Error::Locked)));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct DbKv(pub(crate) Arc<Shared>);

impl DbKv {
    fn call<T>(&self, call: impl FnOnce(&Shared) -> T + Send + 'static) -> BoxFuture<'static, T> {
        let shared = self.0.clone();
        lazy(move |_| call(&shared)).boxed()
    }
}

impl Kv for DbKv {
    type Error = Error;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse>> {
        self.call(move |shared| shared.committed.range(&request))
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse>> {
        self.call(move |shared| shared.txn(&request))
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse>> {
        watch::responses(&self.0, &request).unwrap_or_else(|error| stream::iter([Err(error)]).boxed())
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        thread::spawn(move || wait(work, None));
    }
}

impl Leases for DbKv {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId>> {
        self.call(move |shared| shared.grant(ttl_s))
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        let Ok(first) = self.0.renew(lease) else { return stream::empty().boxed() };
        let (session, later) = mpsc::channel(0);
        self.0.sessions.lock().push((lease, session));
        self.0.wake_worker();
        stream::iter([first]).chain(later).take_until(self.0.committed.stopped()).boxed()
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<()>> {
        self.call(move |shared| shared.revoke(lease))
    }
}

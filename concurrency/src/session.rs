//! Sessions: leases that are kept alive, with notification of their end.

use crate::{
    Error, Kv, Leases, ops,
    ownership::Ownership,
    queue_key::{Done, QueueKey, Removal},
};
use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    channel::oneshot,
    future::{Either, select},
    stream::BoxStream,
};
use oxetcd_api::{LeaseId, etcdserverpb::ResponseHeader};
use std::{
    fmt,
    future::Future,
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

/// A lease that is renewed in the background; its locks and leaderships last as long as it does. Cheap to
/// clone. When the last clone is dropped, renewals stop and the lease expires after its TTL.
/// [`Session::close`] revokes it at once.
pub struct Session<K> {
    kv: K,
    lease: LeaseId,
    /// `None` in a detached session, whose lease is kept alive elsewhere.
    keep_alive: Option<Arc<KeepAlive>>,
    ownership: Arc<Ownership>,
}

/// The state shared by the renewal task and the handles.
struct KeepAlive {
    validity: Arc<Validity>,
    /// Dropping this sender stops the renewal task.
    stop: Mutex<Option<oneshot::Sender<()>>>,
    done: Done,
}

/// The time until which the lease is certainly valid, or `None` once it is no longer renewed.
struct Validity(Mutex<Option<Instant>>);

impl Validity {
    fn set(&self, until: Option<Instant>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = until;
    }

    fn covers(&self, now: Instant) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|until| now < until)
    }
}

impl<K: Kv> Session<K> {
    /// A session over a lease that is kept alive elsewhere. It is never [`done`](Session::done): only the
    /// store can say that the lease has ended. A call that fails or is dropped may leave its key in the queue, so
    /// repeat that call, or revoke the lease.
    pub fn detached(kv: K, lease: LeaseId) -> Self {
        Session { kv, lease, keep_alive: None, ownership: Arc::default() }
    }

    /// The store.
    pub fn kv(&self) -> &K {
        &self.kv
    }

    /// The lease.
    pub fn lease(&self) -> LeaseId {
        self.lease
    }

    /// Whether the lease is valid according to local state. `false` once a TTL has passed since the last
    /// confirmed renewal was sent, even if the process was paused. `true` may be outdated a moment later.
    /// Always `true` for a [`detached`](Session::detached) session.
    pub fn is_alive(&self) -> bool {
        self.keep_alive.as_ref().is_none_or(|keep_alive| keep_alive.validity.covers(self.kv.now()))
    }

    /// Resolves when the lease is no longer renewed: it has ended, could not be renewed in time, or was
    /// [orphaned](Session::orphan).
    pub fn done(&self) -> impl Future<Output = ()> + Send + 'static {
        let done = self.keep_alive.as_ref().map(|keep_alive| keep_alive.done.clone());
        async move {
            match done {
                Some(done) => drop(done.await),
                None => std::future::pending().await,
            }
        }
    }

    /// Stops the renewals and leaves the lease to its TTL, or to another owner.
    pub fn orphan(&self) -> LeaseId {
        if let Some(keep_alive) = &self.keep_alive {
            keep_alive.validity.set(None);
            keep_alive.stop.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
        self.lease
    }
}

impl<K: Kv> Session<K> {
    /// This session's key in a queue.
    pub(crate) fn queue_key(&self, queue: &Bytes) -> QueueKey<K> {
        self.key_handle(&ops::key_of(queue, self.lease))
    }

    /// The handle of an existing queue key.
    pub(crate) fn key_handle(&self, key: &Bytes) -> QueueKey<K> {
        QueueKey {
            kv: self.kv.clone(),
            key: key.clone(),
            lease: self.lease,
            ownership: self.ownership.clone(),
            done: self.keep_alive.as_ref().map(|keep_alive| keep_alive.done.clone()),
        }
    }

    /// Sets the value of the key created at `revision`.
    pub(crate) async fn set_value(
        &self,
        key: &Bytes,
        revision: i64,
        value: Bytes,
    ) -> Result<ResponseHeader, Error<K::Error>> {
        // The write runs in the caller's own future, so it is awaited for as long as it runs.
        let is_awaited = || true;
        self.key_handle(key).set_value(self.ownership.revision_of(key, revision), value, is_awaited).await
    }

    /// Releases the key created at `revision`, even if the future is dropped. If another call of this session
    /// has claimed the key, it is kept and there is no header.
    pub(crate) async fn release(
        &self,
        key: &Bytes,
        revision: i64,
    ) -> Result<Option<ResponseHeader>, Error<K::Error>> {
        if !self.ownership.release(key, revision) {
            return Ok(None);
        }
        let deleted =
            self.key_handle(key).spawn_delete(self.ownership.revision_of(key, revision), Removal::Release);
        Ok(deleted.await.map_err(|_| Error::Canceled)??)
    }
}

impl<K: Leases> Session<K> {
    /// A session with a new lease of `ttl_s` seconds: how long others wait when this process dies. If the
    /// future is dropped, the lease ends after its TTL.
    ///
    /// # Errors
    /// When the lease cannot be granted, or its first renewal fails.
    pub async fn new(kv: K, ttl_s: i64) -> Result<Self, Error<K::Error>> {
        let lease = kv.grant(ttl_s).await?;
        Self::with_lease(kv, lease).await
    }

    /// A session over a lease that exists, which it keeps alive from now on.
    ///
    /// # Errors
    /// [`Error::SessionExpired`] when the lease cannot be renewed.
    pub async fn with_lease(kv: K, lease: LeaseId) -> Result<Self, Error<K::Error>> {
        let mut renewals = kv.keep_alive(lease);
        let first = renewals.next().await.ok_or(Error::SessionExpired)?;
        let validity = Arc::new(Validity(Mutex::new(Some(first.valid_until))));
        let (stop, stopped) = oneshot::channel();
        let (ended, done) = oneshot::channel();
        kv.spawn(record_renewals(renewals, validity.clone(), stopped, ended).boxed());
        let keep_alive = KeepAlive { validity, stop: Mutex::new(Some(stop)), done: done.shared() };
        Ok(Session { kv, lease, keep_alive: Some(Arc::new(keep_alive)), ownership: Arc::default() })
    }

    /// Revokes the lease, which releases every lock and leadership of this session. If the future is dropped,
    /// the lease ends after its TTL at the latest.
    ///
    /// # Errors
    /// When the lease cannot be revoked; it then expires after its TTL.
    pub async fn close(self) -> Result<(), Error<K::Error>> {
        let lease = self.orphan();
        Ok(self.kv.revoke(lease).await?)
    }
}

/// Records renewals until their stream ends or the session no longer needs them.
async fn record_renewals(
    mut renewals: BoxStream<'static, crate::Renewal>,
    validity: Arc<Validity>,
    mut stopped: oneshot::Receiver<()>,
    ended: oneshot::Sender<()>,
) {
    while let Either::Left((Some(renewal), _)) = select(renewals.next(), &mut stopped).await {
        validity.set(Some(renewal.valid_until));
    }
    validity.set(None);
    drop(renewals);
    drop(ended);
}

// Not derived: `K` need not be printable.
impl<K> fmt::Debug for Session<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("lease", &self.lease).finish_non_exhaustive()
    }
}

impl<K: Clone> Clone for Session<K> {
    fn clone(&self) -> Self {
        Session {
            kv: self.kv.clone(),
            lease: self.lease,
            keep_alive: self.keep_alive.clone(),
            ownership: self.ownership.clone(),
        }
    }
}

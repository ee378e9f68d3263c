//! The common calls, with plain arguments and results.

use crate::{Client, Config, Error, Events, options::Limit};
use bytes::Bytes;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest,
        PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest,
    },
    mvccpb::KeyValue,
};
use std::{pin::pin, time::Duration};
use tokio::time::Instant;

/// A cluster's keys, leases and watches, with the method names of `oxetcd_db::Db`. Cheap to clone.
///
/// It implements [`Kv`](crate::concurrency::Kv), so code that is generic over that trait runs on it too.
///
/// For TLS, a user or time limits, configure a [`Client`] and convert it:
/// `Etcd::from(client.with_timeout(limit))`. Without a limit, a call waits while no member is reachable,
/// except [at first](Config::first_connection_timeout).
///
/// # Errors
/// Every call can fail with an [`Error`]; [`Error::kind`] tells etcd's errors apart. A write that has timed
/// out, lost its connection or been dropped may still be applied.
///
/// # Examples
/// ```no_run
/// use oxetcd_client::{Etcd, api::etcdserverpb::WatchCreateRequest};
///
/// # async fn example() -> Result<(), oxetcd_client::Error> {
/// let etcd = Etcd::connect(["127.0.0.1:2379"]).await?;
/// let mut changes = etcd.watch(WatchCreateRequest::prefix("jobs/")).await?;
/// etcd.put("jobs/1", "queued").await?;
/// assert_eq!(changes.recv().await?.value(), b"queued");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Etcd(Client);

impl From<Client> for Etcd {
    fn from(client: Client) -> Self {
        Etcd(client)
    }
}

impl Etcd {
    /// As [`Client::connect`] with the default [`Config`].
    pub async fn connect<E: Into<String>>(endpoints: impl IntoIterator<Item = E>) -> Result<Self, Error> {
        Client::connect(Config::new(endpoints)).await.map(Etcd)
    }

    /// The whole API, on the same connections.
    pub fn client(&self) -> &Client {
        &self.0
    }

    /// Sets a key, and returns the new revision.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64, Error> {
        self.put_with_lease(key, value, 0).await
    }

    /// Sets a key that is deleted when `lease` ends, and returns the new revision.
    ///
    /// # Errors
    /// [`ErrorKind::LeaseNotFound`](crate::ErrorKind::LeaseNotFound).
    pub async fn put_with_lease(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        lease: LeaseId,
    ) -> Result<i64, Error> {
        let response = self.0.put(PutRequest::new(copy(key), copy(value)).with_lease(lease)).await?;
        Ok(response.header.unwrap_or_default().revision)
    }

    /// Deletes a key, and returns whether it existed. [`Etcd::txn`] deletes ranges.
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool, Error> {
        Ok(self.0.delete_range(DeleteRangeRequest::key(copy(key))).await?.deleted > 0)
    }

    /// The value of a key, with its revisions, version and lease.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>, Error> {
        self.get_at(key, 0).await
    }

    /// Only the value of a key.
    pub async fn value(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        Ok(self.get(key).await?.map(|kv| kv.value))
    }

    /// A key as it was at `revision`; 0 is the current one.
    ///
    /// # Errors
    /// [`ErrorKind::Compacted`](crate::ErrorKind::Compacted), [`ErrorKind::FutureRevision`](crate::ErrorKind::FutureRevision).
    pub async fn get_at(&self, key: impl AsRef<[u8]>, revision: i64) -> Result<Option<KeyValue>, Error> {
        Ok(self.0.range(RangeRequest { revision, ..RangeRequest::key(copy(key)) }).await?.kvs.pop())
    }

    /// All keys that start with `prefix`, in order.
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<KeyValue>, Error> {
        Ok(self.0.range(RangeRequest::prefix(copy(prefix))).await?.kvs)
    }

    /// Reads a range, with any of etcd's options.
    pub async fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        self.0.range(request.clone()).await
    }

    /// Runs a transaction. A comparison that fails is no error: see `succeeded`.
    pub async fn txn(&self, request: &TxnRequest) -> Result<TxnResponse, Error> {
        self.0.txn(request.clone()).await
    }

    /// Starts a watch, and returns once a member has confirmed it, so that it sees every later change.
    ///
    /// A [timeout](Client::with_timeout) limits only that wait. A [deadline](Client::with_deadline) ends the
    /// watch too. With either, each watch has a stream of its own, which counts against a member's
    /// `--max-concurrent-streams`.
    ///
    /// # Errors
    /// When the watch is refused. A start revision that was compacted is the first item of the [`Events`]
    /// instead.
    pub async fn watch(&self, request: WatchCreateRequest) -> Result<Events, Error> {
        let is_from_now = request.start_revision == 0;
        // With progress notifications, a watch on quiet keys resumes at a recent revision, and not at a
        // compacted one.
        let request = WatchCreateRequest { progress_notify: true, ..request };
        let (watch, timeout) = match self.0.options.limit {
            Limit::Timeout(timeout) => {
                let connect_timeout = self.0.options.connect_timeout.unwrap_or(timeout);
                // On a stream of its own, so that the next attempt does not wait at the same frozen member.
                (
                    self.0.without_limit().with_connect_timeout(connect_timeout).watcher().watch(request),
                    timeout,
                )
            }
            Limit::None | Limit::Deadline(_) => (self.0.watch(request), Duration::MAX),
        };
        let created =
            self.0.within_deadline(Instant::now().checked_add(timeout), pin!(watch.created())).await?;
        Ok(Events::after(if is_from_now { created.revision } else { 0 }, watch))
    }

    /// Grants a lease that ends `ttl_s` seconds after its last renewal.
    pub async fn grant(&self, ttl_s: i64) -> Result<LeaseId, Error> {
        Ok(self.0.lease_grant(LeaseGrantRequest::new(ttl_s)).await?.id)
    }

    /// Renews a lease once. [`Client::keep_alive`] does so in the background.
    ///
    /// # Errors
    /// [`ErrorKind::LeaseNotFound`](crate::ErrorKind::LeaseNotFound).
    pub async fn renew(&self, lease: LeaseId) -> Result<(), Error> {
        self.0.keep_alive_once(lease).await.map(drop)
    }

    /// The seconds until a lease ends.
    ///
    /// # Errors
    /// [`ErrorKind::LeaseNotFound`](crate::ErrorKind::LeaseNotFound).
    pub async fn time_to_live(&self, lease: LeaseId) -> Result<i64, Error> {
        self.0.seconds_left(lease).await
    }

    /// All leases.
    pub async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        Ok(self.0.lease_leases(LeaseLeasesRequest {}).await?.leases.iter().map(|lease| lease.id).collect())
    }

    /// Ends a lease, and deletes its keys.
    ///
    /// # Errors
    /// [`ErrorKind::LeaseNotFound`](crate::ErrorKind::LeaseNotFound).
    pub async fn revoke(&self, lease: LeaseId) -> Result<(), Error> {
        self.0.lease_revoke(LeaseRevokeRequest { id: lease }).await.map(drop)
    }

    /// Discards the history before `revision`.
    ///
    /// # Errors
    /// [`ErrorKind::Compacted`](crate::ErrorKind::Compacted), [`ErrorKind::FutureRevision`](crate::ErrorKind::FutureRevision).
    pub async fn compact(&self, revision: i64) -> Result<(), Error> {
        self.0.compact(CompactionRequest { revision, physical: false }).await.map(drop)
    }
}

fn copy(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}

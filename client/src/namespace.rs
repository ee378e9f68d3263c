//! A view of the keys under one prefix.
//!
//! A [`Namespace`] prepends its prefix to every key in a request, and strips it from every key in a response.
//! No key or range can reach outside it. [`prefix`] does the translation, without I/O; calls and watches go
//! through the client.
//!
//! A namespace is also a store for [`concurrency`](crate::concurrency): locks of two namespaces are
//! independent.

use crate::{Client, Error, RangeStream, Watch, Watcher, coordination::updates, prefix};
use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture, stream::BoxStream};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        DeleteRangeRequest, DeleteRangeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest,
        PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse,
    },
};
use oxetcd_concurrency::{self as concurrency, ErrorKind, Kv, Leases, Renewal};
use prefix::Prefix;
use std::time::{Duration, Instant};

/// A client for the keys below a prefix. Cheap to clone. Made by [`Client::namespace`].
///
/// An empty key with a range end begins at the namespace's first key; an empty key alone is refused, as a
/// server does. Leases are cluster-wide, not namespaced.
#[derive(Clone, Debug)]
pub struct Namespace {
    client: Client,
    prefix: Prefix,
}

impl Client {
    /// The keys below `prefix`, as a store of their own.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), oxetcd_client::Error> {
    /// use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
    /// use oxetcd_client::{Client, Config};
    ///
    /// let client = Client::connect(Config::new(["127.0.0.1:2379"])).await?;
    /// let tenant = client.namespace("tenants/7/");
    /// tenant.put(PutRequest { key: "color".into(), value: "blue".into(), ..Default::default() }).await?;
    ///
    /// let inside = tenant.range(RangeRequest { key: "color".into(), ..Default::default() }).await?;
    /// assert_eq!(inside.kvs[0].key, "color");
    /// let outside = client.range(RangeRequest { key: "tenants/7/color".into(), ..Default::default() }).await?;
    /// assert_eq!(outside.kvs[0].value, "blue");
    /// # Ok(())
    /// # }
    /// ```
    pub fn namespace(&self, prefix: impl AsRef<[u8]>) -> Namespace {
        Namespace { client: self.clone(), prefix: Prefix::new(Bytes::copy_from_slice(prefix.as_ref())) }
    }
}

/// All keys.
impl From<Client> for Namespace {
    fn from(client: Client) -> Self {
        Namespace { client, prefix: Prefix::default() }
    }
}

impl Namespace {
    /// The same keys, through another client.
    pub(crate) fn with_client(&self, client: Client) -> Namespace {
        Namespace { client, prefix: self.prefix.clone() }
    }

    /// The client of the whole store.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// A nested namespace.
    pub fn namespace(&self, prefix: impl AsRef<[u8]>) -> Namespace {
        let prefix = self.prefix.key(prefix.as_ref());
        Namespace { client: self.client.clone(), prefix: Prefix::new(prefix) }
    }

    /// As [`Client::range`].
    ///
    /// # Errors
    /// `etcdserver: key is not provided` for an empty key; any error of the call.
    pub async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let mut response = self.client.range(self.prefix.range_request(request)?).await?;
        self.prefix.range_response(&mut response);
        Ok(response)
    }

    /// As [`Client::range_stream`].
    ///
    /// # Errors
    /// As [`range`](Namespace::range).
    pub async fn range_stream(&self, request: RangeRequest) -> Result<RangeStream, Error> {
        let stream = self.client.range_stream(self.prefix.range_request(request)?).await?;
        Ok(stream.with_prefix(self.prefix.clone()))
    }

    /// As [`Client::put`].
    ///
    /// # Errors
    /// As [`range`](Namespace::range).
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse, Error> {
        let mut response = self.client.put(self.prefix.put_request(request)?).await?;
        self.prefix.put_response(&mut response);
        Ok(response)
    }

    /// As [`Client::delete_range`].
    ///
    /// # Errors
    /// As [`range`](Namespace::range).
    pub async fn delete_range(&self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Error> {
        let mut response = self.client.delete_range(self.prefix.delete_request(request)?).await?;
        self.prefix.delete_response(&mut response);
        Ok(response)
    }

    /// As [`Client::txn`].
    ///
    /// # Errors
    /// As [`range`](Namespace::range).
    pub async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        let mut response = self.client.txn(self.prefix.txn_request(request)?).await?;
        self.prefix.txn_response(&mut response);
        Ok(response)
    }

    /// As [`Client::watcher`]: its watches see the keys of the namespace only.
    pub fn watcher(&self) -> Watcher {
        self.client.watcher().with_prefix(self.prefix.clone())
    }

    /// As [`Client::watch`].
    pub fn watch(&self, request: WatchCreateRequest) -> Watch {
        self.client.shared_watcher().with_prefix(self.prefix.clone()).watch(request)
    }

    /// As [`Client::lease_time_to_live`]; only attached keys inside the namespace are returned.
    ///
    /// # Errors
    /// Any error of the call.
    pub async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Error> {
        let mut response = self.client.lease_time_to_live(request).await?;
        self.prefix.keys(&mut response.keys);
        Ok(response)
    }
}

// Locks, elections and transactions inside a namespace.

impl Kv for Namespace {
    type Error = Error;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, Error>> {
        let namespace = self.clone();
        async move { Namespace::range(&namespace, request).await }.boxed()
    }

    fn error_kind(&self, error: &Error) -> ErrorKind {
        self.client.error_kind(error)
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        let namespace = self.clone();
        async move { Namespace::txn(&namespace, request).await }.boxed()
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, Error>> {
        updates(Namespace::watch(&self.with_client(self.client.without_timeout()), request))
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.client.spawn(work);
    }

    fn now(&self) -> Instant {
        self.client.now()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.client.sleep(duration)
    }
}

impl Leases for Namespace {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId, Error>> {
        self.client.grant(ttl_s)
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        Leases::keep_alive(&self.client, lease)
    }

    fn time_to_live(&self, lease: LeaseId) -> BoxFuture<'static, Result<i64, concurrency::Error<Error>>> {
        self.client.time_to_live(lease)
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), Error>> {
        self.client.revoke(lease)
    }
}

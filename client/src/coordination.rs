//! The client as the store of locks, elections and transactions: see [`oxetcd_concurrency`].
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use oxetcd_client::{Client, Config, concurrency::{Mutex, Session}};
//!
//! let client = Client::connect(Config::new(["127.0.0.1:2379"])).await?;
//! let session = Session::new(client, 10).await?;
//! let mut mutex = Mutex::new(&session, "my-lock");
//! mutex.lock().await?;
//! println!("held, with fence {:?}", mutex.revision());
//! mutex.unlock().await?;
//! session.close().await?;
//! # Ok(())
//! # }
//! ```

use crate::{Client, Code, Error, Etcd, Watch, options::Limit};
use futures::{
    FutureExt as _, StreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        LeaseGrantRequest, LeaseRevokeRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
        WatchCreateRequest, WatchResponse,
    },
};
use oxetcd_concurrency::{self as concurrency, ErrorKind, Kv, Leases, Renewal};
use std::time::{Duration, Instant};

/// Adapts a watch to the stream type of [`Kv::watch`].
pub(crate) fn updates(watch: Watch) -> BoxStream<'static, Result<WatchResponse, Error>> {
    stream::unfold(watch, |mut watch| async move {
        let update = watch.next().await?;
        let item = match update.error {
            // The caller handles `compact_revision` itself, by reading again.
            Some(error) if update.response.compact_revision == 0 => Err(error),
            _ => Ok(update.response),
        };
        Some((item, watch))
    })
    .boxed()
}

impl Kv for Client {
    type Error = Error;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, Error>> {
        let client = self.clone();
        async move { Client::range(&client, request).await }.boxed()
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        let client = self.clone();
        async move { Client::txn(&client, request).await }.boxed()
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, Error>> {
        updates(Client::watch(&self.without_timeout(), request))
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.inner.runtime.spawn(work);
    }

    fn now(&self) -> Instant {
        // Renewals are timed on tokio's clock, which a test can pause.
        self.inner.runtime.now().into_std()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let client = self.clone();
        let mut sleep = Box::pin(self.inner.runtime.sleep(duration).map(Ok));
        // A timer of a runtime that has shut down would panic. The next call reports the shutdown.
        async move { _ = client.inner.runtime.within(sleep.as_mut()).await }.boxed()
    }

    fn error_kind(&self, error: &Error) -> ErrorKind {
        use crate::ErrorKind as Known;
        match (error, error.kind()) {
            (_, Some(Known::Compacted)) => ErrorKind::Compacted,
            (_, Some(Known::LeaseNotFound)) => ErrorKind::LeaseNotFound,
            (Error::Canceled, _) => ErrorKind::Closed,
            (Error::DeadlineExceeded, _) if matches!(self.options.limit, Limit::Deadline(_)) => {
                ErrorKind::Closed
            }
            _ if error.is_transient() => ErrorKind::OutcomeUnknown,
            // An official member applies the write that exhausts its quota, and then reports this error.
            (_, Some(Known::NoSpace)) => ErrorKind::OutcomeUnknown,
            // The user is over a rate, so the call may succeed after a pause.
            (Error::Rpc { code: Code::ResourceExhausted, message }, _)
                if message.ends_with(" per second") =>
            {
                ErrorKind::OutcomeUnknown
            }
            (Error::Etcd { .. } | Error::WatchCanceled(_), _) => ErrorKind::Refused,
            _ if matches!(error.code(), Code::Unknown | Code::Internal | Code::Aborted) => {
                ErrorKind::OutcomeUnknown
            }
            _ => ErrorKind::Refused,
        }
    }
}

impl Leases for Client {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId, Error>> {
        let client = self.clone();
        async move { Ok(client.lease_grant(LeaseGrantRequest { ttl: ttl_s, id: 0 }).await?.id) }.boxed()
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        // The lease outlives a time without a leader, so its session must too. Otherwise its keys would
        // block their queues for a whole TTL.
        let mut client = self.clone();
        client.options.require_leader = false;
        let keep_alive = Client::keep_alive(&client, lease);
        stream::unfold(keep_alive, |mut keep_alive| async move {
            let confirmed = keep_alive.next_confirmed().await?;
            Some((Renewal { valid_until: confirmed.valid_until.into_std() }, keep_alive))
        })
        .boxed()
    }

    fn time_to_live(&self, lease: LeaseId) -> BoxFuture<'static, Result<i64, concurrency::Error<Error>>> {
        let client = self.clone();
        async move { Ok(client.seconds_left(lease).await?) }.boxed()
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), Error>> {
        let client = self.clone();
        async move { client.lease_revoke(LeaseRevokeRequest { id: lease }).await.map(drop) }.boxed()
    }
}

impl Kv for Etcd {
    type Error = Error;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, Error>> {
        Kv::range(self.client(), request)
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        Kv::txn(self.client(), request)
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, Error>> {
        Kv::watch(self.client(), request)
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        self.client().spawn(work);
    }

    fn now(&self) -> Instant {
        self.client().now()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.client().sleep(duration)
    }

    fn error_kind(&self, error: &Error) -> ErrorKind {
        self.client().error_kind(error)
    }
}

impl Leases for Etcd {
    fn grant(&self, ttl_s: i64) -> BoxFuture<'static, Result<LeaseId, Error>> {
        self.client().grant(ttl_s)
    }

    fn keep_alive(&self, lease: LeaseId) -> BoxStream<'static, Renewal> {
        Leases::keep_alive(self.client(), lease)
    }

    fn time_to_live(&self, lease: LeaseId) -> BoxFuture<'static, Result<i64, concurrency::Error<Error>>> {
        self.client().time_to_live(lease)
    }

    fn revoke(&self, lease: LeaseId) -> BoxFuture<'static, Result<(), Error>> {
        self.client().revoke(lease)
    }
}

//! The member as the store of locks and elections.
//!
//! [`oxetcd_concurrency`] runs over any store. Here each of its requests calls a handle of this member with
//! the context of the outer call, so locks are authorized like the keys that they consist of. A call may wait
//! for longer than its token lives, so only its first request presents the token: see `docs/design/locks.md`.

use futures::{
    FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _,
    future::{self, BoxFuture},
    stream::{self, BoxStream},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        DeleteRangeRequest, DeleteRangeResponse, LeaseGrantRequest, RangeRequest, RangeResponse, TxnRequest,
        TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
    },
};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_concurrency::{ErrorKind, Kv, Session};
use oxetcd_node::{Context, Error, Node};
use std::{
    convert::Infallible,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The TTL of the lease that is granted for a caller without one, in seconds.
const TTL_S: i64 = 60;
/// How often a request is repeated because users or roles have changed while it was under way.
const REPETITIONS: usize = 100;

/// Why a request of a lock or an election failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocalError {
    #[error(transparent)]
    Member(#[from] Error),
    /// The member cancelled a watcher, for example because its user lost a permission.
    #[error("{reason}")]
    WatchCanceled { reason: String },
}

/// The member, on behalf of one caller.
#[derive(Clone)]
pub(crate) struct LocalKv {
    node: Node,
    closing: CancellationToken,
    context: Context,
    /// Replaces `context` once a request has succeeded with it.
    identified: Arc<OnceLock<Context>>,
}

impl LocalKv {
    pub(super) fn new(node: Node, closing: CancellationToken, context: Context) -> Self {
        // These calls consist of several writes, so one that is withdrawn does not make the call repeatable.
        let context = context.with_retries(false);
        LocalKv { node, closing, context, identified: Arc::default() }
    }

    fn context(&self) -> &Context {
        self.identified.get().unwrap_or(&self.context)
    }

    /// Runs one linearizable request on keys. Its success proves that the token was valid in the cluster,
    /// which this member's state alone does not: it may lack a password change.
    async fn step<T, F: Future<Output = Result<T, Error>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T, LocalError> {
        let identify = || self.node.users().identify(self.context());
        for _ in 0..REPETITIONS {
            let caller = identify().await?;
            let login = caller.as_ref().map(|caller| self.node.users().login(self.context(), caller));
            match request().await {
                Ok(response) => {
                    if let Some(login) = login {
                        self.identified.get_or_init(|| self.context.clone().identified_as(login));
                    }
                    return Ok(response);
                }
                // Such a request had no effect.
                Err(Error::Auth(AuthError::OldRevision)) => {}
                Err(error) => return Err(error.into()),
            }
            // A JWT carries its revision, and would be refused again.
            if identify().await? == caller {
                break;
            }
        }
        Err(Error::from(AuthError::OldRevision).into())
    }

    /// A session over the caller's lease, or over a new one if it has none. The server does not keep it
    /// alive: that is up to the caller, who learns the lease's id from the key.
    pub(super) async fn session(self, mut lease: LeaseId) -> Result<Session<Self>, Status> {
        if lease == 0 {
            let granted = self.node.leases().grant(&self.context, LeaseGrantRequest { ttl: TTL_S, id: 0 });
            lease = granted.await.map_err(failure)?.id;
        }
        Ok(Session::detached(self, lease))
    }

    /// Deletes one key.
    pub(super) async fn delete(&self, key: bytes::Bytes) -> Result<DeleteRangeResponse, Status> {
        let deleted =
            self.node.keys().delete_range(&self.context, DeleteRangeRequest { key, ..Default::default() });
        deleted.await.map_err(failure)
    }
}

impl Kv for LocalKv {
    type Error = LocalError;

    fn range(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, LocalError>> {
        let kv = self.clone();
        async move { kv.step(|| kv.node.keys().range(kv.context(), &request)).await }.boxed()
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, LocalError>> {
        let kv = self.clone();
        async move { kv.step(|| kv.node.keys().txn(kv.context(), request.clone())).await }.boxed()
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, LocalError>> {
        let node = self.node.clone();
        let closing = self.closing.clone();
        let context = self.context().clone();
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) };
        let requests = stream::iter([Ok::<_, Infallible>(create)]);
        let opened =
            async move { Ok(node.watches().open(context, requests, closing, Default::default())?.decoded()) };
        let responses = opened.try_flatten_stream().err_into();
        responses.try_filter_map(|response| future::ready(change(response))).boxed()
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        tokio::spawn(work);
    }

    fn read_claim(&self, request: RangeRequest) -> BoxFuture<'static, Result<RangeResponse, LocalError>> {
        let kv = self.clone();
        async move {
            let found = kv.range(request.clone()).await?;
            let users = kv.node.users();
            // The highest revision, so that a concurrent change cannot make the check fail as outdated.
            let caller = users.identify(kv.context()).await?.map(|caller| Caller::new(caller.name, u64::MAX));
            match caller.is_none_or(|caller| users.may_write(&caller, &request.key)) {
                true => Ok(found),
                false => Err(Error::from(AuthError::PermissionDenied).into()),
            }
        }
        .boxed()
    }

    /// Runs as root, or the key of a user who has lost the permission would block the queue.
    fn withdraw_claim(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, LocalError>> {
        LocalKv::new(self.node.clone(), self.closing.clone(), Context::trusted()).txn(request)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.closing.clone().run_until_cancelled_owned(tokio::time::sleep(duration)).map(drop).boxed()
    }

    fn error_kind(&self, error: &LocalError) -> ErrorKind {
        use oxetcd_node::ErrorKind::{Unavailable, Unknown};
        match error {
            LocalError::Member(Error::Stopped) => ErrorKind::Closed,
            // During a shutdown, a cleanup gets only a few more attempts, instead of waiting for a leader.
            _ if self.closing.is_cancelled() => ErrorKind::Refused,
            LocalError::Member(Error::Compacted) => ErrorKind::Compacted,
            LocalError::Member(Error::LeaseNotFound) => ErrorKind::LeaseNotFound,
            LocalError::Member(error) if matches!(error.kind(), Unavailable | Unknown) => {
                ErrorKind::OutcomeUnknown
            }
            _ => ErrorKind::Refused,
        }
    }
}

/// Drops the response that only confirms a watcher's creation, and turns a cancellation into an error.
fn change(response: WatchResponse) -> Result<Option<WatchResponse>, LocalError> {
    match response.canceled {
        true if response.compact_revision == 0 => {
            Err(LocalError::WatchCanceled { reason: response.cancel_reason })
        }
        false if response.created => Ok(None),
        _ => Ok(Some(response)),
    }
}

/// Converts an error to a status with the code `Unknown`. etcd runs these services over its own client
/// library, so their errors reach the caller with a text but no specific code.
pub(super) fn failure(error: impl std::fmt::Display) -> Status {
    Status::unknown(error.to_string())
}

//! The member as the store of locks and elections.
//!
//! [`oxetcd_concurrency`] runs over any store. Here each of its requests calls a handle of this member with the context of
//! the outer call, so locks are authorized like the keys that they consist of.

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
use oxetcd_concurrency::{Kv, Session};
use oxetcd_node::{Context, Node};
use std::convert::Infallible;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The TTL of the lease that is granted for a caller without one, in seconds.
const TTL_S: i64 = 60;

/// Why a request of a lock or an election failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocalError {
    #[error(transparent)]
    Member(#[from] oxetcd_node::Error),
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
}

impl LocalKv {
    pub(super) fn new(node: Node, closing: CancellationToken, context: Context) -> Self {
        LocalKv { node, closing, context }
    }

    /// A session over the caller's lease, or over a new one if it has none. The server does not keep it alive: that
    /// is up to the caller, who learns the lease's id from the key.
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
        let (node, context) = (self.node.clone(), self.context.clone());
        async move { Ok(node.keys().range(&context, &request).await?) }.boxed()
    }

    fn txn(&self, request: TxnRequest) -> BoxFuture<'static, Result<TxnResponse, LocalError>> {
        let (node, context) = (self.node.clone(), self.context.clone());
        async move { Ok(node.keys().txn(&context, request).await?) }.boxed()
    }

    fn watch(&self, request: WatchCreateRequest) -> BoxStream<'static, Result<WatchResponse, LocalError>> {
        let LocalKv { node, closing, context } = self.clone();
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) };
        let requests = stream::iter([Ok::<_, Infallible>(create)]);
        let opened = async move { Ok(node.watches().open(context, requests, closing)?.decoded()) };
        let responses = opened.try_flatten_stream().err_into();
        responses.try_filter_map(|response| future::ready(change(response))).boxed()
    }

    fn spawn(&self, work: BoxFuture<'static, ()>) {
        tokio::spawn(work);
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

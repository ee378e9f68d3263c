//! The KV service: forwards requests, and caches responses for serializable reads.
//!
//! Responses are returned in wire format. They are decoded only for a namespace, leasing or ordering.

use super::{
    cache::{Cache, CacheKey},
    metrics::Metrics,
    upstream::{Upstream, status, token},
};
use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, TryStreamExt as _};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RangeStreamResponse, RequestOp,
    TxnRequest, request_op,
};
use oxetcd_client::{Error, leasing::Leasing};
use oxetcd_transport::server::streaming::{self, Outgoing};
use prost::Message;
use std::{
    sync::Arc,
    task::{Context, Poll},
    time::Instant,
};
use tonic::{Status, body::Body, metadata::MetadataMap};

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
pub(crate) const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";

/// The KV service.
pub(crate) struct KvProxy {
    pub(crate) upstream: Upstream,
    pub(crate) leasing: Option<Leasing>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) metrics: Arc<Metrics>,
}

/// Sends `$request` upstream, by `$method` of the layer that has to see its response, or else to `$path`.
macro_rules! send {
    ($proxy:ident, $metadata:ident, $method:ident, $path:ident, $request:expr) => {
        match (&$proxy.leasing, $proxy.upstream.client_for(&$metadata)) {
            (Some(leasing), client) => encoded(Box::pin(leasing.with_client(client).$method($request)).await),
            (None, client) if $proxy.upstream.is_transparent() => {
                client.call_encoded($path, $request, $path == RANGE).await
            }
            (None, _) => encoded(Box::pin($proxy.upstream.keys_for(&$metadata).$method($request)).await),
        }
        .map_err(|error| status(&error))
    };
}

/// Rejects an empty key. The member cannot, because a namespace's prefix would make the key valid.
fn require_key(key: &Bytes) -> Result<(), Status> {
    if key.is_empty() { Err(Status::invalid_argument("etcdserver: key is not provided")) } else { Ok(()) }
}

fn encoded(response: Result<impl Message, Error>) -> Result<Bytes, Error> {
    Ok(response?.encode_to_vec().into())
}

/// The keys that a transaction may write, in all its branches.
fn written(txn: &TxnRequest, keys: &mut Vec<(Bytes, Bytes)>) {
    for RequestOp { request } in txn.success.iter().chain(&txn.failure) {
        match request {
            Some(request_op::Request::RequestPut(put)) => keys.push((put.key.clone(), Bytes::new())),
            Some(request_op::Request::RequestDeleteRange(delete)) => {
                keys.push((delete.key.clone(), delete.range_end.clone()));
            }
            Some(request_op::Request::RequestTxn(txn)) => written(txn, keys),
            Some(request_op::Request::RequestRange(_)) | None => {}
        }
    }
}

impl KvProxy {
    /// Invalidates the cache for the written ranges. Called both before and after a write.
    fn invalidate(&self, written: &[(Bytes, Bytes)]) {
        for (key, end) in written {
            self.cache.invalidate(key, end);
        }
        self.metrics.cache_keys.set(self.cache.len() as i64);
    }

    pub(crate) async fn range(&self, metadata: MetadataMap, range: RangeRequest) -> Result<Bytes, Status> {
        require_key(&range.key)?;
        let cache_key = CacheKey::new(token(&metadata).map(|token| token.as_bytes()), &range);
        if range.serializable {
            if let Some(response) = self.cache.get(&cache_key, Instant::now()) {
                self.metrics.cache_hits.inc();
                return Ok(response);
            }
            self.metrics.cache_misses.inc();
        }
        let generation = self.cache.generation();
        let response = send!(self, metadata, range, RANGE, range.clone())?;
        self.cache.add(cache_key, &range, &response, generation, Instant::now());
        self.metrics.cache_keys.set(self.cache.len() as i64);
        Ok(response)
    }

    pub(crate) async fn put(&self, metadata: MetadataMap, put: PutRequest) -> Result<Bytes, Status> {
        let written = [(put.key.clone(), Bytes::new())];
        self.invalidate(&written);
        let response = send!(self, metadata, put, PUT, put);
        self.invalidate(&written);
        response
    }

    pub(crate) async fn delete_range(
        &self,
        metadata: MetadataMap,
        delete: DeleteRangeRequest,
    ) -> Result<Bytes, Status> {
        require_key(&delete.key)?;
        let written = [(delete.key.clone(), delete.range_end.clone())];
        self.invalidate(&written);
        let response = send!(self, metadata, delete_range, DELETE_RANGE, delete);
        self.invalidate(&written);
        response
    }

    pub(crate) async fn txn(&self, metadata: MetadataMap, txn: TxnRequest) -> Result<Bytes, Status> {
        if txn.success.is_empty() && txn.failure.is_empty() {
            // Goes through the client library, which makes a transaction of only comparisons linearizable. An
            // official member would not.
            let response = Box::pin(self.upstream.keys_for(&metadata).txn(txn)).await;
            return encoded(response).map_err(|error| status(&error));
        }
        let mut keys = Vec::new();
        written(&txn, &mut keys);
        self.invalidate(&keys);
        let response = send!(self, metadata, txn, TXN, txn);
        self.invalidate(&keys);
        response
    }

    pub(crate) async fn compact(
        &self,
        metadata: MetadataMap,
        compaction: CompactionRequest,
    ) -> Result<Bytes, Status> {
        let response = encoded(self.upstream.client_for(&metadata).compact(compaction).await);
        response.inspect(|_| self.cache.compact(compaction.revision)).map_err(|error| status(&error))
    }

    pub(crate) async fn range_stream(
        &self,
        metadata: MetadataMap,
        range: RangeRequest,
    ) -> Result<http::Response<Body>, Status> {
        let chunks =
            self.upstream.keys_for(&metadata).range_stream(range).await.map_err(|error| status(&error))?;
        let chunks = chunks.map_ok(|chunk| Chunk(Some(RangeStreamResponse { range_response: Some(chunk) })));
        Ok(streaming::respond(chunks.map_err(|error| status(&error)).boxed()))
    }
}

/// `None` once it is written.
struct Chunk(Option<RangeStreamResponse>);

impl Outgoing for Chunk {
    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, Message::encoded_len)
    }

    fn write_next(&mut self, _: &mut BytesMut) -> Option<Bytes> {
        self.0.take().map(|chunk| chunk.encode_to_vec().into())
    }

    fn is_done(&self) -> bool {
        self.0.is_none()
    }

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }
}

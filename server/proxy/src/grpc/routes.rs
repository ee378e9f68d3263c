//! Routes each request to its handler.

use super::{
    Options,
    cache::{self, Cache},
    kv::{self, KvProxy},
    members::Members,
    metrics::Metrics,
    pages, tenant, tenant_limits,
    upstream::{Upstream, status},
    watch::WatchProxy,
};
use bytes::{BufMut, Bytes};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use oxetcd_api::{etcdserverpb::MemberListRequest, internal::decoded_size};
use oxetcd_client::leasing::Leasing;
use oxetcd_sharing::report::LIMITS_PATH;
use oxetcd_transport::server::{
    Account, Drained, Handler, Policy, Remote, ResponseFuture, boxed, inflated, is_compressed, is_grpc,
    redirect_to_clean_path,
    unary::{self, Reply},
};
use prost::Message;
use std::{sync::Arc, time::Instant};
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::{Status, body::Body, metadata::MetadataMap};

/// The allowance for a request's encoding overhead.
const ENVELOPE_BYTES: usize = 512 << 10;
/// A response up to this size is copied behind its prefix, which saves a frame.
const COPIED_BYTES: usize = 16 << 10;
/// Calls that may revoke a client's permission to read its cached responses.
const RESTRICTING: [&str; 7] = [
    "/etcdserverpb.Auth/AuthEnable",
    "/etcdserverpb.Auth/UserDelete",
    "/etcdserverpb.Auth/UserChangePassword",
    "/etcdserverpb.Auth/UserRevokeRole",
    "/etcdserverpb.Auth/RoleDelete",
    "/etcdserverpb.Auth/RoleGrantPermission",
    "/etcdserverpb.Auth/RoleRevokePermission",
];

/// The handler of one listener.
pub(crate) struct Port {
    pub(crate) routes: Arc<Routes>,
    /// `false` for the metrics listener, which serves only plain HTTP.
    pub(crate) serves_grpc: bool,
}

impl Handler for Port {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, _: Remote, _: Option<Account>) -> ResponseFuture {
        let routes = self.routes.clone();
        if self.serves_grpc && is_grpc(&request) {
            boxed(async move { routes.handle(request).await })
        } else if self.serves_grpc && request.uri().path() == LIMITS_PATH {
            // Not on the metrics listener, whose clients must not act with the proxy's certificate.
            Drained::serve(request, |request| {
                let (head, _) = request.into_parts();
                boxed(async move { tenant_limits::page(&routes.upstream, &head.headers).await })
            })
        } else {
            Drained::serve(request, |request| boxed(async move { routes.page(request).await }))
        }
    }

    /// Every call gets a task of its own, because a write may search many cache entries.
    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted("client")
    }
}

/// The memory of all decoded transactions, apart from the small ones. Further ones wait, still encoded.
const TXN_MEMORY_BYTES: usize = 64 << 20;
const SMALL_TXN_BYTES: usize = 64 << 10;

/// The services of the proxy.
pub(crate) struct Routes {
    upstream: Upstream,
    metrics: Arc<Metrics>,
    members: Members,
    cache: Arc<Cache>,
    kv: KvProxy,
    watch: WatchProxy,
    limit_bytes: usize,
    txn_memory: Semaphore,
    log_calls: bool,
}

impl Routes {
    pub(crate) fn new(
        upstream: Upstream,
        leasing: Option<Leasing>,
        metrics: Arc<Metrics>,
        options: &Options,
    ) -> Self {
        let limit_bytes = options.max_send_bytes.saturating_add(ENVELOPE_BYTES);
        let cache = Arc::new(Cache::default());
        let kv =
            KvProxy { upstream: upstream.clone(), leasing, cache: cache.clone(), metrics: metrics.clone() };
        let watch = WatchProxy::new(upstream.clone(), metrics.clone());
        let prefix = options.register.as_ref().map(|(prefix, _)| prefix.clone());
        Routes {
            members: Members { advertise: options.advertise.clone(), prefix },
            kv,
            watch,
            cache,
            limit_bytes,
            txn_memory: Semaphore::new(TXN_MEMORY_BYTES),
            log_calls: options.log_calls,
            upstream,
            metrics,
        }
    }

    /// Frees expired cache entries, which an idle proxy would otherwise keep. It never returns.
    pub(crate) async fn expire_cache(&self) {
        loop {
            tokio::time::sleep(cache::MAX_AGE).await;
            self.cache.expire(Instant::now());
            self.metrics.cache_keys.set(self.cache.len() as i64);
        }
    }

    /// Handles a gRPC call.
    async fn handle(&self, request: Request<Incoming>) -> Response<Body> {
        let request = request.map(Body::new);
        let Some(meter) = &self.metrics.meter else { return self.call(request).await };
        let (request, on_answer) = meter.begin(request);
        on_answer(self.call(request).await)
    }

    async fn call(&self, request: Request<Body>) -> Response<Body> {
        let request =
            if is_compressed(request.headers()) { inflated(request, self.limit_bytes) } else { request };
        let path = request.uri().path().to_owned();
        if self.log_calls {
            tracing::info!(method = path, "received gRPC call");
        }
        match path.as_str() {
            "/etcdserverpb.Watch/Watch" => {
                self.watch.open(request, self.limit_bytes).unwrap_or_else(Status::into_http)
            }
            kv::RANGE => self.unary(request, |metadata, range| self.kv.range(metadata, range)).await,
            kv::PUT => self.unary(request, |metadata, put| self.kv.put(metadata, put)).await,
            kv::DELETE_RANGE => {
                self.unary(request, |metadata, delete| self.kv.delete_range(metadata, delete)).await
            }
            kv::TXN => self.unary(request, |metadata, txn| self.kv.txn(metadata, txn)).await,
            "/etcdserverpb.KV/Compact" if !self.upstream.has_namespace() => {
                self.unary(request, |metadata, compaction| self.kv.compact(metadata, compaction)).await
            }
            "/etcdserverpb.KV/RangeStream" => {
                self.range_stream(request).await.unwrap_or_else(Status::into_http)
            }
            "/etcdserverpb.Cluster/MemberList" => {
                self.unary(request, |metadata, list| self.list_members(metadata, list)).await
            }
            path if self.upstream.has_namespace() && !tenant::is_harmless(path) => {
                Box::pin(self.confine(path, request)).await
            }
            // An unknown method would bypass the cache.
            path if path.starts_with("/etcdserverpb.KV/") => {
                Status::unimplemented(format!("unknown method {path}")).into_http()
            }
            path if RESTRICTING.contains(&path) => {
                let response = forward(&self.upstream, request, self.limit_bytes).await;
                self.cache.clear();
                response
            }
            _ => forward(&self.upstream, request, self.limit_bytes).await,
        }
    }

    /// Handles a call that could reach beyond the namespace.
    async fn confine(&self, path: &str, request: Request<Body>) -> Response<Body> {
        let upstream = &self.upstream;
        match path {
            "/etcdserverpb.Lease/LeaseTimeToLive" => {
                self.unary(request, |metadata, query| tenant::time_to_live(upstream, metadata, query)).await
            }
            "/etcdserverpb.Lease/LeaseRevoke" => {
                self.unary(request, |metadata, lease| tenant::revoke(upstream, metadata, lease)).await
            }
            "/etcdserverpb.Lease/LeaseLeases" => {
                self.unary(request, |metadata, list| tenant::leases(upstream, metadata, list)).await
            }
            "/etcdserverpb.Maintenance/Alarm" => {
                self.unary(request, |metadata, alarm| tenant::alarms(upstream, metadata, alarm)).await
            }
            _ => self.unary(request, async |_, ()| Err(tenant::refusal(path))).await,
        }
    }

    /// Handles a plain HTTP request.
    async fn page(&self, request: Request<Drained>) -> Response<Body> {
        match redirect_to_clean_path(&request) {
            Some(redirect) => redirect,
            None => pages::page(request.uri().path(), &self.upstream, &self.metrics).await,
        }
    }

    /// The metadata and the single message of a request, with the memory that a large transaction has waited for.
    async fn message<M: Message + Default>(
        &self,
        request: Request<Body>,
    ) -> Result<(MetadataMap, M, Option<SemaphorePermit<'_>>), Status> {
        let (head, body) = request.into_parts();
        let message = unary::unframe(read(body, self.limit_bytes).await?)?;
        let decoded_bytes = match head.uri.path() {
            kv::TXN => decoded_size::of_txn(&message, self.limit_bytes, usize::MAX)
                .map_err(|_| Status::invalid_argument("etcdserver: too many operations in txn request"))?,
            _ => 0,
        };
        let mut memory = None;
        if decoded_bytes > SMALL_TXN_BYTES {
            memory = self.txn_memory.acquire_many(decoded_bytes.min(TXN_MEMORY_BYTES) as u32).await.ok();
        }
        Ok((MetadataMap::from_headers(head.headers), unary::decode(message)?, memory))
    }

    /// Serves a unary call; `serve` returns the response in wire format.
    async fn unary<M: Message + Default, F: Future<Output = Result<Bytes, Status>>>(
        &self,
        request: Request<Body>,
        serve: impl FnOnce(MetadataMap, M) -> F,
    ) -> Response<Body> {
        let response = match self.message(request).await {
            // Boxed, or the future of every call would be as large as the largest.
            Ok((metadata, message, _memory)) => Box::pin(serve(metadata, message)).await,
            Err(status) => Err(status),
        };
        response.map_or_else(Status::into_http, respond)
    }

    async fn range_stream(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (metadata, range, _) = self.message(request).await?;
        Box::pin(self.kv.range_stream(metadata, range)).await
    }

    async fn list_members(&self, metadata: MetadataMap, request: MemberListRequest) -> Result<Bytes, Status> {
        Ok(self.members.list(&self.upstream, &metadata, request).await?.encode_to_vec().into())
    }
}

fn respond(mut message: Bytes) -> Response<Body> {
    let len = message.len();
    let copied = message.split_to(if len <= COPIED_BYTES { len } else { 0 });
    let mut first = unary::begin(len, copied.len());
    first.put(copied);
    let rest = (!message.is_empty()).then_some(message).into_iter().collect();
    Reply { first: first.freeze(), rest, later: None }.into_response()
}

// Forwards calls without decoding them.
//
// A unary request is buffered first, so that it can be retried if the connection fails before anything was
// written. A streaming request cannot be retried; its client reconnects.

/// The paths of client-streaming methods.
const STREAMS: [&str; 2] = ["/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"];
/// Headers that apply to one connection and are not forwarded.
const HOP_BY_HOP: [&str; 4] = ["connection", "host", "proxy-connection", "upgrade"];

/// Buffers the body of a unary request, up to `limit_bytes`.
pub(crate) async fn read(body: Body, limit_bytes: usize) -> Result<Bytes, Status> {
    match Limited::new(body, limit_bytes).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<http_body_util::LengthLimitError>() => Err(Status::resource_exhausted(
            format!("trying to send message larger than max ({limit_bytes} bytes)"),
        )),
        // The body itself refuses a message that it cannot decompress.
        Err(error) => {
            Err(error.downcast().map_or_else(|error| Status::cancelled(error.to_string()), |status| *status))
        }
    }
}

/// Forwards a call to a member and returns the member's response.
pub(crate) async fn forward(
    upstream: &Upstream,
    request: Request<Body>,
    limit_bytes: usize,
) -> Response<Body> {
    let (mut head, body) = request.into_parts();
    for name in &HOP_BY_HOP {
        drop(head.headers.remove(*name));
    }
    // Keeps only the path: the upstream connection supplies scheme and authority.
    let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
    head.uri = path.parse().unwrap_or_default();
    if STREAMS.contains(&head.uri.path()) {
        let request = Request::from_parts(head, body);
        return upstream
            .client()
            .forward_stream(request)
            .await
            .unwrap_or_else(|error| status(&error).into_http());
    }
    let body = match read(body, limit_bytes).await {
        Ok(body) => body,
        Err(status) => return status.into_http(),
    };
    let make = || {
        let mut request = Request::new(Body::new(Full::new(body.clone())));
        *request.method_mut() = head.method.clone();
        *request.uri_mut() = head.uri.clone();
        *request.headers_mut() = head.headers.clone();
        request
    };
    upstream.client().forward(make).await.unwrap_or_else(|error| status(&error).into_http())
}

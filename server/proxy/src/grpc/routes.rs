//! Routes each request to its handler.

use super::{
    Options,
    cache::{self, Cache},
    forward::{forward, read},
    kv::KvProxy,
    members::Members,
    metrics::Metrics,
    pages,
    upstream::{Upstream, status},
    watch::WatchProxy,
};
use http::{Request, Response};
use hyper::body::Incoming;
use oxetcd_client::leasing::Leasing;
use oxetcd_grpc::etcdserverpb::kv_server::KvServer;
use oxetcd_transport::server::{
    Handler, Remote, ResponseFuture, boxed, inflated, is_compressed,
    unary::{self, Reply},
};
use prost::Message;
use std::{sync::Arc, time::Instant};
use tonic::{Status, body::Body, metadata::MetadataMap};
use tower::Service as _;

/// The allowance for a request's encoding overhead.
const ENVELOPE_BYTES: usize = 512 << 10;

/// The handler of one listener.
pub(crate) struct Port {
    pub(crate) routes: Arc<Routes>,
    /// `false` for the metrics listener, which serves only plain HTTP.
    pub(crate) serves_grpc: bool,
}

impl Handler for Port {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, _: Remote) -> ResponseFuture {
        let routes = self.routes.clone();
        if self.serves_grpc {
            boxed(async move { routes.handle(request).await })
        } else {
            boxed(async move { routes.page(request).await })
        }
    }

    /// None: a write may search many of the cache's entries.
    fn inline_paths(&self) -> &'static [&'static str] {
        &[]
    }
}

/// The services of the proxy.
pub(crate) struct Routes {
    upstream: Upstream,
    metrics: Arc<Metrics>,
    members: Members,
    cache: Arc<Cache>,
    kv: KvServer<KvProxy>,
    watch: WatchProxy,
    limit_bytes: usize,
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
        let kv = KvServer::new(kv);
        let watch = WatchProxy::new(upstream.clone(), metrics.clone());
        let prefix = options.register.as_ref().map(|(prefix, _)| prefix.clone());
        Routes {
            members: Members { advertise: options.advertise.clone(), prefix },
            kv: kv.max_decoding_message_size(limit_bytes).max_encoding_message_size(usize::MAX),
            watch,
            cache,
            limit_bytes,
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

    /// Handles a gRPC or plain HTTP request.
    async fn handle(&self, request: Request<Incoming>) -> Response<Body> {
        let kind = request.headers().get("content-type").map(|kind| kind.as_bytes());
        if !kind.is_some_and(|kind| kind.starts_with(b"application/grpc")) {
            return self.page(request).await;
        }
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
            path if path.starts_with("/etcdserverpb.KV/") => infallible(self.kv.clone().call(request).await),
            "/etcdserverpb.Cluster/MemberList" => respond(self.list_members(request).await),
            "/etcdserverpb.Lease/LeaseTimeToLive" if self.upstream.has_namespace() => {
                respond(self.time_to_live(request).await)
            }
            _ => forward(&self.upstream, request, self.limit_bytes).await,
        }
    }

    /// Handles a plain HTTP request.
    async fn page(&self, request: Request<Incoming>) -> Response<Body> {
        pages::page(request.uri().path(), &self.upstream, &self.metrics).await
    }

    async fn message<M: Message + Default>(&self, body: Body) -> Result<M, Status> {
        unary::decode(unary::unframe(read(body, self.limit_bytes).await?)?)
    }

    async fn list_members(
        &self,
        request: Request<Body>,
    ) -> Result<oxetcd_api::etcdserverpb::MemberListResponse, Status> {
        let (head, body) = request.into_parts();
        let message = self.message(body).await?;
        self.members.list(&self.upstream, &MetadataMap::from_headers(head.headers), message).await
    }

    /// Returns only the lease's keys inside the namespace, without its prefix.
    async fn time_to_live(
        &self,
        request: Request<Body>,
    ) -> Result<oxetcd_api::etcdserverpb::LeaseTimeToLiveResponse, Status> {
        let (head, body) = request.into_parts();
        let message = self.message(body).await?;
        let keys = self.upstream.keys_for(&MetadataMap::from_headers(head.headers));
        keys.lease_time_to_live(message).await.map_err(|error| status(&error))
    }
}

fn respond(result: Result<impl Message, Status>) -> Response<Body> {
    result.map_or_else(Status::into_http, |message| Reply::of(&message).into_response())
}

fn infallible(result: Result<Response<Body>, std::convert::Infallible>) -> Response<Body> {
    let Ok(response) = result;
    response
}

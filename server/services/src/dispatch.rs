//! Routes a gRPC call to its service and method.

use crate::{
    audit::Audit,
    call::{Audited, Call, CallMemory, Direction, Ended, Metered, StreamMemory, Until, serve_buffered},
    service::{
        AuthService, ClusterService, ElectionService, HealthService, KvService, LocalKv, LockService,
        MaintenanceService, Reflection, WatchService, gate, lease, snapshot,
        unary::{
            DeleteRange, Grant, HealthCheck, HealthList, Leases, Method, Put, Range, Revoke, TimeToLive, Txn,
        },
    },
    status,
};
use bytes::Bytes;
use hyper::{Request, Response, body::Incoming};
use oxetcd_grpc::{
    etcdserverpb::{
        auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer,
        maintenance_server::MaintenanceServer,
    },
    v3electionpb::election_server::ElectionServer,
    v3lockpb::lock_server::LockServer,
};
use oxetcd_node::{Context, Credentials, Node, UserSlot};
use oxetcd_transport::server::{
    Account, Budget, Handler, Remote, ResponseFuture, Scheduler, boxed, inflated, inflated_unary,
    is_compressed, timeout,
};
use parking_lot::Mutex;
use std::{borrow::Cow, fmt::Display, sync::Arc};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, body::Body};
use tower::Service;

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// Streams that stay open until the client or the server ends them.
const LONG_LIVED: [&str; 3] = ["/etcdserverpb.Watch/Watch", KEEP_ALIVE, "/v3electionpb.Election/Observe"];

/// All gRPC services of a member.
pub struct Dispatch {
    node: Node,
    audit: Option<Arc<Audit>>,
    kv: KvServer<KvService>,
    watch: WatchService,
    cluster: ClusterServer<ClusterService>,
    maintenance: MaintenanceServer<MaintenanceService>,
    auth: AuthServer<AuthService>,
    lock: LockServer<LockService>,
    election: ElectionServer<ElectionService>,
    health: HealthService,
    reflection: Reflection,
    /// Cancelled when the member stops.
    closing: CancellationToken,
}

impl Dispatch {
    /// The services over `node`. Streams end when `closing` is cancelled.
    pub fn for_node(node: Node, closing: CancellationToken, audit: Option<Arc<Audit>>) -> Self {
        let limit = node.limits().max_message_bytes();
        macro_rules! server {
            ($kind:ident, $service:expr) => {
                $kind::new($service).max_decoding_message_size(limit).max_encoding_message_size(usize::MAX)
            };
        }
        let local = LocalKv::new(node.clone(), closing.clone());
        Dispatch {
            lock: server!(LockServer, LockService(local.clone())),
            election: server!(ElectionServer, ElectionService(local)),
            kv: server!(KvServer, KvService(node.clone())),
            watch: WatchService { node: node.clone(), closing: closing.clone() },
            health: HealthService::new(closing.clone()),
            reflection: Reflection::default(),
            closing,
            cluster: server!(ClusterServer, ClusterService(node.clone())),
            maintenance: server!(MaintenanceServer, MaintenanceService(node.clone())),
            auth: server!(AuthServer, AuthService(node.clone())),
            audit,
            node,
        }
    }

    /// The context of a call. If there is an audit log, the call is recorded there however it ends.
    fn context<B>(
        &self,
        request: &Request<B>,
        remote: Remote,
        call: &mut Call,
        path: impl FnOnce() -> Cow<'static, str>,
    ) -> Context {
        let mut credentials = Credentials::from_request(request);
        if let Some(audit) = self.audit.clone() {
            credentials.seen = Some(UserSlot::default());
            let user = credentials.seen.clone();
            call.audit(Audited { audit, path: path(), remote, user, message: None, kept: Vec::new() });
        }
        Context::new(credentials).with_client(remote).with_span(call.parent_span())
    }

    /// Serves a call without tonic's streaming machinery.
    fn unary<M: Method, B>(
        self: &Arc<Self>,
        mut request: Request<B>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture
    where
        B: http_body::Body<Data = Bytes, Error: Display> + Send + Unpin + 'static,
    {
        // Outside the future, which would otherwise have room for the request's head until the call ends.
        let mut call = Call::begin(self.node.metrics(), M::PATH, request.headers());
        let admitted =
            gate::admit(&self.node, M::PATH, request.headers()).and(timeout::deadline(request.headers()));
        let context = self.context(&request, remote, &mut call, || M::PATH.into());
        let mut memory = CallMemory::take(account, request.extensions_mut());
        let (this, body) = (self.clone(), request.into_body());
        boxed(async move {
            let limits = this.node.limits();
            let (message, outcome) = match memory.read(body, limits.max_message_bytes()).await {
                Ok(message) => {
                    call.received(1, message.len());
                    call.observe_message(&message);
                    let outcome = match admitted {
                        Ok(deadline) => {
                            let serve = || M::serve(&this.node, &context, &message);
                            timeout::within(deadline, memory.serve(&message, M::IS_READ, serve)).await
                        }
                        Err(status) => Err(status),
                    };
                    (message, outcome)
                }
                Err(status) => (Bytes::new(), Err(status)),
            };
            let response_bytes = outcome.as_ref().ok().map(|encoded| encoded.reply.message_bytes());
            if let Some(bytes) = response_bytes {
                call.sent(1, bytes);
            }
            let code = outcome.as_ref().map_or_else(Status::code, |_| Code::Ok);
            let took = call.end(code);
            Ended { path: M::PATH, request: message, response_bytes, remote, took }.log(limits.warn_request);
            outcome.map_or_else(Status::into_http, |reply| memory.respond(reply))
        })
    }

    /// Serves any other call.
    fn streaming(self: &Arc<Self>, mut request: Request<Body>, remote: Remote) -> ResponseFuture {
        let this = self.clone();
        Box::pin(async move {
            let path = request.uri().path().to_owned();
            let mut call = Call::begin(this.node.metrics(), &path, request.headers());
            let is_stream = call.is_stream();
            // Renewals never wait for memory.
            let account =
                request.extensions().get::<Account>().filter(|_| is_stream && path != KEEP_ALIVE).cloned();
            let interrupted = LONG_LIVED
                .contains(&&*path)
                .then(|| gate::end_of_stream(&this.node, request.headers(), this.closing.clone()));
            let deadline = timeout::deadline(request.headers());
            let end = timeout::end(interrupted, deadline.as_ref().ok().copied().flatten());
            let context = this.context(&request, remote, &mut call, || path.clone().into());
            request.extensions_mut().insert(context);
            let admitted = gate::admit(&this.node, &path, request.headers());
            let call = Arc::new(Mutex::new(call));
            let request =
                request.map(|body| Body::new(Metered::new(body, Direction::Requests, call.clone())));
            let served = match admitted.and(deadline) {
                Ok(deadline) => timeout::within(deadline, this.route_charged(&path, &call, request)).await,
                Err(status) => Err(status),
            };
            let response = served.map_or_else(Status::into_http, status::as_grpc_go);
            // A trailers-only response has its status in the headers.
            if response.headers().contains_key(Status::GRPC_STATUS) {
                let status = Status::from_header_map(response.headers());
                call.lock().end(status.map_or(Code::Unknown, |status| status.code()));
            }
            if !is_stream {
                let took = call.lock().elapsed();
                let ended = Ended { path: &path, request: Bytes::new(), response_bytes: None, remote, took };
                ended.log(this.node.limits().warn_request);
            }
            Ok(response.map(|body| {
                let body = match end {
                    Some(end) => Body::new(Until::new(body, end)),
                    None => body,
                };
                // Outside `Until`, which takes a pause for the end of a message.
                let body = match account {
                    Some(account) => account.pausing(body),
                    None => body,
                };
                Body::new(Metered::new(body, Direction::Responses, call))
            }))
        })
    }

    async fn route_charged(
        &self,
        path: &str,
        call: &Mutex<Call>,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, Status> {
        if call.lock().is_unary() {
            return serve_buffered(request, call, self.node.limits().max_message_bytes(), |request| {
                self.route(request)
            })
            .await;
        }
        let memory = StreamMemory::reserve(path, request.extensions_mut()).await?;
        let Ok(response) = self.route(request).await;
        Ok(match memory {
            Some(memory) => memory.respond(response),
            None => response,
        })
    }

    fn route(&self, request: Request<Body>) -> ResponseFuture {
        let path = request.uri().path();
        match path.trim_start_matches('/').split_once('/').map_or(path, |(service, _)| service) {
            "etcdserverpb.KV" => self.kv.clone().call(request),
            "etcdserverpb.Watch" if path.ends_with("/Watch") => boxed(self.watch.clone().serve(request)),
            "etcdserverpb.Lease" if path == KEEP_ALIVE => {
                boxed(lease::keep_alive(self.node.clone(), request))
            }
            "etcdserverpb.Cluster" => self.cluster.clone().call(request),
            "etcdserverpb.Maintenance" if path == "/etcdserverpb.Maintenance/Snapshot" => {
                boxed(snapshot::serve(self.node.clone(), request))
            }
            "etcdserverpb.Maintenance" => self.maintenance.clone().call(request),
            "etcdserverpb.Auth" => self.auth.clone().call(request),
            "v3lockpb.Lock" => self.lock.clone().call(request),
            "v3electionpb.Election" => self.election.clone().call(request),
            "grpc.reflection.v1.ServerReflection" => self.reflection.v1(request),
            "grpc.reflection.v1alpha.ServerReflection" => self.reflection.v1alpha(request),
            "grpc.health.v1.Health" if path.ends_with("/Watch") => boxed(self.health.clone().watch(request)),
            service => {
                let unknown = Status::unimplemented(match (service, path.rsplit_once('/')) {
                    ("etcdserverpb.Lease" | "etcdserverpb.Watch", Some((_, method))) => {
                        format!("unknown method {method} for service {service}")
                    }
                    _ => format!("unknown service {service}"),
                });
                boxed(async move { unknown.into_http::<Body>() })
            }
        }
    }

    /// Serves a call that was made inside this process.
    pub fn invoke(self: &Arc<Self>, request: Request<Body>, remote: Remote) -> ResponseFuture {
        self.rpc(request, remote, None)
    }

    fn rpc<B>(
        self: &Arc<Self>,
        request: Request<B>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture
    where
        B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Display + Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        if is_compressed(request.headers()) {
            let limit_bytes = self.node.limits().max_message_bytes();
            let is_unary = self
                .node
                .metrics()
                .grpc
                .method(request.uri().path())
                .is_some_and(|method| !method.is_stream());
            let this = self.clone();
            return match account {
                Some(account) if is_unary => Box::pin(async move {
                    let request = inflated_unary(request, limit_bytes, &account).await;
                    this.rpc(request, remote, Some(account)).await
                }),
                _ => self.rpc(inflated(request, limit_bytes), remote, account),
            };
        }
        self.node.record_call();
        match request.uri().path() {
            Put::PATH => self.unary::<Put, B>(request, remote, account),
            Txn::PATH => self.unary::<Txn, B>(request, remote, account),
            Range::PATH => self.unary::<Range, B>(request, remote, account),
            DeleteRange::PATH => self.unary::<DeleteRange, B>(request, remote, account),
            Grant::PATH => self.unary::<Grant, B>(request, remote, account),
            Revoke::PATH => self.unary::<Revoke, B>(request, remote, account),
            TimeToLive::PATH => self.unary::<TimeToLive, B>(request, remote, account),
            Leases::PATH => self.unary::<Leases, B>(request, remote, account),
            HealthCheck::PATH => self.unary::<HealthCheck, B>(request, remote, account),
            HealthList::PATH => self.unary::<HealthList, B>(request, remote, account),
            _ => self.streaming(Account::attach(account, request).map(Body::new), remote),
        }
    }
}

impl Handler for Dispatch {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, remote: Remote) -> ResponseFuture {
        self.rpc(request, remote, None)
    }

    fn handle_with_account(
        self: &Arc<Self>,
        request: Request<Incoming>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture {
        self.rpc(request, remote, account)
    }

    fn budget(&self) -> Option<Arc<Budget>> {
        Some(self.node.budget().clone())
    }

    fn scheduler(&self) -> Option<Arc<Scheduler>> {
        Some(self.node.scheduler().clone())
    }
}

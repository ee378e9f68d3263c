//! Routes a gRPC call to its service and method.

use crate::{
    audit::Audit,
    call::{
        Audited, Call, CallMemory, Direction, Ended, Metered, Until, client_retries, is_clientv3, limited,
    },
    service::{
        HealthService, Reflection, WatchService, election, lease,
        methods::{self, Received, Serve},
        preconditions, range_stream, snapshot,
    },
    status,
};
use bytes::Bytes;
use hyper::{Request, Response};
use oxetcd_node::{CallPurpose, CallUsage, Context, Credentials, Node, UserSlot};
use oxetcd_transport::server::{
    Account, Remote, ResponseFuture, boxed, inflated, inflated_unary, is_compressed, timeout,
};
use parking_lot::Mutex;
use std::{borrow::Cow, fmt::Display, sync::Arc};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, body::Body};

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const OBSERVE: &str = "/v3electionpb.Election/Observe";

/// The purpose of a call of the method at `path`.
fn purpose_of(path: &str) -> CallPurpose {
    const DATA_SERVICES: [&str; 5] =
        ["/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/etcdserverpb.Watch/", "/v3lockpb.", "/v3electionpb."];
    if path == KEEP_ALIVE {
        CallPurpose::Renewal
    } else if DATA_SERVICES.iter().any(|service| path.starts_with(service)) {
        CallPurpose::Data
    } else {
        CallPurpose::Administration
    }
}

/// All gRPC services of a member.
pub struct Dispatch {
    node: Node,
    audit: Arc<Audit>,
    watch: WatchService,
    health: HealthService,
    reflection: Reflection,
    /// Cancelled when the member stops.
    closing: CancellationToken,
}

impl Dispatch {
    /// The services over `node`. Streams end when `closing` is cancelled.
    pub fn for_node(node: Node, closing: CancellationToken, audit: Arc<Audit>) -> Self {
        Dispatch {
            watch: WatchService { node: node.clone(), closing: closing.clone() },
            health: HealthService::new(closing.clone()),
            reflection: Reflection::default(),
            closing,
            audit,
            node,
        }
    }

    /// The context of a call. If there is an audit log, the call is recorded there however it ends.
    fn context<B>(
        &self,
        request: &Request<B>,
        remote: Remote,
        account: Option<&Account>,
        call: &mut Call,
        path: impl FnOnce() -> Cow<'static, str>,
    ) -> Context {
        let mut credentials = Credentials::from_request(request);
        if self.audit.is_enabled() {
            credentials.seen = Some(UserSlot::for_request(request));
            let user = credentials.seen.clone();
            call.audit(Audited {
                audit: self.audit.clone(),
                path: path(),
                remote,
                user,
                message: None,
                kept: Vec::new(),
                outcome: Default::default(),
            });
        }
        let usage = CallUsage::new(account.map(|account| account.inner().connection().clone()));
        call.attribute(usage.clone());
        let context =
            Context::new(credentials).with_client(remote).with_span(call.parent_span()).with_usage(usage);
        context.with_account(account.map(|account| account.inner().clone()))
    }

    fn unary<B>(
        self: &Arc<Self>,
        (path, serve): (&'static str, Serve),
        mut request: Request<B>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture
    where
        B: http_body::Body<Data = Bytes, Error: Display> + Send + Unpin + 'static,
    {
        // Done outside the future, which would otherwise need space for the request's head until the call
        // ends.
        let mut call = Call::begin(self.node.metrics(), path, request.headers());
        let admitted = preconditions::admit(&self.node, path, request.headers())
            .and(timeout::deadline(request.headers()));
        let context = self.context(&request, remote, account.as_ref(), &mut call, || path.into());
        let context = if is_clientv3(request.headers()) {
            context.with_limited_retries(timeout::timeout(request.headers()).ok().flatten())
        } else {
            context.with_retries(client_retries(request.headers()))
        };
        let mut memory = CallMemory::take(account, request.extensions_mut());
        let this = self.clone();
        let body = request.into_body();
        boxed(async move {
            let limits = this.node.limits();
            // The call waits for memory as its user.
            this.node.clients().attribute(&context);
            let deadline = admitted.as_ref().ok().copied().flatten();
            let (message, mut outcome) = match memory.receive(body, limits.max_message_bytes()).await {
                Ok(message) => {
                    // No wait may precede the read: an unread request fills its window outside the budget.
                    let paced =
                        this.node.clients().admit(&context, purpose_of(path)).await.map_err(status::of);
                    call.received(1, message.len());
                    call.observe_message(&message);
                    let is_exempt = paced.is_err() && limited::is_exempt(&this.node, path, &message);
                    let outcome = match if is_exempt { admitted } else { paced.and(admitted) } {
                        Ok(deadline) => {
                            let Dispatch { node, closing, .. } = &*this;
                            let received = Received { node, closing, context: &context, message: &message };
                            timeout::within(deadline, serve(received, &mut memory)).await
                        }
                        Err(status) => Err(status),
                    };
                    (message, outcome)
                }
                Err(status) => (Bytes::new(), Err(status)),
            };
            let refusal = outcome.as_ref().err().and_then(|_| limited::status_of(call.usage()?));
            let is_limited = refusal.is_some();
            if let Some(refusal) = refusal {
                outcome = Err(refusal);
                // The refusal may precede the check that names the user for the audit log.
                let _ = Box::pin(this.node.users().identify(&context)).await;
            }
            if let Ok(encoded) = &outcome {
                call.observe_response(&encoded.reply.first);
            }
            let response_bytes = outcome.as_ref().ok().map(|encoded| encoded.reply.message_bytes());
            if let Some(bytes) = response_bytes {
                call.sent(1, bytes);
            }
            let code = outcome.as_ref().map_or_else(Status::code, |_| Code::Ok);
            // A delay by a limit is no slowness of the member, and must not fill its log.
            let warn_after =
                limits.warn_request.saturating_add(call.usage().map(CallUsage::delay).unwrap_or_default());
            let took = call.end(code);
            Ended { path, request: message, response_bytes, remote, took }.log(warn_after);
            match outcome {
                Ok(reply) => memory.respond(reply),
                Err(status) => {
                    if is_limited {
                        memory.release();
                        // Boxed to keep the future of every call small.
                        Box::pin(limited::delay_refusal(deadline)).await;
                    }
                    status.into_http()
                }
            }
        })
    }

    /// Serves a stream, or refuses a method that does not exist.
    fn streaming(self: &Arc<Self>, mut request: Request<Body>, remote: Remote) -> ResponseFuture {
        let this = self.clone();
        Box::pin(async move {
            let path = request.uri().path().to_owned();
            let mut call = Call::begin(this.node.metrics(), &path, request.headers());
            let account = request.extensions().get::<Account>().cloned();
            let deadline = timeout::deadline(request.headers());
            let deadline_at = deadline.as_ref().ok().copied().flatten();
            let context = this.context(&request, remote, account.as_ref(), &mut call, || path.clone().into());
            // clientv3 opens no other stream again.
            let retries = [WATCH, KEEP_ALIVE].contains(&&*path) && client_retries(request.headers());
            let context = context.with_retries(retries);
            let paced = this.node.clients().admit(&context, purpose_of(&path)).await.map_err(status::of);
            if call.usage().and_then(CallUsage::exceeded_limit).is_some() {
                // Names the user for the audit log.
                let _ = Box::pin(this.node.users().identify(&context)).await;
                Box::pin(limited::delay_refusal(deadline_at)).await;
            }
            // These streams stay open until the client or the server ends them.
            let interrupted = [WATCH, KEEP_ALIVE, OBSERVE].contains(&&*path).then(|| {
                preconditions::end_of_stream(&this.node, &context, request.headers(), this.closing.clone())
            });
            let end = timeout::end(interrupted, deadline_at);
            request.extensions_mut().insert(context);
            if let Some(audited) = call.audited().filter(|_| path == WATCH) {
                request.extensions_mut().insert(audited.of_watchers());
            }
            let admitted = preconditions::admit(&this.node, &path, request.headers());
            let call = Arc::new(Mutex::new(call));
            let request =
                request.map(|body| Body::new(Metered::new(body, Direction::Requests, call.clone())));
            let served = match paced.and(admitted).and(deadline) {
                Ok(deadline) => timeout::within(deadline, this.route(&path, request)).await,
                Err(status) => Err(status),
            };
            let response = served.map_or_else(Status::into_http, status::as_grpc_go);
            // A trailers-only response has its status in the headers.
            if response.headers().contains_key(Status::GRPC_STATUS) {
                let status = Status::from_header_map(response.headers());
                call.lock().end(status.map_or(Code::Unknown, |status| status.code()));
            }
            Ok(response.map(|body| {
                let body = match end {
                    Some(end) => Body::new(Until::new(body, end)),
                    None => body,
                };
                // Other streams reserve their own memory, or none.
                let body = match account.filter(|_| path == WATCH || path == OBSERVE) {
                    Some(account) => account.pausing(body),
                    None => body,
                };
                Body::new(Metered::new(body, Direction::Responses, call))
            }))
        })
    }

    async fn route(&self, path: &str, request: Request<Body>) -> Result<Response<Body>, Status> {
        let node = self.node.clone();
        let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or((path, ""));
        let served = match (path, service) {
            (WATCH, _) => boxed(self.watch.clone().serve(request)),
            (KEEP_ALIVE, _) => boxed(lease::keep_alive(node, request)),
            // Boxed to keep the future of every stream small.
            (OBSERVE, _) => return Box::pin(election::observe(node, self.closing.clone(), request)).await,
            ("/etcdserverpb.KV/RangeStream", _) => return Box::pin(range_stream::serve(node, request)).await,
            ("/etcdserverpb.Maintenance/Snapshot", _) => {
                return Box::pin(snapshot::serve(node, request)).await;
            }
            ("/grpc.health.v1.Health/Watch", _) => boxed(self.health.clone().watch(request)),
            (_, "grpc.reflection.v1.ServerReflection") => self.reflection.v1(request),
            (_, "grpc.reflection.v1alpha.ServerReflection") => self.reflection.v1alpha(request),
            _ if service == "etcdserverpb.Watch" || methods::has_service(service) => {
                return Err(Status::unimplemented(format!("unknown method {method} for service {service}")));
            }
            _ => return Err(Status::unimplemented(format!("unknown service {service}"))),
        };
        let Ok(response) = served.await;
        Ok(response)
    }

    /// Serves a call. Its memory is charged to `account`, or to the account among its extensions.
    pub fn rpc<B>(
        self: &Arc<Self>,
        mut request: Request<B>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture
    where
        B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Display + Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let method = methods::find(request.uri().path());
        let account = account.or_else(|| request.extensions_mut().remove());
        if is_compressed(request.headers()) {
            let this = self.clone();
            let limit_bytes = self.node.limits().max_message_bytes();
            return match account {
                Some(account) if method.is_some() => Box::pin(async move {
                    let request = inflated_unary(request, limit_bytes, &account).await;
                    this.rpc(request, remote, Some(account)).await
                }),
                _ => self.rpc(inflated(request, limit_bytes), remote, account),
            };
        }
        match method {
            Some(method) => self.unary(method, request, remote, account),
            None => self.streaming(Account::attach(account, request).map(Body::new), remote),
        }
    }
}

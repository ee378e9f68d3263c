//! etcd's v2 HTTP API: a tree of keys over plain HTTP and JSON, which etcd dropped with 3.6.
//!
//! Requests become entries of the same log as everything else, in the encoding of etcd 3.5, and are applied
//! by `oxetcd-v2`. Until the first v2 write, the v2 API adds nothing to the log or to the engine.

mod audit;
mod auth;
mod body;
mod form;
mod key_request;
mod keys;
mod members;
mod path;
mod reply;
mod stats;
mod watch;

use bytes::Bytes;
use http::Method;
use hyper::{Request, Response, body::Incoming};
use oxetcd_node::{Error, Node};
use oxetcd_transport::server::{ResponseFuture, boxed};
use path::{Area, Route};
use reply::V2Response;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

pub use path::is_ours;

/// Where the tree keeps the keys of clients.
const PREFIX: &str = "/1";
const JSON: &str = "application/json";
const DENIED: &str = "Insufficient credentials";

/// The v2 API of a listener.
#[derive(Clone, Debug)]
pub struct V2Api {
    /// Cancelled when the member stops, which aborts open watches so that their clients retry elsewhere.
    pub closing: CancellationToken,
}

impl V2Api {
    /// Handles a request for a path that [`is_ours`].
    pub fn respond(self, member: Node, request: Request<Incoming>) -> ResponseFuture {
        boxed(async move { self.answer(&member, request).await })
    }

    async fn answer(&self, member: &Node, request: Request<Incoming>) -> Response<Body> {
        // Responding before the end of the body resets an HTTP/2 stream, and curl then discards the
        // response.
        let (head, incoming) = request.into_parts();
        let (mut received, mut charge) = body::read(incoming, head.extensions.get()).await;
        if let Err(body::BodyError::Exhausted(_)) = received {
            return V2Response::refusal(&reply::to_v2(Error::TooManyRequests)).into_response();
        }
        // A read may wait for memory, so it must hold none. Its body is ignored.
        let reads = [Method::GET, Method::HEAD].contains(&head.method);
        if reads {
            received = Ok(Bytes::new());
            drop(charge.take());
        }
        let request = Request::from_parts(head, received);
        let route = match Route::of(request.uri().path(), request.uri().query()) {
            Ok(route) => route,
            Err(redirect) => return redirect.answer(request.method()),
        };
        audit::note(&request, &route);
        // Writes are authorized by this member's state alone. If it lagged behind, it would accept a v3 token
        // or password that the cluster has revoked.
        if !reads
            && member.users().is_enabled()
            && let Err(error) = member.v2().sync().await
        {
            return V2Response::refusal(&reply::to_v2(error)).into_response();
        }
        if route.area == Area::Machines && reads && !auth::Caller::of(&request).may_use_members(member).await
        {
            return V2Response::message(401, DENIED).into_response();
        }
        match route.area {
            Area::Keys => keys::answer(member, request, &route.rest, &self.closing).await,
            Area::Members => members::answer(member, request, &route.rest).await.into_response(),
            Area::Machines => read_only(&request, &[Method::GET, Method::HEAD], || members::machines(member)),
            // Statistics need no user: they name no keys, and /metrics shows as much.
            Area::StoreStats => read_only(&request, &[Method::GET], || stats::store(member)),
            Area::OwnStats => read_only(&request, &[Method::GET], || stats::own(member)),
            Area::LeaderStats => read_only(&request, &[Method::GET], || stats::leader(member)),
            Area::Auth => auth::answer(member, request, &route.rest).await.into_response(),
            Area::Nowhere => V2Response::text(404, "404 page not found\n").into_response(),
        }
    }
}

/// The log entry for a request to `/v2/keys` with the form `body`, at `now_ns` since 1970. `None` if the
/// request is malformed, redirected or for another path. Needs no member, so the parsers can be fuzzed.
pub fn parse_key_request(
    method: &Method,
    uri: &http::Uri,
    body: &str,
    now_ns: i64,
) -> Option<oxetcd_api::etcdserverpb::Request> {
    let route = Route::of(uri.path(), uri.query()).ok().filter(|route| route.area == Area::Keys)?;
    let form = form::Form::parse(&[body, uri.query().unwrap_or_default()]).ok()?;
    Some(key_request::KeyRequest::parse(method, &route.rest, &form, now_ns).ok()?.request)
}

/// Responds with `answer` if the method is one of `methods`, otherwise with 405.
fn read_only(
    request: &Request<body::Received>,
    methods: &[Method],
    answer: impl FnOnce() -> V2Response,
) -> Response<Body> {
    let reply =
        if methods.contains(request.method()) { answer() } else { V2Response::method_not_allowed(methods) };
    reply.into_response()
}

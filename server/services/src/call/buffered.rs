//! Unary calls that tonic serves. Their request and response are buffered, so that both wait for memory as those of the frequent
//! calls do.

use super::{Call, CallMemory, Encoded};
use bytes::Bytes;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use oxetcd_transport::server::{
    ResponseFuture,
    unary::{self, Reply},
};
use parking_lot::Mutex;
use std::collections::VecDeque;
use tonic::{Code, Status, body::Body};

/// Calls that wait for another client, who may need memory to release them. They give up theirs once the request has arrived.
const BLOCKING: [&str; 2] = ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"];
/// Calls that change nothing and may have a large response. They run again if there is no room for it.
const READS: [&str; 6] = [
    "/v3electionpb.Election/Leader",
    "/etcdserverpb.Auth/UserGet",
    "/etcdserverpb.Auth/UserList",
    "/etcdserverpb.Auth/RoleGet",
    "/etcdserverpb.Auth/RoleList",
    "/etcdserverpb.Cluster/MemberList",
];

/// Serves one call by `route`.
pub(crate) async fn serve_buffered(
    request: Request<Body>,
    call: &Mutex<Call>,
    limit_bytes: usize,
    route: impl Fn(Request<Body>) -> ResponseFuture,
) -> Result<Response<Body>, Status> {
    let (mut head, body) = request.into_parts();
    let mut memory = CallMemory::take(None, &mut head.extensions);
    let message = memory.read(body, limit_bytes).await?;
    call.lock().observe_message(&message);
    if BLOCKING.contains(&head.uri.path()) {
        memory.release();
    }
    let is_read: fn(&Bytes) -> bool = if READS.contains(&head.uri.path()) { |_| true } else { |_| false };
    let serve = || collect(route(Request::from_parts(head.clone(), framed(message.clone()))));
    let encoded = memory.serve(&message, is_read, serve).await?;
    Ok(memory.respond(encoded))
}

fn framed(message: Bytes) -> Body {
    let frames = [unary::begin(message.len(), 0).freeze(), message].map(Frame::data).map(Ok::<_, Status>);
    Body::new(StreamBody::new(futures::stream::iter(frames)))
}

/// The message of a response, or its status.
async fn collect(response: ResponseFuture) -> Result<Encoded, Status> {
    let Ok(response) = response.await;
    let (head, body) = response.into_parts();
    let body = body.collect().await?;
    match Status::from_header_map(body.trailers().unwrap_or(&head.headers)) {
        Some(status) if status.code() != Code::Ok => Err(status),
        _ => Ok(Reply { first: body.to_bytes(), rest: VecDeque::new(), later: None }.into()),
    }
}

//! Forwards calls without decoding them.
//!
//! A unary request is buffered first, so that it can be retried if the connection fails before anything was
//! written. A streaming request cannot be retried; its client reconnects.

use super::upstream::{Upstream, status};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full, Limited};
use tonic::{Status, body::Body};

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

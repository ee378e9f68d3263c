//! What a page such as the console needs beyond the JSON gateway: calls as the user of a client certificate, and refusals
//! that leave the login of a reverse proxy intact.
//!
//! The gateway refuses certificates that name a user, and gRPC accepts them. A browser can send a gRPC
//! request but cannot read its trailers. So the console sends the gateway's JSON to the gRPC method's own
//! path, with a gRPC content type.
//!
//! Invariant: such a call grants no additional access. It has the same path, checks and credentials as the
//! call in protobuf. This code decides who a caller is, so it belongs to the core.

use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};
use oxetcd_tls::Identity;
use std::sync::Arc;

/// The content type of a gRPC call whose bodies are those of the gateway.
const JSON_CALL: &str = "application/grpc+oxetcd-console";
/// Marks the console's requests.
const CONSOLE: HeaderName = HeaderName::from_static("oxetcd-console");
/// The common name of the connection's certificate, percent-encoded.
const CERTIFICATE_USER: HeaderName = HeaderName::from_static("oxetcd-certificate-user");

fn certificate_user<B>(request: &Request<B>) -> Option<&str> {
    request.extensions().get::<Arc<Identity>>()?.common_name.as_deref()
}

/// Whether the request is for `page` or a path below it. A browser that opens `/` is sent to a page too. Other
/// clients get etcd's 404 there.
pub(super) fn asks_for<B>(request: &Request<B>, page: &str) -> bool {
    let is_html = |value: &HeaderValue| value.to_str().is_ok_and(|types| types.contains("text/html"));
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    match request.uri().path() {
        "/" => is_read && request.headers().get_all(header::ACCEPT).iter().any(is_html),
        path => path.strip_prefix(page).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
    }
}

/// Whether a gRPC request is the console's, from a browser whose certificate names a user.
pub(super) fn is_json_call<B>(request: &Request<B>) -> bool {
    let has = |name: &str, wanted: &str| request.headers().get(name).is_some_and(|value| value == wanted);
    has("content-type", JSON_CALL)
        && has("sec-fetch-site", "same-origin")
        && certificate_user(request).is_some()
}

/// Adapts the responses to the console's requests, and leaves all others as they are.
pub(super) fn adapter<B, R>(request: &Request<B>) -> impl FnOnce(Response<R>) -> Response<R> + use<B, R> {
    let is_console = request.headers().contains_key(CONSOLE);
    let user = if is_console { certificate_user(request) } else { None };
    let user = user.and_then(|name| {
        HeaderValue::try_from(name.bytes().map(|byte| format!("%{byte:02X}")).collect::<String>()).ok()
    });
    move |mut response| {
        // Responds with 403, because a 401 makes a browser forget a reverse proxy's basic-auth password.
        if is_console && response.status() == StatusCode::UNAUTHORIZED {
            *response.status_mut() = StatusCode::FORBIDDEN;
            response.headers_mut().remove(header::WWW_AUTHENTICATE);
        }
        response.headers_mut().extend(user.map(|user| (CERTIFICATE_USER, user)));
        response
    }
}

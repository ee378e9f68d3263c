//! The rules that every listener applies before it routes a request: whether the request is gRPC, and whether
//! its path must be cleaned first.

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body_util::Full;
use oxetcd_gotext::url::clean_path;
use tonic::body::Body;

/// Whether `request` is a gRPC call: a POST over HTTP/2 with gRPC's content type.
///
/// This is an access rule. A gRPC call skips the check of its host name, and runs as the user of the
/// connection's certificate. The content type alone must not grant that, because any web page, and any client
/// of a reverse proxy, can set it on an HTTP/1 request.
pub fn is_grpc<B>(request: &Request<B>) -> bool {
    let content_type = request.headers().get(header::CONTENT_TYPE);
    let suffix = content_type.and_then(|value| value.as_bytes().strip_prefix(b"application/grpc"));
    // A subtype or a parameter may follow. `application/grpc-web` is another protocol.
    let has_grpc_type = matches!(suffix, Some([] | [b'+' | b';', ..]));
    has_grpc_type && request.version() == Version::HTTP_2 && request.method() == Method::POST
}

/// The redirect for a plain HTTP request whose path has an empty, `.` or `..` segment.
///
/// A client sends such a path if its endpoint ends in a slash. The status is etcd's 307, after which a client
/// repeats its method and its body.
pub fn redirect_to_clean_path<B>(request: &Request<B>) -> Option<Response<Body>> {
    let path = request.uri().path();
    let clean = clean_path(path);
    // The targets of `OPTIONS *` and `CONNECT` are not paths.
    if clean == path || !path.starts_with('/') {
        return None;
    }
    // A browser reads a backslash as a slash, and would take `/\host` for the address of another server.
    let mut location = clean.replace('\\', "%5C");
    if let Some(query) = request.uri().query() {
        location = format!("{location}?{query}");
    }
    Some(redirect(request.method(), StatusCode::TEMPORARY_REDIRECT, &location))
}

/// A redirect in the form of Go's HTTP server, which adds a link for GET requests.
pub fn redirect(method: &Method, status: StatusCode, location: &str) -> Response<Body> {
    let mut body = String::new();
    if method == Method::GET {
        let reason = status.canonical_reason().unwrap_or_default();
        body = format!("<a href=\"{}\">{reason}</a>.\n\n", escape_html(location));
    }
    let mut response = Response::new(Body::new(Full::new(Bytes::from(body))));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    if let Ok(location) = HeaderValue::from_bytes(location.as_bytes()) {
        headers.insert(header::LOCATION, location);
    }
    if method == Method::GET || method == Method::HEAD {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    }
    response
}

fn escape_html(text: &str) -> String {
    // The ampersand comes first, because the other replacements contain one.
    let entities = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&#34;"), ('\'', "&#39;")];
    entities.into_iter().fold(text.to_owned(), |text, (special, entity)| text.replace(special, entity))
}

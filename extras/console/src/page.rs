//! The files of `web/`, and the headers they are served with.

use crate::files;
use http::{HeaderValue, Method, Response, StatusCode, header};

/// The content security policy. Trusted Types without a policy make the browser refuse every conversion of a
/// string to markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

const HEADERS: [(&str, &str); 6] = [
    ("content-security-policy", POLICY),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    // Modules of two versions must not mix after an upgrade.
    ("cache-control", "no-cache"),
];

const TEXT: &str = "text/plain; charset=utf-8";

/// The response to a request for `path` and `query`, or `None` if the path is not below `/console`.
pub fn respond(method: &Method, path: &str, query: Option<&str>) -> Option<Response<&'static str>> {
    let name = match path.strip_prefix("/console")? {
        "" => {
            let mut moved = response(StatusCode::TEMPORARY_REDIRECT, TEXT, "");
            // Relative, because a reverse proxy may add a prefix. The query may ask for read-only mode.
            let target = query.map_or("console/".to_owned(), |query| format!("console/?{query}"));
            moved.headers_mut().insert(header::LOCATION, HeaderValue::try_from(target).ok()?);
            return Some(moved);
        }
        "/" => "index.html",
        rest => rest.strip_prefix('/')?,
    };
    if method != Method::GET && method != Method::HEAD {
        let mut refused = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "Method Not Allowed\n");
        refused.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        return Some(refused);
    }
    Some(match files::FILES.iter().find(|(file, _)| *file == name) {
        Some((_, body)) => response(StatusCode::OK, content_type(name), body),
        None => response(StatusCode::NOT_FOUND, TEXT, "404 page not found\n"),
    })
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => TEXT,
    }
}

fn response(status: StatusCode, content_type: &'static str, body: &'static str) -> Response<&'static str> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    for (name, value) in HEADERS.into_iter().chain([("content-type", content_type)]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

//! A short response with a type and a status, in the form in which Go's `net/http` writes errors.

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use http_body_util::Full;
use std::{fmt::Display, io::Write};
use tonic::body::Body;

/// A buffered response.
#[derive(Debug)]
#[must_use]
pub struct Text(Response<Bytes>);

impl From<Response<Bytes>> for Text {
    fn from(response: Response<Bytes>) -> Self {
        Text(response)
    }
}

impl Text {
    /// 200 with a body.
    pub fn ok(body: impl Into<String>) -> Self {
        Text::ok_bytes(body.into().into_bytes())
    }

    /// 200 with a binary body.
    pub fn ok_bytes(body: Vec<u8>) -> Self {
        Text(Response::new(body.into())).with_type("text/plain; charset=utf-8")
    }

    /// 200 with a body in JSON.
    pub fn json(body: impl Into<String>) -> Self {
        Text::ok(body).with_type("application/json")
    }

    /// 204.
    pub fn no_content() -> Self {
        Text::ok("").with_type("").with_status(StatusCode::NO_CONTENT)
    }

    fn with_status(mut self, status: StatusCode) -> Self {
        *self.0.status_mut() = status;
        self
    }

    /// An error response; a newline is appended to `text`.
    pub fn error(status: StatusCode, text: impl Into<String>) -> Self {
        Text::ok(text.into() + "\n").with_status(status).nosniff()
    }

    /// 404, for a path that nothing serves.
    pub fn not_found() -> Self {
        Text::error(StatusCode::NOT_FOUND, "404 page not found")
    }

    /// 405, with the allowed method.
    pub fn method_not_allowed(allow: &'static str) -> Self {
        Text::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed").with_header("allow", allow)
    }

    /// Sets the content type; an empty one is left out.
    pub fn with_type(mut self, content_type: &'static str) -> Self {
        if content_type.is_empty() {
            self.0.headers_mut().remove(header::CONTENT_TYPE);
        } else {
            self.0.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        }
        self
    }

    /// Forbids content type sniffing by browsers.
    pub fn nosniff(self) -> Self {
        self.with_header("x-content-type-options", "nosniff")
    }

    /// Compresses the body if the request accepts gzip.
    pub fn compressed_for(self, headers: &HeaderMap) -> Self {
        let accepted =
            headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
        let takes_gzip = accepted.flat_map(|value| value.split(',')).any(|encoding| {
            let (name, weight) = encoding.split_once(';').unwrap_or((encoding, ""));
            let weight = weight.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
            name.trim() == "gzip" && weight != Some(0.0)
        });
        if !takes_gzip {
            return self;
        }
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        match encoder.write_all(self.0.body()).and_then(|()| encoder.finish()) {
            Ok(body) => Text(self.0.map(|_| body.into())).with_header("content-encoding", "gzip"),
            // Writing to memory does not fail.
            Err(_) => self,
        }
    }

    /// Sets a header, whose `name` is in lower case. A value that no header can hold is left out.
    pub fn with_header(mut self, name: &'static str, value: impl Display) -> Self {
        if let Ok(value) = HeaderValue::try_from(value.to_string()) {
            self.0.headers_mut().insert(name, value);
        }
        self
    }

    /// As an HTTP response.
    pub fn into_response(self) -> Response<Body> {
        self.0.map(|body| Body::new(Full::new(body)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_follows_accept_encoding() {
        for (accepted, expected) in [
            ("gzip", true),
            ("deflate, gzip;q=0.5", true),
            ("gzip;q=0", false),
            ("identity", false),
            ("", false),
        ] {
            let headers =
                HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(accepted))]);
            let response = Text::ok("a".repeat(1000)).compressed_for(&headers).into_response();
            assert_eq!(response.headers().contains_key(header::CONTENT_ENCODING), expected, "{accepted:?}");
        }
    }
}

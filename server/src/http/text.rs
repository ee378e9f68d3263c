//! A short response with a type and a status, in the form in which Go's `net/http` writes errors.

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, HeaderValue, StatusCode, header};
use http_body_util::Full;
use oxetcd_node::peer_routes::{BUMP_REVISION_HEADER, V2_INDEX_HEADER};
use std::io::Write;
use tonic::body::Body;

/// A buffered response.
pub(crate) struct Text {
    status: StatusCode,
    body: Bytes,
    content_type: &'static str,
    allow: Option<&'static str>,
    nosniff: bool,
    is_compressed: bool,
    cluster_id: Option<u64>,
    bump_revision: Option<i64>,
    v2_index: Option<u64>,
}

impl Text {
    /// 200 with a body.
    pub(crate) fn ok(body: impl Into<String>) -> Self {
        Text {
            status: StatusCode::OK,
            body: Bytes::from(body.into()),
            content_type: "text/plain; charset=utf-8",
            allow: None,
            nosniff: false,
            is_compressed: false,
            cluster_id: None,
            bump_revision: None,
            v2_index: None,
        }
    }

    /// 200 with a binary body.
    pub(crate) fn ok_bytes(body: Vec<u8>) -> Self {
        Text { body: body.into(), ..Text::ok("") }
    }

    /// 204.
    pub(crate) fn no_content() -> Self {
        Text { status: StatusCode::NO_CONTENT, ..Text::ok("").with_type("") }
    }

    /// An error response; a newline is appended to `text`.
    pub(crate) fn error(status: StatusCode, text: impl Into<String>) -> Self {
        Text { status, nosniff: true, ..Text::ok(text.into() + "\n") }
    }

    /// 404, for a path that nothing serves.
    pub(crate) fn not_found() -> Self {
        Text::error(StatusCode::NOT_FOUND, "404 page not found")
    }

    /// 405, with the allowed method.
    pub(crate) fn method_not_allowed(allow: &'static str) -> Self {
        Text { allow: Some(allow), ..Text::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed") }
    }

    /// Sets the content type.
    pub(crate) fn with_type(self, content_type: &'static str) -> Self {
        Text { content_type, ..self }
    }

    /// Forbids content type sniffing by browsers.
    pub(crate) fn nosniff(self) -> Self {
        Text { nosniff: true, ..self }
    }

    /// Compresses the body if the request accepts gzip.
    pub(crate) fn compressed_for(self, headers: &HeaderMap) -> Self {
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
        match encoder.write_all(&self.body).and_then(|()| encoder.finish()) {
            Ok(body) => Text { body: body.into(), is_compressed: true, ..self },
            // Writing to memory does not fail.
            Err(_) => self,
        }
    }

    /// Adds the cluster id header, for peers.
    pub(crate) fn of_cluster(self, id: u64) -> Self {
        Text { cluster_id: Some(id), ..self }
    }

    /// Adds the bump marker's revision header, for peers.
    pub(crate) fn with_bump_revision(self, bump_revision: Option<i64>) -> Self {
        Text { bump_revision, ..self }
    }

    /// Adds the header with the v2 index, for peers.
    pub(crate) fn with_v2_index(self, index: u64) -> Self {
        Text { v2_index: Some(index), ..self }
    }

    /// As an HTTP response.
    pub(crate) fn into_response(self) -> http::Response<Body> {
        let mut response = http::Response::new(Body::new(Full::new(self.body)));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        if let Some(revision) = self.bump_revision {
            headers.insert(BUMP_REVISION_HEADER, revision.into());
        }
        if let Some(index) = self.v2_index {
            headers.insert(V2_INDEX_HEADER, index.into());
        }
        if !self.content_type.is_empty() {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(self.content_type));
        }
        // Hex digits are always a valid header value.
        if let Some(Ok(id)) = self.cluster_id.map(|id| HeaderValue::from_str(&format!("{id:x}"))) {
            headers.insert("x-etcd-cluster-id", id);
        }
        if self.is_compressed {
            headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if self.nosniff {
            headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        }
        if let Some(allow) = self.allow {
            headers.insert(header::ALLOW, HeaderValue::from_static(allow));
        }
        response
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

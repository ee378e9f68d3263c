//! Short responses of the v2 API, and the member's errors as v2 errors.

use crate::JSON;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use http_body_util::Full;
use hyper::Response;
use oxetcd_machine::ClusterId;
use oxetcd_node::Error;
use oxetcd_v2::{Code, V2Error};
use serde::Serialize;
use tonic::body::Body;

/// A buffered response.
pub(super) struct V2Response {
    status: u16,
    body: String,
    headers: Vec<(&'static str, String)>,
}

#[derive(Serialize)]
struct Message<'a> {
    message: &'a str,
}

impl V2Response {
    /// A JSON response.
    pub(super) fn json(status: u16, body: String) -> Self {
        V2Response { status, body, headers: vec![("content-type", JSON.to_owned())] }
    }

    /// A plain-text response.
    pub(super) fn text(status: u16, body: &str) -> Self {
        let headers = vec![("content-type", "text/plain; charset=utf-8".to_owned())];
        let reply = V2Response { status, body: body.to_owned(), headers };
        if status < 400 { reply } else { reply.with("x-content-type-options", "nosniff") }
    }

    /// A response without a body.
    pub(super) fn bare(status: u16) -> Self {
        V2Response { status, body: String::new(), headers: Vec::new() }
    }

    /// 405, with the allowed methods.
    pub(super) fn method_not_allowed(methods: &[Method]) -> Self {
        let allow: Vec<&str> = methods.iter().map(Method::as_str).collect();
        V2Response::text(405, "Method Not Allowed\n").with("allow", allow.join(","))
    }

    /// An error in the format of the members and auth APIs.
    pub(super) fn message(status: u16, message: &str) -> Self {
        V2Response::json(status, oxetcd_v2::to_json(&Message { message }))
    }

    /// An error in the format of the keys API.
    pub(super) fn refusal(error: &V2Error) -> Self {
        V2Response::json(error.code.status(), error.to_json() + "\n").with("x-etcd-index", error.index)
    }

    /// Adds a header.
    pub(super) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.headers.push((name, value.to_string()));
        self
    }

    /// Adds the cluster id header.
    pub(super) fn of_cluster(self, id: ClusterId) -> Self {
        self.with("x-etcd-cluster-id", format_args!("{id:x}"))
    }

    /// The length of its body.
    pub(super) fn body_bytes(&self) -> usize {
        self.body.len()
    }

    /// As an HTTP response.
    pub(super) fn into_response(self) -> Response<Body> {
        let mut response = Response::new(Body::new(Full::new(Bytes::from(self.body))));
        *response.status_mut() = StatusCode::from_u16(self.status).unwrap_or(StatusCode::OK);
        put_headers(&mut response, &self.headers);
        response
    }
}

/// Puts headers on a response.
pub(super) fn put_headers(response: &mut Response<Body>, headers: &[(&'static str, String)]) {
    let into = response.headers_mut();
    for (name, value) in headers {
        if let Ok(value) = HeaderValue::from_str(value) {
            into.insert(HeaderName::from_static(name), value);
        }
    }
}

/// Errors of the v2 store pass unchanged; all others are "Raft Internal Error", as in etcd.
pub(crate) fn to_v2(error: Error) -> V2Error {
    match error {
        Error::V2(error) => error,
        // Clients take a status of 500 for a missing leader, and hide its cause.
        Error::V2NotEnabled | Error::V2NeedsUpgrade(_) => {
            V2Error::request(Code::RootReadOnly, error.to_string())
        }
        error => V2Error::request(Code::RaftInternal, error.to_string()),
    }
}

//! Relays the caller's limits from a member, so that etcdctl can check a plan before it writes any of it.

use super::upstream::Upstream;
use bytes::Bytes;
use futures::future::select_ok;
use http::{HeaderMap, Request, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::Full;
use oxetcd_sharing::report::{LIMITS_PATH, LINEARIZABLE, Report};
use std::{io, time::Duration};
use tonic::body::Body;

/// How long the members may take to answer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Answers a request for [`LIMITS_PATH`] that has these `headers`. It asks all members, and the first to confirm
/// its answer with a quorum wins.
pub(super) async fn page(upstream: &Upstream, headers: &HeaderMap) -> Response<Body> {
    let endpoints = upstream.client().endpoints();
    let answers = endpoints.iter().map(|endpoint| Box::pin(ask(upstream, endpoint, headers)));
    let answer = match tokio::time::timeout(TIMEOUT, select_ok(answers)).await {
        Ok(Ok((report, _))) => {
            let json = serde_json::to_vec(&confine(report, upstream.namespace()));
            respond(StatusCode::OK, "application/json", json.expect("all maps of a report have text keys"))
        }
        Ok(Err(refusal)) => refusal,
        Err(elapsed) => bad_gateway(elapsed.into()),
    };
    answer.map(|body| Body::new(Full::new(body)))
}

/// The report of one member, or else the response that tells the caller why there is none.
async fn ask(upstream: &Upstream, endpoint: &str, headers: &HeaderMap) -> Result<Report, Response<Bytes>> {
    let mut request = Request::get(format!("{LIMITS_PATH}?{LINEARIZABLE}"));
    for name in ["token", "authorization"] {
        if let Some(value) = headers.get(name) {
            request = request.header(name, value);
        }
    }
    let request = request.body(Bytes::new()).expect("the path is constant, and the headers were parsed");
    let response = upstream.exchange(endpoint, request).await.map_err(bad_gateway)?;
    if response.status() != StatusCode::OK {
        return Err(respond(response.status(), "text/plain", response.into_body()));
    }
    serde_json::from_slice(response.body()).map_err(|error| bad_gateway(error.into()))
}

/// Keeps only the limits that a client in `namespace` can meet, because the others belong to other tenants.
fn confine(report: Report, namespace: &str) -> Report {
    let Report { member, member_id, uptime_ms, mut limits, caller, is_caller_root, .. } = report;
    limits.retain(|one| {
        let subject = one.limit.subject.as_str();
        match one.limit.kind.scope() {
            "user" => namespace.is_empty() || subject == caller,
            _ => subject.starts_with(namespace) || namespace.starts_with(subject),
        }
    });
    let namespace = namespace.to_owned();
    Report { member, member_id, uptime_ms, limits, caller, is_caller_root, namespace, ..Report::default() }
}

fn bad_gateway(error: io::Error) -> Response<Bytes> {
    respond(StatusCode::BAD_GATEWAY, "text/plain", format!("no member has reported its limits: {error}\n"))
}

fn respond(status: StatusCode, content_type: &str, body: impl Into<Bytes>) -> Response<Bytes> {
    let response = Response::builder().status(status).header(CONTENT_TYPE, content_type);
    response.body(body.into()).expect("the content types are constants")
}

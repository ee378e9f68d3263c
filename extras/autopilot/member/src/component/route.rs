//! Autopilot's route on the peer listener.

use super::Autopilot;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use oxetcd_node::Error;
use oxetcd_transport::server::{Drained, Text};
use std::sync::Arc;

/// The limit of a caller's list of URLs.
const BODY_LIMIT_BYTES: usize = 16 << 10;

/// Serves [`PATH`](crate::PATH) on a running member.
pub(super) async fn answer(autopilot: Arc<Autopilot>, request: Request<Drained>) -> Text {
    if autopilot.host.stopping().is_cancelled() {
        return Text::error(StatusCode::SERVICE_UNAVAILABLE, Error::Stopped.to_string());
    }
    match *request.method() {
        Method::GET => return Text::json(serde_json::to_string(&autopilot.report()).unwrap_or_default()),
        Method::POST => {}
        _ => return Text::method_not_allowed("GET, POST"),
    }
    // A web page cannot set this header without a preflight.
    let asked = request.headers().get("x-etcd-cluster-id");
    if asked.is_none_or(|asked| {
        asked.as_bytes() != format!("{:x}", autopilot.host.node().cluster_id()).as_bytes()
    }) {
        return Text::error(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch");
    }
    let Ok(urls) = Limited::new(request.into_body(), BODY_LIMIT_BYTES).collect().await else {
        return Text::error(StatusCode::BAD_REQUEST, "error reading body");
    };
    autopilot.called_by(&String::from_utf8_lossy(&urls.to_bytes()));
    Text::no_content()
}

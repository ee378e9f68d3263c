//! Autopilot's route on the peer listener.

use super::Text;
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use oxetcd_node::Node;
use oxetcd_transport::server::Drained;

const JSON: &str = "application/json";
/// The limit of a caller's list of URLs.
const BODY_LIMIT_BYTES: usize = 16 << 10;

/// Serves [`AUTOPILOT`](oxetcd_node::peer_routes::AUTOPILOT) on a running member.
pub(super) async fn answer(member: &Node, request: Request<Drained>) -> Text {
    let cluster = member.cluster();
    let report = match cluster.autopilot_report() {
        None => return Text::not_found(),
        Some(Err(error)) => return Text::error(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
        Some(Ok(report)) => report,
    };
    match *request.method() {
        Method::GET => return Text::ok(report).with_type(JSON),
        Method::POST => {}
        _ => return Text::method_not_allowed("GET, POST"),
    }
    // A web page cannot set this header without a preflight.
    let asked = request.headers().get("x-etcd-cluster-id");
    if asked.is_none_or(|asked| asked.as_bytes() != format!("{:x}", member.cluster_id()).as_bytes()) {
        return Text::error(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch");
    }
    let Ok(urls) = Limited::new(request.into_body(), BODY_LIMIT_BYTES).collect().await else {
        return Text::error(StatusCode::BAD_REQUEST, "error reading body");
    };
    cluster.autopilot_called_by(&String::from_utf8_lossy(&urls.to_bytes()));
    Text::no_content()
}

//! Autopilot's route on the peer listener, and all routes of a process that still waits for a cluster.

use super::{Access, EXPOSITION, Role, Text};
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::{Request, body::Incoming};
use oxetcd_node::{Node, PendingMember, peer_routes::AUTOPILOT};
use oxetcd_transport::server::{Account, Drained, Handler, Policy, Remote, ResponseFuture, boxed};
use std::sync::Arc;

const JSON: &str = "application/json";
/// The limit of a caller's list of URLs.
const BODY_LIMIT_BYTES: usize = 16 << 10;

/// Serves [`AUTOPILOT`] on a running member.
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

/// Serves the peer or metrics listeners while autopilot waits. The process is alive, but not ready.
pub(crate) struct WaitingHttp {
    pub(crate) pending: Arc<PendingMember>,
    pub(crate) access: Access,
    pub(crate) role: Role,
}

impl WaitingHttp {
    fn route(&self, request: &Request<Drained>) -> Text {
        match (self.role, request.uri().path()) {
            (Role::Peer, AUTOPILOT) => Text::ok(self.pending.report()).with_type(JSON),
            (Role::Metrics, "/livez") => Text::ok("ok\n"),
            (Role::Metrics, "/metrics") => Text::ok(self.pending.metrics().render()).with_type(EXPOSITION),
            (Role::Peer, _) => {
                if let Some(urls) = request.headers().get("x-peerurls").and_then(|urls| urls.to_str().ok()) {
                    self.pending.dialed_by(urls);
                }
                // Omits the reason, which changes: the dialing peer logs every new error text.
                Text::error(StatusCode::SERVICE_UNAVAILABLE, "autopilot waits")
            }
            _ => Text::error(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("autopilot waits: {}", self.pending.reason()),
            ),
        }
    }
}

impl Handler for WaitingHttp {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, _: Remote, _: Option<Account>) -> ResponseFuture {
        let this = self.clone();
        Drained::serve(request, move |request| {
            let intercepted = this.access.intercept(&request);
            let response = intercepted.unwrap_or_else(|| this.route(&request).into_response());
            boxed(async { response })
        })
    }

    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted(if self.role == Role::Peer { "peer" } else { "client" })
    }
}

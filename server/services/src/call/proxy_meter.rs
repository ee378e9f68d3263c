//! The calls of `etcd grpc-proxy`, counted as those of a member.

use super::{Call, Direction, Metered};
use http::{Request, Response};
use oxetcd_metrics::{Metrics, MetricsLevel};
use oxetcd_proxy::grpc::{Meter, OnAnswer};
use parking_lot::Mutex;
use std::sync::Arc;
use tonic::{Status, body::Body};

/// Prefixes of the metrics that apply to a proxy. Others would fire alerts, for example that it has no
/// leader.
const FAMILIES: [&str; 6] =
    ["grpc_server_", "process_", "os_fd_", "promhttp_", "etcd_network_client_grpc_", "etcd_server_version"];

/// Metrics of gRPC calls and of the process, for a proxy.
#[derive(Debug)]
pub struct ProxyMeter(Arc<Metrics>);

impl Default for ProxyMeter {
    fn default() -> Self {
        ProxyMeter(Metrics::new(MetricsLevel::Basic))
    }
}

impl Meter for ProxyMeter {
    fn begin(&self, request: Request<Body>) -> (Request<Body>, OnAnswer) {
        let call = Arc::new(Mutex::new(Call::begin(&self.0, request.uri().path(), request.headers())));
        let request = request.map(|body| Body::new(Metered::new(body, Direction::Requests, call.clone())));
        let on_answer = move |response: Response<Body>| {
            // An immediate error has its status in the headers, and no trailers.
            if let Some(status) = Status::from_header_map(response.headers()) {
                call.lock().end(status.code());
            }
            response.map(|body| Body::new(Metered::new(body, Direction::Responses, call)))
        };
        (request, Box::new(on_answer))
    }

    fn render(&self) -> String {
        let is_exported = |line: &&str| {
            let name = line.trim_start_matches("# HELP ").trim_start_matches("# TYPE ");
            FAMILIES.iter().any(|family| name.starts_with(family))
        };
        self.0.render().split_inclusive('\n').filter(is_exported).collect()
    }
}

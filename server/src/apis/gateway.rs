//! The route to the JSON gateway.

use super::grpc::Services;
use hyper::Request;
use oxetcd_gateway::Gateway;
use oxetcd_node::Node;
use oxetcd_transport::server::{Drained, Remote, ResponseFuture};
use std::sync::Arc;
use tonic::body::Body;

pub(super) struct Route {
    gateway: Arc<Gateway>,
}

impl Route {
    pub(super) fn new(member: &Node, services: &Arc<Services>) -> Option<Self> {
        let services = services.clone();
        let grpc = move |request, remote| services.rpc(request, remote, None);
        let max_message_bytes = member.limits().max_message_bytes();
        Some(Route { gateway: Arc::new(Gateway::with_service(grpc, max_message_bytes)) })
    }

    pub(super) fn serves(&self, path: &str) -> bool {
        oxetcd_gateway::serves(path)
    }

    pub(super) fn serve(&self, request: Request<Drained>, remote: Remote) -> ResponseFuture {
        self.gateway.clone().handle(request.map(Body::new), remote)
    }

    pub(super) fn serve_call(&self, request: Request<Drained>, remote: Remote) -> ResponseFuture {
        self.gateway.clone().handle_call(request.map(Body::new), remote)
    }
}

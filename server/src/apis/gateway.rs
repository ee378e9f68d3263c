//! The route to the JSON gateway.

use super::grpc::Services;
use crate::http::Text;
use hyper::{Request, StatusCode, body::Incoming, header};
use oxetcd_gateway::{Gateway, wants_websocket};
use oxetcd_node::{
    net::{Answer, Remote, boxed},
    state::Shared,
};
use std::sync::Arc;
use tonic::body::Body;

pub(super) struct Route(Arc<Gateway>);

impl Route {
    pub(super) fn new(member: &Shared, services: &Arc<Services>) -> Option<Self> {
        let services = services.clone();
        let grpc = move |request, remote| services.call(request, remote);
        Some(Route(Arc::new(Gateway::new(grpc, member.limits().max_message_bytes()))))
    }

    pub(super) fn serves(&self, path: &str) -> bool {
        oxetcd_gateway::serves(path)
    }

    pub(super) fn serve(&self, request: Request<Incoming>, remote: Remote, origin_allowed: bool) -> Answer {
        // Browsers open web sockets without a preflight, so the server has to check the origin.
        if wants_websocket(request.headers())
            && request.headers().contains_key(header::ORIGIN)
            && !origin_allowed
        {
            return boxed(async {
                Text::error(StatusCode::FORBIDDEN, "this origin is not on the list").into_response()
            });
        }
        self.0.clone().serve(request.map(Body::new), remote)
    }
}

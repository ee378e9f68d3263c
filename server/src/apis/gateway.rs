//! The route to the JSON gateway.

use super::grpc::Services;
use crate::http::Text;
use http::StatusCode;
use hyper::{
    Request, Response,
    body::{Body as _, Incoming},
};
use oxetcd_gateway::Gateway;
use oxetcd_node::Node;
use oxetcd_transport::server::{Account, Exhausted, Remote, ResponseFuture};
use std::sync::Arc;
use tonic::body::Body;

/// The copies of a request that exist at once: its JSON, the parsed values, the message and the log entry.
const COPIES: usize = 4;

pub(super) struct Route {
    gateway: Arc<Gateway>,
    max_message_bytes: usize,
}

impl Route {
    pub(super) fn new(member: &Node, services: &Arc<Services>) -> Option<Self> {
        let services = services.clone();
        let grpc = move |request, remote| services.invoke(request, remote);
        let max_message_bytes = member.limits().max_message_bytes();
        Some(Route { gateway: Arc::new(Gateway::with_service(grpc, max_message_bytes)), max_message_bytes })
    }

    pub(super) fn serves(&self, path: &str) -> bool {
        oxetcd_gateway::serves(path)
    }

    pub(super) fn serve(&self, request: Request<Incoming>, remote: Remote) -> ResponseFuture {
        // The gateway stops reading at twice the size of a message.
        let most_bytes = self.max_message_bytes.saturating_mul(2);
        let length = request.body().size_hint().lower().min(most_bytes as u64) as usize;
        let account = request.extensions().get::<Account>().filter(|account| account.counts(length)).cloned();
        let (gateway, mut request) = (self.gateway.clone(), request.map(Body::new));
        let Some(account) = account else { return gateway.handle(request, remote) };
        Box::pin(async move {
            let charge = match account.reserve_request(length, COPIES).await {
                Ok(charge) => charge,
                Err(error) => return Ok(refusal(&error)),
            };
            request.extensions_mut().insert(charge.clone());
            let response = gateway.handle(request.map(|body| charge.clone().receiving(body)), remote).await;
            // A stream keeps its extensions for as long as it is open.
            charge.release();
            response
        })
    }

    pub(super) fn serve_call(&self, request: Request<Incoming>, remote: Remote) -> ResponseFuture {
        self.gateway.clone().handle_call(request.map(Body::new), remote)
    }
}

/// As the gateway reports the same error of a call.
fn refusal(error: &Exhausted) -> Response<Body> {
    let text = error.to_string();
    let body = serde_json::json!({ "error": text, "code": tonic::Code::Unknown as i32, "message": text });
    let mut response = Text::ok(body.to_string()).with_type("application/json").into_response();
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    response
}

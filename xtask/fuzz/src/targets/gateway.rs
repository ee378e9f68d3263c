//! Requests to the JSON gateway. The first line of the input is the path, the rest is the body.

use crate::MemoryBound;
use crate::body::{finish, in_pieces};
use http::{Request, Response};
use http_body_util::BodyExt;
use oxetcd_gateway::Gateway;
use oxetcd_transport::server::{Remote, boxed, unary::Reply};
use std::sync::Arc;
use tonic::body::Body;

/// The heap limit. The first request loads the descriptors.
pub const MEMORY: MemoryBound = MemoryBound { factor: 512, constant_kib: 8192 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let mut parts = input.splitn(2, |byte| *byte == b'\n');
    let path = parts.next().unwrap_or_default();
    let json = parts.next().unwrap_or_default();
    let Ok(request) = Request::post(path).body(in_pieces(json, 61)) else { return false };
    let gateway = Arc::new(Gateway::with_service(|request, _| boxed(service(request)), 1 << 20));
    let Ok(response) = finish(gateway.handle(request, Remote::Unix));
    let accepted = response.status().is_success();
    finish(response.into_body().collect()).expect("errors are sent as JSON");
    accepted
}

/// Stands in for the services: reads all requests and returns an empty message.
async fn service(request: Request<Body>) -> Response<Body> {
    match request.into_body().collect().await {
        Ok(_) => Reply::of(&()).into_response(),
        Err(status) => status.into_http(),
    }
}

//! The route to the v2 API.

use hyper::{Request, body::Incoming};
use oxetcd_node::{net::Answer, state::Shared};
use oxetcd_v2http::V2Api;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

pub(super) struct Route(V2Api, Arc<Shared>);

impl Route {
    pub(super) fn new(member: &Arc<Shared>, closing: &CancellationToken) -> Option<Self> {
        Some(Route(V2Api { closing: closing.clone() }, member.clone()))
    }

    pub(super) fn serves(&self, path: &str) -> bool {
        oxetcd_v2http::is_ours(path)
    }

    pub(super) fn serve(&self, request: Request<Incoming>) -> Answer {
        self.0.clone().serve(self.1.clone(), request)
    }
}

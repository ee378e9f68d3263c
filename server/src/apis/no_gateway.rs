//! A build without the JSON gateway has no route to it.

use super::grpc::Services;
use hyper::{Request, body::Incoming};
use oxetcd_node::Node;
use oxetcd_transport::server::{Remote, ResponseFuture};

pub(super) enum Route {}

impl Route {
    pub(super) fn new(_: &Node, _: &Services) -> Option<Self> {
        tracing::warn!("built without the JSON gateway and the console");
        None
    }

    pub(super) fn serves(&self, _: &str) -> bool {
        match *self {}
    }

    pub(super) fn serve_call(&self, _: Request<Incoming>, _: Remote) -> ResponseFuture {
        match *self {}
    }

    pub(super) fn serve(&self, _: Request<Incoming>, _: Remote) -> ResponseFuture {
        match *self {}
    }
}

//! A build without the JSON gateway has no route to it.

use super::grpc::Services;
use hyper::Request;
use oxetcd_node::Node;
use oxetcd_transport::server::{Drained, Remote, ResponseFuture};

pub(super) enum Route {}

impl Route {
    pub(super) fn new(_: &Node, _: &Services) -> Option<Self> {
        tracing::warn!("built without the JSON gateway and the console");
        None
    }

    pub(super) fn serves(&self, _: &str) -> bool {
        match *self {}
    }

    pub(super) fn serve_call(&self, _: Request<Drained>, _: Remote) -> ResponseFuture {
        match *self {}
    }

    pub(super) fn serve(&self, _: Request<Drained>, _: Remote) -> ResponseFuture {
        match *self {}
    }
}

//! A build without the gRPC services refuses their calls.

use crate::audit::Audit;
use hyper::{Request, body::Incoming};
use oxetcd_node::Node;
use oxetcd_transport::server::{Account, Remote, ResponseFuture, boxed};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

const MISSING: &str = "this binary was built without the gRPC services";

pub(crate) struct Services;

impl Services {
    pub(crate) fn for_node(_: Node, _: CancellationToken, _: Option<Arc<Audit>>) -> Self {
        Services
    }

    pub(crate) fn rpc(&self, _: Request<Incoming>, _: Remote, _: Option<Account>) -> ResponseFuture {
        boxed(async { tonic::Status::unimplemented(MISSING).into_http() })
    }
}

//! A build without the gRPC services refuses their calls.

use hyper::{Request, body::Incoming};
use oxetcd_node::{
    net::{Answer, Handler, Remote, boxed},
    state::Shared,
};
use std::{path::Path, sync::Arc};
use tokio_util::sync::CancellationToken;

const MISSING: &str = "this program was built without the gRPC services";

pub(crate) enum Audit {}

impl Audit {
    pub(crate) fn open<Counter>(_: &Path, _: Counter) -> Result<Arc<Self>, String> {
        Err(format!("--audit-log: {MISSING}"))
    }
}

pub(crate) struct Services;

impl Services {
    pub(crate) fn new<Hub>(_: Arc<Shared>, _: Hub, _: CancellationToken, _: Option<Arc<Audit>>) -> Self {
        Services
    }
}

impl Handler for Services {
    fn handle(self: &Arc<Self>, _: Request<Incoming>, _: Remote) -> Answer {
        boxed(async { tonic::Status::unimplemented(MISSING).into_http() })
    }
}

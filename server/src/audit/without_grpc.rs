//! A build without the gRPC services has no audit log.

use http::{Request, StatusCode};
use oxetcd_transport::server::Remote;
use std::{path::Path, sync::Arc};

#[derive(Debug, thiserror::Error)]
#[error("--audit-log: this binary was built without the gRPC services")]
pub struct AuditError;

pub(crate) enum Audit {}

impl Audit {
    pub(crate) fn append_to<Counter>(_: &Path, _: Counter) -> Result<Arc<Self>, AuditError> {
        Err(AuditError)
    }
}

pub(crate) enum HttpCall {}

impl HttpCall {
    pub(crate) fn begin<B>(audit: &Arc<Audit>, _: &mut Request<B>, _: Remote) -> Self {
        match **audit {}
    }

    pub(crate) fn end(self, _: StatusCode) {}
}

//! Plain HTTP requests in the audit log. gRPC calls, also those of the JSON gateway, are recorded by their
//! services.

#[cfg(not(without_grpc))]
pub(crate) use oxetcd_services::{Audit, AuditError, HttpCall};
#[cfg(without_grpc)]
pub(crate) use without_grpc::{Audit, AuditError, HttpCall};

#[cfg(without_grpc)]
mod without_grpc;

use http::{Request, Response};
use oxetcd_transport::server::Remote;
use std::sync::Arc;
use tonic::body::Body;

/// Serves `request`, and records it in `audit` however it ends.
pub(crate) async fn audited<B, F: Future<Output = Response<Body>>>(
    audit: Option<&Arc<Audit>>,
    mut request: Request<B>,
    remote: Remote,
    serve: impl FnOnce(Request<B>) -> F,
) -> Response<Body> {
    let call = audit.map(|audit| HttpCall::begin(audit, &mut request, remote));
    let response = serve(request).await;
    if let Some(call) = call {
        call.end(response.status());
    }
    response
}

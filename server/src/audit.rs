//! Plain HTTP requests in the audit log. gRPC calls, also those of the JSON gateway, are recorded by their
//! services.

use http::{Request, Response};
use oxetcd_services::{Audit, HttpCall};
use oxetcd_transport::server::Remote;
use std::sync::Arc;
use tonic::body::Body;

/// Serves `request`, and records it in `audit` however it ends.
pub(crate) async fn audited<B, F: Future<Output = Response<Body>>>(
    audit: &Arc<Audit>,
    mut request: Request<B>,
    remote: Remote,
    serve: impl FnOnce(Request<B>) -> F,
) -> Response<Body> {
    let call = audit.is_enabled().then(|| HttpCall::begin(audit, &mut request, remote));
    let response = serve(request).await;
    if let Some(call) = call {
        call.end(response.status());
    }
    response
}

//! The route on the peer listener by which restored members agree on their revision.

use super::{Text, internal};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use oxetcd_node::RestoreAgreement;
use oxetcd_transport::server::{Drained, ResponseFuture, boxed};
use std::sync::Arc;

const BODY_LIMIT_BYTES: usize = 4 << 10;

/// Serves [`RESTORE`](oxetcd_node::peer_routes::RESTORE).
pub(super) fn serve(agreement: Arc<RestoreAgreement>, request: Request<Incoming>) -> ResponseFuture {
    Drained::serve(request, move |request| {
        boxed(async move { answer(&agreement, request).await.into_response() })
    })
}

async fn answer(agreement: &Arc<RestoreAgreement>, request: Request<Drained>) -> Text {
    if request.method() != Method::POST {
        return Text::method_not_allowed("POST");
    }
    // A web page cannot set this header without a preflight.
    let cluster_id = format!("{:x}", agreement.cluster_id());
    if request.headers().get("x-etcd-cluster-id").is_none_or(|asked| *asked != cluster_id) {
        return Text::error(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch");
    }
    let Ok(body) = Limited::new(request.into_body(), BODY_LIMIT_BYTES).collect().await else {
        return Text::error(StatusCode::BAD_REQUEST, "error reading body");
    };
    match agreement.answer(&body.to_bytes()).await {
        Ok(Some(vote)) => Text::ok(vote).with_type("application/json"),
        Ok(None) => Text::error(StatusCode::CONFLICT, "this member was restored from another backup"),
        Err(error) => internal(error),
    }
}

//! The health service of gRPC itself (`grpc.health.v1.Health`), for load balancers and probes.
//!
//! It knows only the empty service name, which stands for the whole server. That is `SERVING` until the
//! member stops.

use futures::{Stream, StreamExt, future::BoxFuture, stream};
use std::{collections::HashMap, pin::Pin};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, server::ServerStreamingService};
use tonic_prost::ProstCodec;

/// The service.
#[derive(Clone)]
pub(crate) struct HealthService {
    /// Cancelled when the member stops.
    closing: CancellationToken,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct CheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct CheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ListResponse {
    #[prost(map = "string, message", tag = "1")]
    statuses: HashMap<String, CheckResponse>,
}

const SERVING: CheckResponse = CheckResponse { status: 1 };
const SERVICE_UNKNOWN: CheckResponse = CheckResponse { status: 3 };

impl HealthService {
    /// The service; its streams end when `closing` is cancelled.
    pub(crate) fn new(closing: CancellationToken) -> Self {
        HealthService { closing }
    }

    /// Serves `Check`.
    ///
    /// # Errors
    /// When the service name is unknown.
    pub(super) fn check(request: &CheckRequest) -> Result<CheckResponse, Status> {
        if request.service.is_empty() {
            return Ok(SERVING);
        }
        Err(Status::not_found("unknown service"))
    }

    /// Serves `List`.
    pub(super) fn list() -> ListResponse {
        ListResponse { statuses: HashMap::from([(String::new(), SERVING)]) }
    }

    /// Serves `Watch`: sends the current state, and ends when the member stops.
    pub(crate) async fn watch<B>(self, request: http::Request<B>) -> http::Response<tonic::body::Body>
    where
        B: http_body::Body + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
    {
        tonic::server::Grpc::new(ProstCodec::default()).server_streaming(self, request).await
    }
}

impl ServerStreamingService<CheckRequest> for HealthService {
    type Response = CheckResponse;
    type ResponseStream = Pin<Box<dyn Stream<Item = Result<CheckResponse, Status>> + Send>>;
    type Future = BoxFuture<'static, Result<Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: Request<CheckRequest>) -> Self::Future {
        let known = request.into_inner().service.is_empty();
        let now = Ok(if known { SERVING } else { SERVICE_UNKNOWN });
        let closing = self.closing.clone();
        // Nothing changes until the member stops.
        let end = async move {
            closing.cancelled().await;
            Err(crate::status::of(oxetcd_node::Error::Stopped))
        };
        let responses: Self::ResponseStream = Box::pin(stream::iter([now]).chain(stream::once(end)));
        Box::pin(async move { Ok(Response::new(responses)) })
    }
}

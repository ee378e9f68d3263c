//! The health service of gRPC itself (`grpc.health.v1.Health`), for load balancers and probes.
//!
//! It knows only the empty service name, which stands for the whole server. That is `SERVING` until the
//! member stops.

use futures::{Stream, StreamExt, future::BoxFuture, stream};
use generated::{
    HealthCheckRequest, HealthCheckResponse, HealthListResponse, health_check_response::ServingStatus,
};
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

#[allow(dead_code, unreachable_pub)]
mod generated {
    include!("../../generated/grpc.health.v1.rs");
}

/// The service's descriptors, for reflection.
pub(super) const DESCRIPTORS: &[u8] = include_bytes!("../../generated/descriptors.bin");

const SERVING: HealthCheckResponse = HealthCheckResponse { status: ServingStatus::Serving as i32 };
const SERVICE_UNKNOWN: HealthCheckResponse =
    HealthCheckResponse { status: ServingStatus::ServiceUnknown as i32 };

impl HealthService {
    /// The service; its streams end when `closing` is cancelled.
    pub(crate) fn new(closing: CancellationToken) -> Self {
        HealthService { closing }
    }

    /// Serves `Check`.
    ///
    /// # Errors
    /// When the service name is unknown.
    pub(super) fn check(request: &HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
        if request.service.is_empty() {
            return Ok(SERVING);
        }
        Err(Status::not_found("unknown service"))
    }

    /// Serves `List`.
    pub(super) fn list() -> HealthListResponse {
        HealthListResponse { statuses: HashMap::from([(String::new(), SERVING)]) }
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

impl ServerStreamingService<HealthCheckRequest> for HealthService {
    type Response = HealthCheckResponse;
    type ResponseStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;
    type Future = BoxFuture<'static, Result<Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: Request<HealthCheckRequest>) -> Self::Future {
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

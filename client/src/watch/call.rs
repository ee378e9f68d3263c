//! The gRPC call of a watch stream. Unlike the generated client, it holds no buffer between messages.

use bytes::{BufMut, Bytes};
use futures::StreamExt;
use http::{HeaderValue, Method, StatusCode, Uri, Version, header};
use http_body_util::StreamBody;
use hyper::body::Frame;
use oxetcd_api::etcdserverpb::{WatchRequest, WatchResponse};
use oxetcd_transport::messages::{Messages, PREFIX_BYTES};
use prost::Message;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Request, Response, Status, body::Body, transport::Channel};
use tower::ServiceExt;

/// The responses of a watch stream.
pub(super) struct Responses(Messages);

impl Responses {
    /// The next response; `None` if the server has closed the stream. Cancel-safe.
    pub(super) async fn message(&mut self) -> Result<Option<WatchResponse>, Status> {
        let message = self.0.message().await?;
        message.map(WatchResponse::decode).transpose().map_err(|error| Status::internal(error.to_string()))
    }
}

/// Starts the call, and waits for the response headers.
pub(super) async fn watch(
    channel: Channel,
    request: Request<UnboundedReceiverStream<WatchRequest>>,
    limit_bytes: usize,
) -> Result<Response<Responses>, Status> {
    let (metadata, _, requests) = request.into_parts();
    let frames = requests.map(|request| Ok::<_, Status>(Frame::data(framed(&request))));
    let mut request = http::Request::new(Body::new(StreamBody::new(frames)));
    *request.method_mut() = Method::POST;
    *request.version_mut() = Version::HTTP_2;
    *request.uri_mut() = Uri::from_static("/etcdserverpb.Watch/Watch");
    *request.headers_mut() = metadata.into_headers();
    request.headers_mut().insert(header::TE, HeaderValue::from_static("trailers"));
    request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let response = channel.oneshot(request).await.map_err(|error| Status::from_error(Box::new(error)))?;
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() != Code::Ok => Err(status),
        None if response.status() != StatusCode::OK => Err(http_error(response.status())),
        _ => Ok(Response::new(Responses(Messages::new(response.into_body(), limit_bytes)))),
    }
}

fn framed(request: &WatchRequest) -> Bytes {
    let length = request.encoded_len();
    let mut out = Vec::with_capacity(PREFIX_BYTES + length);
    out.put_u8(0);
    out.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    // A growable buffer takes any message.
    let _ = request.encode(&mut out);
    out.into()
}

/// gRPC's mapping for a response without a gRPC status, such as a load balancer's.
fn http_error(status: StatusCode) -> Status {
    let code = match status.as_u16() {
        400 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        429 | 502..=504 => Code::Unavailable,
        _ => Code::Unknown,
    };
    Status::new(code, format!("unexpected HTTP status code received from server: {status}"))
}

//! etcd's JSON gateway, with WebSockets: every call as `POST /v3/...`, for clients without gRPC.
//!
//! The gateway acts as a client of its own member. A request becomes an in-memory gRPC request and takes the
//! normal path, so limits, permissions and metrics apply to it. No code is specific to a message: types come
//! from the descriptors, and a table maps paths to methods.
//!
//! A unary method returns its message; a streaming one returns one line per message, `{"result": ...}`, and
//! `{"error": ...}` on failure. The request of a bidirectional stream is a sequence of JSON values; responses
//! continue after the request has ended.

mod encoder;
mod headers;
mod json;
mod requests;
mod responses;
mod routes;
mod status_code;
mod transcoder;
mod websocket;

pub use websocket::wanted as wants_websocket;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body_util::{Full, StreamBody};
use oxetcd_transport::server::{Account, Remote, ResponseFuture, boxed, timeout::deadline_exceeded};
use responses::Responses;
use routes::Route;
use std::{sync::Arc, time::Instant};
use tonic::{Status, body::Body};

/// The size limit of a JSON request relative to that of a message: base64 encodes three bytes as four.
const MAX_JSON_FACTOR: usize = 2;

/// The gateway in front of the gRPC services of this process.
pub struct Gateway {
    grpc: Box<dyn Fn(Request<Body>, Remote) -> ResponseFuture + Send + Sync>,
    max_message_bytes: usize,
}

impl Gateway {
    /// A gateway that passes messages of up to `max_message_bytes` to `grpc`.
    pub fn with_service(
        grpc: impl Fn(Request<Body>, Remote) -> ResponseFuture + Send + Sync + 'static,
        max_message_bytes: usize,
    ) -> Self {
        Gateway { grpc: Box::new(grpc), max_message_bytes }
    }

    /// Serves a request whose path it [`serves`], over a WebSocket if the request [asks for
    /// one](wants_websocket).
    pub fn handle(self: Arc<Self>, request: Request<Body>, remote: Remote) -> ResponseFuture {
        boxed(async move {
            match wants_websocket(request.headers()) {
                true => websocket::open(self, request, remote),
                false => respond(self, request, remote).await,
            }
        })
    }

    /// Serves JSON that was sent to the path of a gRPC method. The caller has the credentials of a gRPC call,
    /// its client certificate included, so pass only requests that would be accepted as gRPC.
    pub fn handle_call(self: Arc<Self>, mut request: Request<Body>, remote: Remote) -> ResponseFuture {
        let Some(uri) = routes::of_method(request.uri().path()) else {
            return boxed(async { error_response(&Status::not_found("Not Found")) });
        };
        *request.uri_mut() = uri;
        request.extensions_mut().insert(headers::GrpcCredentials);
        boxed(respond(self, request, remote))
    }
}

/// Whether `path` belongs to the gateway.
pub fn serves(path: &str) -> bool {
    routes::strip_version(path).is_some()
}

/// Handles a request as plain HTTP.
async fn respond(gateway: Arc<Gateway>, request: Request<Body>, remote: Remote) -> Response<Body> {
    let Some(route) = routes::strip_version(request.uri().path()).and_then(routes::find) else {
        return error_response(&Status::not_found("Not Found"));
    };
    if request.method() != Method::POST {
        return error_response(&Status::unimplemented("Method Not Allowed"));
    }
    let timeout = match headers::timeout(request.headers()) {
        Ok(timeout) => timeout,
        Err(error) => {
            return error_response(&Status::invalid_argument(format!(
                "invalid grpc-timeout: {}",
                error.value()
            )));
        }
    };
    let streams = route.method.is_server_streaming();
    // Only HTTP/1.1 has chunked responses.
    let shows_pieces =
        wants_websocket(request.headers()) || (streams && request.version() == Version::HTTP_11);
    let account = request.extensions().get::<Account>().cloned().map(Account::detached);
    let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
    let response = async {
        let mut inner = call(route, &gateway, request, remote, deadline).await?;
        let extensions = std::mem::take(inner.extensions_mut());
        let responses = Responses::new(inner, &route.method);
        let responses = if shows_pieces { responses.assembling(account) } else { responses };
        let mut response =
            if streams { stream_response(responses).await } else { unary_response(responses).await? };
        if response.status() == StatusCode::OK {
            response
                .headers_mut()
                .insert("grpc-metadata-content-type", HeaderValue::from_static("application/grpc"));
        }
        // The extensions tell the connection which call makes progress when the client reads.
        *response.extensions_mut() = extensions;
        Ok(response)
    };
    let response = match deadline {
        Some(deadline) => until(deadline, response).await,
        None => response.await,
    };
    response.unwrap_or_else(|status| error_response(&status))
}

/// Awaits a response until `deadline`. Timers are coarse, so the clock is checked again when the response is
/// ready.
async fn until<T>(deadline: Instant, response: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let response = tokio::time::timeout_at(deadline.into(), response)
        .await
        .unwrap_or_else(|_| Err(deadline_exceeded()))?;
    if has_passed(deadline) { Err(deadline_exceeded()) } else { Ok(response) }
}

fn has_passed(deadline: Instant) -> bool {
    Instant::now() > deadline
}

/// Starts the gRPC call for a request.
async fn call(
    route: &Route,
    gateway: &Arc<Gateway>,
    request: Request<Body>,
    remote: Remote,
    deadline: Option<Instant>,
) -> Result<Response<Body>, Status> {
    let limit_bytes = gateway.max_message_bytes.saturating_mul(MAX_JSON_FACTOR);
    let (head, body) = request.into_parts();
    let descriptor = route.method.input();
    let (body, charge) = if route.method.is_client_streaming() {
        let is_watch = route.method.name() == "Watch";
        (Body::new(StreamBody::new(requests::stream(body, descriptor, limit_bytes, is_watch))), None)
    } else {
        let (text, charge) = requests::collect(body, limit_bytes, head.extensions.get()).await?;
        (Body::new(Full::new(json::to_grpc(descriptor, text).await?)), charge)
    };
    if deadline.is_some_and(has_passed) {
        // The deadline has passed before the request was dispatched.
        return Err(deadline_exceeded());
    }
    let mut inner = Request::new(body);
    *inner.method_mut() = Method::POST;
    *inner.version_mut() = Version::HTTP_2;
    *inner.headers_mut() = headers::for_call(&head.headers);
    if head.extensions.get::<headers::GrpcCredentials>().is_some() {
        headers::copy_credentials(&head.headers, inner.headers_mut());
    }
    // The extensions include the client's TLS identity.
    *inner.extensions_mut() = head.extensions;
    if let Some(charge) = &charge {
        inner.extensions_mut().insert(charge.clone());
    }
    let path = http::Uri::try_from(route.grpc_path.as_str());
    *inner.uri_mut() = path.map_err(|error| Status::internal(error.to_string()))?;
    let Ok(response) = (gateway.grpc)(inner, remote).await;
    // Released explicitly: a stream may keep its extensions, and so the charge, for as long as it is open.
    if let Some(charge) = &charge {
        charge.release();
    }
    Ok(response)
}

/// The response of a unary method. A large one is sent while it is translated.
async fn unary_response(mut responses: Responses) -> Result<Response<Body>, Status> {
    let first = responses.next().await?.unwrap_or(Bytes::from_static(b"{}"));
    if responses.is_within_message() {
        return Ok(json_response(StatusCode::OK, StreamBody::new(responses.into_frames(first, error_line))));
    }
    // The status follows the message. A call whose status is not read counts as cancelled.
    responses.next().await?;
    Ok(json_response(StatusCode::OK, Full::new(first)))
}

/// The response of a server-streaming method. The headers wait for the first message, because an error
/// decides the HTTP status.
async fn stream_response(mut responses: Responses) -> Response<Body> {
    let first = match responses.next().await {
        Ok(Some(first)) => first,
        Ok(None) => return json_response(StatusCode::OK, Full::new(Bytes::new())),
        Err(status) => return json_response(status_code::of(status.code()), Full::new(error_line(&status))),
    };
    let mut response =
        json_response(StatusCode::OK, StreamBody::new(responses.into_frames(first, error_line)));
    // Otherwise nginx holds events back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

fn error_line(status: &Status) -> Bytes {
    let mut failure = json::error(status);
    let http = status_code::of(status.code());
    // The fields of etcd 3.5: APISIX's client compares `http_code` with a number.
    failure["grpc_code"] = (status.code() as i32).into();
    failure["http_code"] = http.as_u16().into();
    failure["http_status"] = http.canonical_reason().unwrap_or_default().into();
    format!("{{\"error\":{failure}}}\n").into()
}

fn error_response(status: &Status) -> Response<Body> {
    let mut failure = json::error(status);
    // Clients of etcd 3.5 read this field, such as Patroni up to 4.1.0.
    failure["error"] = status.message().into();
    let text = failure.to_string();
    let mut response = json_response(status_code::of(status.code()), Full::new(text.into()));
    if response.status() == StatusCode::UNAUTHORIZED
        && let Ok(challenge) = HeaderValue::from_str(status.message())
    {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    }
    response
}

fn json_response<B>(status: StatusCode, body: B) -> Response<Body>
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let mut response = Response::new(Body::new(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

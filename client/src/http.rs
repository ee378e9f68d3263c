//! Plain HTTP requests to members: metrics, health, version.
//!
//! They use the gRPC port. Without TLS, the port treats HTTP/2 as gRPC, so they use HTTP/1.1; with TLS, ALPN selects
//! HTTP/2, which carries both. A learner that autopilot is about to promote speaks only HTTP/1.1.

use crate::{
    Client, Endpoint, TlsConnector,
    transport::{Address, TlsNeed, connect},
};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{
    Request, Response, Uri,
    header::{HOST, HeaderValue},
};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::{TokioExecutor, TokioIo};
use oxetcd_dns::{Proxies, Traffic};
use oxetcd_transport::client::http2_builder;
use std::{error::Error, io, sync::Arc};

/// The maximum response size in bytes. Metrics can reach a megabyte, a v2 tree many.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024 * 1024;

impl Client {
    /// Sends a GET for `path`, such as `/metrics`, to the member at `endpoint`, and returns the body regardless of the
    /// status.
    ///
    /// # Errors
    /// When the member cannot be reached, or does not speak HTTP there.
    pub async fn http_get(&self, endpoint: &str, path: &str) -> io::Result<Bytes> {
        let request = || Request::get(path).body(Bytes::new()).map_err(failed);
        let (endpoint, tls) = (Endpoint::parse(endpoint), self.inner.config.tls.as_ref());
        let response = match http_exchange(&endpoint, tls, request()?).await {
            Err(error) if is_encrypted(&endpoint, tls) => {
                exchange(&endpoint, tls, request()?, false).await.map_err(|_| error)
            }
            response => response,
        };
        Ok(response?.into_body())
    }
}

/// Sends a request to the member at `endpoint`, on a connection of its own, and waits for the whole response. The
/// request's URI is path and query; the rest of it, and the header `Host`, come from the endpoint.
///
/// # Errors
/// When the member cannot be reached, or does not speak HTTP there.
pub async fn http_exchange(
    endpoint: &Endpoint,
    tls: Option<&Arc<dyn TlsConnector>>,
    request: Request<Bytes>,
) -> io::Result<Response<Bytes>> {
    exchange(endpoint, tls, request, is_encrypted(endpoint, tls)).await
}

fn is_encrypted(endpoint: &Endpoint, tls: Option<&Arc<dyn TlsConnector>>) -> bool {
    match endpoint.tls {
        TlsNeed::Never => false,
        TlsNeed::Always => true,
        TlsNeed::IfConfigured => tls.is_some(),
    }
}

/// Boxed, so that other crates do not compile hyper's client again.
fn exchange<'a>(
    endpoint: &'a Endpoint,
    tls: Option<&'a Arc<dyn TlsConnector>>,
    request: Request<Bytes>,
    uses_http2: bool,
) -> BoxFuture<'a, io::Result<Response<Bytes>>> {
    Box::pin(connect_and_send(endpoint, tls, request, uses_http2))
}

async fn connect_and_send(
    endpoint: &Endpoint,
    tls: Option<&Arc<dyn TlsConnector>>,
    mut request: Request<Bytes>,
    uses_http2: bool,
) -> io::Result<Response<Bytes>> {
    let encrypted = is_encrypted(endpoint, tls);
    let traffic = if encrypted { Traffic::Https } else { Traffic::Http };
    let stream = TokioIo::new(connect(traffic, endpoint, tls).await?);
    let name = &endpoint.server_name;
    request.headers_mut().insert(HOST, HeaderValue::from_str(name).map_err(failed)?);
    let response = if uses_http2 {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let uri: Uri = format!("https://{name}{path}").parse().map_err(failed)?;
        *request.uri_mut() = uri;
        let (mut sender, connection) =
            http2_builder(TokioExecutor::new()).handshake(stream).await.map_err(failed)?;
        tokio::spawn(connection);
        sender.send_request(request.map(Full::new)).await
    } else {
        if let (Address::Tcp(address), false) = (&endpoint.address, encrypted) {
            Proxies::of_environment().prepare(address, &mut request).map_err(failed)?;
        }
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(failed)?;
        tokio::spawn(connection);
        sender.send_request(request.map(Full::new)).await
    };
    let (head, body) = response.map_err(failed)?.into_parts();
    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(failed)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

fn failed(error: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    io::Error::other(error)
}

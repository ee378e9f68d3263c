//! Plain HTTP requests to members: metrics, health, version.
//!
//! They use the gRPC port. Without TLS, the port treats HTTP/2 as gRPC, so they use HTTP/1.1; with TLS, ALPN
//! selects HTTP/2, which carries both. A learner that autopilot is about to promote speaks only HTTP/1.1.
//!
//! hyper-util's pooled client hides its connections. Callers need them, to know whether a failed write may have
//! been sent, and to reset the connection of an abandoned one.

use crate::{
    Client, TlsConnector,
    transport::Endpoint,
    transport::{Address, ResetOnClose, connect},
};
use bytes::Bytes;
use futures::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use http::{
    Request, Response, Uri,
    header::{HOST, HeaderValue},
};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use oxetcd_dns::{Proxies, Traffic};
use oxetcd_transport::client::http2_builder;
use std::{error::Error, fmt, io, sync::Arc};

/// The maximum response size in bytes. Metrics can reach a megabyte, a v2 tree many.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024 * 1024;

impl Client {
    /// Sends a GET for `path`, such as `/metrics`, to the member at `endpoint`, and returns the body
    /// regardless of the status.
    ///
    /// # Errors
    /// When the member cannot be reached, or does not speak HTTP there.
    #[doc(hidden)]
    pub async fn http_get(&self, endpoint: &str, path: &str) -> io::Result<Bytes> {
        let request = || Request::get(path).body(Bytes::new()).map_err(failed);
        let endpoint = Endpoint::parse(endpoint);
        let tls = self.inner.config.tls.as_ref();
        let response = match http_exchange(&endpoint, tls, request()?).await {
            Err(error) if endpoint.is_encrypted(tls.is_some()) => {
                exchange(&endpoint, tls, request()?, false).await.map_err(|_| error)
            }
            response => response,
        };
        Ok(response?.into_body())
    }
}

/// Sends a request to the member at `endpoint`, on a connection of its own, and waits for the whole response.
/// The request's URI is path and query; the rest of it, and the header `Host`, come from the endpoint.
///
/// # Errors
/// When the member cannot be reached, or does not speak HTTP there.
pub async fn http_exchange(
    endpoint: &Endpoint,
    tls: Option<&Arc<dyn TlsConnector>>,
    request: Request<Bytes>,
) -> io::Result<Response<Bytes>> {
    exchange(endpoint, tls, request, endpoint.is_encrypted(tls.is_some())).await
}

async fn exchange(
    endpoint: &Endpoint,
    tls: Option<&Arc<dyn TlsConnector>>,
    request: Request<Bytes>,
    uses_http2: bool,
) -> io::Result<Response<Bytes>> {
    let mut connection = HttpConnection::open_with(endpoint, tls, uses_http2).await?;
    let (head, body) = connection.send(request).await?.into_parts();
    Ok(Response::from_parts(head, body.await?))
}

/// The body of a response whose headers have arrived.
type PendingBody = BoxFuture<'static, io::Result<Bytes>>;

/// A connection to one member, for one request after another.
///
/// Its futures are boxed, so that other crates do not compile hyper's client again.
pub struct HttpConnection {
    endpoint: Endpoint,
    is_encrypted: bool,
    sender: Sender,
    /// Set while a write has no response, so that an abandoned write is not delivered later.
    reset_on_close: ResetOnClose,
}

enum Sender {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl HttpConnection {
    /// Connects to the member at `endpoint`. The future fails when the member cannot be reached.
    pub fn open<'a>(
        endpoint: &'a Endpoint,
        tls: Option<&'a Arc<dyn TlsConnector>>,
    ) -> BoxFuture<'a, io::Result<Self>> {
        Self::open_with(endpoint, tls, endpoint.is_encrypted(tls.is_some()))
    }

    fn open_with<'a>(
        endpoint: &'a Endpoint,
        tls: Option<&'a Arc<dyn TlsConnector>>,
        uses_http2: bool,
    ) -> BoxFuture<'a, io::Result<Self>> {
        let traffic = endpoint.http_traffic(tls.is_some());
        let open = async move {
            let is_encrypted = endpoint.is_encrypted(tls.is_some());
            let reset_on_close = ResetOnClose::default();
            let stream = TokioIo::new(connect(traffic, endpoint, tls, None, reset_on_close.clone()).await?);
            let sender = if uses_http2 {
                let (sender, connection) =
                    http2_builder(TokioExecutor::new()).handshake(stream).await.map_err(failed)?;
                tokio::spawn(connection);
                Sender::Http2(sender)
            } else {
                let (sender, connection) = http1::handshake(stream).await.map_err(failed)?;
                tokio::spawn(connection);
                Sender::Http1(sender)
            };
            Ok(HttpConnection { endpoint: endpoint.clone(), is_encrypted, sender, reset_on_close })
        };
        Box::pin(open.map_err(with_proxy(endpoint, traffic)))
    }

    /// Sends a request as [`http_exchange`] does, but waits only for the response's headers. The future fails
    /// when the connection has closed or breaks.
    pub fn send(&mut self, mut request: Request<Bytes>) -> BoxFuture<'_, io::Result<Response<PendingBody>>> {
        let with_proxy = with_proxy(&self.endpoint, self.endpoint.http_traffic(self.is_encrypted));
        let body_with_proxy = with_proxy.clone();
        let send = async move {
            let name = &self.endpoint.server_name;
            request.headers_mut().insert(HOST, HeaderValue::from_str(name).map_err(failed)?);
            self.reset_on_close.set(!request.method().is_safe());
            let response = match &mut self.sender {
                Sender::Http2(sender) => {
                    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
                    let uri: Uri = format!("https://{name}{path}").parse().map_err(failed)?;
                    *request.uri_mut() = uri;
                    sender.send_request(request.map(Full::new)).await
                }
                Sender::Http1(sender) => {
                    if let (Address::Tcp(address), false) = (&self.endpoint.address, self.is_encrypted) {
                        Proxies::of_environment().prepare(address, &mut request).map_err(failed)?;
                    }
                    sender.ready().await.map_err(failed)?;
                    sender.send_request(request.map(Full::new)).await
                }
            };
            let response = response.map_err(failed)?;
            self.reset_on_close.set(false);
            Ok(response.map(|body| read_body(body).map_err(body_with_proxy).boxed()))
        };
        Box::pin(send.map_err(with_proxy))
    }
}

impl fmt::Debug for HttpConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpConnection").field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

async fn read_body(body: hyper::body::Incoming) -> io::Result<Bytes> {
    Ok(Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(failed)?.to_bytes())
}

/// Returns a function that adds the proxy of `endpoint` to an error. Without a proxy, errors stay unchanged.
fn with_proxy(endpoint: &Endpoint, traffic: Traffic) -> impl Fn(io::Error) -> io::Error + Clone + use<> {
    let proxied = endpoint.is_proxied(traffic).then(|| endpoint.clone());
    move |error| match &proxied {
        Some(endpoint) if !oxetcd_dns::is_proxy_error(&error) => {
            io::Error::new(error.kind(), endpoint.mention_proxy(traffic, &error))
        }
        _ => error,
    }
}

fn failed(error: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    io::Error::other(error)
}

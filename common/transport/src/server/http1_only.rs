//! Connections of a listener that takes no gRPC clients for now.
//!
//! A gRPC client uses every address at which HTTP/2 answers, and picks another only if the connection fails.
//! So these connections speak only HTTP/1.1, which is enough for probes. Each serves one request, so that
//! none outlasts the restriction.

use super::{Remote, Server, headers::complete_headers};
use futures::TryFutureExt;
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use oxetcd_tls::Identity;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// A plain or an encrypted connection.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Serves one request.
pub(super) async fn serve(
    server: Arc<Server>,
    stream: Box<dyn Stream>,
    remote: Remote,
    identity: Option<Arc<Identity>>,
) {
    let service = service_fn(move |mut request: Request<Incoming>| {
        if let Some(identity) = &identity {
            request.extensions_mut().insert(identity.clone());
        }
        (server.handler)(request, remote, None).map_ok(|mut response| {
            complete_headers(response.headers_mut(), false);
            response
        })
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).keep_alive(false).title_case_headers(true);
    if let Err(error) = builder.serve_connection(TokioIo::new(stream), service).await {
        tracing::debug!("remote-addr" = %remote, %error, "connection ended");
    }
}

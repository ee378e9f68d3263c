//! The load generators' connections. Like etcd's Go client and ours, they send concurrent requests in one
//! system call.

use anyhow::{Context, Result};
use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use oxetcd_client::Stream;
use oxetcd_tls::ClientTls;
use oxetcd_transport::client::Corked;
use std::{
    io,
    sync::Arc,
    task::{self, Poll},
    time::Duration,
};
use tokio::net::TcpStream;
use tonic::{
    codegen::Service,
    transport::{Channel, Endpoint, Uri},
};

const CONNECT_LIMIT: Duration = Duration::from_secs(10);

/// Connects to `uri` without TLS.
pub(crate) async fn connect(uri: &str) -> Result<Channel> {
    connect_with(uri, None).await
}

/// Connects to `uri`, whose scheme is `http` even with `tls`.
pub(crate) async fn connect_with(uri: &str, tls: Option<Arc<ClientTls>>) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(uri.to_owned())?.connect_timeout(CONNECT_LIMIT);
    endpoint.connect_with_connector(Connector(tls)).await.with_context(|| format!("cannot connect to {uri}"))
}

struct Connector(Option<Arc<ClientTls>>);

impl Service<Uri> for Connector {
    type Response = TokioIo<Corked<Box<dyn Stream>>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let tls = self.0.clone();
        Box::pin(async move {
            let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
            let stream = TcpStream::connect((host, uri.port_u16().unwrap_or(80))).await?;
            stream.set_nodelay(true)?;
            let stream: Box<dyn Stream> = match tls {
                Some(tls) => Box::new(tls.connect(stream, host).await?),
                None => Box::new(stream),
            };
            Ok(TokioIo::new(Corked::new(stream)))
        })
    }
}

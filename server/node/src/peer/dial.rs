//! Opens connections to other members, for raft messages and for [`PeerClient`](crate::peer::PeerClient).
//! Uses TLS where the URL requires it, and the proxies set in the environment.

use futures::future::BoxFuture;
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::{
    client::legacy::connect::{Connected, Connection},
    rt::TokioIo,
};
use oxetcd_peer::{Connect, PeerUrl, PlainConnector, Proxies, Socket, open_through};
use oxetcd_tls::ClientTls;
use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

/// The HTTP client may take two election timeouts to connect, including the TLS handshake, and at least this
/// long.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens connections to members.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dialer {
    /// Used for TLS URLs.
    pub(crate) tls: Option<Arc<ClientTls>>,
    /// The source address to bind, if any.
    pub(crate) local: Option<IpAddr>,
    /// The election timeout.
    pub(crate) election: Duration,
}

impl Connect for Dialer {
    fn connect(&self, url: &PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let proxies = Proxies::of_environment();
        let local = self.local;
        let url = url.clone();
        match &self.tls {
            Some(tls) if url.is_tls() => {
                let tls = tls.clone();
                Box::pin(async move {
                    // A socket's certificate must be for its file name, as for clients.
                    let name = url.address().or_else(|| url.socket_file()?.rsplit('/').next());
                    let name = name.ok_or(io::ErrorKind::InvalidInput)?;
                    let stream = tls.connect(open_through(proxies, &url, local).await?, name).await?;
                    Ok(Box::new(stream) as Box<dyn Socket>)
                })
            }
            None if url.is_tls() => PlainConnector.connect(&url),
            _ => Box::pin(async move { open_through(proxies, &url, local).await }),
        }
    }

    fn proxies(&self) -> Option<&'static Proxies> {
        Some(Proxies::of_environment())
    }
}

/// Adapts a connection to hyper's client.
pub(crate) struct Dialed {
    socket: TokioIo<Box<dyn Socket>>,
    /// Whether it leads to a proxy that takes requests in absolute form.
    is_forwarded: bool,
}

impl tower::Service<Uri> for Dialer {
    type Response = Dialed;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Dialed>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let scheme = uri.scheme_str();
        let authority = uri.authority().map(|authority| authority.as_str());
        let url = format!("{}://{}", scheme.unwrap_or_default(), authority.unwrap_or_default());
        let dialer = self.clone();
        Box::pin(async move {
            let url = url.parse::<PeerUrl>();
            let url = url.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
            let timeout = (2 * dialer.election).max(MIN_CONNECT_TIMEOUT);
            let dialed = tokio::time::timeout(timeout, dialer.connect(&url)).await;
            let socket = TokioIo::new(dialed.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??);
            let forwards = |address| Proxies::of_environment().forwards(address);
            Ok(Dialed { socket, is_forwarded: !url.is_tls() && url.address().is_some_and(forwards) })
        })
    }
}

impl Connection for Dialed {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_forwarded)
    }
}

impl Read for Dialed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl Write for Dialed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

//! Opens connections to an object store: directly, or through an HTTP proxy.

use futures::{FutureExt as _, TryFutureExt as _, future::BoxFuture};
use http::{Uri, uri::Scheme};
use hyper_util::{
    client::{
        legacy::connect::{Connected, Connection, HttpConnector, dns::Name, proxy::Tunnel},
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use oxetcd_tls::ClientTls;
use std::{
    error::Error,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tower::{ServiceExt as _, service_fn};

type AnyError = Box<dyn Error + Send + Sync>;

/// The kernel probes an idle connection at this interval, and closes it after three lost probes.
const KEEPALIVE: Duration = Duration::from_secs(15);
/// The kernel closes a connection whose bytes stay unacknowledged for this long.
#[cfg(target_os = "linux")]
const ACK_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub(super) struct Dialer {
    pub(super) tls: Arc<ClientTls>,
    pub(super) proxies: Arc<Matcher>,
    /// The limit for the look-up and all handshakes together.
    pub(super) timeout: Option<Duration>,
}

impl Dialer {
    async fn dial(self, store: Uri) -> Result<Dialed, AnyError> {
        let Some(proxy) = self.proxies.intercept(&store) else {
            return Ok(Dialed { stream: self.open(store).await?, is_forwarded: false });
        };
        if store.scheme() == Some(&Scheme::HTTP) {
            return Ok(Dialed { stream: self.open(proxy.uri().clone()).await?, is_forwarded: true });
        }
        let stream = self.tunnel(&proxy, store.clone()).await?;
        Ok(Dialed { stream: self.encrypt(stream, &store).await?, is_forwarded: false })
    }

    /// Asks `proxy` for a connection to `store`, with `CONNECT`.
    fn tunnel(&self, proxy: &Intercept, store: Uri) -> BoxFuture<'static, Result<Box<dyn Stream>, AnyError>> {
        let dialer = self.clone();
        let open = move |proxy: Uri| {
            let dialer = dialer.clone();
            async move { dialer.open(proxy).await.map(TokioIo::new) }.boxed()
        };
        let mut tunnel = Tunnel::new(proxy.uri().clone(), service_fn(open));
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        tunnel.oneshot(store).map_ok(TokioIo::into_inner).err_into().boxed()
    }

    /// Connects to the host of `uri`, with TLS if its scheme is `https`.
    async fn open(&self, uri: Uri) -> Result<Box<dyn Stream>, AnyError> {
        let is_tls = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err("the URL of a store or a proxy must begin with http:// or https://".into()),
        };
        let mut tcp = HttpConnector::new_with_resolver(service_fn(resolve));
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        // Divides the time among the host's addresses.
        tcp.set_connect_timeout(self.timeout);
        tcp.set_keepalive(Some(KEEPALIVE));
        tcp.set_keepalive_interval(Some(KEEPALIVE));
        tcp.set_keepalive_retries(Some(3));
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(Some(ACK_TIMEOUT));
        let stream: Box<dyn Stream> = Box::new(tcp.oneshot(uri.clone()).await?.into_inner());
        if is_tls { self.encrypt(stream, &uri).await } else { Ok(stream) }
    }

    async fn encrypt(&self, stream: Box<dyn Stream>, uri: &Uri) -> Result<Box<dyn Stream>, AnyError> {
        Ok(Box::new(self.tls.connect(stream, uri.host().unwrap_or_default()).await?))
    }
}

/// A look-up that continues past the connect timeout, so that a later attempt finds its result.
async fn resolve(name: Name) -> io::Result<std::vec::IntoIter<SocketAddr>> {
    let found = oxetcd_dns::resolve(name.as_str()).await?;
    Ok(Vec::from_iter(found.into_iter().map(|ip| SocketAddr::new(ip, 0))).into_iter())
}

impl tower::Service<Uri> for Dialer {
    type Response = TokioIo<Dialed>;
    type Error = AnyError;
    type Future = BoxFuture<'static, Result<Self::Response, AnyError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), AnyError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, store: Uri) -> Self::Future {
        let dialed = within(self.timeout, self.clone().dial(store));
        Box::pin(async { Ok(TokioIo::new(dialed.await??)) })
    }
}

/// Runs `work` for at most `limit`, if there is one.
pub(super) async fn within<T>(limit: Option<Duration>, work: impl Future<Output = T>) -> io::Result<T> {
    match limit {
        Some(limit) => tokio::time::timeout(limit, work).await.map_err(|_| io::ErrorKind::TimedOut.into()),
        None => Ok(work.await),
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection for hyper's client.
pub(super) struct Dialed {
    stream: Box<dyn Stream>,
    /// Whether it leads to a proxy that takes requests in absolute form.
    is_forwarded: bool,
}

impl Connection for Dialed {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_forwarded)
    }
}

impl AsyncRead for Dialed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Dialed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    /// Without vectored writes, hyper copies each upload into a buffer that lasts as long as the connection.
    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

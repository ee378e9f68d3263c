//! Opens connections to peer URLs. TLS is another implementation of [`Connect`].

use crate::url::PeerUrl;
use futures::future::BoxFuture;
use oxetcd_dns::Proxies;
use std::{io, net::IpAddr};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixStream,
};

/// A connection of any kind.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Makes connections to peers.
pub trait Connect: Send + Sync + 'static {
    /// Connects to `url`. The caller applies the timeout.
    fn connect(&self, url: &PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Socket>>>;

    /// The proxies that this connector passes to [`open_through`], if any. Plain HTTP requests are rewritten
    /// for them.
    fn proxies(&self) -> Option<&'static Proxies> {
        None
    }
}

/// TCP and unix sockets, not encrypted.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlainConnector;

impl Connect for PlainConnector {
    fn connect(&self, url: &PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let url = url.clone();
        Box::pin(async move {
            if url.is_tls() {
                let text = "an https:// or unixs:// URL needs certificates, and there are none";
                return Err(io::Error::new(io::ErrorKind::Unsupported, text));
            }
            open_through(&Proxies::default(), &url, None).await
        })
    }
}

/// Connects to `url` from the source address `local`, through the proxy that `proxies` has for `url`, if any. See [`Connect::proxies`].
///
/// # Errors
/// When nothing listens there, `local` is not an address of this machine, or the proxy
/// cannot be reached or refuses.
pub async fn open_through(
    proxies: &Proxies,
    url: &PeerUrl,
    local: Option<IpAddr>,
) -> io::Result<Box<dyn Socket>> {
    if let Some(file) = url.socket_file() {
        return Ok(Box::new(UnixStream::connect(file).await?));
    }
    let stream = proxies.connect(url.address().unwrap_or_default(), url.traffic(), local).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

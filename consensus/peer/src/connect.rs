//! The seam between URLs and connections. TLS is another implementation of it.

use crate::url::PeerUrl;
use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpSocket, TcpStream, UnixStream, lookup_host},
    time::sleep,
};

/// An address that has not answered for this long gets company by the next one of its name: Go's time.
const NEXT_ADDRESS: Duration = Duration::from_millis(300);

/// A connection, of whatever sort.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Makes connections to peers.
pub trait Connect: Send + Sync + 'static {
    /// Connects to where `url` points. The caller limits the time.
    fn connect(&self, url: &PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Socket>>>;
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
            open(&url).await
        })
    }
}

/// Opens the socket that `url` points to; whether what goes over it is to be encrypted is the caller's business.
/// Of a name with several addresses the first that answers is taken.
///
/// # Errors
/// When nothing listens there.
pub async fn open(url: &PeerUrl) -> io::Result<Box<dyn Socket>> {
    open_from(url, None).await
}

/// The same from the local address `local`, for hosts that have several. Of a name's addresses those of the other
/// family are passed over.
///
/// # Errors
/// When nothing listens there, or `local` is not an address of this machine.
pub async fn open_from(url: &PeerUrl, local: Option<IpAddr>) -> io::Result<Box<dyn Socket>> {
    if let Some(file) = url.socket_file() {
        return Ok(Box::new(UnixStream::connect(file).await?));
    }
    let address = url.address().unwrap_or_default();
    let mut remotes: Vec<_> = lookup_host(address).await?.collect();
    if let Some(local) = local {
        remotes.retain(|remote| remote.is_ipv4() == local.is_ipv4());
        if remotes.is_empty() {
            let text = format!("{address} cannot be reached from {local}");
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
        }
    }
    let stream = connect_first(alternate(remotes), local).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

/// Both families in turn: often all addresses of one are dead.
fn alternate(remotes: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let first_is_ipv4 = remotes.first().is_some_and(SocketAddr::is_ipv4);
    let (first, second): (Vec<_>, Vec<_>) =
        remotes.into_iter().partition(|remote| remote.is_ipv4() == first_is_ipv4);
    let (mut first, mut second) = (first.into_iter(), second.into_iter());
    let pairs = std::iter::from_fn(|| match (first.next(), second.next()) {
        (None, None) => None,
        pair => Some([pair.0, pair.1]),
    });
    pairs.flatten().flatten().collect()
}

/// Connects to whichever answers first. The next one is tried when one has failed, or keeps silent.
async fn connect_first(remotes: Vec<SocketAddr>, local: Option<IpAddr>) -> io::Result<TcpStream> {
    let mut remotes = remotes.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::new(io::ErrorKind::AddrNotAvailable, "the name has no address");
    loop {
        attempts.extend(remotes.next().map(|remote| connect(remote, local)));
        tokio::select! {
            ended = attempts.next() => match ended {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = sleep(NEXT_ADDRESS), if remotes.len() > 0 => {}
        }
    }
}

async fn connect(remote: SocketAddr, local: Option<IpAddr>) -> io::Result<TcpStream> {
    let Some(local) = local else { return TcpStream::connect(remote).await };
    let socket = if local.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.bind(SocketAddr::new(local, 0))?;
    socket.connect(remote).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{net::TcpListener, time::timeout};

    /// A listener whose backlog is full: a connect gets no response, as with a broken route.
    async fn dead_address() -> (SocketAddr, impl Sized) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let mut callers = Vec::new();
        while let Ok(called) = timeout(Duration::from_millis(200), TcpStream::connect(address)).await {
            callers.push(called);
        }
        (address, (listener, callers))
    }

    #[tokio::test]
    async fn a_name_whose_first_address_is_dead_is_reached_by_the_next() {
        let (dead, _queue) = dead_address().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let alive = listener.local_addr().unwrap();
        for local in [None, Some("127.0.0.1".parse().unwrap())] {
            let connecting = connect_first(vec![dead, dead, alive], local);
            let stream = timeout(Duration::from_secs(20), connecting).await.unwrap().unwrap();
            assert_eq!(stream.peer_addr().unwrap(), alive);
        }
    }

    #[tokio::test]
    async fn a_name_without_a_listener_says_so() {
        let refused = connect_first(vec!["127.0.0.1:1".parse().unwrap(); 3], None).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert!(connect_first(Vec::new(), None).await.is_err());
    }

    #[test]
    fn families_take_turns() {
        let addresses = |ports: &[(&str, u16)]| {
            ports.iter().map(|(ip, port)| SocketAddr::new(ip.parse().unwrap(), *port)).collect::<Vec<_>>()
        };
        let given = addresses(&[("::1", 1), ("::1", 2), ("::1", 3), ("127.0.0.1", 4)]);
        let wanted = addresses(&[("::1", 1), ("127.0.0.1", 4), ("::1", 2), ("::1", 3)]);
        assert_eq!(alternate(given), wanted);
    }
}

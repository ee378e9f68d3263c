//! A proxy that gives a member a stable peer address.
//!
//! The test keeps the port bound, so no other program can take it while the member restarts or moves.

use super::network::{Index, Link, Network};
use oxetcd_testkit::relay::{Connection, Pipe, Relay};
use std::net::{Ipv4Addr, SocketAddr};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

const BUFFER_BYTES: usize = 64 * 1024;

/// Passes connections on to a member.
pub(crate) struct Proxy(Relay);

impl Proxy {
    /// A proxy before this member.
    pub(crate) async fn start(member: Index, network: Network) -> Proxy {
        Proxy(Relay::start(move |connection| serve(connection, member, network.clone())))
    }

    /// Where peers find the member.
    pub(crate) fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// See [`Relay::refuse_dials`].
    pub(crate) async fn refuse_dials(&self, refuses: bool) {
        self.0.refuse_dials(refuses).await;
    }

    /// Where the member listens from now on.
    pub(crate) fn set_target(&self, target: SocketAddr) {
        self.0.set_target(target);
    }
}

async fn serve(connection: Connection, member: Index, network: Network) {
    // A connection from an unknown dialler could not be cut, so it is dropped. The dialler retries.
    let Ok(SocketAddr::V4(from)) = connection.client.peer_addr() else { return };
    let Ok(SocketAddr::V4(here)) = connection.client.local_addr() else { return };
    let Some(dialler) = network.dialler(from, here) else { return };
    let Ok((requests, responses)) = connection.dial().await else { return };
    let mut there = network.link(dialler, member);
    let mut back = network.link(member, dialler);
    tokio::select! {
        () = there.refused() => {}
        () = back.refused() => {}
        () = pump(requests, network.link(dialler, member)) => {}
        () = pump(responses, network.link(member, dialler)) => {}
    }
}

/// Forwards bytes until either end closes, waiting while the link is cut.
async fn pump(mut pipe: Pipe, mut link: Link) {
    let mut buffer = vec![0; BUFFER_BYTES];
    while let Ok(length @ 1..) = pipe.from.read(&mut buffer).await {
        link.open().await;
        if pipe.to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}

/// Long enough for bytes that are on their way; were it too short, the test would only be weaker.
#[cfg(test)]
const ON_THE_WAY: std::time::Duration = std::time::Duration::from_millis(100);

#[tokio::test]
async fn links_are_cut_one_way_and_connections_break() {
    use super::network::Fault;
    let network = Network::new();
    // This process plays member 0, behind the proxy is member 1.
    network.introduce(0, std::process::id);
    let proxy = Proxy::start(1, network.clone()).await;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
    proxy.set_target(listener.local_addr().expect("bound"));
    let mut zero = TcpStream::connect(proxy.address()).await.expect("the proxy listens");
    let (mut one, _) = listener.accept().await.expect("the proxy passes on");
    let mut byte = [0];

    network.cut_one_way(0, 1, Fault::Silent);
    zero.write_all(b"a").await.expect("nobody notices");
    one.write_all(b"b").await.expect("this way is open");
    assert_eq!((zero.read(&mut byte).await.ok(), byte), (Some(1), *b"b"));
    let arrived = tokio::time::timeout(ON_THE_WAY, one.read(&mut byte)).await;
    assert!(arrived.is_err(), "a cut link delivers {byte:?}");
    network.heal();
    assert_eq!((one.read(&mut byte).await.ok(), byte), (Some(1), *b"a"));

    network.split(&[1], &[0], Fault::Refused);
    assert!(matches!(zero.read(&mut byte).await, Ok(0) | Err(_)), "the connection breaks");
    let mut again = TcpStream::connect(proxy.address()).await.expect("the proxy listens");
    assert!(matches!(again.read(&mut byte).await, Ok(0) | Err(_)), "and so does a new one");
}

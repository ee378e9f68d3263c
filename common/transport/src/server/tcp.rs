//! TCP listeners that behave like Go's.
//!
//! An empty host, `0.0.0.0` and `[::]` all bind every local address, IPv4 and IPv6. A name that resolves to both families, as
//! `localhost` often does, binds its IPv4 address. TCP keepalive is on, or the connection of a client that lost power would
//! never close.

pub use crate::keepalive::keep_alive;

use rustix::net::sockopt;
use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
};
use tokio::net::{TcpListener, TcpSocket, lookup_host};

/// The length of the accept queue. A thousand clients may reconnect at once when a member restarts.
const BACKLOG: u32 = 4096;

/// Listens on `address`, which is `host:port`. `reuse_port` sets `SO_REUSEPORT`.
///
/// # Errors
/// When the host does not resolve, or none of its addresses can be bound.
pub async fn listen(address: &str, reuse_port: bool) -> io::Result<TcpListener> {
    let addresses = match address.strip_prefix(':').map(str::parse) {
        Some(Ok(port)) => vec![(Ipv4Addr::UNSPECIFIED, port).into()],
        _ => lookup_host(address).await?.collect(),
    };
    let mut last_error = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    for address in ipv4_first(addresses) {
        match bind(address, reuse_port) {
            Ok(listener) => return Ok(listener),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// IPv4 first; otherwise in the resolver's order.
fn ipv4_first(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

fn bind(address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    if !address.ip().is_unspecified() {
        return open(address, reuse_port);
    }
    let dual_stack = open((Ipv6Addr::UNSPECIFIED, address.port()).into(), reuse_port);
    match dual_stack {
        // IPv6 may be disabled.
        Err(error) if address.is_ipv4() && error.kind() != io::ErrorKind::AddrInUse => {
            open(address, reuse_port)
        }
        bound => bound,
    }
}

fn open(address: SocketAddr, reuse_port: bool) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, !address.ip().is_unspecified())?;
    }
    // Always, as Go does: a restarted program must be able to bind its port again.
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(reuse_port)?;
    keep_alive(&socket)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keepalive::KEEPALIVE_IDLE;
    use tokio::net::TcpStream;

    #[test]
    fn ipv4_addresses_come_first() {
        let addresses = ["[::1]:1", "127.0.0.1:1", "[::2]:1"].map(|text| text.parse().expect("an address"));
        let sorted = ipv4_first(addresses.to_vec());
        assert_eq!(sorted, [addresses[1], addresses[0], addresses[2]]);
    }

    #[tokio::test]
    async fn the_wildcard_address_is_dual_stack() {
        let has_ipv6 = TcpListener::bind("[::1]:0").await.is_ok();
        if !has_ipv6 {
            oxetcd_testkit::skip("IPv6: this machine has no ::1");
        }
        for address in ["0.0.0.0:0", ":0"] {
            let listener = listen(address, false).await.expect("a free port");
            let port = listener.local_addr().expect("an address").port();
            TcpStream::connect(("127.0.0.1", port)).await.expect("IPv4");
            if has_ipv6 {
                TcpStream::connect(("::1", port)).await.expect("IPv6");
            }
        }
    }

    #[tokio::test]
    async fn accepted_connections_inherit_keepalive() {
        let listener = listen("127.0.0.1:0", false).await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let _client = TcpStream::connect(address).await.expect("it listens");
        let (accepted, _) = listener.accept().await.expect("a connection");
        assert!(sockopt::socket_keepalive(&accepted).expect("readable"));
        assert_eq!(sockopt::tcp_keepidle(&accepted).expect("readable"), KEEPALIVE_IDLE);
    }
}

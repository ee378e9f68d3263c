//! TCP listeners that behave like Go's.
//!
//! An empty host, `0.0.0.0` and `[::]` all bind every local address, IPv4 and, if the host has it, IPv6. A
//! name that resolves to both families, as `localhost` often does, binds its IPv4 address. TCP keepalive is
//! on, or the connection of a client that lost power would never close.

pub use crate::keepalive::keep_alive;

use rustix::{io::Errno, net::sockopt};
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
/// When the host does not resolve, or the first of its addresses that this machine has cannot be bound.
pub async fn listen(address: &str, reuse_port: bool) -> io::Result<TcpListener> {
    let addresses = match address.strip_prefix(':').map(str::parse) {
        Some(Ok(port)) => vec![(Ipv4Addr::UNSPECIFIED, port).into()],
        _ => lookup_host(address).await?.collect(),
    };
    bind_first(ipv4_first(addresses), |address| open(address, reuse_port))
}

/// Binds the first address that this machine has. One that is in use is not skipped: two servers would share
/// the name.
fn bind_first<T>(addresses: Vec<SocketAddr>, open: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    let mut first_error = None;
    for address in addresses {
        match bind(address, &open) {
            Err(error)
                if matches!(Errno::from_io_error(&error), Some(Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT)) =>
            {
                first_error.get_or_insert(error);
            }
            bound => return bound,
        }
    }
    Err(first_error.unwrap_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the name has no address")))
}

/// IPv4 first; otherwise in the resolver's order.
fn ipv4_first(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

fn bind<T>(address: SocketAddr, open: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    if !address.ip().is_unspecified() {
        return open(address);
    }
    match open((Ipv6Addr::UNSPECIFIED, address.port()).into()) {
        // IPv6 may be disabled.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            open((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        dual_stack => dual_stack,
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

    /// What is bound for `addresses`, if those that start with `failing` fail with `error`.
    fn bound(addresses: &[&str], failing: &str, error: Errno) -> Result<String, Option<Errno>> {
        let addresses = addresses.iter().map(|text| text.parse().expect("an address")).collect();
        let open = |address: SocketAddr| match address.to_string() {
            text if text.starts_with(failing) => Err(error.into()),
            text => Ok(text),
        };
        bind_first(addresses, open).map_err(|error| Errno::from_io_error(&error))
    }

    #[test]
    fn wildcards_need_no_ipv6() {
        for wildcard in ["[::]:1", "0.0.0.0:1"] {
            assert_eq!(bound(&[wildcard], "[", Errno::AFNOSUPPORT), Ok("0.0.0.0:1".into()));
            assert_eq!(bound(&[wildcard], "[", Errno::ADDRINUSE), Err(Some(Errno::ADDRINUSE)));
        }
    }

    #[test]
    fn only_addresses_that_the_machine_lacks_are_skipped() {
        let localhost = ["127.0.0.1:1", "[::1]:1"];
        assert_eq!(bound(&localhost, "127.", Errno::ADDRNOTAVAIL), Ok("[::1]:1".into()));
        assert_eq!(bound(&localhost, "127.", Errno::ADDRINUSE), Err(Some(Errno::ADDRINUSE)));
    }
}

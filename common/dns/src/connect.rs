//! Connections to names that have several addresses.
//!
//! An address may be unreachable: a broken IPv6 route drops packets silently. So the next address is tried
//! when an attempt fails or stalls, and the first connection wins (Happy Eyeballs, RFC 8305). Address
//! families alternate, because usually a whole family is unreachable.

use crate::hosts;
use std::{
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::{
    net::{TcpSocket, TcpStream},
    task::JoinSet,
    time::sleep,
};

/// The delay before the next address is tried in parallel.
const ATTEMPT_DELAY: Duration = Duration::from_millis(300);

/// Connects to `host:port`; without a host, to this machine.
///
/// # Errors
/// When the name cannot be looked up; otherwise the error of the first attempt that failed.
pub async fn connect(address: &str) -> io::Result<TcpStream> {
    connect_from(address, None).await
}

/// The same from the address `local`, if one is given. Addresses of the other family are skipped then.
///
/// # Errors
/// As [`connect`], and when `local` is not an address of this machine.
pub async fn connect_from(address: &str, local: Option<IpAddr>) -> io::Result<TcpStream> {
    let (host, port) = hosts::split(address)?;
    let mut query = hosts::query(host)?;
    let known = query.answer().await?;
    // The cached addresses may be stale, and dialling a retired address often hangs. So start over if the
    // resolver returns a new one.
    let changed =
        async { query.finished().await.ok().filter(|fresh| fresh.iter().any(|new| !known.contains(new))) };
    tokio::select! {
        connected = dial(address, known.clone(), port, local) => connected,
        Some(fresh) = changed => dial(address, fresh, port, local).await,
    }
}

async fn dial(
    address: &str,
    mut found: Vec<SocketAddr>,
    port: u16,
    local: Option<IpAddr>,
) -> io::Result<TcpStream> {
    for remote in &mut found {
        remote.set_port(port);
    }
    if let Some(local) = local {
        found.retain(|remote| remote.is_ipv4() == local.is_ipv4());
        if found.is_empty() {
            let text = format!("{address} cannot be reached from {local}");
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
        }
    }
    first(interleave(found), |remote| async move {
        let Some(local) = local else { return TcpStream::connect(remote).await };
        let socket = if local.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.bind(SocketAddr::new(local, 0))?;
        socket.connect(remote).await
    })
    .await
}

/// Interleaves the address families, starting with that of the first address.
fn interleave(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let family = |address: &SocketAddr| matches!(address.ip(), IpAddr::V4(_));
    let first = addresses.first().map(family);
    let count = addresses.len();
    let (one, other): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| Some(family(address)) == first);
    let mut one = one.into_iter();
    let mut other = other.into_iter();
    let mut sorted = Vec::with_capacity(count);
    while sorted.len() < count {
        sorted.extend(one.next());
        sorted.extend(other.next());
    }
    sorted
}

/// Staggers the attempts, and returns the first that succeeds.
async fn first<T, F>(addresses: Vec<SocketAddr>, connect: impl Fn(SocketAddr) -> F) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    // Dropping the set aborts pending attempts.
    let mut attempts = JoinSet::new();
    let mut addresses = addresses.into_iter();
    let mut failure = None;
    loop {
        let more = match addresses.next() {
            Some(address) => {
                attempts.spawn(connect(address));
                true
            }
            None => false,
        };
        let done = tokio::select! {
            done = attempts.join_next() => done,
            () = sleep(ATTEMPT_DELAY), if more => continue,
        };
        match done {
            Some(Ok(Ok(connected))) => return Ok(connected),
            Some(Ok(Err(error))) => drop(failure.get_or_insert(error)),
            // Attempts are never aborted and do not panic.
            Some(Err(error)) => drop(failure.get_or_insert(io::Error::other(error))),
            None => {
                let nothing = || io::Error::new(io::ErrorKind::NotFound, "the name has no address");
                return Err(failure.unwrap_or_else(nothing));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(list: &[&str]) -> Vec<SocketAddr> {
        list.iter().map(|text| text.parse().expect("an address")).collect()
    }

    #[test]
    fn ipv6_and_ipv4_are_interleaved() {
        let found = addresses(&["[::1]:1", "[::2]:1", "[::3]:1", "10.0.0.1:1"]);
        assert_eq!(interleave(found), addresses(&["[::1]:1", "10.0.0.1:1", "[::2]:1", "[::3]:1"]));
        assert_eq!(interleave(Vec::new()), []);
    }

    #[tokio::test]
    async fn empty_host_means_localhost() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("bound").port();
        connect(&format!(":{port}")).await.expect("somebody listens");
        assert!(connect(":nonsense").await.is_err());
    }

    /// One address is dead and one refuses: the third answers.
    #[tokio::test]
    async fn first_successful_connection_wins() {
        let connect = |address: SocketAddr| async move {
            match address.port() {
                1 => std::future::pending().await,
                2 => Err(io::ErrorKind::ConnectionRefused.into()),
                port => Ok(port),
            }
        };
        let all = addresses(&["[::1]:1", "10.0.0.1:2", "10.0.0.2:3"]);
        assert_eq!(first(all, connect).await.expect("one answers"), 3);
        let refused = first(addresses(&["10.0.0.1:2", "10.0.0.2:2"]), connect).await;
        assert_eq!(refused.expect_err("none answers").kind(), io::ErrorKind::ConnectionRefused);
        assert!(first(Vec::new(), connect).await.is_err());
    }
}

//! Loopback ports that stay free until a server binds them.
//!
//! Binding port 0 and closing the socket yields an ephemeral port, which any outgoing connection may take
//! before the server binds it, or while the server restarts. So ports come from below the ephemeral range,
//! and test processes reserve them against each other with an abstract Unix socket. That shares the port's
//! network namespace, leaves no file, and is released when the process exits.

use std::{
    collections::hash_map::RandomState,
    hash::{BuildHasher, Hasher},
    net::{self, Ipv4Addr, TcpListener},
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixListener},
    },
    sync::{Mutex, PoisonError},
};

/// Lower ports are left to well-known services.
const LOWEST: u16 = 10_000;
/// Linux's default start of the ephemeral range.
const USUAL_EPHEMERAL: u16 = 32_768;
const EPHEMERAL_RANGE: &str = "/proc/sys/net/ipv4/ip_local_port_range";

/// This process's reservations. The lock is held while ports are probed.
static CLAIMS: Mutex<Vec<UnixListener>> = Mutex::new(Vec::new());

/// An unused port of 127.0.0.1, reserved against all other calls of this function until this process exits.
///
/// # Panics
///
/// If none is free.
pub fn free_port() -> u16 {
    let mut claims = CLAIMS.lock().unwrap_or_else(PoisonError::into_inner);
    let highest = first_ephemeral().max(LOWEST + 1);
    let count = highest - LOWEST;
    let start = (RandomState::new().build_hasher().finish() % u64::from(count)) as u16;
    let candidates = (0..count).map(|step| LOWEST + (start + step) % count);
    let found = candidates.into_iter().find_map(|port| claim(port).map(|claim| (port, claim)));
    let (port, claim) = found.expect("loopback has a free port");
    claims.push(claim);
    port
}

/// 127.0.0.1 with a [`free_port`].
pub fn free_address() -> net::SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port()).into()
}

/// Runs `fork` while no port is being probed: the child would keep the probe's socket bound until its `exec`.
pub(crate) fn without_probes<T>(fork: impl FnOnce() -> T) -> T {
    let _claims = CLAIMS.lock().unwrap_or_else(PoisonError::into_inner);
    fork()
}

/// Reserves a port, unless it is reserved or bound.
fn claim(port: u16) -> Option<UnixListener> {
    let name = SocketAddr::from_abstract_name(format!("oxetcd-testkit-port-{port}")).ok()?;
    let claim = UnixListener::bind_addr(&name).ok()?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok().then_some(claim)
}

/// The start of the ephemeral range.
fn first_ephemeral() -> u16 {
    let range = std::fs::read_to_string(EPHEMERAL_RANGE).unwrap_or_default();
    range.split_whitespace().next().and_then(|low| low.parse().ok()).unwrap_or(USUAL_EPHEMERAL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeSet, net::TcpStream};

    #[test]
    fn ports_are_distinct_bindable_and_not_ephemeral() {
        let ports: BTreeSet<u16> = (0..200).map(|_| free_port()).collect();
        assert_eq!(ports.len(), 200);
        assert!(ports.iter().all(|port| *port < first_ephemeral()), "{ports:?}");
        let port = ports.first().copied().expect("there are some");
        assert!(claim(port).is_none(), "{port} was claimed twice");
        // Outgoing connections get other ports.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("it is free");
        let ends: Vec<_> =
            (0..50).map(|_| TcpStream::connect(listener.local_addr().unwrap()).unwrap()).collect();
        assert!(ends.iter().all(|end| !ports.contains(&end.local_addr().unwrap().port())));
    }

    #[test]
    fn a_bound_port_is_not_claimed() {
        // A child that another test forks would keep these sockets open until its `exec`.
        without_probes(|| {
            let port = (LOWEST..).find(|port| claim(*port).is_some()).expect("a free port");
            let user = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("it is free");
            assert!(claim(port).is_none());
            drop(user);
            assert!(claim(port).is_some());
        });
    }
}

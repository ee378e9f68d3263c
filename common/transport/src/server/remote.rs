//! The address of a connection's client.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
};

/// The client of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Remote {
    /// A TCP client.
    Tcp(SocketAddr),
    /// A local client: the client end of a unix socket has no name.
    Unix,
}

impl Remote {
    /// The IP address of a TCP client.
    pub(super) fn ip(self) -> Option<IpAddr> {
        self.address().map(|address| address.ip())
    }

    pub(super) fn address(self) -> Option<SocketAddr> {
        match self {
            Remote::Tcp(address) => Some(address),
            Remote::Unix => None,
        }
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Remote::Tcp(address) => address.fmt(f),
            Remote::Unix => f.write_str("@"),
        }
    }
}

//! TCP keepalive, without which an idle connection to a machine that lost power never closes.

use rustix::net::sockopt;
use std::{io, os::fd::AsFd, time::Duration};

/// The idle time before the first probe, the time between probes, and their number.
pub(crate) const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
const KEEPALIVE_PROBES: u32 = 9;

/// Enables TCP keepalive. Accepted connections inherit it from their listener.
///
/// # Errors
/// When the system rejects a socket option.
pub fn keep_alive(socket: impl AsFd) -> io::Result<()> {
    sockopt::set_socket_keepalive(&socket, true)?;
    sockopt::set_tcp_keepidle(&socket, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(&socket, KEEPALIVE_INTERVAL)?;
    Ok(sockopt::set_tcp_keepcnt(&socket, KEEPALIVE_PROBES)?)
}

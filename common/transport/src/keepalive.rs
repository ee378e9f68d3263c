//! TCP keepalive, without which an idle connection to a machine that lost power never closes.

use socket2::{SockRef, TcpKeepalive};
#[cfg(unix)]
use std::os::fd::AsFd as AsSocket;
#[cfg(windows)]
use std::os::windows::io::AsSocket;
use std::{io, time::Duration};

/// The idle time before the first probe, the time between probes, and their number.
pub(crate) const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
const KEEPALIVE_PROBES: u32 = 9;

/// Enables TCP keepalive. Accepted connections inherit it from their listener.
///
/// # Errors
/// When the system rejects a socket option.
pub fn keep_alive(socket: impl AsSocket) -> io::Result<()> {
    let probes = TcpKeepalive::new()
        .with_time(KEEPALIVE_IDLE)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_PROBES);
    SockRef::from(&socket).set_tcp_keepalive(&probes)
}

//! Opens sockets, and hands them to TLS if the endpoint requires it.
//!
//! TCP goes through the proxy that the environment names. TLS itself is behind [`TlsConnector`], so this
//! crate works with any library and needs none.

use super::{
    endpoint::{Address, Endpoint, TlsNeed},
    error::DialError,
    socket::{ResetOnClose, Socket},
};
use crate::{Stream, TlsConnector};
use oxetcd_dns::{Proxies, Traffic};
use oxetcd_transport::client::keep_alive;
use std::{fmt, io, path::Path, sync::Arc, time::Duration};
use tokio::net::TcpStream;

/// Connects to an endpoint. A TCP connection fails if the other host accepts none of the waiting bytes for
/// `ack_timeout`.
pub(crate) async fn connect(
    traffic: Traffic,
    endpoint: &Endpoint,
    tls: Option<&Arc<dyn TlsConnector>>,
    ack_timeout: Option<Duration>,
    reset_on_close: ResetOnClose,
) -> Result<Box<dyn Stream>, DialError> {
    let stream: Box<dyn Stream> = match &endpoint.address {
        Address::Tcp(address) => {
            let stream = Proxies::of_environment().connect(address, traffic, None).await;
            let stream = stream.and_then(|stream| {
                stream.set_nodelay(true)?;
                // Plain HTTP has no pings, and a long poll sends nothing.
                keep_alive(&stream)?;
                if let Some(Err(error)) = ack_timeout.map(|timeout| set_ack_timeout(&stream, timeout)) {
                    tracing::debug!(%error, "cannot set TCP_USER_TIMEOUT; only pings detect a dead member");
                }
                Ok(Socket { stream, reset_on_close })
            });
            Box::new(stream.map_err(|source| DialError::Socket {
                network: "tcp",
                address: address.clone(),
                source,
            })?)
        }
        Address::Unix(path) => {
            let failed =
                |source| DialError::Socket { network: "unix", address: path.display().to_string(), source };
            connect_unix(path).await.map_err(failed)?
        }
    };
    if !endpoint.is_encrypted(tls.is_some()) {
        return Ok(stream);
    }
    let tls: &dyn TlsConnector = match tls {
        Some(tls) => tls.as_ref(),
        #[cfg(feature = "tls")]
        None => super::FileTls::of_system().map_err(|error| DialError::Tls(io::Error::other(error)))?,
        #[cfg(not(feature = "tls"))]
        None => return Err(DialError::TlsNotConfigured { endpoint: endpoint.as_str().to_owned() }),
    };
    tls.connect(stream, &endpoint.server_name).await.map_err(DialError::Tls)
}

#[cfg(unix)]
async fn connect_unix(path: &Path) -> io::Result<Box<dyn Stream>> {
    Ok(Box::new(tokio::net::UnixStream::connect(path).await?))
}

#[cfg(not(unix))]
async fn connect_unix(_: &Path) -> io::Result<Box<dyn Stream>> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "Unix sockets are not supported on this platform"))
}

/// Makes the kernel end the connection when sent bytes stay unacknowledged for `timeout`. Only Linux can.
fn set_ack_timeout(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX).unsigned_abs();
    #[cfg(target_os = "linux")]
    rustix::net::sockopt::set_tcp_user_timeout(stream, timeout_ms)?;
    #[cfg(not(target_os = "linux"))]
    let _ = (stream, timeout_ms);
    Ok(())
}

impl Endpoint {
    /// Whether `traffic` to this endpoint goes through a proxy.
    pub(crate) fn is_proxied(&self, traffic: Traffic) -> bool {
        match &self.address {
            Address::Tcp(address) => Proxies::of_environment().proxy_for(address, traffic).is_some(),
            Address::Unix(_) => false,
        }
    }

    /// Formats `message`, and appends the proxy that `traffic` to this endpoint goes through, if there is
    /// one.
    pub fn mention_proxy(&self, traffic: Traffic, message: impl fmt::Display) -> String {
        match &self.address {
            Address::Tcp(address) => Proxies::of_environment().mention(address, traffic, message),
            Address::Unix(_) => message.to_string(),
        }
    }

    /// The kind of traffic of plain HTTP requests, for a client that has a TLS connector or not.
    pub fn http_traffic(&self, has_tls: bool) -> Traffic {
        if self.is_encrypted(has_tls) { Traffic::Https } else { Traffic::Http }
    }

    /// Whether its port accepts a connection. Sends nothing, and does not end if packets are dropped.
    pub async fn is_listening(&self) -> bool {
        let traffic = self.http_traffic(false);
        let mut plain = self.clone();
        plain.tls = TlsNeed::Never;
        connect(traffic, &plain, None, None, ResetOnClose::default()).await.is_ok()
    }
}

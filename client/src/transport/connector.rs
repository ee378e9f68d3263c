//! Opens sockets, and hands them to TLS if the endpoint requires it.
//!
//! TCP goes through the proxy that the environment names. TLS itself is behind [`TlsConnector`], so this crate works with any library and needs none.

use super::{
    endpoint::{Address, Endpoint, TlsNeed},
    error::DialError,
};
use crate::{Stream, TlsConnector};
use oxetcd_dns::{Proxies, Traffic};
use oxetcd_transport::client::keep_alive;
use std::sync::Arc;
use tokio::net::UnixStream;

/// Connects to an endpoint.
pub(crate) async fn connect(
    traffic: Traffic,
    endpoint: &Endpoint,
    tls: Option<&Arc<dyn TlsConnector>>,
) -> Result<Box<dyn Stream>, DialError> {
    let stream: Box<dyn Stream> = match &endpoint.address {
        Address::Tcp(address) => {
            let stream = Proxies::of_environment().connect(address, traffic, None).await;
            let stream = stream.and_then(|stream| {
                stream.set_nodelay(true)?;
                // Plain HTTP has no pings, and a long poll sends nothing.
                keep_alive(&stream)?;
                Ok(stream)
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
            Box::new(UnixStream::connect(path).await.map_err(failed)?)
        }
    };
    match (endpoint.tls, tls) {
        (TlsNeed::Never, _) | (TlsNeed::IfConfigured, None) => Ok(stream),
        (_, Some(tls)) => tls.connect(stream, &endpoint.server_name).await.map_err(DialError::Tls),
        (TlsNeed::Always, None) => {
            Err(DialError::TlsNotConfigured { endpoint: endpoint.as_str().to_owned() })
        }
    }
}

impl Endpoint {
    /// Whether its port accepts a connection. Sends nothing, and does not end if packets are dropped.
    #[doc(hidden)]
    pub async fn is_listening(&self) -> bool {
        let traffic = if self.needs_tls() { Traffic::Https } else { Traffic::Http };
        let mut plain = self.clone();
        plain.tls = TlsNeed::Never;
        connect(traffic, &plain, None).await.is_ok()
    }
}

//! Binds a member's listeners.

use crate::{Error, runtime::within};
use oxetcd_config::{Config, Url};
use oxetcd_node::PreparedNode;
use oxetcd_transport::server::{ConnectionLimits, Listener, bind_all, share_descriptors};
use std::net::SocketAddr;
use tokio::runtime::Handle;

/// The TCP addresses that a member has bound. Where its configuration says port 0, these name the real port;
/// the URLs that it advertises stay as configured.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Addresses {
    /// The addresses of `--listen-client-urls`.
    pub client: Vec<SocketAddr>,
    /// The addresses of `--listen-client-http-urls`.
    pub client_http: Vec<SocketAddr>,
    /// The addresses of `--listen-metrics-urls`.
    pub metrics: Vec<SocketAddr>,
    /// The addresses of `--listen-peer-urls`.
    pub peer: Vec<SocketAddr>,
}

/// Sockets of a member, bound before anything is written.
pub(crate) struct Sockets {
    pub(crate) client: Vec<Listener>,
    pub(crate) client_http: Vec<Listener>,
    pub(crate) metrics: Vec<Listener>,
    pub(crate) peer: Vec<Listener>,
}

impl Sockets {
    /// Binds all listeners. The peer sockets are registered with the runtime `control`.
    pub(crate) async fn bind(node: &PreparedNode, control: &Handle) -> Result<Sockets, Error> {
        let listen = &node.config().listen;
        let bind = async |urls: &[Url], tls| {
            bind_all(urls.iter().map(Url::as_str), listen.socket.reuse_port, tls).await
        };
        let client_tls = node.client_tls();
        let metrics_tls = node.metrics_tls();
        let peer_tls = node.peer_tls();
        let mut sockets = Sockets {
            client: bind(&listen.client, client_tls.as_ref()).await?,
            client_http: bind(&listen.client_http, client_tls.as_ref()).await?,
            metrics: bind(&listen.metrics, metrics_tls.as_ref()).await?,
            peer: within(control.clone(), bind(&listen.peer, peer_tls.as_ref())).await?,
        };
        share_descriptors(
            [&mut sockets.client, &mut sockets.client_http],
            &mut sockets.peer,
            &mut sockets.metrics,
        )?;
        Ok(sockets)
    }

    pub(crate) fn addresses(&self) -> Addresses {
        let of = |listeners: &[Listener]| listeners.iter().filter_map(Listener::tcp_address).collect();
        Addresses {
            client: of(&self.client),
            client_http: of(&self.client_http),
            metrics: of(&self.metrics),
            peer: of(&self.peer),
        }
    }
}

/// The limits of every listener's connections.
pub(crate) fn net_limits(config: &Config) -> ConnectionLimits {
    ConnectionLimits {
        max_concurrent_streams: config.listen.max_concurrent_streams,
        keepalive_interval: config.listen.keepalive.interval,
        keepalive_timeout: config.listen.keepalive.timeout,
    }
}

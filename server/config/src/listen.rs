//! Listener addresses and connection settings.

use crate::{settings::Settings, table::all, url::Url};
use std::{collections::BTreeSet, time::Duration};

/// Settings of listeners and connections.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListenConfig {
    /// Peer listen URLs.
    pub peer: Vec<Url>,
    /// Client listen URLs: gRPC, and HTTP unless [`ListenConfig::client_http`] is set.
    pub client: Vec<Url>,
    /// Client listen URLs for HTTP only.
    pub client_http: Vec<Url>,
    /// Listen URLs for metrics and health checks only.
    pub metrics: Vec<Url>,
    /// Socket options.
    pub socket: SocketOptions,
    /// Maximum number of concurrent streams per connection.
    pub max_concurrent_streams: u32,
    /// Keepalive pings.
    pub keepalive: Keepalive,
    /// Whether the JSON gateway is served.
    pub grpc_gateway: bool,
    /// Whether the v2 API is served.
    pub v2: bool,
    /// Whether `--enable-v2` was given. A cluster that was migrated from etcd needs that for its first v2 write.
    pub is_v2_requested: bool,
    /// The origins of other web pages that may send requests; `*` allows all.
    pub cors: BTreeSet<String>,
    /// Allowed `Host` headers of unencrypted HTTP requests; `*` allows all. If the set is empty, only
    /// browsers are restricted, to the member's own names.
    pub host_whitelist: BTreeSet<String>,
}

/// Options of listening sockets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketOptions {
    /// `SO_REUSEPORT`: several processes may listen on one port.
    pub reuse_port: bool,
    /// `SO_REUSEADDR`: binds even if the address has connections in `TIME_WAIT`.
    pub reuse_address: bool,
}

/// Keepalive settings of gRPC connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Keepalive {
    /// etcd's minimum interval between client pings; not enforced here.
    pub min_time: Duration,
    /// Idle time after which a client is pinged; zero disables pings.
    pub interval: Duration,
    /// Timeout of a ping; zero disables pings.
    pub timeout: Duration,
}

impl ListenConfig {
    pub(super) fn of(settings: &Settings) -> Self {
        let set = |setting| settings.get::<Vec<String>>(setting).into_iter().collect();
        ListenConfig {
            peer: settings.get(&all::LISTEN_PEER_URLS),
            client: settings.get(&all::LISTEN_CLIENT_URLS),
            client_http: settings.get(&all::LISTEN_CLIENT_HTTP_URLS),
            metrics: settings.get(&all::LISTEN_METRICS_URLS),
            socket: SocketOptions {
                reuse_port: settings.get(&all::SOCKET_REUSE_PORT),
                reuse_address: settings.get(&all::SOCKET_REUSE_ADDRESS),
            },
            max_concurrent_streams: streams(settings.get(&all::MAX_CONCURRENT_STREAMS)),
            keepalive: Keepalive {
                min_time: settings.get(&all::GRPC_KEEPALIVE_MIN_TIME).wait(),
                interval: settings.get(&all::GRPC_KEEPALIVE_INTERVAL).wait(),
                timeout: settings.get(&all::GRPC_KEEPALIVE_TIMEOUT).wait(),
            },
            grpc_gateway: settings.get(&all::ENABLE_GRPC_GATEWAY),
            v2: serves_v2(settings),
            is_v2_requested: serves_v2(settings) && settings.is_given(&all::ENABLE_V2),
            cors: set(&all::CORS),
            host_whitelist: set(&all::HOST_WHITELIST),
        }
    }
}

/// No release of etcd serves the v2 API at a stage after `not-yet`, so such a stage turns our default off.
pub(super) fn serves_v2(settings: &Settings) -> bool {
    let is_retired = !matches!(settings.get(&all::V2_DEPRECATION).as_str(), "" | "not-yet");
    settings.get(&all::ENABLE_V2) && (settings.is_given(&all::ENABLE_V2) || !is_retired)
}

/// The stream limit of a connection; 0 means unlimited.
pub(super) fn streams(given: u64) -> u32 {
    u32::try_from(given).ok().filter(|streams| *streams > 0).unwrap_or(u32::MAX)
}

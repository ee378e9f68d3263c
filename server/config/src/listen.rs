//! Listener addresses and connection settings.

use crate::{settings::Settings, url::Url};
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
    /// Whether the browser console is served beside the JSON gateway.
    pub console: bool,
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
        let set = |name: &str| settings.list(name).iter().cloned().collect();
        ListenConfig {
            peer: settings.urls("listen-peer-urls").to_vec(),
            client: settings.urls("listen-client-urls").to_vec(),
            client_http: settings.urls("listen-client-http-urls").to_vec(),
            metrics: settings.urls("listen-metrics-urls").to_vec(),
            socket: SocketOptions {
                reuse_port: settings.bool("socket-reuse-port"),
                reuse_address: settings.bool("socket-reuse-address"),
            },
            max_concurrent_streams: streams(settings.uint("max-concurrent-streams")),
            keepalive: Keepalive {
                min_time: settings.duration("grpc-keepalive-min-time").wait(),
                interval: settings.duration("grpc-keepalive-interval").wait(),
                timeout: settings.duration("grpc-keepalive-timeout").wait(),
            },
            grpc_gateway: settings.bool("enable-grpc-gateway"),
            console: settings.bool("enable-console"),
            v2: serves_v2(settings),
            is_v2_requested: serves_v2(settings) && settings.is_given("enable-v2"),
            cors: set("cors"),
            host_whitelist: set("host-whitelist"),
        }
    }
}

/// No release of etcd serves the v2 API at a stage after `not-yet`, so such a stage turns our default off.
pub(super) fn serves_v2(settings: &Settings) -> bool {
    let is_retired = !matches!(settings.text("v2-deprecation"), "" | "not-yet");
    settings.bool("enable-v2") && (settings.is_given("enable-v2") || !is_retired)
}

/// The stream limit of a connection; 0 means unlimited.
pub(super) fn streams(given: u64) -> u32 {
    u32::try_from(given).ok().filter(|streams| *streams > 0).unwrap_or(u32::MAX)
}

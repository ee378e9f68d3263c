//! The settings of the gRPC proxy.

use crate::{Limits, Srv};
use oxetcd_client::TlsOptions;
use std::{path::PathBuf, time::Duration};

/// Settings of the gRPC proxy.
#[derive(Clone, Debug)]
pub struct Options {
    /// The listen address, as `host:port`.
    pub listen: String,
    /// An additional listen URL for metrics and health checks.
    pub metrics: Option<String>,
    /// The address advertised in the member list; if empty, the cluster's own list is returned.
    pub advertise: String,
    /// The endpoints of the members; used when SRV discovery finds none.
    pub endpoints: Vec<String>,
    /// SRV discovery of the members.
    pub srv: Srv,
    /// Skips the certificate verification of discovered members.
    pub insecure_discovery: bool,
    /// The interval for refreshing the endpoints from the member list; `None` is never.
    pub auto_sync: Option<Duration>,
    /// An idle connection to a member is pinged after this time; `None` is never.
    pub keep_alive_time: Option<Duration>,
    /// A ping unanswered for this time closes the connection.
    pub keep_alive_timeout: Duration,
    /// The largest request to a member, in bytes.
    pub max_send_bytes: usize,
    /// The largest response from a member, in bytes.
    pub max_receive_bytes: usize,
    /// TLS for connections to members.
    pub members_tls: Option<TlsOptions>,
    /// TLS for connections from clients.
    pub clients_tls: Option<TlsOptions>,
    /// The directory and the validity in years of a self-signed certificate, used if `clients_tls` has none.
    pub self_signed: Option<(PathBuf, u64)>,
    /// The prefix added to all keys.
    pub namespace: String,
    /// The prefix of the ownership keys of a [leasing](oxetcd_client::leasing) cache, which serves the reads
    /// that have no token; `None` disables that cache.
    pub leasing_prefix: Option<String>,
    /// Guarantees monotonic reads: none returns an older revision than an earlier one.
    pub ordered: bool,
    /// The key prefix under which proxies register, and the TTL in seconds; `None` disables registration.
    pub register: Option<(String, i64)>,
    /// Whether calls are logged.
    pub log_calls: bool,
    /// Limits for each client connection.
    pub limits: Limits,
}

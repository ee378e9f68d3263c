//! The state shared by all parts of the transport.

use crate::{
    connect::{Connect, PlainConnector},
    headers,
    host::PeerHost,
};
use http::{HeaderMap, HeaderValue};
use std::{sync::Arc, time::Duration};

/// The minimum read timeout of a stream.
pub(crate) const LEAST_READ_TIMEOUT: Duration = Duration::from_secs(5);

/// This member's identity and connection settings.
pub struct PeerConfig {
    /// The member.
    pub id: u64,
    /// The member's cluster id. Peers of another cluster are refused.
    pub cluster_id: u64,
    /// Its peer URLs, advertised to members that do not know it yet.
    pub peer_urls: Vec<String>,
    /// The etcd version that it reports, such as `3.7.1`.
    pub server_version: String,
    /// The connect timeout.
    pub dial_timeout: Duration,
    /// A stream is closed after this long without data. Peers send a keep-alive every 1.7 s.
    pub read_timeout: Duration,
    /// A stream is closed after this long without write progress, or after twelve times as long while the
    /// peer is still sending. It is also the timeout of a POST request, which is extended for a large message
    /// while the peer is sending.
    pub write_timeout: Duration,
    /// Makes connections.
    pub connector: Arc<dyn Connect>,
}

impl PeerConfig {
    /// Uses unencrypted connections and etcd's default dial timeout.
    pub fn new(id: u64, cluster_id: u64, peer_urls: Vec<String>, server_version: &str) -> PeerConfig {
        PeerConfig {
            id,
            cluster_id,
            peer_urls,
            server_version: server_version.to_owned(),
            dial_timeout: Duration::from_secs(2),
            read_timeout: LEAST_READ_TIMEOUT,
            write_timeout: Duration::from_secs(5),
            connector: Arc::new(PlainConnector),
        }
    }
}

/// The parsed configuration, and the host.
pub(crate) struct Common {
    pub(crate) id: u64,
    pub(crate) cluster_id: u64,
    pub(crate) server_version: headers::Version,
    pub(crate) dial_timeout: Duration,
    pub(crate) read_timeout: Duration,
    pub(crate) write_timeout: Duration,
    pub(crate) connector: Arc<dyn Connect>,
    pub(crate) host: Arc<dyn PeerHost>,
    /// Headers of every request.
    headers: HeaderMap,
    pub(crate) server_version_value: HeaderValue,
    pub(crate) cluster_id_value: HeaderValue,
}

impl Common {
    pub(crate) fn new(config: PeerConfig, host: Arc<dyn PeerHost>) -> Common {
        let visible = |text: &str| HeaderValue::from_str(text).unwrap_or(HeaderValue::from_static(""));
        let server_version_value = visible(&config.server_version);
        let cluster_id_value = headers::id_value(config.cluster_id);
        let mut all = HeaderMap::new();
        all.insert(headers::SERVER_FROM, headers::id_value(config.id));
        all.insert(headers::SERVER_VERSION, server_version_value.clone());
        all.insert(headers::MIN_CLUSTER_VERSION, HeaderValue::from_static(headers::OLDEST_CLUSTER));
        all.insert(headers::CLUSTER_ID, cluster_id_value.clone());
        all.insert(headers::READS_V2, HeaderValue::from_static("true"));
        all.insert(headers::READS_BLOCKS, HeaderValue::from_static("true"));
        if host.declares_failover() {
            all.insert(headers::FAILOVER, HeaderValue::from_static("true"));
        }
        all.insert(headers::PEER_URLS, visible(&config.peer_urls.join(",")));
        Common {
            id: config.id,
            cluster_id: config.cluster_id,
            server_version: oxetcd_gotext::version::major_minor(&config.server_version).unwrap_or((3, 0)),
            dial_timeout: config.dial_timeout,
            read_timeout: config.read_timeout.max(LEAST_READ_TIMEOUT),
            write_timeout: config.write_timeout,
            connector: config.connector,
            host,
            headers: all,
            server_version_value,
            cluster_id_value,
        }
    }

    /// The headers that identify this member.
    pub(crate) fn headers(&self) -> HeaderMap {
        self.headers.clone()
    }
}

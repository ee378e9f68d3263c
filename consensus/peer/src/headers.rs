//! The headers of requests between members, and their validation.

use http::{HeaderMap, HeaderName, HeaderValue};
use oxetcd_gotext::version::major_minor;

pub(crate) const SERVER_FROM: HeaderName = HeaderName::from_static("x-server-from");
pub(crate) const SERVER_VERSION: HeaderName = HeaderName::from_static("x-server-version");
pub(crate) const MIN_CLUSTER_VERSION: HeaderName = HeaderName::from_static("x-min-cluster-version");
pub(crate) const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
pub(crate) const PEER_URLS: HeaderName = HeaderName::from_static("x-peerurls");
pub(crate) const RAFT_TO: HeaderName = HeaderName::from_static("x-raft-to");
/// The sender reads v2 API entries, whatever its version. Not an etcd header.
pub(crate) const READS_V2: HeaderName = HeaderName::from_static("x-etcd-reads-v2");
/// The sender takes a snapshot's database in blocks, which may be compressed. Not an etcd header.
pub(crate) const READS_BLOCKS: HeaderName = HeaderName::from_static("x-oxetcd-snapshot-blocks");
/// The sender [declares fast failover](crate::PeerHost::declares_failover). Not an etcd header.
pub(crate) const FAILOVER: HeaderName = HeaderName::from_static("x-oxetcd-failover");
/// The [session](crate::PeerHost::session) of a member that requests a stream. Not an etcd header.
pub(crate) const SESSION: HeaderName = HeaderName::from_static("x-oxetcd-session");

/// The minimum supported cluster version.
pub(crate) const OLDEST_CLUSTER: &str = "3.0.0";

/// The response text for an incompatible version. Peers match it literally.
pub(crate) const INCOMPATIBLE: &str = "incompatible version";
/// The response text for a cluster id mismatch, also matched literally.
pub(crate) const OTHER_CLUSTER: &str = "cluster ID mismatch";
/// The response text for a removed sender. Only the text distinguishes it from a wrong recipient.
pub(crate) const REMOVED_SENDER: &str = "cannot process message from removed member";

/// Why a peer's request is rejected. Displays the response text that etcd peers expect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("{INCOMPATIBLE}")]
    Incompatible,
    #[error("{OTHER_CLUSTER}")]
    OtherCluster,
    #[error("{REMOVED_SENDER}")]
    RemovedSender,
    #[error("cannot process message to mismatch member")]
    OtherRecipient,
}

/// Major and minor version: what compatibility depends on.
pub(crate) type Version = (u64, u64);

/// The text of a header; empty if it is missing.
pub(crate) fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Ids are written in hex, without leading zeros.
pub(crate) fn parse_id(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|_| !text.starts_with('+'))
}

pub(crate) fn id_value(id: u64) -> HeaderValue {
    HeaderValue::try_from(format!("{id:x}")).expect("hex digits may stand in a header")
}

/// Checks that the sender has a compatible version and belongs to this cluster.
pub(crate) fn check(headers: &HeaderMap, own_version: Version, cluster_id: u64) -> Result<(), Rejection> {
    // Members older than these headers were 2.0.
    let version = |name: HeaderName| match text(headers, &name) {
        "" => Some((2, 0)),
        text => major_minor(text),
    };
    let oldest_cluster = major_minor(OLDEST_CLUSTER).unwrap_or_default();
    let server_fits = version(SERVER_VERSION).is_some_and(|server| server >= oldest_cluster);
    let cluster_fits = version(MIN_CLUSTER_VERSION).is_some_and(|oldest| oldest <= own_version);
    if !server_fits || !cluster_fits {
        return Err(Rejection::Incompatible);
    }
    if text(headers, &CLUSTER_ID) != format!("{cluster_id:x}") {
        return Err(Rejection::OtherCluster);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(server: &'static str, oldest: &'static str, cluster: &'static str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in [(SERVER_VERSION, server), (MIN_CLUSTER_VERSION, oldest), (CLUSTER_ID, cluster)]
        {
            if !value.is_empty() {
                headers.insert(name, HeaderValue::from_static(value));
            }
        }
        headers
    }

    #[test]
    fn version_and_cluster_id_are_checked() {
        let verdict = |server, oldest, cluster| check(&headers(server, oldest, cluster), (3, 7), 0xabc);
        assert_eq!(verdict("3.7.1", "3.0.0", "abc"), Ok(()));
        assert_eq!(verdict("3.5.1", "3.0.0", "abc"), Ok(()));
        assert_eq!(verdict("3.8.0", "3.7.0", "abc"), Ok(()));
        assert_eq!(verdict("3.8.0", "3.8.0", "abc"), Err(Rejection::Incompatible));
        assert_eq!(verdict("2.3.8", "2.1.0", "abc"), Err(Rejection::Incompatible));
        assert_eq!(verdict("", "", "abc"), Err(Rejection::Incompatible));
        assert_eq!(verdict("three", "3.0.0", "abc"), Err(Rejection::Incompatible));
        assert_eq!(verdict("3.7.1", "3.0.0", "abd"), Err(Rejection::OtherCluster));
        assert_eq!(verdict("3.7.1", "3.0.0", ""), Err(Rejection::OtherCluster));
    }

    #[test]
    fn ids_are_hex() {
        assert_eq!(parse_id("8e9e05c52164694d"), Some(0x8e9e_05c5_2164_694d));
        for bad in ["", "+1", "-1", "x", "10000000000000000"] {
            assert_eq!(parse_id(bad), None, "{bad}");
        }
    }
}

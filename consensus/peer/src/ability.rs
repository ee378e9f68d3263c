//! Peer capabilities: which formats of entries and snapshots a peer can read, and whether it takes part in fast failovers.
//!
//! Writes of the v2 API have their own log entry format. etcd 3.6 dropped that format, and stops when it
//! finds such an entry. So v2 entries are sent only to peers that can read them: peers older than 3.6, and
//! peers that declare the ability in every request and response. [`PeerHost`](crate::PeerHost) says which
//! messages contain such entries.

use crate::headers::{FAILOVER, READS_BLOCKS, READS_V2, SERVER_VERSION, Version, text};
use http::HeaderMap;
use oxetcd_gotext::version::major_minor;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// The first version of etcd that does not read entries of the v2 API.
const FIRST_WITHOUT_V2: Version = (3, 6);

const UNKNOWN: u8 = 0;
const ABLE: u8 = 1;
const NOT_ABLE: u8 = 2;

/// What a peer can do, according to its latest headers.
#[derive(Debug, Default)]
pub(crate) struct Ability {
    v2: AtomicU8,
    failover: AtomicBool,
    blocks: AtomicBool,
}

impl Ability {
    /// Whether the peer reads v2 entries; `None` until its headers have shown that.
    pub(crate) fn reads_v2(&self) -> Option<bool> {
        match self.v2.load(Ordering::Relaxed) {
            UNKNOWN => None,
            ability => Some(ability == ABLE),
        }
    }

    pub(crate) fn declares_failover(&self) -> bool {
        self.failover.load(Ordering::Relaxed)
    }

    pub(crate) fn reads_blocks(&self) -> bool {
        self.blocks.load(Ordering::Relaxed)
    }

    /// Updates the state from the headers of a request or response.
    pub(crate) fn learn(&self, headers: &HeaderMap) {
        if let Some(able) = declared(headers) {
            self.v2.store(if able { ABLE } else { NOT_ABLE }, Ordering::Relaxed);
            self.failover.store(headers.contains_key(FAILOVER), Ordering::Relaxed);
            self.blocks.store(headers.contains_key(READS_BLOCKS), Ordering::Relaxed);
        }
    }
}

/// Whether the sender of `headers` reads v2 entries; `None` if the headers do not show it.
pub(crate) fn declared(headers: &HeaderMap) -> Option<bool> {
    if headers.contains_key(READS_V2) {
        return Some(true);
    }
    major_minor(text(headers, &SERVER_VERSION)).map(|version| version < FIRST_WITHOUT_V2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn latest_headers_decide_v2_support() {
        let ability = Ability::default();
        let mut headers = HeaderMap::new();
        ability.learn(&headers);
        assert_eq!(ability.reads_v2(), None);
        for (version, able) in [("3.5.21", true), ("3.6.0", false), ("2.3.8", true), ("4.0.0", false)] {
            headers.insert(SERVER_VERSION, HeaderValue::from_static(version));
            ability.learn(&headers);
            assert_eq!(ability.reads_v2(), Some(able), "{version}");
        }
        headers.insert(READS_V2, HeaderValue::from_static("true"));
        ability.learn(&headers);
        assert_eq!(ability.reads_v2(), Some(true));
        ability.learn(&HeaderMap::new());
        assert_eq!(ability.reads_v2(), Some(true));
    }
}

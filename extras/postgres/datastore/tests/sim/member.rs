//! One simulated process, and what stands between it and the others.

use crate::database::Server;
use oxetcd_datastore::{Config, Leader, Registration, Replica, Stop};
use std::time::Duration;

pub(crate) const TIMEOUT_MS: u64 = 1000;

/// A read carries the length of the log at its start.
pub(crate) struct Member {
    pub(crate) replica: Replica<u64>,
    pub(crate) id: u64,
    pub(crate) registration: Registration,
    pub(crate) started_ms: u64,
    pub(crate) wake_ms: u64,
    pub(crate) delivered: u64,
    pub(crate) reads: u64,
    pub(crate) leader: (u64, u64),
    pub(crate) paused_until_ms: u64,
    /// Whether its messages to peers are lost, and theirs to it.
    pub(crate) is_mute: bool,
    pub(crate) is_deaf: bool,
    pub(crate) is_cut_from_database: bool,
    /// Whether it reaches only the log. It then renews no registration, and applies nothing.
    pub(crate) is_cut_from_records: bool,
    /// The first renewal that has failed since the last good one.
    pub(crate) unrenewed_since_ms: Option<u64>,
    /// The server that it is connected to, until it looks for another.
    pub(crate) server: Server,
    pub(crate) stop: Option<Stop>,
}

impl Member {
    /// Member `id` of `size`, whose state is at `applied`.
    pub(crate) fn new(id: u64, size: usize, applied: u64, seed: u64, now_ms: u64) -> Member {
        // Members need not agree on the election timeout.
        let timeout_ms = if id == 3 { TIMEOUT_MS * 2 / 5 } else { TIMEOUT_MS };
        let config = Config {
            member: Leader { id, peer_urls: Vec::new(), timeout_ms },
            heartbeat: Duration::from_millis(timeout_ms / 10),
            request_timeout: Duration::from_secs(7),
            applied,
            seed,
        };
        let session = Registration::new_session(seed);
        let mut replica = Replica::with_session(config, session);
        // The last member is unknown to the others, as one that joins is.
        replica.set_members((1..size as u64).collect(), true);
        Member {
            replica,
            id,
            registration: Registration { session, beat: 0, is_following: true },
            started_ms: now_ms,
            wake_ms: 0,
            delivered: applied,
            reads: 0,
            leader: (0, 0),
            paused_until_ms: 0,
            is_mute: false,
            is_deaf: false,
            is_cut_from_database: false,
            is_cut_from_records: false,
            unrenewed_since_ms: None,
            server: Server::Primary,
            stop: None,
        }
    }

    pub(crate) fn clock(&self, now_ms: u64) -> Duration {
        Duration::from_millis(now_ms - self.started_ms)
    }

    pub(crate) fn cut_from_peers(&mut self, is_cut: bool) {
        (self.is_mute, self.is_deaf) = (is_cut, is_cut);
    }
}

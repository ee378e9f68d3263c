//! When each proposal without a stamp first came back as undelivered.
//!
//! The transport returns only the payload of such a proposal, without its id or deadline. A follower that
//! hears its leader but cannot send to it would repeat the proposal until the link heals. The write could
//! then commit minutes after its client had given up, and overwrite that client's later writes.

use std::{collections::BTreeMap, time::Duration};

/// How long a payload is remembered. This must exceed the time that the transport takes to return it, or the
/// next return would count as the first. A full queue to an unresponsive host takes about 30 s by default.
const REMEMBERED_FOR: Duration = Duration::from_secs(600);

/// The times by the length and checksum of the payload, which in the server contains a unique request id. If
/// two payloads collide, the later one is given up too early. That is like a message lost in the network.
#[derive(Default)]
pub(super) struct FirstReturns(BTreeMap<(usize, u32), Duration>);

impl FirstReturns {
    /// Notes that `payload` has come back, and returns the time at which it first did.
    pub(super) fn note(&mut self, payload: &[u8], now: Duration) -> Duration {
        *self.0.entry((payload.len(), crc32c::crc32c(payload))).or_insert(now)
    }

    /// Forgets the payloads that can no longer come back.
    pub(super) fn expire(&mut self, now: Duration) {
        self.0.retain(|_, first| now.saturating_sub(*first) < REMEMBERED_FOR);
    }
}

//! Limits the time that a leader spends on reading evicted entries for lagging followers.
//!
//! The thread that reads them also commits writes and sends heartbeats, and a read from a slow disk takes a thousand times as
//! long as a cached one. So the allowance is in time and not in bytes, and all followers share it: reads get half of the time,
//! and end a round after half a tick and one more read. The host's next `now` tells how long a read took.

use crate::node::Node;
use std::time::Duration;

/// The longest pause. A read that took longer has met a stall, which says little about the disk's speed.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// A token bucket of reading time.
pub(super) struct CatchUpPace {
    /// The most unused time that carries over.
    burst: Duration,
    /// The earliest time of the next read. Each read advances it by twice its duration.
    next_read_at: Duration,
    /// The start of a read that is not charged yet.
    reading_since: Option<Duration>,
    /// Whether a follower waits for `next_read_at`.
    is_awaited: bool,
    /// The follower that got the last append. Followers take turns.
    last_served: u64,
}

impl CatchUpPace {
    pub(super) fn new(tick: Duration) -> Self {
        CatchUpPace {
            burst: tick / 2,
            next_read_at: Duration::ZERO,
            reading_since: None,
            is_awaited: false,
            last_served: 0,
        }
    }

    /// When a postponed read is due.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.is_awaited.then_some(self.next_read_at)
    }

    /// Has `node` read one append, if a follower can take one and time is left. Returns whether that has made work, after which
    /// this must be called again.
    pub(super) fn read_next(&mut self, node: &mut Node, now: Duration) -> bool {
        if let Some(since) = self.reading_since.take() {
            self.next_read_at = (self.next_read_at + 2 * now.saturating_sub(since)).min(now + MAX_PAUSE);
        }
        let follower = node.next_to_catch_up(self.last_served);
        self.is_awaited = follower.is_some() && now < self.next_read_at;
        let Some(follower) = follower.filter(|_| !self.is_awaited) else { return false };
        self.next_read_at = self.next_read_at.max(now.saturating_sub(self.burst));
        self.last_served = follower;
        node.send_evicted(follower);
        self.reading_since = node.has_ready().then_some(now);
        self.reading_since.is_some()
    }
}

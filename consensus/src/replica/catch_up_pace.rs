//! Limits the time that a leader spends on reading evicted entries for lagging followers.
//!
//! An *evicted* entry has left memory, and must be read from the WAL. The thread that reads it also commits
//! writes and sends heartbeats, and a read from a slow disk takes a thousand times as long as a cached read.
//! So the budget is measured in time and not in bytes, and all followers share it. Reads get half of the
//! thread's time, and delay one round by at most half a tick and one more read.
//!
//! The replica has no clock. It learns how long a read took from the `now` of the host's next call.

use crate::node::Node;
use std::time::Duration;

/// The longest pause. A read that took longer has met a stall, which says little about the disk's speed.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// A token bucket of reading time.
pub(super) struct CatchUpPace {
    /// The most unused time that carries over.
    burst: Duration,
    /// The earliest time of the next read. Each read advances this time by twice the read's duration.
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

    /// Has `node` read one append from the WAL, if a follower can take it and the budget allows it. Returns
    /// whether that has given raft work. If so, the caller must call again after that work, so that the read
    /// is charged.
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

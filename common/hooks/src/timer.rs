//! The waits that tests can shorten.

use crate::{IS_ENABLED, limit};
use std::time::Duration;

/// A wait that is shortened only by its name, such as `peer_healthy_ms=500`. `small` and seeds leave it
/// alone, because clients can observe it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Timer {
    /// How long a peer must be connected to count for a membership change.
    PeerHealthy,
    /// The pause between two rounds of autopilot.
    AutopilotRound,
    /// How long a learner must keep up before autopilot promotes it.
    AutopilotStable,
}

impl Timer {
    /// Returns `default`, or the shorter time that a test has set.
    #[inline]
    pub fn cap(self, default: Duration) -> Duration {
        if !IS_ENABLED {
            return default;
        }
        limit::CAPS[limit::SMALL.len() + self as usize]
            .map_or(default, |ms| default.min(Duration::from_millis(ms)))
    }
}

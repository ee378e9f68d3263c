//! Tells a slow database from one that is down.
//!
//! An election cannot replace a database whose commits take about an election timeout. It only adds commits, and every new
//! leader would stall in turn. So all waits for a commit follow the *write timeout*, which grows with the time that commits take.
//!
//! Each member measures that time on the renewals of its registration, so followers know it too. Of the last two renewals the
//! quicker counts: one that has hung through an outage says nothing of the next.
//!
//! The write timeout is never below the election timeout, from which a leader derives its exclusive period. Safety therefore does
//! not depend on these measurements, nor on members agreeing about them.

use super::Replica;
use std::time::Duration;

/// A commit that just misses a sync waits for two, and a write may first wait for another's lock on the head.
const COMMITS_PER_TIMEOUT: u32 = 4;

/// How long the last two renewals took.
#[derive(Default)]
pub(super) struct Pace([Duration; 2]);

impl<R> Replica<R> {
    /// Reports how long a renewal of this member's registration took that has succeeded.
    #[doc(hidden)]
    pub fn renewed(&mut self, took: Duration) {
        self.pace = Pace([self.pace.0[1], took]);
    }

    /// How long the head may go without a confirmed write before its leader counts as stalled. It grows only up to the request
    /// timeout, beyond which no client is served anyway.
    #[doc(hidden)]
    pub fn write_timeout(&self) -> Duration {
        let Pace([earlier, later]) = self.pace;
        let needed = earlier.min(later).saturating_mul(COMMITS_PER_TIMEOUT);
        needed.min(self.config.request_timeout).max(self.election_timeout)
    }
}

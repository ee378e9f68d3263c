//! Tells a slow database from one that is down.
//!
//! An election cannot replace a database whose commits take about an election timeout. It only adds commits, and every new
//! leader would stall in turn. So waits for a commit grow with the time that commits take, which each member measures on the
//! renewals of its registration.
//!
//! * A leader needs two slow renewals before it waits longer, because an outage must still end its term.
//! * A follower holds back its claim at the first sign. Even a refused claim keeps the head locked for a commit.
//!
//! No wait falls below the election timeout, from which a leader derives its exclusive period. Safety therefore does not depend
//! on these measurements, nor on members agreeing about them.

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

    /// How long a leader may go without a confirmed write before it counts as stalled.
    #[doc(hidden)]
    pub fn write_timeout(&self) -> Duration {
        let Pace([earlier, later]) = self.pace;
        self.timeout_for(earlier.min(later))
    }

    /// How much longer than usual a follower waits for another member's write.
    pub(super) fn claim_delay(&self) -> Duration {
        let Pace([_, later]) = self.pace;
        self.timeout_for(later.max(self.pending_renewal())) - self.election_timeout
    }

    /// It grows only up to the request timeout, beyond which no client is served anyway.
    fn timeout_for(&self, commit: Duration) -> Duration {
        commit.saturating_mul(COMMITS_PER_TIMEOUT).min(self.config.request_timeout).max(self.election_timeout)
    }
}

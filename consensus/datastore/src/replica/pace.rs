//! Tells a slow database from one that is down.
//!
//! An election does not help if the database's commits take about an election timeout. It only adds more
//! commits, and every new leader would stall in turn. So the timeouts grow with the time that commits take.
//! Each member measures that time when it renews its registration, which is its row in the database.
//!
//! * A leader waits longer only after two slow renewals, because a real outage must still end its term.
//! * A follower delays its claim after one slow renewal, because even a refused claim locks the head for one
//!   commit.
//!
//! No timeout falls below the election timeout, on which the leader's linearizable reads rely. Safety
//! therefore depends neither on these measurements, nor on the members agreeing about them.

use super::Replica;
use std::time::Duration;

/// The write timeout, in commits. A commit that just misses a sync waits for two syncs, and a write may first
/// have to wait for another member's lock on the head.
const COMMITS_PER_TIMEOUT: u32 = 4;

/// How long the last two renewals took.
#[derive(Default)]
pub(super) struct Pace([Duration; 2]);

impl<R> Replica<R> {
    /// Reports how long a successful renewal of this member's registration took.
    pub fn renewed(&mut self, took: Duration) {
        self.pace = Pace([self.pace.0[1], took]);
    }

    /// How long a leader may go without a confirmed write before it counts as stalled.
    pub fn write_timeout(&self) -> Duration {
        let Pace([earlier, later]) = self.pace;
        self.timeout_for(earlier.min(later))
    }

    /// How much longer than usual a follower waits for another member's write.
    pub(super) fn claim_delay(&self) -> Duration {
        let Pace([_, later]) = self.pace;
        self.timeout_for(later.max(self.pending_renewal())) - self.election_timeout
    }

    /// The timeout for a database whose commits take `commit`. It grows only up to the request timeout,
    /// beyond which no client is served anyway.
    fn timeout_for(&self, commit: Duration) -> Duration {
        commit.saturating_mul(COMMITS_PER_TIMEOUT).min(self.config.request_timeout).max(self.election_timeout)
    }
}

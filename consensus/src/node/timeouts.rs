//! Reproducible election timeouts.
//!
//! The `raft` crate draws a new timeout whenever role or term changes, from a generator that cannot be
//! seeded. This overrides it with a seeded one before each tick.

use raft::{Raft, StateRole, Storage};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// Draws timeouts from a seed.
pub(super) struct Timeouts {
    random: SplitMix64,
    drawn: u64,
    drawn_for: Option<(u64, StateRole)>,
}

impl Timeouts {
    pub(super) fn new(seed: u64) -> Timeouts {
        Timeouts { random: SplitMix64::seed_from_u64(seed), drawn: 0, drawn_for: None }
    }

    /// Sets the timeout, drawing a new one if role or term has changed.
    pub(super) fn pin<S: Storage>(&mut self, raft: &mut Raft<S>) {
        let now = (raft.term, raft.state);
        if self.drawn_for != Some(now) {
            self.drawn_for = Some(now);
            self.drawn = self.random.next_u64();
        }
        let ticks = raft.election_timeout();
        raft.set_randomized_election_timeout(ticks + (self.drawn % ticks as u64) as usize);
    }
}

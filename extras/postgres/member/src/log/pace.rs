//! Slows the writers down while the engine's flush is behind.
//!
//! Writers that are faster than the flush would fill its backlog, and then all stand still until a whole flush
//! has ended. So each append first waits for a pause that grows with the backlog. The pause stays far below the
//! time after which the leader is taken for dead. Large appends can therefore still outrun a very slow flush.

use oxetcd_storage_cached::CachedEngine;
use std::time::{Duration, Instant};

/// The longest pause is the election timeout divided by this.
const ELECTION_DIVISOR: u32 = 20;
/// The least time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Pace {
    longest: Duration,
    warned_at: Option<Instant>,
}

impl Pace {
    pub(super) fn new(election_timeout: Duration) -> Self {
        Pace { longest: election_timeout / ELECTION_DIVISOR, warned_at: None }
    }

    /// How long the next append waits.
    pub(super) fn pause(&mut self, engine: &CachedEngine) -> Duration {
        let pause = self.longest.mul_f64(engine.flush_pressure());
        if pause > self.longest / 2 && self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(?pause, "delaying writes, because the database stores records too slowly");
        }
        pause
    }
}

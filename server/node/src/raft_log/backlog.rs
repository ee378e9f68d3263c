//! Bounds the entries that a slow follower has received but not applied.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The most bytes that a follower must apply before it accepts appends again. Writes wait that long if their
/// quorum needs this member.
const MAX_DRAIN_BYTES: usize = 64 << 20;

/// Decides when a follower [sheds](oxetcd_consensus::internal::shed) appends.
///
/// Shedding drops the entries of an append. It begins when the backlog exceeds the limit, and ends only when
/// a quarter of the limit, or [`MAX_DRAIN_BYTES`], is free. The leader then resends a whole window of
/// appends, which would be shed again if there were room for only one.
pub(crate) struct BacklogLimit {
    limit_bytes: usize,
    resume_bytes: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_shedding: bool,
    logged_at: Option<Instant>,
}

impl BacklogLimit {
    pub(crate) fn new(limit_bytes: usize) -> Self {
        let resume_bytes = limit_bytes - (limit_bytes / 4).min(MAX_DRAIN_BYTES);
        BacklogLimit { limit_bytes, resume_bytes, state: Mutex::default() }
    }

    /// Whether to shed an append that arrives at this backlog.
    pub(super) fn must_shed(&self, backlog_bytes: usize) -> bool {
        let mut state = self.state.lock();
        let allowed_bytes = if state.is_shedding { self.resume_bytes } else { self.limit_bytes };
        state.is_shedding = backlog_bytes > allowed_bytes;
        if state.is_shedding && state.logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            state.logged_at = Some(Instant::now());
            tracing::warn!(
                "backlog-bytes" = backlog_bytes,
                "dropping appends from the leader until the backlog is applied"
            );
        }
        state.is_shedding
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shedding_begins_above_the_limit_and_ends_with_room_for_a_window() {
        for (limit, resume) in [(32 << 20, 24 << 20), (1024 << 20, 960 << 20)] {
            let backlog = BacklogLimit::new(limit);
            let sheds =
                [limit, limit + 1, limit, resume + 1, resume, limit].map(|bytes| backlog.must_shed(bytes));
            assert_eq!(sheds, [false, true, true, true, false, false]);
        }
    }
}

//! Estimates the latency of a member's disk, so that a leader with a slow disk can transfer the leadership.

use std::{collections::VecDeque, time::Duration};

/// The number of recent rounds that the estimate covers. Rounds without a sync do not count.
const WINDOW_ROUNDS: usize = 5;
/// The fewest rounds that give an estimate.
const MIN_ROUNDS: usize = 3;
/// How long a member that has given up the leadership because of its disk is not chosen again. A disk may be
/// slow only while its member leads.
const DEMOTION: Duration = Duration::from_secs(600);
/// How long a leader that an operator has chosen stays despite its disk.
const PIN: Duration = Duration::from_secs(600);

/// Follows the latency of the WAL's syncs. An idle member keeps its last estimate.
#[derive(Debug, Default)]
pub struct DiskMonitor {
    /// The totals at the last call of [`DiskMonitor::observe`].
    total_time: Duration,
    total_count: u64,
    /// The mean sync latency of each recent round, oldest first.
    means_ms: VecDeque<u64>,
    /// The mean sync latency of the last round, if it had a sync.
    last_mean_ms: Option<u64>,
    demoted_at: Option<Duration>,
    pinned_at: Option<Duration>,
}

impl DiskMonitor {
    /// Records one round, given the total time and number of all syncs so far.
    pub fn observe(&mut self, time: Duration, count: u64) {
        let round_ms = time.saturating_sub(self.total_time).as_millis() as u64;
        let round_syncs = count.saturating_sub(self.total_count);
        self.total_time = time;
        self.total_count = count;
        self.last_mean_ms = round_ms.checked_div(round_syncs);
        self.means_ms.extend(self.last_mean_ms);
        if self.means_ms.len() > WINDOW_ROUNDS {
            self.means_ms.pop_front();
        }
    }

    /// The estimated sync latency: the median of the recent rounds, so that one stall does not count.
    pub fn sync_ms(&self) -> Option<u64> {
        let mut means_ms = Vec::from(self.means_ms.clone());
        means_ms.sort_unstable();
        (means_ms.len() >= MIN_ROUNDS).then(|| means_ms[(means_ms.len() - 1) / 2])
    }

    /// The lower of the estimate and the last round's latency; `None` if that round had no sync. It falls as
    /// soon as the disk recovers, so a leader does not look slower than followers that have recovered with
    /// it.
    pub fn sustained_ms(&self) -> Option<u64> {
        Some(self.sync_ms()?.min(self.last_mean_ms?))
    }

    /// Notes that an operator has chosen the leader with `move-leader`.
    pub fn pin_leader(&mut self, now: Duration) {
        self.pinned_at = Some(now);
    }

    /// Whether an operator has recently chosen the leader.
    pub fn is_leader_pinned(&self, now: Duration) -> bool {
        self.pinned_at.is_some_and(|at| now < at + PIN)
    }

    /// Notes that this member has given up the leadership because of its disk.
    pub fn demote(&mut self, now: Duration) {
        self.demoted_at = Some(now);
    }

    /// Whether this member has recently given up the leadership because of its disk.
    pub fn is_demoted(&self, now: Duration) -> bool {
        self.demoted_at.is_some_and(|at| now < at + DEMOTION)
    }
}

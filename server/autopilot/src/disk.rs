//! A member's estimate of its own disk.

use std::{collections::VecDeque, time::Duration};

/// Rounds with syncs that the estimate covers, and how many it needs.
const WINDOW: usize = 5;
const ENOUGH: usize = 3;
/// How long a member that has given up the leadership because of its disk is not chosen again. A disk may be slow only
/// while its member leads.
const DEMOTION: Duration = Duration::from_secs(600);

/// Follows the latency of the WAL's syncs. An idle member keeps its last estimate.
#[derive(Debug, Default)]
pub struct DiskMonitor {
    total: (Duration, u64),
    means_ms: VecDeque<u64>,
    demoted_at: Option<Duration>,
}

impl DiskMonitor {
    /// Takes the total time and number of all syncs so far, once a round.
    pub fn observe(&mut self, time: Duration, count: u64) {
        let (earlier_time, earlier_count) = std::mem::replace(&mut self.total, (time, count));
        let time_ms = time.saturating_sub(earlier_time).as_millis() as u64;
        self.means_ms.extend(time_ms.checked_div(count.saturating_sub(earlier_count)));
        if self.means_ms.len() > WINDOW {
            self.means_ms.pop_front();
        }
    }

    /// The median of the recent rounds, so that one stall does not count.
    pub fn sync_ms(&self) -> Option<u64> {
        let mut means_ms = Vec::from(self.means_ms.clone());
        means_ms.sort_unstable();
        (means_ms.len() >= ENOUGH).then(|| means_ms[(means_ms.len() - 1) / 2])
    }

    /// Notes a [`Handover::SlowDisk`](crate::Handover::SlowDisk).
    pub fn demote(&mut self, now: Duration) {
        self.demoted_at = Some(now);
    }

    /// Whether that was recently.
    pub fn is_demoted(&self, now: Duration) -> bool {
        self.demoted_at.is_some_and(|at| now < at + DEMOTION)
    }
}

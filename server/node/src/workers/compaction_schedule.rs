//! `--auto-compaction-mode` and `-retention` as a pure schedule: it takes the time and returns the revision
//! to compact to. [`super::AutoCompact`] proposes the compaction.
//!
//! Revision mode compacts all but the newest revisions every five minutes. Revisions carry no timestamp, so
//! periodic mode samples the current revision ten times per period (or per hour, if that is shorter). Its
//! oldest sample is at least one period old, and is the revision to compact to. The samples are in memory
//! only, so a restarted member proposes nothing for a whole period: history is kept longer, never shorter.

use oxetcd_config::AutoCompaction;
use std::{collections::VecDeque, time::Duration};

const HOUR: Duration = Duration::from_secs(3600);
/// The check interval in revision mode.
const REVISION_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Samples per period, or per hour if the period is longer.
const SAMPLES: u32 = 10;
/// The shortest interval between samples.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(1);

/// A schedule of compactions.
#[derive(Clone, Debug)]
pub(crate) struct CompactionSchedule {
    mode: Mode,
    /// The revision of the last successful compaction.
    last: i64,
}

#[derive(Clone, Debug)]
enum Mode {
    Periodic {
        period: Duration,
        /// The current revision, sampled once per interval, oldest first.
        seen: VecDeque<i64>,
        /// The time of the last compaction, and the minimum time until the next.
        since: Duration,
        pause: Duration,
    },
    Revision {
        keep: i64,
    },
}

impl CompactionSchedule {
    /// The schedule for `policy`, starting at `now` and `revision`; `None` if auto-compaction is off.
    pub(crate) fn new(policy: AutoCompaction, now: Duration, revision: i64) -> Option<Self> {
        let mode = match policy {
            AutoCompaction::Off => return None,
            // The first compaction waits a whole period; later ones run once per period, and at least hourly.
            AutoCompaction::Periodic(period) => {
                Mode::Periodic { period, seen: VecDeque::from([revision]), since: now, pause: period }
            }
            AutoCompaction::Revision(keep) => Mode::Revision { keep },
        };
        Some(CompactionSchedule { mode, last: 0 })
    }

    /// How long to wait before the next call of [`CompactionSchedule::due`].
    pub(crate) fn interval(&self) -> Duration {
        match &self.mode {
            Mode::Periodic { period, .. } => sampling(*period),
            Mode::Revision { .. } => REVISION_INTERVAL,
        }
    }

    /// The revision up to which to compact at `now`, if any. `revision` is the current one. Only a member
    /// that `leads` compacts; the others take their samples, to be ready when they lead.
    pub(crate) fn due(&mut self, now: Duration, revision: i64, leads: bool) -> Option<i64> {
        let target = match &mut self.mode {
            Mode::Periodic { period, seen, since, pause } => {
                let oldest = seen.front().copied().unwrap_or(revision);
                seen.push_back(revision);
                let kept = (period.as_nanos() / sampling(*period).as_nanos()) as usize + 1;
                while seen.len() > kept {
                    seen.pop_front();
                }
                (now.saturating_sub(*since) >= *pause).then_some(oldest)
            }
            Mode::Revision { keep } => Some(revision.saturating_sub(*keep)),
        };
        target.filter(|target| leads && *target > 0 && *target != self.last)
    }

    /// Records a successful compaction. A failed one is simply due again.
    pub(crate) fn done(&mut self, now: Duration, revision: i64) {
        self.last = revision;
        if let Mode::Periodic { period, since, pause, .. } = &mut self.mode {
            *since = now;
            *pause = (*period).min(HOUR);
        }
    }
}

fn sampling(period: Duration) -> Duration {
    (period.min(HOUR) / SAMPLES).max(SHORTEST_INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a schedule for `looks` intervals while the revision grows by `growth` in each. Returns the
    /// compactions: the number of the look and the revision.
    fn run(policy: AutoCompaction, looks: u32, growth: i64, leads: impl Fn(u32) -> bool) -> Vec<(u32, i64)> {
        let mut revision = 1;
        let Some(mut schedule) = CompactionSchedule::new(policy, Duration::ZERO, revision) else {
            return Vec::new();
        };
        let mut done = Vec::new();
        for look in 1..=looks {
            let now = schedule.interval() * look;
            revision += growth;
            if let Some(target) = schedule.due(now, revision, leads(look)) {
                done.push((look, target));
                schedule.done(now, target);
            }
        }
        done
    }

    const fn minutes(minutes: u64) -> Duration {
        Duration::from_secs(60 * minutes)
    }

    #[test]
    fn disabled_mode_has_no_schedule() {
        assert!(CompactionSchedule::new(AutoCompaction::Off, Duration::ZERO, 1).is_none());
    }

    #[test]
    fn short_retention_compacts_once_per_period() {
        // Ten samples per period; it compacts to the newest one that is more than a period old.
        let done = run(AutoCompaction::Periodic(minutes(5)), 30, 10, |_| true);
        assert_eq!(done, [(10, 1), (20, 91), (30, 191)]);
    }

    #[test]
    fn long_retention_compacts_hourly_after_first_period() {
        // A sample every six minutes, so 50 in five hours.
        let done = run(AutoCompaction::Periodic(minutes(300)), 71, 10, |_| true);
        assert_eq!(done, [(50, 1), (60, 91), (70, 191)]);
    }

    #[test]
    fn a_quiet_store_is_not_compacted_again() {
        assert_eq!(run(AutoCompaction::Periodic(minutes(1)), 40, 0, |_| true), [(10, 1)]);
        assert_eq!(run(AutoCompaction::Revision(10), 40, 0, |_| true), []);
    }

    #[test]
    fn revision_mode_keeps_newest_revisions() {
        let done = run(AutoCompaction::Revision(100), 4, 60, |_| true);
        assert_eq!(done, [(2, 21), (3, 81), (4, 141)]);
        let schedule = CompactionSchedule::new(AutoCompaction::Revision(1), Duration::ZERO, 1);
        assert_eq!(schedule.map(|schedule| schedule.interval()), Some(minutes(5)));
    }

    #[test]
    fn new_leader_uses_samples_taken_as_follower() {
        let done = run(AutoCompaction::Periodic(minutes(5)), 16, 10, |look| look >= 15);
        assert_eq!(done, [(15, 41)]);
        let done = run(AutoCompaction::Revision(100), 4, 60, |look| look >= 4);
        assert_eq!(done, [(4, 141)]);
    }

    #[test]
    fn failed_compaction_is_retried_next_interval() {
        let policy = AutoCompaction::Periodic(minutes(5));
        let mut schedule = CompactionSchedule::new(policy, Duration::ZERO, 1).expect("a schedule");
        let due = |schedule: &mut CompactionSchedule, look: u32| {
            schedule.due(schedule.interval() * look, 1 + 10 * i64::from(look), true)
        };
        assert_eq!((1..10).find_map(|look| due(&mut schedule, look)), None);
        assert_eq!(due(&mut schedule, 10), Some(1));
        assert_eq!(due(&mut schedule, 11), Some(1));
        assert_eq!(due(&mut schedule, 12), Some(11));
    }

    #[test]
    fn nanosecond_period_still_compacts() {
        let done = run(AutoCompaction::Periodic(Duration::from_nanos(1)), 3, 1, |_| true);
        assert_eq!(done.len(), 3);
    }
}

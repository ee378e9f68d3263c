//! Decides record by record where a replay stops and, for a target time, how certain that stop is.
//!
//! The replay stops by the records' timestamps. But a timestamp says when a member applied the entry, and the
//! commit lies anywhere from `early_us` before it to `late_us` after it. So the cursor also keeps [`Bounds`]
//! on the revision that the cluster really had at the target. An applied record that was certainly committed
//! by then raises the lower bound. Every record raises the upper bound, until one was certainly committed
//! later: the cursor is then *settled*. If the bounds differ, the restore warns.

use super::{
    TOLERANCE_US,
    plan::{Bounds, Plan, Target, is_before},
};
use crate::format::{Mark, Record};

/// The progress of a replay towards its target.
pub(crate) struct Cursor {
    target: Target,
    /// The entries up to this index precede the target, whatever their timestamps say.
    passed_index: u64,
    /// The last entry applied.
    pub(crate) at: Mark,
    /// Whether the replay has stopped. Later records only affect the bounds.
    is_done: bool,
    /// The revisions between which the target lies, as far as is known yet.
    bounds: Bounds,
    /// Whether the last record was certainly committed after the target.
    is_settled: bool,
    /// See [`Plan::ends_early`].
    ends_early: bool,
}

impl Cursor {
    pub(crate) fn new(plan: &Plan) -> Cursor {
        Cursor {
            target: plan.target,
            passed_index: plan.passed_index,
            ends_early: plan.ends_early,
            at: plan.base,
            is_done: false,
            bounds: plan.bounds,
            is_settled: !matches!(plan.target, Target::Time(_)),
        }
    }

    /// Takes the next record of the plan's segments, with the marks before and after it. Returns whether to
    /// apply it.
    pub(crate) fn advance(&mut self, before: Mark, record: &Record, mark: Mark) -> bool {
        // The first segment may begin with entries that the base holds already.
        let is_new = mark.index > self.at.index;
        if is_new && self.stops_before(mark) {
            self.is_done = true;
        }
        let should_apply = is_new && !self.is_done;
        if should_apply {
            self.at = mark;
        }
        self.observe(before, record);
        should_apply
    }

    /// Whether the entry at `next` is beyond the target. A target revision ends with the entry that made it,
    /// although later changes of leases and users have the same revision.
    fn stops_before(&self, next: Mark) -> bool {
        let has_reached_revision = self.target == Target::Revision(self.at.revision);
        has_reached_revision || (next.index > self.passed_index && is_before(self.target, next))
    }

    /// Updates the bounds from a record's commit time, without applying the record.
    pub(crate) fn observe(&mut self, before: Mark, record: &Record) {
        let Target::Time(target_us) = self.target else { return };
        let is_applied = record.index <= self.at.index;
        // A record that was left out and has no known lag raises no doubt if it is within the tolerance of
        // the target.
        let slack_us = if !is_applied && record.early_us == 0 { TOLERANCE_US } else { 0 };
        let is_committed_before = record.time_us.saturating_add(record.late_us) <= target_us;
        let is_committed_after =
            record.time_us.saturating_sub(record.early_us).saturating_add(slack_us) > target_us;

        if is_applied && is_committed_before {
            self.bounds.lowest = self.bounds.lowest.max(record.revision);
        }
        // The revisions before this record count too, even if a gap hides their records.
        if !self.is_settled {
            self.bounds.highest = self.bounds.highest.max(before.revision);
        }
        // Commits are ordered, so a vague record changes nothing. Only a contradiction unsettles the cursor.
        if is_committed_after {
            self.is_settled = true;
        } else if is_committed_before {
            self.is_settled = false;
        }
        if !self.is_settled {
            self.bounds.highest = self.bounds.highest.max(record.revision);
        }
    }

    /// Whether the segments after the plan's cannot change [`Cursor::uncertainty`].
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// The lowest and highest revision that the cluster may have had at the target time; `None` if the
    /// revision reached is certain. The highest is `None` if no entry was certainly committed after the
    /// target.
    pub(crate) fn uncertainty(&self) -> Option<(i64, Option<i64>)> {
        let Target::Time(target_us) = self.target else { return None };
        let lowest = self.bounds.lowest.min(self.at.revision);
        let highest = self.bounds.highest.max(self.at.revision);
        // At the end of the log no record could settle the cursor. A log that ends early has a warning of its
        // own.
        let is_at_end = !self.is_done && (self.ends_early || target_us == self.at.time_us);
        let is_certain = lowest == highest && (self.is_settled || is_at_end);
        if is_certain {
            return None;
        }
        Some((lowest, self.is_settled.then_some(highest)))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::SECOND, *};

    #[test]
    fn target_time_becomes_uncertain_only_if_a_later_record_predates_it() {
        let uncertainty = |last_s: i64| {
            let mut at = Mark { index: 1, revision: 1, ..Mark::default() };
            let target = Target::Time(10 * SECOND);
            let mut cursor = Cursor {
                target,
                passed_index: 1,
                at,
                is_done: false,
                bounds: Bounds { lowest: 1, highest: 1 },
                is_settled: false,
                ends_early: false,
            };
            // The second record was applied after a restart, so its commit may be long before its timestamp.
            for (index, time_s, early_us) in [(2, 20, 0), (3, last_s, 100 * SECOND)] {
                let record = Record {
                    index,
                    revision: index as i64,
                    time_us: time_s * SECOND,
                    early_us,
                    ..Record::default()
                };
                cursor.advance(at, &record, at.advance(&record));
                at = at.advance(&record);
            }
            cursor.uncertainty()
        };
        assert_eq!(uncertainty(30), None);
        assert_eq!(uncertainty(5), Some((1, None)));
    }
}

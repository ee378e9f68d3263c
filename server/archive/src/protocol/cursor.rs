//! Decides record by record where a replay stops, and how certain that is for a time.

use super::{
    TOLERANCE_US,
    plan::{Plan, Target, is_before},
};
use crate::format::{Mark, Record};

pub(crate) struct Cursor {
    target: Target,
    /// The entries up to this index precede the target, whatever their stamps say.
    past: u64,
    /// The last entry applied.
    pub(crate) at: Mark,
    is_done: bool,
    /// The revisions between which the target lies, as far as is known yet.
    bounds: (i64, i64),
    /// Whether the last record was certainly committed after the target.
    is_settled: bool,
    ends_early: bool,
}

impl Cursor {
    pub(crate) fn new(plan: &Plan) -> Cursor {
        Cursor {
            target: plan.target,
            past: plan.past,
            ends_early: plan.ends_early,
            at: plan.base,
            is_done: false,
            bounds: plan.bounds,
            is_settled: !matches!(plan.target, Target::Time(_)),
        }
    }

    /// Takes the next record of the plan's segments, with the marks around it. Returns whether to apply it.
    pub(crate) fn advance(&mut self, before: Mark, record: &Record, mark: Mark) -> bool {
        let is_new = mark.index > self.at.index;
        let is_later = mark.index > self.past && is_before(self.target, mark);
        self.is_done |= is_new && (is_later || self.target == Target::Revision(self.at.revision));
        if is_new && !self.is_done {
            self.at = mark;
        }
        self.observe(before, record);
        is_new && !self.is_done
    }

    /// Takes a record for its time alone.
    pub(crate) fn observe(&mut self, before: Mark, record: &Record) {
        let Target::Time(time_us) = self.target else { return };
        let (lowest, highest) = &mut self.bounds;
        let is_earlier = record.time_us.saturating_add(record.late_us) <= time_us;
        if record.index <= self.at.index && is_earlier {
            *lowest = record.revision.max(*lowest);
        }
        if !self.is_settled {
            *highest = before.revision.max(*highest);
        }
        let slack_us = if record.index > self.at.index && record.early_us == 0 { TOLERANCE_US } else { 0 };
        let is_later = record.time_us.saturating_sub(record.early_us).saturating_add(slack_us) > time_us;
        // Commits are ordered, so only a record that contradicts the ones before brings the doubt back.
        self.is_settled = is_later || self.is_settled && !is_earlier;
        if !self.is_settled {
            *highest = record.revision.max(*highest);
        }
    }

    /// Whether the segments after the plan's cannot change [`Cursor::uncertainty`].
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// The revisions between which the time lies, unless it is known to be at the one reached. The second is `None` if no
    /// entry was certainly committed after it.
    pub(crate) fn uncertainty(&self) -> Option<(i64, Option<i64>)> {
        let (lowest, highest) = (self.bounds.0.min(self.at.revision), self.bounds.1.max(self.at.revision));
        let is_at_end = !self.is_done && (self.ends_early || self.target == Target::Time(self.at.time_us));
        let is_uncertain = lowest < highest || !self.is_settled && !is_at_end;
        (matches!(self.target, Target::Time(_)) && is_uncertain)
            .then_some((lowest, self.is_settled.then_some(highest)))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::SECOND, *};

    #[test]
    fn only_a_contradiction_unsettles_a_time() {
        let uncertainty = |last_s: i64| {
            let mut at = Mark { index: 1, revision: 1, ..Mark::default() };
            let target = Target::Time(10 * SECOND);
            let mut cursor = Cursor {
                target,
                past: 1,
                at,
                is_done: false,
                bounds: (1, 1),
                is_settled: false,
                ends_early: false,
            };
            // The second is of a restart, so it may have been committed long before its stamp.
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

//! The applied entries that a member has not yet seen in the archive.
//!
//! The apply loop appends entries, and the uploader releases them once a listed marker covers them. Followers
//! keep a tail too, so that a new leader continues where its predecessor's uploads ended. The apply loop
//! never waits for the store: beyond [`LIMIT_BYTES`] the oldest entries are dropped. If no member has them,
//! the archive starts again from a base.
//!
//! The entries are consecutive, and each has an *anchor*, a hash that identifies the log up to there (see
//! [`Mark`]). An anchor derives from the last request id, so after a break the tail starts again only at an
//! entry that has one.
//!
//! The *age* is the time since the oldest change that is not known to be restorable. Invariant: a change that
//! is dropped rather than [released](Tail::release) still counts for the age, or the member would report a
//! backup that it does not have.

use super::{ROUNDING_US, Rule, SECOND, TOLERANCE_US};
use crate::format::{Mark, Record, SavedTail};
use std::collections::VecDeque;

/// The most memory that the entries may take.
pub(super) const LIMIT_BYTES: usize = 128 << 20;
/// The uncertainty of a time that is not known at all.
const UNKNOWN_US: i64 = 1 << 52;

/// A reading of the member's two clocks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Now {
    /// The time since the Unix epoch. This clock may be wrong, and jump.
    pub(crate) wall_us: i64,
    /// The time since the archiver was created.
    pub(crate) monotonic_us: i64,
}

/// Bounds on the offset of the store's clock from the member's monotonic clock.
#[derive(Clone, Copy)]
pub(super) struct StoreClock {
    min_offset_us: i64,
    max_offset_us: i64,
}

impl StoreClock {
    /// Derives the offset from the modification time of an object that was written between `before` and
    /// `after`.
    pub(super) fn new(modified_us: i64, before: Now, after: Now) -> StoreClock {
        StoreClock {
            min_offset_us: modified_us - after.monotonic_us,
            max_offset_us: modified_us + ROUNDING_US - before.monotonic_us,
        }
    }
}

struct Entry {
    record: Record,
    anchor: u64,
    /// When the entry was applied, by the monotonic clock.
    applied_us: i64,
    /// Whether the entry changed the state. Other entries do not count for the age, and are uploaded with the
    /// next change.
    is_change: bool,
}

impl Entry {
    fn mark(&self) -> Mark {
        let Record { index, revision, time_us, .. } = self.record;
        Mark { index, anchor: self.anchor, revision, time_us }
    }

    fn bytes(&self) -> usize {
        size_of::<Entry>() + self.record.data.len()
    }

    /// The record to archive. If the store's clock contradicts the timestamp, either clock may be the wrong
    /// one, so the bounds of the commit time are widened to cover both. Without the store's clock, the bounds
    /// are unknown.
    fn record(&self, clock: Option<StoreClock>) -> Record {
        let mut record = self.record.clone();
        let Some(clock) = clock else {
            return Record { early_us: UNKNOWN_US, late_us: UNKNOWN_US, ..record };
        };
        if !Rule::RecordSkew.holds() {
            return record;
        }
        // The skew is positive if the store's clock was ahead of the member's.
        let min_skew_us = self.applied_us + clock.min_offset_us - record.time_us;
        let max_skew_us = self.applied_us + clock.max_offset_us - record.time_us;
        if min_skew_us > TOLERANCE_US {
            record.late_us = record.late_us.max(max_skew_us);
        } else if max_skew_us < -TOLERANCE_US {
            record.early_us -= min_skew_us;
        }
        record
    }
}

/// What the uploader knows of the archive. It is under the tail's lock because the age depends on both, and a
/// reader must not see released entries without the doubt about them.
#[derive(Clone, Copy)]
pub(crate) struct Health {
    /// Since when the released entries are not known to be restorable; `None` after a passed check. A process
    /// starts unverified.
    pub(super) unverified_since: Option<i64>,
    /// The newest revision known to be restorable; 0 until one is known.
    pub(crate) revision: i64,
    /// The highest revision of any history, at the last listing of the markers.
    pub(crate) highest_revision: i64,
    /// The number of failed attempts to update the archive.
    pub(crate) failures: u64,
    /// How often objects were found missing that the head needed.
    pub(crate) losses: u64,
}

impl Default for Health {
    fn default() -> Self {
        Health { unverified_since: Some(0), revision: 0, highest_revision: 0, failures: 0, losses: 0 }
    }
}

#[derive(Default)]
pub(crate) struct Tail {
    /// The mark before the first entry; `None` until an entry with a request id has given an anchor.
    start: Option<Mark>,
    entries: VecDeque<Entry>,
    bytes: usize,
    /// When the oldest unarchived change was applied, even if its entry has been dropped.
    pending_since: Option<i64>,
    /// When the member last had applied all committed entries. Entries that arrive later were committed after
    /// this time.
    caught_up_at: Option<Now>,
    pub(super) store_clock: Option<StoreClock>,
    pub(crate) health: Health,
}

impl Tail {
    /// Timestamps and appends applied entries, each with whether it changed the state.
    pub(crate) fn extend(&mut self, records: impl Iterator<Item = (Record, bool)>, now: Now) {
        if let Some(last) = self.last()
            && last.time_us - now.wall_us > TOLERANCE_US
        {
            let seconds = (last.time_us - now.wall_us) / SECOND;
            tracing::warn!(seconds, "the clock has stepped back; some of the archive's times are wrong");
        }
        let lag_us = self.max_lag_us(now);
        let early_us = if lag_us > TOLERANCE_US && Rule::RecordLag.holds() { lag_us } else { 0 };
        for (record, is_change) in records {
            self.push(Record { time_us: now.wall_us, early_us, ..record }, now.monotonic_us, is_change);
        }
    }

    /// How long ago an entry that is applied `now` may have been committed.
    fn max_lag_us(&self, now: Now) -> i64 {
        let Some(caught_up) = self.caught_up_at else { return UNKNOWN_US };
        // The wall clock counts too, because the monotonic clock stops while a machine is suspended.
        (now.monotonic_us - caught_up.monotonic_us).max(now.wall_us - caught_up.wall_us)
    }

    /// Notes that all entries that were committed before `asked` are applied.
    pub(crate) fn confirm(&mut self, asked: Now) {
        self.caught_up_at = Some(asked);
    }

    /// Notes that a snapshot from the leader has replaced the state. The entries that it skips may not be
    /// archived, so it counts as a change.
    pub(crate) fn skip(&mut self, now: Now) {
        if Rule::ArchiveSnapshots.holds() {
            self.restart(None);
            self.pending_since.get_or_insert(now.monotonic_us);
        }
    }

    /// The age of the oldest change that is not known to be restorable; `None` if there is none.
    pub(crate) fn age_us(&self, now: Now) -> Option<i64> {
        let since = [self.pending_since, self.health.unverified_since].into_iter().flatten().min()?;
        Some(now.monotonic_us - since)
    }

    /// Exports the tail at a clean stop, for [`Tail::load`] at the next start. The caller fills in the term.
    pub(crate) fn save(&self, now: Now) -> Option<SavedTail> {
        let Mark { index, anchor, revision, time_us } = self.start?;
        // The monotonic clock ends with the process, so this is the last chance to compare the stamps with
        // the store's clock.
        let record = |entry: &Entry| entry.record(self.store_clock);
        Some(SavedTail {
            start: Record { index, id: anchor, revision, time_us, ..Record::default() },
            records: self.entries.iter().map(record).collect(),
            pending_us: self.pending_since.map(|since| now.wall_us - (now.monotonic_us - since)),
            term: 0,
        })
    }

    /// Continues from the entries of the last stop.
    pub(crate) fn load(&mut self, SavedTail { start, records, pending_us, .. }: SavedTail, now: Now) {
        let to_monotonic = |wall_us: i64| now.monotonic_us - (now.wall_us - wall_us).max(0);
        self.pending_since = pending_us.map(to_monotonic);
        if !Rule::SaveTail.holds() {
            self.restart(None);
            return;
        }
        let Record { index, id: anchor, revision, time_us, .. } = start;
        self.restart(Some(Mark { index, anchor, revision, time_us }));
        // The file does not say which entries were changes, so all count if any was.
        let is_change = pending_us.is_some();
        for record in records {
            let applied_us = to_monotonic(record.time_us);
            self.push(record, applied_us, is_change);
        }
    }

    /// Drops all entries, and continues after `start`. The age stays.
    fn restart(&mut self, start: Option<Mark>) {
        self.start = start;
        self.entries = VecDeque::new();
        self.bytes = 0;
    }

    /// Appends `record`, or starts over after it if it does not follow the last entry.
    fn push(&mut self, record: Record, applied_us: i64, is_change: bool) {
        if is_change {
            self.pending_since.get_or_insert(applied_us);
        }
        let anchor = match self.last() {
            Some(last) if last.index + 1 == record.index => last.advance(&record).anchor,
            _ => {
                // Only with a request id is an anchor independent of the entries before.
                let has_request_id = record.id != 0;
                self.restart(has_request_id.then(|| Mark::default().advance(&record)));
                return;
            }
        };
        let entry = Entry { record, anchor, applied_us, is_change };
        self.bytes += entry.bytes();
        self.entries.push_back(entry);
        while self.bytes > LIMIT_BYTES {
            self.drop_oldest();
        }
        self.check_invariants();
    }

    /// Checks, in debug builds, that the entries follow the start, and are accounted for.
    fn check_invariants(&self) {
        debug_assert_eq!(
            self.last().map(|last| last.index),
            self.start.map(|start| start.index + self.entries.len() as u64),
            "the entries follow the start without a gap"
        );
        debug_assert_eq!(
            self.entries.is_empty(),
            self.bytes == 0,
            "the size counts exactly the entries of the tail"
        );
    }

    fn drop_oldest(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= entry.bytes();
            self.start = Some(entry.mark());
        }
    }

    pub(super) fn start(&self) -> Option<Mark> {
        self.start
    }

    pub(super) fn last(&self) -> Option<Mark> {
        self.entries.back().map(Entry::mark).or(self.start)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn pending_since(&self) -> Option<i64> {
        self.pending_since
    }

    /// The mark after the entry at `index`, if that is between the start and the last entry.
    pub(crate) fn mark(&self, index: u64) -> Option<Mark> {
        match index.checked_sub(self.start?.index)? {
            0 => self.start,
            offset => self.entries.get(usize::try_from(offset - 1).ok()?).map(Entry::mark),
        }
    }

    /// Drops the entries up to `index`, which are archived. Does nothing if `index` is outside the tail:
    /// changes after it may have been dropped, and must still count for the age.
    pub(super) fn release(&mut self, index: u64) {
        if self.mark(index).is_none() {
            return;
        }
        while self.start.is_some_and(|start| start.index < index) {
            self.drop_oldest();
        }
        self.check_invariants();
        self.pending_since = self.entries.iter().find(|entry| entry.is_change).map(|entry| entry.applied_us);
        // Returns the memory that an outage of the store has taken.
        self.entries.shrink_to(4 * self.entries.len().max(1024));
    }

    /// Whether this member has applied the entry at `mark` itself, and holds all later ones.
    pub(super) fn holds(&self, mark: Mark) -> bool {
        self.mark(mark.index).is_some_and(|own| own.anchor == mark.anchor)
    }

    /// The records after `mark` up to the index `end`, stopping once they reach `limit_bytes`. Empty unless
    /// the tail holds `mark`.
    pub(super) fn records_after(&self, mark: Mark, end: u64, limit_bytes: usize) -> Vec<Record> {
        let mut records = Vec::new();
        if let Some(start) = self.start
            && self.holds(mark)
        {
            let mut bytes = 0;
            for entry in self.entries.range((mark.index - start.index) as usize..) {
                if bytes >= limit_bytes || entry.record.index > end {
                    break;
                }
                bytes += entry.bytes();
                records.push(entry.record(self.store_clock));
            }
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn push(tail: &mut Tail, index: u64, id: u64, data: &Bytes) {
        let record = Record { index, id, data: data.clone(), ..Record::default() };
        tail.extend([(record, true)].into_iter(), Now { wall_us: 0, monotonic_us: index as i64 });
    }

    #[test]
    fn overflow_bounds_memory_and_keeps_the_age() {
        let mut tail = Tail::default();
        let data = Bytes::from(vec![0; 1 << 20]);
        push(&mut tail, 1, 1, &data);
        let start = tail.start().unwrap();
        let since = tail.pending_since();
        for index in 2..1000 {
            push(&mut tail, index, index, &data);
        }
        assert!(tail.bytes() <= LIMIT_BYTES && tail.entries.len() > 100);
        assert!(!tail.holds(start), "a segment would have a hole");
        assert_eq!(tail.pending_since(), since);
    }

    #[test]
    fn members_that_started_at_different_entries_agree_on_anchors() {
        let anchor = |first: u64, ids: [u64; 4]| {
            let mut tail = Tail::default();
            for index in first..4 {
                push(&mut tail, index, ids[index as usize], &Bytes::new());
            }
            tail.mark(3).map(|mark| mark.anchor)
        };
        assert_eq!(anchor(0, [7, 0, 8, 0]), anchor(1, [7, 0, 8, 0]));
        assert_ne!(anchor(0, [7, 0, 8, 0]), anchor(0, [7, 0, 9, 0]));
        assert_eq!(anchor(3, [7, 0, 8, 0]), None);
    }
}

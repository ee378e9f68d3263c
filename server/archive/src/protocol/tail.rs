//! The applied entries that a member has not yet seen in the archive.
//!
//! Followers keep them too, so that a new leader continues where its predecessor's uploads ended. When they exceed the limit
//! the oldest are dropped, and the archive has to start again from a base.

use super::{ROUNDING_US, Rule, SECOND, TOLERANCE_US};
use crate::format::{Mark, Record, SavedTail};
use std::collections::VecDeque;

pub(super) const LIMIT_BYTES: usize = 128 << 20;
/// The uncertainty of a time that is not known at all.
const UNKNOWN_US: i64 = 1 << 52;

/// A reading of the member's two clocks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Now {
    /// Since the Unix epoch. It may be wrong, and jump.
    pub(crate) wall_us: i64,
    /// Since the archiver was made.
    pub(crate) monotonic_us: i64,
}

/// The store's clock minus the monotonic one, within bounds.
#[derive(Clone, Copy)]
pub(super) struct StoreClock(i64, i64);

impl StoreClock {
    /// From the time of an object that was written between two readings.
    pub(super) fn new(modified_us: i64, before: Now, after: Now) -> StoreClock {
        StoreClock(modified_us - after.monotonic_us, modified_us + ROUNDING_US - before.monotonic_us)
    }
}

struct Held {
    record: Record,
    anchor: u64,
    /// By the monotonic clock.
    applied_us: i64,
    is_change: bool,
}

impl Held {
    fn mark(&self) -> Mark {
        let Record { index, revision, time_us, .. } = self.record;
        Mark { index, anchor: self.anchor, revision, time_us }
    }

    fn bytes(&self) -> usize {
        size_of::<Held>() + self.record.data.len()
    }

    /// The record, with bounds that also cover the store's time if that contradicts its stamp.
    fn record(&self, clock: StoreClock) -> Record {
        let mut record = self.record.clone();
        let (least_us, most_us) =
            (self.applied_us + clock.0 - record.time_us, self.applied_us + clock.1 - record.time_us);
        if least_us > TOLERANCE_US && Rule::RecordSkew.holds() {
            record.late_us = record.late_us.max(most_us);
        } else if most_us < -TOLERANCE_US && Rule::RecordSkew.holds() {
            record.early_us -= least_us;
        }
        record
    }
}

/// What the uploader knows of the archive. It shares the tail's lock, so that the age never drops in between.
#[derive(Clone, Copy)]
pub(crate) struct Health {
    /// Since when the released entries are not known to be restorable.
    pub(super) unverified_since: Option<i64>,
    pub(crate) revision: i64,
    pub(crate) failures: u64,
    pub(crate) losses: u64,
}

impl Default for Health {
    fn default() -> Self {
        Health { unverified_since: Some(0), revision: 0, failures: 0, losses: 0 }
    }
}

#[derive(Default)]
pub(crate) struct Tail {
    /// The mark before the first entry; `None` until an entry with a request id has given an anchor.
    start: Option<Mark>,
    entries: VecDeque<Held>,
    bytes: usize,
    /// When the oldest change was applied that is not known to be archived. It may have been dropped.
    pending_since: Option<i64>,
    /// A time before the commit of all entries that are not applied yet.
    current_at: Option<Now>,
    pub(super) store_clock: Option<StoreClock>,
    pub(crate) health: Health,
}

impl Tail {
    /// Stamps and appends applied entries, each with whether it changed the state.
    pub(crate) fn extend(&mut self, records: impl Iterator<Item = (Record, bool)>, now: Now) {
        if let Some(last) = self.last().filter(|last| last.time_us - now.wall_us > TOLERANCE_US) {
            let seconds = (last.time_us - now.wall_us) / SECOND;
            tracing::warn!(seconds, "the clock has stepped back; some of the archive's times are wrong");
        }
        // The monotonic clock stops while a machine is suspended.
        let lag = |at: Now| (now.monotonic_us - at.monotonic_us).max(now.wall_us - at.wall_us);
        let lag_us = self.current_at.map_or(UNKNOWN_US, lag);
        let early_us = if lag_us > TOLERANCE_US && Rule::RecordLag.holds() { lag_us } else { 0 };
        for (record, is_change) in records {
            let record = Record { time_us: now.wall_us, early_us, ..record };
            self.push(Held { record, anchor: 0, applied_us: now.monotonic_us, is_change });
        }
    }

    /// Notes that all entries that were committed before `asked` are applied.
    pub(crate) fn confirm(&mut self, asked: Now) {
        self.current_at = Some(asked);
    }

    /// Notes that a snapshot from the leader has replaced the state.
    pub(crate) fn skip(&mut self, now: Now) {
        if Rule::ArchiveSnapshots.holds() {
            self.restart(None);
            self.pending_since.get_or_insert(now.monotonic_us);
        }
    }

    /// The age of the oldest change that is not known to be restorable; `None` if there is none.
    pub(crate) fn age_us(&self, now: Now) -> Option<i64> {
        self.pending_since
            .into_iter()
            .chain(self.health.unverified_since)
            .min()
            .map(|since| now.monotonic_us - since)
    }

    /// Its entries, for the next start.
    pub(crate) fn save(&self, now: Now) -> Option<SavedTail> {
        let Mark { index, anchor, revision, time_us } = self.start?;
        // The monotonic clock ends with the process, so this is the last chance to compare the stamps with the store's clock.
        let record = |held: &Held| match self.store_clock {
            Some(clock) => held.record(clock),
            None => Record { early_us: UNKNOWN_US, late_us: UNKNOWN_US, ..held.record.clone() },
        };
        Some(SavedTail {
            start: Record { index, id: anchor, revision, time_us, ..Record::default() },
            records: self.entries.iter().map(record).collect(),
            pending_us: self.pending_since.map(|since| now.wall_us - (now.monotonic_us - since)),
            term: 0,
        })
    }

    /// Continues from the entries of the last stop.
    pub(crate) fn load(&mut self, SavedTail { start, records, pending_us, .. }: SavedTail, now: Now) {
        let monotonic = |wall_us: i64| now.monotonic_us - (now.wall_us - wall_us).max(0);
        let Record { index, id: anchor, revision, time_us, .. } = start;
        self.restart(Some(Mark { index, anchor, revision, time_us }).filter(|_| Rule::SaveTail.holds()));
        self.pending_since = pending_us.map(monotonic);
        for record in records.into_iter().filter(|_| Rule::SaveTail.holds()) {
            self.push(Held {
                applied_us: monotonic(record.time_us),
                record,
                anchor: 0,
                is_change: pending_us.is_some(),
            });
        }
    }

    fn restart(&mut self, start: Option<Mark>) {
        (self.start, self.entries, self.bytes) = (start, VecDeque::new(), 0);
    }

    fn push(&mut self, mut held: Held) {
        self.pending_since = self.pending_since.or(held.is_change.then_some(held.applied_us));
        let Some(last) = self.last().filter(|last| last.index + 1 == held.record.index) else {
            return self.restart((held.record.id != 0).then(|| Mark::default().advance(&held.record)));
        };
        held.anchor = last.advance(&held.record).anchor;
        self.bytes += held.bytes();
        self.entries.push_back(held);
        while self.bytes > LIMIT_BYTES {
            self.pop();
        }
    }

    fn pop(&mut self) {
        if let Some(held) = self.entries.pop_front() {
            self.bytes -= held.bytes();
            self.start = Some(held.mark());
        }
    }

    pub(super) fn start(&self) -> Option<Mark> {
        self.start
    }

    pub(super) fn last(&self) -> Option<Mark> {
        self.entries.back().map(Held::mark).or(self.start)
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
            offset => self.entries.get(usize::try_from(offset - 1).ok()?).map(Held::mark),
        }
    }

    /// Drops the entries up to `index`, which are archived.
    pub(super) fn release(&mut self, index: u64) {
        if self.mark(index).is_none() {
            return;
        }
        while self.start.is_some_and(|start| start.index < index) {
            self.pop();
        }
        self.pending_since = self.entries.iter().find(|held| held.is_change).map(|held| held.applied_us);
        self.entries.shrink_to(4 * self.entries.len().max(1024));
    }

    /// Whether this member has applied the entry at `mark` itself, and holds all later ones.
    pub(super) fn holds(&self, mark: Mark) -> bool {
        self.mark(mark.index).is_some_and(|own| own.anchor == mark.anchor)
    }

    /// The entries after `mark` up to the index `end`, about `limit_bytes` at most; none unless it holds `mark`
    /// and knows the store's clock.
    pub(super) fn after(&self, mark: Mark, end: u64, limit_bytes: usize) -> Vec<Record> {
        let (Some(start), Some(clock)) = (self.start.filter(|_| self.holds(mark)), self.store_clock) else {
            return Vec::new();
        };
        let mut bytes = 0;
        let fitting = self.entries.range((mark.index - start.index) as usize..).take_while(|held| {
            let fits = bytes < limit_bytes && held.record.index <= end;
            bytes += held.bytes();
            fits
        });
        fitting.map(|held| held.record(clock)).collect()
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
        let (mut tail, data) = (Tail::default(), Bytes::from(vec![0; 1 << 20]));
        push(&mut tail, 1, 1, &data);
        let (start, since) = (tail.start().unwrap(), tail.pending_since());
        (2..1000).for_each(|index| push(&mut tail, index, index, &data));
        assert!(tail.bytes() <= LIMIT_BYTES && tail.entries.len() > 100);
        assert!(!tail.holds(start), "a segment would have a hole");
        assert_eq!(tail.pending_since(), since);
    }

    #[test]
    fn members_that_started_at_different_entries_agree_on_anchors() {
        let anchor = |first: u64, ids: [u64; 4]| {
            let mut tail = Tail::default();
            (first..4).for_each(|index| push(&mut tail, index, ids[index as usize], &Bytes::new()));
            tail.mark(3).map(|mark| mark.anchor)
        };
        assert_eq!(anchor(0, [7, 0, 8, 0]), anchor(1, [7, 0, 8, 0]));
        assert_ne!(anchor(0, [7, 0, 8, 0]), anchor(0, [7, 0, 9, 0]));
        assert_eq!(anchor(3, [7, 0, 8, 0]), None);
    }
}

//! The applied entries that a member has not yet seen in the archive.
//!
//! Followers keep them too, so that a new leader continues where its predecessor's uploads ended. When they exceed the limit
//! the oldest are dropped, and the archive has to start again from a base.

use crate::format::{Mark, Record};
use std::{collections::VecDeque, time::Instant};

pub(super) const LIMIT_BYTES: usize = 128 << 20;

pub(super) struct Held {
    record: Record,
    /// Set by the tail.
    anchor: u64,
    /// When it was applied, if it changed the state.
    changed: Option<Instant>,
}

impl Held {
    pub(super) fn new(record: Record, changed: Option<Instant>) -> Held {
        Held { record, anchor: 0, changed }
    }

    fn mark(&self) -> Mark {
        let Record { index, revision, time_us, .. } = self.record;
        Mark { index, anchor: self.anchor, revision, time_us }
    }

    fn bytes(&self) -> usize {
        size_of::<Held>() + self.record.data.len()
    }
}

#[derive(Default)]
pub(super) struct Tail {
    /// The mark before the first entry; `None` until an entry with a request id has given an anchor.
    start: Option<Mark>,
    entries: VecDeque<Held>,
    bytes: usize,
    /// When the oldest change was applied that is not known to be archived. It may have been dropped.
    pending_since: Option<Instant>,
}

impl Tail {
    pub(super) fn push(&mut self, mut held: Held) {
        self.pending_since = self.pending_since.or(held.changed);
        // A snapshot from the leader skips entries.
        let Some(last) = self.last().filter(|last| last.index + 1 == held.record.index) else {
            let start = (held.record.id != 0).then(|| Mark::default().advance(&held.record));
            *self = Tail { start, pending_since: self.pending_since, ..Tail::default() };
            return;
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

    pub(super) fn pending_since(&self) -> Option<Instant> {
        self.pending_since
    }

    /// The mark after the entry at `index`, if that is between the start and the last entry.
    pub(super) fn mark(&self, index: u64) -> Option<Mark> {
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
        self.pending_since = self.entries.iter().find_map(|held| held.changed);
        self.entries.shrink_to(4 * self.entries.len().max(1024));
    }

    /// The first entries after `mark`, about `limit_bytes` of them; `None` unless the tail starts there.
    pub(super) fn after(&self, mark: Mark, limit_bytes: usize) -> Option<Vec<Record>> {
        self.start.filter(|start| start.position() == mark.position())?;
        let mut bytes = 0;
        let fitting = self.entries.iter().take_while(|held| {
            let fits = bytes < limit_bytes;
            bytes += held.bytes();
            fits
        });
        Some(fitting.map(|held| held.record.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn entry(index: u64, id: u64, data: &Bytes) -> Held {
        Held::new(Record { index, id, data: data.clone(), ..Record::default() }, Some(Instant::now()))
    }

    #[test]
    fn overflow_bounds_memory_and_keeps_the_age() {
        let (mut tail, data) = (Tail::default(), Bytes::from(vec![0; 1 << 20]));
        tail.push(entry(1, 1, &data));
        let (start, since) = (tail.start().unwrap(), tail.pending_since());
        (2..1000).for_each(|index| tail.push(entry(index, index, &data)));
        assert!(tail.bytes() <= LIMIT_BYTES && tail.entries.len() > 100);
        assert!(tail.after(start, usize::MAX).is_none(), "a segment would have a hole");
        assert_eq!(tail.pending_since(), since);
    }

    #[test]
    fn members_that_started_at_different_entries_agree_on_anchors() {
        let anchor = |first: u64, ids: [u64; 4]| {
            let mut tail = Tail::default();
            (first..4).for_each(|index| tail.push(entry(index, ids[index as usize], &Bytes::new())));
            tail.mark(3).map(|mark| mark.anchor)
        };
        assert_eq!(anchor(0, [7, 0, 8, 0]), anchor(1, [7, 0, 8, 0]));
        assert_ne!(anchor(0, [7, 0, 8, 0]), anchor(0, [7, 0, 9, 0]));
        assert_eq!(anchor(3, [7, 0, 8, 0]), None);
    }
}

//! History for watchers: the events since a revision, and previous values.

pub(crate) mod previous;

use crate::{
    Error, Result, Store,
    index::{history::History, span::Span, version_log::Entry},
    record::{
        self, Fields,
        fetch::{self, FETCH_RECORDS},
        scan::{Scan, Scanned},
    },
    store,
};
use bytes::Bytes;
use oxetcd_api::{Event, EventBatch, EventKind, KeyRange, Revision};
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::Table;
use std::ops::ControlFlow;

/// Records per engine scan.
const SCAN_RECORDS: usize = 512;
/// Records examined per call.
const CALL_RECORDS: usize = 16_384;
/// Leaves, keys and changes that a lookup may examine in the index, about 50 µs under its lock.
const LOOKUP_WORK: usize = 4096;
/// Changes of one key per lookup.
const LOOKUP_CHANGES: usize = 1000;

/// How much of history one call may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryLimit {
    /// Revisions with changes in the range.
    pub revisions: usize,
    /// Bytes of their records, exceeded by no more than one revision's.
    pub bytes: usize,
}

impl Store {
    /// The changes in `range` from revision `from` on, in order, and the revision to continue from, which is
    /// `revision() + 1` at the end. A call examines a bounded number of records, so an empty result need not
    /// be the end. A revision is never split.
    ///
    /// # Errors
    /// [`Error::Compacted`] when `from` lies below the compacted revision (whose own changes are kept).
    pub fn events(&self, range: &KeyRange, from: i64, limit: HistoryLimit) -> Result<(Vec<EventBatch>, i64)> {
        let current = self.revision();
        if from > current {
            return Ok((Vec::new(), from));
        }
        // A compaction below `from` removes nothing that is read here.
        let pin = self.shared.pins.pin_from(from).ok_or(Error::Compacted)?;
        let mut scan = Scan::new(Revision::new(from.max(1), 0), current);
        let mut found = Found { range, limit, batches: Vec::new(), bytes: 0, looked_at: 0, next: None };
        let records = Limit::EventScanRecords.cap(SCAN_RECORDS);
        while found.next.is_none()
            && scan.next(&self.shared.buffer, records, &mut |scanned| found.look_at(&scanned))?
        {
            CodePath::EventsInScans.taken();
        }
        drop(pin);
        Ok((found.batches, found.next.unwrap_or(current + 1)))
    }

    /// As [`Store::events`], but finds the changes in the index, so that it reads only their records. `None`
    /// if the range has too many keys or changes for one lookup, which never happens for a single key.
    ///
    /// # Errors
    /// As [`Store::events`].
    #[doc(hidden)]
    pub fn indexed_events(
        &self,
        range: &KeyRange,
        from: i64,
        limit: HistoryLimit,
    ) -> Result<Option<(Vec<EventBatch>, i64)>> {
        let current = self.revision();
        if from > current {
            return Ok(Some((Vec::new(), from)));
        }
        let _pin = self.shared.pins.pin_from(from).ok_or(Error::Compacted)?;
        let Some((changes, end)) = self.changes(range, from, current + 1) else { return Ok(None) };
        let mut found = Found { range, limit, batches: Vec::new(), bytes: 0, looked_at: 0, next: None };
        let mut rest = &changes[..];
        while let Some(next) = rest.first()
            && !found.ends_before(next)
        {
            let read = self.read_changes(&rest[..found.room_for(rest)], &mut found)?;
            rest = &rest[read..];
        }
        Ok(Some((found.batches, rest.first().map_or(end, |next| next.main))))
    }

    /// Whether `revision` has put or deleted `key`, as far as the history still shows. It reads no record.
    pub fn has_changed(&self, key: &[u8], revision: i64) -> bool {
        (self.compacted()..=self.revision()).contains(&revision)
            && self.shared.index.kept(key, revision).is_some_and(|change| change.main == revision)
    }

    /// The changes in `range` from revision `from` on, in order, and the revision before which they are
    /// complete, which is at most `end`.
    fn changes(&self, range: &KeyRange, from: i64, mut end: i64) -> Option<(Vec<Entry>, i64)> {
        let successor;
        let span = match range {
            KeyRange::Single(key) => {
                successor = [key, &[0][..]].concat();
                Span { start: key, end: Some(&successor) }
            }
            KeyRange::Between(start, end) => Span { start, end: Some(end) },
            KeyRange::From(start) => Span { start, end: None },
        };
        let mut changes: Vec<Entry> = Vec::new();
        let mut collect = |history: &History| {
            let before = changes.len();
            let History::Many(log) = history else {
                changes.extend(history.kept(i64::MAX).filter(|change| change.main >= from));
                return 0;
            };
            for at in log.find(from.saturating_sub(1)).map_or(0, |at| at + 1)..log.len() {
                let change = *log.get(at);
                let enough = changes.len() - before >= LOOKUP_CHANGES && log.get(at - 1).main < change.main;
                if enough || change.main >= end {
                    end = end.min(change.main);
                    break;
                }
                changes.push(change);
            }
            changes.len() - before
        };
        if !self.shared.index.changed_since(span, from, Limit::EventLookupWork.cap(LOOKUP_WORK), &mut collect)
        {
            return None;
        }
        changes.retain(|change| change.main < end);
        changes.sort_unstable_by_key(|change| (change.main, change.sub));
        Some((changes, end))
    }

    /// Reads `changes` in one lookup, until `found` is full. Returns how many it has read.
    fn read_changes(&self, changes: &[Entry], found: &mut Found<'_>) -> Result<usize> {
        let rev_key = |change: &Entry| match change.is_tombstone() {
            true => change.revision().to_tombstone_bytes().to_vec(),
            false => change.revision().to_bytes().to_vec(),
        };
        let keys: Vec<_> = changes.iter().map(rev_key).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let mut read = 0;
        let mut outcome = Ok(());
        self.shared.buffer.get_many(Table::Key, &keys, &mut |at, record| {
            let revision = changes[at].revision();
            let tombstone = changes[at].is_tombstone();
            outcome = match record {
                Some(record) => found.add(&Scanned { revision, tombstone, rev_key: keys[at], record }),
                // A compaction at this revision keeps only the last change of a key, and may be running.
                None if revision.main <= self.compacted() => Ok(()),
                None => Err(fetch::missing(revision)),
            };
            read += 1;
            let is_done = outcome.is_err() || changes.get(read).is_some_and(|next| found.ends_before(next));
            if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        outcome.map(|()| read)
    }
}

/// Collects the events of one call, up to its limits.
struct Found<'a> {
    range: &'a KeyRange,
    limit: HistoryLimit,
    batches: Vec<EventBatch>,
    bytes: usize,
    looked_at: usize,
    /// Where to continue, if the scan stopped early.
    next: Option<i64>,
}

impl Found<'_> {
    fn is_full(&self) -> bool {
        self.batches.len() >= self.limit.revisions
            || self.bytes >= self.limit.bytes && !self.batches.is_empty()
            || self.looked_at >= CALL_RECORDS
    }

    /// Whether the call is full, and `change` is the first of its revision.
    fn ends_before(&self, change: &Entry) -> bool {
        self.is_full() && self.batches.last().is_none_or(|batch| batch.revision < change.main)
    }

    /// How many of `changes` to read in one lookup: by the lengths in the index, those up to the limits; at
    /// least one.
    fn room_for(&self, changes: &[Entry]) -> usize {
        let changes = &changes[..changes.len().min(FETCH_RECORDS)];
        let mut count = 0;
        let mut revisions = self.batches.len();
        let mut bytes = self.bytes;
        for revision in changes.chunk_by(|a, b| a.main == b.main) {
            count += revision.len();
            revisions += 1;
            bytes += revision.iter().map(|change| change.record.len() as usize).sum::<usize>();
            if revisions >= self.limit.revisions || bytes >= self.limit.bytes {
                break;
            }
        }
        count
    }

    fn look_at(&mut self, scanned: &Scanned<'_>) -> Result<ControlFlow<()>> {
        // Stop only at the first record of a revision.
        if scanned.revision.sub == 0 && self.is_full() {
            self.next = Some(scanned.revision.main);
            return Ok(ControlFlow::Break(()));
        }
        self.add(scanned).map(ControlFlow::Continue)
    }

    fn add(&mut self, scanned: &Scanned<'_>) -> Result<()> {
        self.looked_at += 1;
        let main = scanned.revision.main;
        let fields = record::fields(scanned.record)?;
        if store::is_bump_marker(scanned.record) || !self.range.contains(fields.key) {
            return Ok(());
        }
        let event = event(scanned, &fields);
        self.bytes += event.kv.len();
        match self.batches.last_mut().filter(|batch| batch.revision == main) {
            Some(batch) => batch.events.push(event),
            None => self.batches.push(EventBatch { revision: main, events: vec![event] }),
        }
        Ok(())
    }
}

/// The event of a stored record.
fn event(scanned: &Scanned<'_>, fields: &Fields<'_>) -> Event {
    let revision = scanned.revision;
    if scanned.tombstone {
        let record = record::encode_tombstone(revision, fields.key.into());
        return Event {
            kind: EventKind::Delete,
            key: record.key,
            revision,
            created: false,
            kv: record.event,
        };
    }
    let kv = Bytes::copy_from_slice(scanned.record);
    let key_at = fields.key.as_ptr() as usize - scanned.record.as_ptr() as usize;
    let key = kv.slice(key_at..key_at + fields.key.len());
    Event { kind: EventKind::Put, key, revision, created: fields.version == 1, kv }
}

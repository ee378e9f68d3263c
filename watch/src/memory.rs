//! A history in memory, for watches without a store.

use crate::{History, HistoryError, ReadLimit};
use bytes::Bytes;
use oxetcd_api::{Event, EventBatch, EventKind, KeyRange, Revision, mvccpb::KeyValue};
use parking_lot::RwLock;
use prost::Message;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::atomic::{AtomicI64, Ordering},
};

/// A [`History`] in memory. It begins at revision 1, and keeps every event until it is
/// [compacted](MemoryHistory::compact).
///
/// Each write returns its events. Pass them to [`Hub::publish`](crate::Hub::publish) in the same order.
///
/// # Examples
/// ```
/// use oxetcd_watch::{History, MemoryHistory};
///
/// let history = MemoryHistory::new();
/// let _events = [history.put("job", "queued"), history.put("job", "done")];
/// assert_eq!(history.current_revision(), 3);
///
/// history.compact(3);
/// assert_eq!(history.compacted_revision(), 3);
/// ```
#[derive(Debug)]
pub struct MemoryHistory {
    events: RwLock<Events>,
    /// Both change only under the write lock, and are read without it.
    current: AtomicI64,
    compacted: AtomicI64,
}

#[derive(Debug, Default)]
struct Events {
    /// From the compacted revision on.
    log: VecDeque<Event>,
    /// The events of `log` by key. A key's list also keeps the put that precedes them, for previous values.
    by_key: BTreeMap<Bytes, VecDeque<Event>>,
}

impl Default for MemoryHistory {
    fn default() -> Self {
        MemoryHistory { events: RwLock::default(), current: AtomicI64::new(1), compacted: AtomicI64::new(0) }
    }
}

impl MemoryHistory {
    /// An empty history.
    pub fn new() -> Self {
        MemoryHistory::default()
    }

    /// Sets a key, in a new revision.
    pub fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> EventBatch {
        self.write([(key.into(), Some(value.into()))]).expect("a put is always a change")
    }

    /// Deletes a key, in a new revision; `None` if it does not exist.
    pub fn delete(&self, key: impl Into<Bytes>) -> Option<EventBatch> {
        self.write([(key.into(), None)])
    }

    /// Sets keys, or deletes those without a value, in one new revision; `None` if that changes nothing.
    pub fn write(&self, changes: impl IntoIterator<Item = (Bytes, Option<Bytes>)>) -> Option<EventBatch> {
        let changes = Vec::from_iter(changes);
        let mut stored = self.events.write();
        let revision = self.current_revision() + 1;
        let mut events = Vec::new();
        for (key, value) in changes {
            let last = stored.by_key.get(&key).and_then(VecDeque::back);
            let old = last.filter(|last| last.kind == EventKind::Put).and_then(|last| last.key_value().ok());
            let base = KeyValue { key: key.clone(), mod_revision: revision, ..KeyValue::default() };
            let (kind, kv) = match (value, old) {
                (None, None) => continue,
                (None, Some(_)) => (EventKind::Delete, base),
                (Some(value), old) => {
                    let (create_revision, version) =
                        old.map_or((revision, 1), |old| (old.create_revision, old.version + 1));
                    (EventKind::Put, KeyValue { value, create_revision, version, ..base })
                }
            };
            let at = Revision::new(revision, events.len() as i64);
            let event =
                Event { kind, key, revision: at, created: kv.version == 1, kv: kv.encode_to_vec().into() };
            stored.by_key.entry(event.key.clone()).or_default().push_back(event.clone());
            stored.log.push_back(event.clone());
            events.push(event);
        }
        if events.is_empty() {
            return None;
        }
        self.current.store(revision, Ordering::Release);
        Some(EventBatch { revision, events })
    }

    /// Frees the events before `revision`, or before the current revision if that is lower. Watchers that
    /// still need them end with [`ReplyBody::Compacted`](crate::ReplyBody::Compacted).
    pub fn compact(&self, revision: i64) {
        let Events { log, by_key } = &mut *self.events.write();
        let revision = revision.min(self.current_revision());
        self.compacted.fetch_max(revision, Ordering::AcqRel);
        for event in log.drain(..log.partition_point(|event| event.revision.main < revision)) {
            let Some(versions) = by_key.get_mut(&event.key) else { continue };
            let superseded = versions.partition_point(|version| version.revision < event.revision);
            versions.drain(..superseded + usize::from(event.kind == EventKind::Delete));
            if versions.is_empty() {
                by_key.remove(&event.key);
            }
        }
    }
}

impl History for MemoryHistory {
    fn current_revision(&self) -> i64 {
        self.current.load(Ordering::Acquire)
    }

    fn compacted_revision(&self) -> i64 {
        self.compacted.load(Ordering::Acquire)
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        let stored = self.events.read();
        if from_rev < self.compacted_revision() {
            return Err(HistoryError::Compacted(self.compacted_revision()));
        }
        let events = match range {
            KeyRange::Single(key) => stored.by_key.get(key),
            _ => Some(&stored.log),
        };
        let from = |events: &VecDeque<Event>| events.partition_point(|event| event.revision.main < from_rev);
        let events = events.into_iter().flat_map(|events| events.range(from(events)..));
        let wanted = events.take_while(|event| event.revision.main <= to_rev);
        let mut last = 0;
        let mut revisions = 0;
        let mut size_bytes = 0;
        for event in wanted.filter(|event| range.contains(&event.key)) {
            if event.revision.main != last {
                if revisions > 0 && (revisions >= limit.revisions || size_bytes >= limit.size_bytes) {
                    return Ok(event.revision.main);
                }
                (last, revisions) = (event.revision.main, revisions + 1);
            }
            size_bytes += event.key.len() + event.kv.len();
            visit(event.clone());
        }
        Ok(to_rev.saturating_add(1))
    }

    fn indexed_events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Option<Result<i64, HistoryError>> {
        matches!(range, KeyRange::Single(_)).then(|| self.events(range, from_rev, to_rev, limit, visit))
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        let stored = self.events.read();
        let versions = stored.by_key.get(key).filter(|_| mod_rev > self.compacted_revision())?;
        let last =
            &versions[versions.partition_point(|event| event.revision.main < mod_rev).checked_sub(1)?];
        (last.kind == EventKind::Put).then(|| last.kv.clone())
    }
}

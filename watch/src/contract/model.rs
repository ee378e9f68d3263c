//! The model: a list of all events.

use bytes::Bytes;
use oxetcd_api::{Event, EventBatch, EventKind, KeyRange, Revision, mvccpb::KeyValue};
use prost::Message;
use std::collections::BTreeMap;

/// A key with its new value, or with `None` for its deletion.
pub type Change = (Bytes, Option<Bytes>);

/// Every event that has happened: what watchers must get, each once and in order. It begins at revision 1.
#[derive(Clone, Debug, Default)]
pub struct Model {
    batches: Vec<EventBatch>,
    live: BTreeMap<Bytes, KeyValue>,
}

impl Model {
    /// The current revision.
    pub fn revision(&self) -> i64 {
        self.batches.len() as i64 + 1
    }

    /// The current record of a key.
    pub fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        self.live.get(key)
    }

    /// Applies changes in one revision, and returns their events; `None` if they only delete keys that do not
    /// exist.
    pub fn write(&mut self, changes: &[Change]) -> Option<EventBatch> {
        let revision = self.revision() + 1;
        let mut events = Vec::new();
        for (key, value) in changes {
            let old = self.live.remove(key);
            let mut kv = KeyValue { key: key.clone(), mod_revision: revision, ..KeyValue::default() };
            if let Some(value) = value {
                kv.value = value.clone();
                kv.create_revision = old.as_ref().map_or(revision, |old| old.create_revision);
                kv.version = old.as_ref().map_or(1, |old| old.version + 1);
                self.live.insert(key.clone(), kv.clone());
            } else if old.is_none() {
                continue;
            }
            events.push(Event {
                kind: if value.is_some() { EventKind::Put } else { EventKind::Delete },
                key: key.clone(),
                revision: Revision::new(revision, events.len() as i64),
                created: old.is_none(),
                kv: kv.encode_to_vec().into(),
            });
        }
        let batch = (!events.is_empty()).then_some(EventBatch { revision, events })?;
        self.batches.push(batch.clone());
        Some(batch)
    }

    /// The events of one revision.
    pub fn batch(&self, revision: i64) -> Option<&EventBatch> {
        self.batches.get(usize::try_from(revision.checked_sub(2)?).ok()?)
    }

    /// The events of `range` from revision `from_rev` on.
    pub fn events(&self, range: &KeyRange, from_rev: i64) -> impl Iterator<Item = &Event> {
        let batches = self.batches.iter().filter(move |batch| batch.revision >= from_rev);
        batches.flat_map(|batch| &batch.events).filter(move |event| range.contains(&event.key))
    }

    /// The encoded record that `key` had just before `revision`.
    pub fn previous(&self, key: &[u8], revision: i64) -> Option<Bytes> {
        let before = self.batches.iter().filter(|batch| batch.revision < revision);
        let last = before.flat_map(|batch| &batch.events).rfind(|event| event.key == key)?;
        (last.kind == EventKind::Put).then(|| last.kv.clone())
    }
}

//! The records that events have replaced, for watchers that want previous values.

use crate::{
    Result, Store,
    gather::{self, Location},
    read::{self, FETCH_RECORDS},
    work::Work,
};
use bytes::Bytes;
use oxetcd_api::Event;
use oxetcd_storage::Table;

impl Store {
    /// The record of `key` just before its change at `revision`. `None` if there was none, or if it was
    /// compacted away.
    ///
    /// # Errors
    /// [`Error::Storage`](crate::Error::Storage) and [`Error::Corrupt`](crate::Error::Corrupt).
    pub fn previous(&self, key: &[u8], revision: i64) -> Result<Option<Bytes>> {
        let before = revision.saturating_sub(1);
        let Some(key_version) = self.shared.index.get(key, before) else { return Ok(None) };
        let stored = self.shared.buffer.get(Table::Key, &key_version.revision.to_bytes())?;
        if before < self.compacted() {
            return Ok(None);
        }
        stored.map(Some).ok_or_else(|| read::missing(key_version.revision))
    }

    /// As [`Store::previous`] for each of `events`, in one pass over the engine. `pause` is called between batches, with no lock
    /// held.
    ///
    /// # Errors
    /// As [`Store::previous`].
    pub fn previous_of_all(&self, events: &[&Event], pause: &dyn Fn()) -> Result<Vec<Option<Bytes>>> {
        let (pin, work) = (self.shared.pins.pin_oldest(), Work::paced(pause));
        let (mut locations, mut exists) =
            (Vec::with_capacity(events.len()), Vec::with_capacity(events.len()));
        for some in events.chunks(FETCH_RECORDS) {
            for event in some {
                let before = Some(event.revision.main - 1).filter(|before| *before >= pin.revision());
                let found = before.and_then(|before| self.shared.index.get(&event.key, before));
                exists.push(found.is_some());
                locations.extend(found.as_ref().map(Location::of));
            }
            work.pause();
        }
        let kvs = gather::encode(&self.shared.buffer, &locations, &work)?;
        let mut records = kvs.records();
        Ok(exists.into_iter().map(|exists| if exists { records.next() } else { None }).collect())
    }
}

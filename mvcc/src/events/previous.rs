//! The records that events have replaced, for watchers that want previous values.

use crate::{
    Pin, Result, Store,
    record::fetch::{self, FETCH_RECORDS, Location},
    work::Work,
};
use bytes::Bytes;
use oxetcd_api::Event;
use oxetcd_storage::Table;

/// Measures and reads the records that events have replaced. The reader holds back compactions until it is
/// dropped, so the measured lengths stay valid.
#[derive(Debug)]
pub struct PreviousReader {
    store: Store,
    pin: Pin,
}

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
        stored.map(Some).ok_or_else(|| fetch::missing(key_version.revision))
    }

    /// A reader for the events from `revision` on.
    #[doc(hidden)]
    pub fn open_previous(&self, revision: i64) -> PreviousReader {
        let pins = &self.shared.pins;
        PreviousReader {
            store: self.clone(),
            pin: pins.pin(revision.saturating_sub(1)).unwrap_or_else(|| pins.pin_oldest()),
        }
    }
}

impl PreviousReader {
    fn locate(&self, event: &Event) -> Option<Location> {
        let before = Some(event.revision.main - 1).filter(|before| *before >= self.pin.revision())?;
        self.store.shared.index.get(&event.key, before).as_ref().map(Location::of)
    }

    /// The length of the record that [`PreviousReader::read`] returns for `event`. Reads only the index.
    pub fn record_len(&self, event: &Event) -> Option<usize> {
        self.locate(event).map(|location| location.len as usize)
    }

    /// Whether a compaction waits for this reader.
    pub fn holds_back_compaction(&self) -> bool {
        self.pin.holds_back_compaction()
    }

    /// As [`Store::previous`] for each of `events`, in one pass over the engine. `pause` is called between
    /// batches, with no lock held.
    ///
    /// # Errors
    /// As [`Store::previous`].
    pub fn read(&self, events: &[&Event], pause: &dyn Fn()) -> Result<Vec<Option<Bytes>>> {
        let work = Work::paced(pause);
        let mut wanted = Vec::with_capacity(events.len());
        for (at, event) in events.iter().enumerate() {
            wanted.extend(self.locate(event).map(|location| (location, at)));
            if (at + 1) % FETCH_RECORDS == 0 {
                work.pause();
            }
        }
        // Each record gets its own allocation: an event that a slow watcher holds must not keep the values of
        // others.
        let mut records = vec![None; events.len()];
        fetch::visit(&self.store.shared.buffer, wanted, &work, |at, record| {
            records[at] = Some(Bytes::copy_from_slice(record));
            Ok(())
        })?;
        Ok(records)
    }
}

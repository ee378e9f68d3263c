//! A *part* is a batch of a response's records that is read in one pass over the engine.
//!
//! A small part stays in the CPU's cache and holds little memory. But scattered records share the engine's
//! pages only if many are read together. So a part of scattered records may grow, and the shorter the
//! records, the larger the part. Long ones share no pages, but still fill one lookup, whose seeks an engine
//! can overlap.

use super::{
    fetch::{FETCH_BYTES, FETCH_RECORDS},
    gather::{self, Location},
    keys_only::{self, KeysOnly},
};
use crate::{
    EncodedKvs, Result,
    index::{history::KeyVersion, leaf::KeyRef},
    work::{self, Work},
};
use oxetcd_storage::Buffer;

/// Size of a part whose records were written in order.
pub(crate) const SMALL_BYTES: usize = 1 << 20;
/// Size of a part of short, scattered records, unless the store has another limit.
pub(crate) const LARGE_BYTES: usize = 16 << 20;
/// Bytes that selecting and sorting take for each record.
const SORT_BYTES: usize = 64;
/// The density of seeks, in bytes of records per seek, at which a part grows to its full size. With half as
/// many seeks, the part is half as large.
const BYTES_PER_SEEK: usize = 1 << 10;

/// Collects records in response order: either stored ones, or ones made from the index.
pub(crate) struct Part {
    large_bytes: usize,
    /// The exact number of records wanted, as far as memory allows.
    records: Option<usize>,
    locations: Vec<Location>,
    metas: KeysOnly,
    len: usize,
    bytes: usize,
    seeks: usize,
}

/// The most records that are read together, in parts of `large_bytes`.
pub(crate) fn records_max(large_bytes: usize) -> usize {
    large_bytes / SORT_BYTES
}

impl Part {
    /// A part that grows up to `large_bytes` if its records are scattered.
    pub(crate) fn new(large_bytes: usize) -> Self {
        let (locations, metas) = Default::default();
        Part { large_bytes, records: None, locations, metas, len: 0, bytes: 0, seeks: 0 }
    }

    /// A part of `records` records, unless those exceed `max_bytes`.
    pub(crate) fn of_records(records: usize, max_bytes: usize) -> Self {
        Part { records: Some(records.max(1)), ..Part::new(max_bytes.clamp(SMALL_BYTES, LARGE_BYTES)) }
    }

    pub(crate) fn is_full(&self) -> bool {
        let is_enough = match self.records {
            Some(records) => self.len >= records,
            None => self.bytes >= SMALL_BYTES && self.bytes >= self.wanted_bytes() && !self.wants_seeks(),
        };
        is_enough || self.bytes >= self.large_bytes || self.len >= records_max(self.large_bytes)
    }

    /// The part's target size, in proportion to the seeks per byte so far.
    fn wanted_bytes(&self) -> usize {
        self.large_bytes.saturating_mul(self.seeks) / (self.bytes / BYTES_PER_SEEK).max(1)
    }

    /// Whether most records are scattered, and one lookup has room for more.
    fn wants_seeks(&self) -> bool {
        2 * self.seeks > self.len && self.len < FETCH_RECORDS && self.bytes < FETCH_BYTES
    }

    /// Adds a stored record.
    pub(crate) fn push(&mut self, location: Location, work: &Work<'_>) {
        self.seeks += usize::from(self.locations.last().is_some_and(|last| !location.is_near(*last)));
        self.locations.push(location);
        self.len += 1;
        self.bytes += location.framed_len();
        work.charge_record(location.len);
    }

    /// Adds stored records until the part is full.
    pub(crate) fn fill(&mut self, locations: &mut impl Iterator<Item = Location>, work: &Work<'_>) {
        while !self.is_full()
            && let Some(location) = locations.next()
        {
            self.push(location, work);
        }
    }

    /// Adds a record without its value.
    pub(crate) fn push_meta(&mut self, key: KeyRef<'_>, key_version: &KeyVersion, work: &Work<'_>) {
        let bytes = keys_only::framed_len_bound(key, key_version);
        self.metas.push(key, key_version, work);
        self.len += 1;
        self.bytes += bytes;
        work.charge(2 + work::copy_steps(bytes));
    }

    /// Reads the records.
    pub(crate) fn read(self, buffer: &Buffer, work: &Work<'_>) -> Result<EncodedKvs> {
        if self.locations.is_empty() {
            self.metas.read(buffer, work)
        } else {
            gather::encode(buffer, &self.locations, work)
        }
    }
}

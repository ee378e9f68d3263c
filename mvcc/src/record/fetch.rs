//! Reads records of known revisions from the engine.
//!
//! The engine keeps records by revision, so in key order each would cost a page. Many records are therefore
//! read in the engine's order, whatever order the response has. The index knows their lengths: the response is
//! laid out first, and each record is then copied to its place as the engine's pages go by.
//!
//! A [`Part`] is a batch of a response's records that is read in one such pass. A small part stays in the
//! CPU's cache and holds little memory. But scattered records share the engine's pages only if many are read
//! together. So a part of scattered records may grow, and the shorter the records, the larger the part. Long
//! ones share no pages, but still fill one lookup, whose seeks an engine can overlap.

use super::{
    encoded::{self, CHUNK_BYTES, framed_len},
    keys_only::{self, KeysOnly},
};
use crate::{
    EncodedKvs, Error, Result,
    index::{history::KeyVersion, leaf::KeyRef},
    work::{self, Work},
};
use oxetcd_api::Revision;
use oxetcd_storage::{Buffer, Table};
use std::ops::ControlFlow;

/// Records per engine lookup.
pub(crate) const FETCH_RECORDS: usize = 256;
/// Bytes of records per engine lookup. An engine may wait for the disk once for all of them, so even long
/// records get many.
const FETCH_BYTES: usize = 4 << 20;
/// More records than this are distributed over buckets before they are sorted.
const SORT_RECORDS: usize = 4096;
/// The base-2 logarithm of the number of buckets. The write positions of that many buckets stay in the CPU's
/// cache.
const BUCKET_BITS: u32 = 10;
/// Size of a part whose records were written in order.
pub(crate) const SMALL_BYTES: usize = 1 << 20;
/// Size of a part of short, scattered records, unless the store has another limit.
pub(crate) const LARGE_BYTES: usize = 16 << 20;
/// Bytes that selecting and sorting take for each record.
const SORT_BYTES: usize = 64;
/// The density of seeks, in bytes of records per seek, at which a part grows to its full size. With half as
/// many seeks, the part is half as large.
const BYTES_PER_SEEK: usize = 1 << 10;

/// Passes the records of the puts at `revisions` to `visit`, in order.
///
/// # Errors
/// [`Error::Corrupt`] when one is missing, and the errors of `visit`.
pub(crate) fn many(
    buffer: &Buffer,
    revisions: &[Revision],
    visit: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
) -> Result<()> {
    for (number, some) in revisions.chunks(FETCH_RECORDS).enumerate() {
        let base = number * FETCH_RECORDS;
        batch(buffer, some, &mut |at, record| visit(base + at, record))?;
    }
    Ok(())
}

fn batch(
    buffer: &Buffer,
    revisions: &[Revision],
    visit: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
) -> Result<()> {
    let keys: Vec<_> = revisions.iter().map(|revision| revision.to_bytes()).collect();
    let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
    let mut outcome = Ok(());
    buffer.get_many(Table::Key, &keys, &mut |at, record| {
        outcome = match record {
            Some(record) => visit(at, record),
            None => Err(missing(revisions[at])),
        };
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    outcome
}

/// Hands the record of `revision` to `visit`; cheaper than [`many`] for one.
///
/// # Errors
/// As [`many`].
pub(crate) fn one<T>(
    buffer: &Buffer,
    revision: Revision,
    visit: impl FnOnce(&[u8]) -> Result<T>,
) -> Result<T> {
    let mut visit = Some(visit);
    let mut outcome = None;
    buffer.get_many(Table::Key, &[&revision.to_bytes()], &mut |_, record| {
        outcome = record.and_then(|record| Some(visit.take()?(record)));
        ControlFlow::Break(())
    })?;
    outcome.unwrap_or_else(|| Err(missing(revision)))
}

/// The error for a record that the index lists but the engine lacks.
pub(crate) fn missing(revision: Revision) -> Error {
    Error::Corrupt(format!("the record of revision {}.{} is missing", revision.main, revision.sub))
}

/// The revision and the length of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    main: i64,
    sub: u32,
    pub(crate) len: u32,
}

impl Location {
    pub(crate) fn of(key_version: &KeyVersion) -> Self {
        let KeyVersion { revision, len, .. } = *key_version;
        Location { main: revision.main, sub: revision.sub as u32, len }
    }

    /// Bytes that the record takes in a response.
    pub(crate) fn framed_len(self) -> usize {
        framed_len(self.len as usize)
    }

    /// Whether the record was written right before or after `other`, and so probably shares its page.
    fn is_near(self, other: Location) -> bool {
        const NEAR: u64 = 4;
        let (older, newer) = if self.order() < other.order() { (self, other) } else { (other, self) };
        match newer.main.abs_diff(older.main) {
            0 => u64::from(newer.sub - older.sub) <= NEAR,
            revisions => revisions.saturating_add(u64::from(newer.sub)) <= NEAR,
        }
    }

    fn order(self) -> i128 {
        i128::from(self.main) << 32 | i128::from(self.sub)
    }
}

/// Passes each record to `visit` with its tag, in order of revision. The caller has charged `work` for them.
///
/// # Errors
/// As [`many`].
pub(crate) fn visit<T: Copy>(
    buffer: &Buffer,
    wanted: Vec<(Location, T)>,
    work: &Work<'_>,
    mut visit: impl FnMut(T, &[u8]) -> Result<()>,
) -> Result<()> {
    if work.is_spent() {
        return Ok(());
    }
    let wanted = in_revision_order(wanted, work);
    let mut rest = &wanted[..];
    let mut revisions = Vec::with_capacity(wanted.len().min(FETCH_RECORDS));
    while !rest.is_empty() {
        let mut bytes = 0;
        revisions.clear();
        for (location, _) in rest.iter().take(FETCH_RECORDS) {
            revisions.push(Revision::new(location.main, i64::from(location.sub)));
            bytes += location.len as usize;
            if bytes >= FETCH_BYTES {
                break;
            }
        }
        batch(buffer, &revisions, &mut |at, record| match rest[at] {
            (Location { len, .. }, tag) if len as usize == record.len() => visit(tag, record),
            (Location { main, sub, len }, _) => Err(Error::Corrupt(format!(
                "the record of revision {main}.{sub} has {} bytes instead of {len}",
                record.len()
            ))),
        })?;
        rest = &rest[revisions.len()..];
        work.pause();
    }
    Ok(())
}

/// A bucket sort: each bucket covers an equal span of revisions, and is small enough to be sorted in the
/// CPU's cache.
fn in_revision_order<T: Copy>(mut wanted: Vec<(Location, T)>, work: &Work<'_>) -> Vec<(Location, T)> {
    let order = |a: &(Location, T), b: &(Location, T)| a.0.order().cmp(&b.0.order());
    if wanted.is_sorted_by_key(|(location, _)| location.order()) {
        return wanted;
    }
    if wanted.len() <= SORT_RECORDS {
        work.sort(&mut wanted, order);
        return wanted;
    }
    let batches = || wanted.chunks(SORT_RECORDS).inspect(|_| work.pause()).flatten();
    let (oldest, newest) = batches().fold((i64::MAX, 0), |(oldest, newest), (location, _)| {
        (oldest.min(location.main), newest.max(location.main))
    });
    let shift = (u64::BITS - newest.abs_diff(oldest).leading_zeros()).saturating_sub(BUCKET_BITS);
    let bucket = |location: &Location| (location.main.abs_diff(oldest) >> shift) as usize;
    let mut next = vec![0; 1 << BUCKET_BITS];
    for (location, _) in batches() {
        next[bucket(location)] += 1;
    }
    let mut start = 0;
    for place in &mut next {
        start += std::mem::replace(place, start);
    }
    let mut sorted = Vec::with_capacity(wanted.len());
    sorted.extend(batches());
    for item in batches() {
        let place = &mut next[bucket(&item.0)];
        sorted[*place] = *item;
        *place += 1;
    }
    let mut start = 0;
    for end in next {
        work.sort(&mut sorted[std::mem::replace(&mut start, end)..end], order);
        work.pause();
    }
    sorted
}

/// The records at `locations`, in that order.
///
/// # Errors
/// As [`visit`].
fn encode(buffer: &Buffer, locations: &[Location], work: &Work<'_>) -> Result<EncodedKvs> {
    if work.is_spent() {
        return Ok(EncodedKvs::default());
    }
    let mut wanted = Vec::with_capacity(locations.len());
    let mut chunks: Vec<Vec<u8>> = Vec::new();
    let mut open_bytes: usize = 0;
    for some in locations.chunks(FETCH_RECORDS) {
        for location in some {
            if open_bytes > 0 && open_bytes + location.framed_len() > CHUNK_BYTES {
                chunks.push(vec![0; std::mem::take(&mut open_bytes)]);
            }
            wanted.push((*location, (chunks.len() as u32, open_bytes as u32)));
            open_bytes += location.framed_len();
        }
        work.pause();
    }
    chunks.extend((open_bytes > 0).then(|| vec![0; open_bytes]));
    visit(buffer, wanted, work, |(chunk, offset), record| {
        encoded::place(&mut chunks[chunk as usize][offset as usize..], record);
        Ok(())
    })?;
    Ok(EncodedKvs::from_chunks(chunks.into_iter().map(Into::into).collect(), locations.len()))
}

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

    /// Whether it was made by [`Part::of_records`].
    pub(crate) fn is_page(&self) -> bool {
        self.records.is_some()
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

    /// Adds stored records until the part is full, and returns how many it holds.
    pub(crate) fn fill(&mut self, locations: &[Location], work: &Work<'_>) -> usize {
        while !self.is_full()
            && let Some(location) = locations.get(self.len)
        {
            self.push(*location, work);
        }
        self.len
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
            encode(buffer, &self.locations, work)
        }
    }
}

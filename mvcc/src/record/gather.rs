//! Reads many records in the engine's order, whatever order the response has.
//!
//! The engine keeps records by revision, so in key order each would cost a page. The index knows their
//! lengths: the response is laid out first, and each record is then copied to its place as the engine's pages
//! go by.

use super::{
    encoded::{self, CHUNK_BYTES, framed_len},
    fetch::{self, FETCH_BYTES, FETCH_RECORDS},
};
use crate::{EncodedKvs, Error, Result, index::history::KeyVersion, work::Work};
use oxetcd_api::Revision;
use oxetcd_storage::Buffer;

/// More records than this are distributed over buckets before they are sorted.
const SORT_RECORDS: usize = 4096;
/// The base-2 logarithm of the number of buckets. The write positions of that many buckets stay in the CPU's
/// cache.
const BUCKET_BITS: u32 = 10;

/// The revision and the length of a record.
#[derive(Clone, Copy, Debug)]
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
    pub(crate) fn is_near(self, other: Location) -> bool {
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
/// As [`fetch::many`].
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
        fetch::many(buffer, &revisions, &mut |at, record| match rest[at] {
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
pub(crate) fn encode(buffer: &Buffer, locations: &[Location], work: &Work<'_>) -> Result<EncodedKvs> {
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

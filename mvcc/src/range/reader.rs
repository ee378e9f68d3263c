//! The incremental reader, through which every range of several keys is read.
//!
//! The index alone handles filters, limits, counts and every order except by value. So a read has up to three
//! steps, of which only the last one needs the engine:
//!
//! 1. **Select.** A [`Selection`] names the records of the response. In key order it is a [`Cursor`], a
//!    position in the index that costs nothing to make. Any other order is [sorted](super::sort) first.
//! 2. **Measure**, if the caller needs the response's length before its first byte, as gRPC does. The index
//!    knows the length of each record.
//! 3. **Read.** The next records of the selection fill a [`Part`], which is fetched in one pass over the
//!    engine. Only that part is in memory, however large the response is.
//!
//! Records never change, so all parts belong to one revision, whatever is written between them. Only a
//! compaction can remove them, and a [`Pin`] makes it wait. A [`RangeReader`] either keeps its pin, and is then
//! certain to finish, or takes one for each part, and then delays no compaction but may be overtaken by one.

use super::{Filters, Shape, sort::Sort};
use crate::{
    EncodedKvs, Error, Pin, RangeResult, Result, Store, Work,
    index::{
        Index, Walk,
        history::{At, KeyVersion},
        leaf::KeyRef,
        span::{Span, Target},
    },
    record::{
        fetch::{self, Location, Part},
        keys_only,
    },
    store::Shared,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    RangeRequest,
    range_request::{SortOrder, SortTarget},
};
use std::{
    ops::ControlFlow,
    sync::{Arc, Weak},
};

/// The unread rest of the response to a range request. A clone is cheap, and reads on from the same position.
///
/// A sort by value of up to 8 MiB and a sort of keys only are held in memory; any other sort keeps 16 bytes
/// per record. After an error, or a read that has spent its budget, the reader must be dropped.
#[derive(Clone)]
pub struct RangeReader {
    shared: Weak<Shared>,
    /// Keeps the store open.
    _store: Option<Store>,
    pin: Option<Arc<Pin>>,
    request: RangeRequest,
    at: At,
    selection: Selection,
    totals: PageEnd,
    /// The number of records that were read.
    returned: usize,
    /// The encoded length of the unread records, once they are measured.
    remaining_len: Option<usize>,
    longest_len: usize,
    has_returned_end: bool,
}

impl std::fmt::Debug for RangeReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RangeReader").field("request", &self.request).finish_non_exhaustive()
    }
}

/// One page.
#[derive(Clone, Debug)]
pub struct RangePage {
    /// The records.
    pub kvs: EncodedKvs,
    /// Present in the last page only.
    pub end: Option<PageEnd>,
}

/// The fields of a response other than its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageEnd {
    /// The store's revision when the read began, for the header.
    pub revision: i64,
    /// Live keys in the range.
    pub count: i64,
    /// Whether the limit truncated the result.
    pub more: bool,
}

impl RangeReader {
    /// Selects the records of `request` at `at`, which `pin` keeps readable. `revision` is for the header.
    pub(crate) fn new(
        store: &Store,
        pin: Arc<Pin>,
        request: &RangeRequest,
        at: At,
        revision: i64,
        work: &Work<'_>,
    ) -> Result<Self> {
        Ok(RangeReader {
            shared: Arc::downgrade(&store.shared),
            _store: Some(store.clone()),
            pin: Some(pin),
            request: request.clone(),
            at,
            selection: Selection::new(&store.shared, request, at, work)?,
            totals: PageEnd { revision, count: 0, more: false },
            returned: 0,
            remaining_len: None,
            longest_len: 0,
            has_returned_end: false,
        })
    }

    /// Computes [`totals`](Self::totals) and [`remaining_len`](Self::remaining_len) from the index.
    ///
    /// # Errors
    /// As [`next_part`](Self::next_part).
    pub fn measured(mut self, work: &Work<'_>) -> Result<Self> {
        let (shared, _pin) = self.hold()?;
        let mut remaining_len = 0;
        self.totals.more = self.selection.measure(&shared, work, |len| {
            remaining_len += len;
            self.longest_len = self.longest_len.max(len);
        })?;
        self.totals.count = count(&shared, &self.request, self.at, None, work);
        Ok(RangeReader { remaining_len: Some(remaining_len), ..self })
    }

    /// Releases the pin, so that a slow consumer delays no compaction. If one overtakes the reader, its next
    /// read fails with [`Error::Compacted`].
    #[must_use]
    pub fn unpinned(self) -> Self {
        RangeReader { pin: None, ..self }
    }

    /// Lets the store close while this reader exists. The reader then fails as if it were overtaken.
    #[doc(hidden)]
    #[must_use]
    pub fn detached(self) -> Self {
        RangeReader { _store: None, ..self }
    }

    /// The revision that is read.
    pub fn read_revision(&self) -> i64 {
        self.at.main
    }

    /// The fields of the response other than its records. `count` and `more` are zero unless the reader is
    /// [measured](Self::measured).
    pub fn totals(&self) -> PageEnd {
        self.totals
    }

    /// The encoded length of the unread records, in bytes. Zero unless the reader is
    /// [measured](Self::measured).
    pub fn remaining_len(&self) -> usize {
        self.remaining_len.unwrap_or(0)
    }

    /// Whether all records have been read.
    pub fn is_finished(&self) -> bool {
        self.remaining_len.map_or(self.selection.more().is_some(), |len| len == 0)
    }

    /// The memory that a measured reader holds for unread records, in bytes: the records themselves, or their
    /// sorted locations.
    #[doc(hidden)]
    pub fn buffered_len(&self) -> usize {
        match &self.selection {
            Selection::InKeyOrder(_) => 0,
            Selection::Sorted { locations, next, .. } => size_of_val(&locations[*next..]),
            Selection::Encoded { .. } => self.remaining_len(),
        }
    }

    /// The most by which a part of a measured reader can exceed its limit: usually the length of the longest
    /// record, in bytes.
    #[doc(hidden)]
    pub fn longest_len(&self) -> usize {
        self.longest_len
    }

    /// Whether a compaction waits for this reader.
    #[doc(hidden)]
    pub fn holds_back_compaction(&self) -> bool {
        self.pin.as_deref().is_some_and(Pin::holds_back_compaction)
    }

    /// The next records: about 1 MiB, or [more](Store::set_part_bytes) of those that are scattered over the
    /// engine's pages. `None` after the last. `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]; [`Error::Compacted`] if the reader is unpinned.
    pub fn next_part(&mut self, pause: &dyn Fn()) -> Result<Option<EncodedKvs>> {
        self.next_part_within(usize::MAX, pause)
    }

    /// As [`RangeReader::next_part`], but a part ends at `max_bytes`. Its last record may exceed that.
    ///
    /// # Errors
    /// As [`RangeReader::next_part`].
    #[doc(hidden)]
    pub fn next_part_within(&mut self, max_bytes: usize, pause: &dyn Fn()) -> Result<Option<EncodedKvs>> {
        if self.is_finished() {
            return Ok(None);
        }
        let (shared, _pin) = self.hold()?;
        let max_bytes = max_bytes.max(1).min(shared.part_bytes());
        let kvs = self.read(&shared, Part::new(max_bytes), &Work::paced(pause))?;
        Ok(Some(kvs).filter(|kvs| !kvs.is_empty()))
    }

    /// The next page; `None` after the last. It has up to `keys_max` records (at least one) and about 16 MiB.
    /// A page of a sorted result that is held in memory is one chunk.
    ///
    /// # Errors
    /// As [`RangeReader::next_part`].
    pub fn next_page(&mut self, keys_max: usize) -> Result<Option<RangePage>> {
        self.next_page_with(keys_max, usize::MAX, &Work::unlimited())
    }

    /// As [`RangeReader::next_page`], counted as `work`. The page ends with the record that reaches
    /// `max_bytes`, which is clamped to between 1 and 16 MiB.
    ///
    /// # Errors
    /// As [`RangeReader::next_part`].
    pub fn next_page_with(
        &mut self,
        keys_max: usize,
        max_bytes: usize,
        work: &Work<'_>,
    ) -> Result<Option<RangePage>> {
        if self.has_returned_end {
            return Ok(None);
        }
        let is_measured = self.remaining_len.is_some();
        let (shared, _pin) = match self.selection {
            // The records and totals are in memory, so no compaction can overtake them.
            Selection::Encoded { .. } if is_measured => {
                (self.shared.upgrade().ok_or(Error::Compacted)?, None)
            }
            _ => self.hold()?,
        };
        let kvs = self.read(&shared, Part::of_records(keys_max, max_bytes), work)?;
        let end = self.selection.more().map(|more| {
            if is_measured {
                return self.totals;
            }
            let count = count(&shared, &self.request, self.at, (!more).then_some(self.returned), work);
            PageEnd { count, more, ..self.totals }
        });
        self.has_returned_end = end.is_some();
        Ok(Some(RangePage { kvs, end }))
    }

    /// The store, and a pin for one step if the reader has none.
    fn hold(&self) -> Result<(Arc<Shared>, Option<Pin>)> {
        let shared = self.shared.upgrade().ok_or(Error::Compacted)?;
        let pin = self.pin.is_none().then(|| shared.pins.pin(self.at.complete()).ok_or(Error::Compacted));
        Ok((shared, pin.transpose()?))
    }

    fn read(&mut self, shared: &Shared, part: Part, work: &Work<'_>) -> Result<EncodedKvs> {
        let kvs = self.selection.read(shared, part, work)?;
        self.returned += kvs.len();
        if let Some(len) = self.remaining_len {
            // The caller may have sent the measured length already.
            let left = len.checked_sub(kvs.encoded_len()).filter(|left| *left == 0 || !kvs.is_empty());
            self.remaining_len =
                Some(left.ok_or_else(|| Error::Corrupt("a pinned range has changed".into()))?);
        }
        Ok(kvs)
    }
}

/// Reads all parts of a range at `at`, which the caller has pinned. The result's revision is left 0.
pub(crate) fn whole(shared: &Shared, request: &RangeRequest, at: At, work: &Work<'_>) -> Result<RangeResult> {
    let mut selection = Selection::new(shared, request, at, work)?;
    let mut kvs = EncodedKvs::default();
    while selection.more().is_none() && !work.is_spent() {
        kvs.append(selection.read(shared, Part::new(shared.part_bytes()), work)?);
    }
    let more = selection.more() == Some(true);
    let count = count(shared, request, at, (!more).then_some(kvs.len()), work);
    Ok(RangeResult { revision: 0, count, more, kvs })
}

/// The number of live keys in the range of `request`. `selected` is the number of records in the response, if
/// it is known and the limit has cut off none.
fn count(shared: &Shared, request: &RangeRequest, at: At, selected: Option<usize>, work: &Work<'_>) -> i64 {
    match selected {
        Some(selected) if !request.count_only && !Filters::new(request).any() => selected as i64,
        _ => Walk::new(&shared.index, Cursor::new(request, at, false).span(), at).count(work),
    }
}

/// The records of a response, and how many of them have been read. `more` says whether the limit truncated
/// them.
#[derive(Clone)]
enum Selection {
    InKeyOrder(Cursor),
    Sorted {
        locations: Arc<Vec<Location>>,
        next: usize,
        more: bool,
    },
    /// Records that the sort has already encoded. `next` counts chunks.
    Encoded {
        kvs: Arc<EncodedKvs>,
        next: usize,
        more: bool,
    },
}

impl Selection {
    /// Selects the records of `request`. `at` must be pinned whenever the selection is used.
    fn new(shared: &Shared, request: &RangeRequest, at: At, work: &Work<'_>) -> Result<Self> {
        let Some(sort) = Sort::new(shared, request, at, work) else {
            let descending = request.sort_order() == SortOrder::Descend;
            return Ok(Selection::InKeyOrder(Cursor::new(request, at, descending)));
        };
        let encoded = |(kvs, more)| Selection::Encoded { kvs: Arc::new(kvs), next: 0, more };
        let sorted = |(locations, more)| Selection::Sorted { locations: Arc::new(locations), next: 0, more };
        Ok(match (sort.target, Shape::of(request)) {
            (SortTarget::Value, shape) if sort.can_keep_values() => encoded(sort.values(shape)?),
            (SortTarget::Value, Shape::Whole) => sorted(sort.locations_by_value()?),
            (SortTarget::Value, _) => encoded(sort.keys_by_value()?),
            (_, Shape::Whole) => sorted(sort.locations()),
            _ => encoded(sort.keys()?),
        })
    }

    /// As [`Cursor::measure`]. Records that are already encoded are reported as one total length.
    fn measure(&self, shared: &Shared, work: &Work<'_>, mut add: impl FnMut(usize)) -> Result<bool> {
        match self {
            Selection::InKeyOrder(cursor) => cursor.measure(shared, work, add),
            Selection::Sorted { locations, next, more } => {
                for location in &locations[*next..] {
                    add(location.framed_len());
                }
                Ok(*more)
            }
            Selection::Encoded { kvs, next, more } => {
                add(kvs.chunks()[*next..].iter().map(Bytes::len).sum());
                Ok(*more)
            }
        }
    }

    /// Once all records are read: whether the limit truncated the range.
    fn more(&self) -> Option<bool> {
        match self {
            Selection::InKeyOrder(cursor) => cursor.more(),
            Selection::Sorted { locations, next, more } => (*next == locations.len()).then_some(*more),
            Selection::Encoded { kvs, next, more } => (*next == kvs.chunks().len()).then_some(*more),
        }
    }

    /// Fills `part` with the next records, and reads them.
    fn read(&mut self, shared: &Shared, mut part: Part, work: &Work<'_>) -> Result<EncodedKvs> {
        match self {
            Selection::InKeyOrder(cursor) => cursor.fill(&shared.index, &mut part, work),
            Selection::Sorted { locations, next, .. } => *next += part.fill(&locations[*next..], work),
            Selection::Encoded { kvs, next, .. } => {
                // These records are in memory already, so only a page needs to be small.
                let unread = &kvs.chunks()[*next..];
                let chunks = if part.is_page() { &unread[..unread.len().min(1)] } else { unread };
                *next += chunks.len();
                return Ok(EncodedKvs::of_chunks(chunks.to_vec()));
            }
        }
        part.read(&shared.buffer, work)
    }
}

/// The keys of a range that are yet to be read, in key order. It borrows nothing, so it can be kept between
/// parts.
#[derive(Clone)]
pub(crate) struct Cursor {
    start: Bytes,
    end: Option<Bytes>,
    at: At,
    descending: bool,
    filters: Filters,
    keys_only: bool,
    /// Records that the limit still allows.
    left: usize,
    /// Once the end is reached: whether the limit truncated the range.
    more: Option<bool>,
}

impl Cursor {
    /// The keys that pass the request's filters, up to its limit; none for a count. `at` must be pinned
    /// whenever the cursor is used.
    pub(crate) fn new(request: &RangeRequest, at: At, descending: bool) -> Self {
        let end = match Target::new(&request.key, &request.range_end) {
            Target::Key(key) => Some([key, &[0]].concat().into()),
            Target::Span(span) => span.end.map(|_| request.range_end.clone()),
        };
        Cursor {
            start: request.key.clone(),
            end,
            at,
            descending,
            filters: Filters::new(request),
            keys_only: Shape::of(request) == Shape::Meta,
            left: super::limit(request),
            more: request.count_only.then_some(false),
        }
    }

    /// Replaces the limit.
    pub(crate) fn limited(self, left: usize) -> Self {
        Cursor { left, ..self }
    }

    /// Whether the limit truncated the range; `None` before its end is reached.
    pub(crate) fn more(&self) -> Option<bool> {
        self.more
    }

    fn span(&self) -> Span<'_> {
        Span { start: &self.start, end: self.end.as_deref() }
    }

    /// Passes the next keys to `take`, under the index's lock. When `take` returns `false`, the cursor stays
    /// at that key.
    pub(crate) fn advance(
        &mut self,
        index: &Index,
        work: &Work<'_>,
        mut take: impl FnMut(KeyRef<'_>, &KeyVersion) -> bool,
    ) {
        if self.more.is_some() {
            return;
        }
        let mut left = self.left;
        let mut more = false;
        let mut refused = None;
        let walk = Walk::new(index, self.span(), self.at).descending_if(self.descending);
        walk.modified_from(self.filters.modified_from()).run(work, |key, key_version| {
            if !self.filters.pass(&key_version) {
                return ControlFlow::Continue(());
            }
            more = left == 0;
            if !more && take(key, &key_version) {
                left -= 1;
                return ControlFlow::Continue(());
            }
            refused = (!more).then(|| key.to_vec());
            ControlFlow::Break(())
        });
        self.left = left;
        match refused {
            None => self.more = Some(more),
            Some(key) if self.descending => self.end = Some([&key[..], &[0]].concat().into()),
            Some(key) => self.start = key.into(),
        }
    }

    /// Adds the next records to `part` until the part is full.
    fn fill(&mut self, index: &Index, part: &mut Part, work: &Work<'_>) {
        let keys_only = self.keys_only;
        self.advance(index, work, |key, key_version| {
            let has_room = !part.is_full();
            match (has_room, keys_only) {
                (true, true) => part.push_meta(key, key_version, work),
                (true, false) => part.push(Location::of(key_version), work),
                (false, _) => {}
            }
            has_room
        });
    }

    /// Passes the encoded length of each remaining record to `add`, in any order, and returns whether the
    /// limit truncates them. Reads only the index, except for the leases of a keys-only range.
    fn measure(&self, shared: &Shared, work: &Work<'_>, mut add: impl FnMut(usize)) -> Result<bool> {
        let mut ahead = self.clone();
        while ahead.more.is_none() {
            let mut leased = Vec::new();
            ahead.advance(&shared.index, work, |key, key_version| {
                let location = Location::of(key_version);
                if !self.keys_only {
                    add(location.framed_len());
                } else if !key_version.leased {
                    add(keys_only::framed_len_bound(key, key_version));
                } else if leased.len() < fetch::records_max(fetch::SMALL_BYTES) {
                    work.charge_record(location.len);
                    leased.push((location, keys_only::meta_len(key, key_version)));
                } else {
                    return false;
                }
                true
            });
            keys_only::measure_leased(&shared.buffer, leased, work, &mut add)?;
        }
        Ok(ahead.more == Some(true))
    }
}

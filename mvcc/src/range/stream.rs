//! A large range in pages.
//!
//! All pages are read at the same revision. Nothing is held between pages, so a slow client neither uses
//! memory nor delays compaction. If a compaction overtakes the stream, its next page fails with
//! [`Error::Compacted`]; [`RangeStream::next_pinned_page`] prevents that.
//!
//! A sort target without a sort order means ascending. The whole range is sorted for the first page, and its
//! order is kept. (etcd sorts each chunk separately and resumes after the last key sent, so it skips some
//! keys and repeats others.)

use super::{Selection, cursor::Cursor, options, view::View};
use crate::{
    Budget, EncodedKvs, Error, Pin, Result, Store, range,
    record::part::{self, Part},
    work::Work,
};
use oxetcd_api::etcdserverpb::RangeRequest;
use std::collections::VecDeque;

/// One page.
#[derive(Clone, Debug)]
pub struct RangePage {
    /// The records.
    pub kvs: EncodedKvs,
    /// Present in the last page only.
    pub end: Option<PageEnd>,
}

/// The totals sent with the last page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageEnd {
    /// The store's revision when the stream began, for the header.
    pub revision: i64,
    /// Live keys in the range.
    pub count: i64,
    /// Whether the limit truncated the result.
    pub more: bool,
}

/// A range request that is served page by page.
#[derive(Clone)]
pub struct RangeStream {
    store: Store,
    request: RangeRequest,
    at: i64,
    revision: i64,
    cursor: Cursor,
    /// Records sent so far.
    sent: i64,
    done: bool,
    page_bytes: usize,
    /// The remaining pages of a sorted result.
    sorted: Option<Sorted>,
}

/// A sorted result.
#[derive(Clone)]
struct Sorted {
    /// The pages that have been read from the engine but not yet returned.
    pieces: VecDeque<EncodedKvs>,
    unread: Selection,
    end: PageEnd,
}

impl Store {
    /// Starts a stream. The request must pass [`check::range_stream`](crate::check::range_stream): sort order
    /// and filters are ignored.
    ///
    /// # Errors
    /// [`Error::Compacted`] and [`Error::FutureRevision`] for a revision out of range.
    pub fn range_stream(&self, request: RangeRequest) -> Result<RangeStream> {
        let revision = self.revision();
        let at = View::new(&self.shared, revision, &Work::unlimited()).revision_of(&request)?;
        let request = RangeRequest {
            min_mod_revision: 0,
            max_mod_revision: 0,
            min_create_revision: 0,
            max_create_revision: 0,
            ..request
        };
        let store = self.clone();
        let cursor = Cursor::new(&request, at.into(), false);
        Ok(RangeStream {
            store,
            request,
            at,
            revision,
            cursor,
            sent: 0,
            done: false,
            page_bytes: usize::MAX,
            sorted: None,
        })
    }
}

impl RangeStream {
    /// Limits the pages of an unsorted stream: a page ends with the record that reaches `page_bytes`, which
    /// is clamped to between 1 and 16 MiB.
    #[must_use]
    #[doc(hidden)]
    pub fn with_page_bytes(self, page_bytes: usize) -> Self {
        RangeStream { page_bytes, ..self }
    }

    /// The revision that is read: the one to pin.
    pub fn read_revision(&self) -> i64 {
        self.at
    }

    /// Whether the next page requires sorting the whole range.
    #[doc(hidden)]
    pub fn is_to_be_sorted(&self) -> bool {
        options::needs_sort(&self.request) && self.sorted.is_none()
    }

    /// The next page; `None` after the last. In key order it has up to `keys_max` records (at least one) and
    /// about 16 MiB; a page of a sorted result is one chunk.
    ///
    /// # Errors
    /// [`Error::Compacted`] when the revision has been compacted since the stream began.
    pub fn next_page(&mut self, keys_max: usize) -> Result<Option<RangePage>> {
        self.next_page_with_pauses(keys_max, &|| {})
    }

    /// As [`next_page`](Self::next_page); `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// As [`next_page`](Self::next_page).
    pub fn next_page_with_pauses(&mut self, keys_max: usize, pause: &dyn Fn()) -> Result<Option<RangePage>> {
        self.page(keys_max, &Work::paced(pause))
    }

    /// As [`next_page`](Self::next_page), but gives up with `None` once it has spent `budget`. The stream
    /// does not advance then.
    ///
    /// # Errors
    /// As [`next_page`](Self::next_page).
    pub fn try_next_page(&mut self, keys_max: usize, budget: Budget) -> Result<Option<Option<RangePage>>> {
        if let Some(sorted) = &self.sorted {
            // Computes the page's cost before reading it. Trying on a clone, as below, would copy all sorted
            // locations.
            let count = |work: &Work<'_>| {
                if let (true, Selection::Sorted { locations, .. }) =
                    (sorted.pieces.is_empty(), &sorted.unread)
                {
                    Part::new(part::SMALL_BYTES).fill(&mut locations.as_slice().iter().copied(), work);
                }
                Ok(())
            };
            return Work::attempt(budget, count)?.map(|()| self.next_page(keys_max)).transpose();
        }
        let mut ahead = self.clone();
        let page = Work::attempt(budget, |work| ahead.page(keys_max, work))?;
        if page.is_some() {
            *self = ahead;
        }
        Ok(page)
    }

    /// The encoded length of the remaining records, and the stream's totals; `None` after the last page. The
    /// stream does not advance. `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// When the engine fails, or a compaction has passed a revision that `pin` does not hold.
    #[doc(hidden)]
    pub fn measure(&self, pin: &Pin, pause: &dyn Fn()) -> Result<Option<(usize, PageEnd)>> {
        let shared = &self.store.shared;
        let work = &Work::paced(pause);
        let _pin = self.pin_unless(pin.revision() <= self.at)?;
        if self.done {
            return Ok(None);
        }
        let sorted_now = self.is_to_be_sorted().then(|| self.sort(work)).transpose()?;
        if let Some(Sorted { pieces, unread, end }) = self.sorted.as_ref().or(sorted_now.as_ref()) {
            let mut bytes = pieces.iter().map(EncodedKvs::encoded_len).sum();
            unread.measure(shared, work, |len| bytes += len)?;
            return Ok(Some((bytes, *end)));
        }
        let mut bytes = 0;
        let more = !self.request.count_only && self.cursor.measure(shared, work, |len| bytes += len)?;
        Ok(Some((bytes, self.end(more, work))))
    }

    fn pin_unless(&self, is_pinned: bool) -> Result<Option<Pin>> {
        (!is_pinned).then(|| self.store.shared.pins.pin(self.at).ok_or(Error::Compacted)).transpose()
    }

    fn page(&mut self, keys_max: usize, work: &Work<'_>) -> Result<Option<RangePage>> {
        if self.done {
            return Ok(None);
        }
        let is_read = self.sorted.as_ref().is_some_and(|sorted| !sorted.pieces.is_empty());
        let _pin = self.pin_unless(is_read)?;
        let shared = &self.store.shared;
        if self.is_to_be_sorted() {
            self.sorted = Some(self.sort(work)?);
        }
        if let Some(sorted) = &mut self.sorted {
            if !is_read {
                sorted.pieces.extend(sorted.unread.next_part(shared, part::SMALL_BYTES, work)?.into_pieces());
            }
            let kvs = sorted.pieces.pop_front().unwrap_or_default();
            self.done = sorted.pieces.is_empty() && sorted.unread.more().is_some();
            return Ok(Some(RangePage { kvs, end: self.done.then_some(sorted.end) }));
        }
        let mut part = Part::of_records(keys_max, self.page_bytes);
        let more = if self.request.count_only {
            Some(false)
        } else {
            self.cursor.fill(&shared.index, &mut part, work);
            self.cursor.more()
        };
        let kvs = part.read(&shared.buffer, work)?;
        self.sent += kvs.len() as i64;
        self.done = more.is_some();
        Ok(Some(RangePage { kvs, end: more.map(|more| self.end(more, work)) }))
    }

    fn end(&self, more: bool, work: &Work<'_>) -> PageEnd {
        let count = match self.cursor.more() {
            Some(false) => self.sent,
            _ => range::count(&self.store.shared, &self.request, self.at.into(), work),
        };
        PageEnd { revision: self.revision, count, more }
    }

    /// Sorts the whole range. The stream's revision must be pinned.
    fn sort(&self, work: &Work<'_>) -> Result<Sorted> {
        let unread = Selection::new(&self.store.shared, &self.request, self.at.into(), work)?;
        let more = unread.measure(&self.store.shared, work, |_| {})?;
        Ok(Sorted { pieces: VecDeque::new(), unread, end: self.end(more, work) })
    }
}

// A range that is read in parts, and holds no pin between them.

/// The unread rest of a range at one revision. It delays no compaction, and does not keep the store open.
pub struct UnpinnedRange {
    revision: i64,
    selection: Selection,
}

impl UnpinnedRange {
    /// Selects the records of `request`. It does not count them, so a range in key order costs nothing until
    /// it is read.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn new(store: &Store, request: &RangeRequest) -> Result<Self> {
        let work = Work::paced(&|| {});
        let revision = View::new(&store.shared, store.revision(), &work).revision_of(request)?;
        let _pin = store.pin(revision)?;
        let selection = Selection::new(&store.shared, request, revision.into(), &work)?;
        Ok(UnpinnedRange { revision, selection })
    }

    /// Whether all records have been read.
    pub fn is_finished(&self) -> bool {
        self.selection.more().is_some()
    }

    /// Reads the next records, about 1 MiB of them, from the store that the range was made for.
    ///
    /// # Errors
    /// [`Error::Compacted`] if a compaction has passed the range's revision. After any error the range must
    /// be dropped.
    pub fn next_part(&mut self, store: &Store) -> Result<EncodedKvs> {
        let _pin = store.shared.pins.pin(self.revision).ok_or(Error::Compacted)?;
        self.selection.next_part(&store.shared, part::SMALL_BYTES, &Work::paced(&|| {}))
    }
}

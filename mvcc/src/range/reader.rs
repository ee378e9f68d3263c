//! A response that is measured first and then read part by part, so that it is never in memory as a whole.

use super::{Selection, view::View};
use crate::{EncodedKvs, Error, PageEnd, Pin, Result, Store, index::history::At, range, work::Work};
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_limits::Limit;
use std::sync::Arc;

/// The lower bound of a part's size limit.
const MIN_PART_BYTES: usize = 64 << 10;

/// The response to a range request. It pins its revision, and so holds back compactions until it is dropped.
///
/// A sort by value of up to 8 MiB and a sort of keys only are held in memory; any other sort keeps 16 bytes
/// per record.
pub struct RangeReader {
    store: Store,
    pin: Arc<Pin>,
    selection: Selection,
    totals: PageEnd,
    remaining_len: usize,
    longest_len: usize,
}

impl Store {
    /// Selects and measures the records of a range. `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn open_range(&self, request: &RangeRequest, pause: &dyn Fn()) -> Result<RangeReader> {
        let work = Work::paced(pause);
        let (view, pin) = View::pinned(&self.shared, &work);
        self.open_in(&view, &Arc::new(pin), request)
    }

    /// Opens a range within `view`, whose revision `pin` holds. A request for an older revision gets its own
    /// pin.
    pub(crate) fn open_in(
        &self,
        view: &View<'_>,
        pin: &Arc<Pin>,
        request: &RangeRequest,
    ) -> Result<RangeReader> {
        let View { shared, work, current, .. } = *view;
        let pin = match view.revision_of(request)? {
            revision if revision == current => pin.clone(),
            revision => Arc::new(shared.pins.pin(revision).ok_or(Error::Compacted)?),
        };
        let at = At::from(pin.revision());
        self.open_at(pin, request, at, current, work)
    }

    /// Selects and measures a range at `at`, which `pin` keeps readable. `current` is the revision for the
    /// header.
    pub(crate) fn open_at(
        &self,
        pin: Arc<Pin>,
        request: &RangeRequest,
        at: At,
        current: i64,
        work: &Work<'_>,
    ) -> Result<RangeReader> {
        let shared = &self.shared;
        let selection = Selection::new(shared, request, at, work)?;
        let mut remaining_len = 0;
        let mut longest_len = 0;
        let more = selection.measure(shared, work, |len| {
            remaining_len += len;
            longest_len = longest_len.max(len);
        })?;
        let totals = PageEnd { revision: current, count: range::count(shared, request, at, work), more };
        Ok(RangeReader { store: self.clone(), pin, selection, totals, remaining_len, longest_len })
    }
}

impl RangeReader {
    /// The fields of the response other than its records.
    pub fn totals(&self) -> PageEnd {
        self.totals
    }

    /// The encoded length of the records that are yet to be read, in bytes.
    pub fn remaining_len(&self) -> usize {
        self.remaining_len
    }

    /// The memory that the reader holds for unread records, in bytes: the records themselves, or their sorted
    /// locations.
    #[doc(hidden)]
    pub fn buffered_len(&self) -> usize {
        match &self.selection {
            Selection::InKeyOrder(_) => 0,
            Selection::Sorted { locations, .. } => size_of_val(locations.as_slice()),
            Selection::Encoded { .. } => self.remaining_len,
        }
    }

    /// The most by which a part can exceed its limit: usually the length of the longest record, in bytes.
    #[doc(hidden)]
    pub fn longest_len(&self) -> usize {
        self.longest_len
    }

    /// Whether a compaction waits for this reader.
    #[doc(hidden)]
    pub fn holds_back_compaction(&self) -> bool {
        self.store.compacted() > self.pin.revision()
    }

    /// The next records: about 1 MiB, or [more](Store::set_part_bytes) of those that are scattered over the
    /// engine's pages. `None` after the last. `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`].
    pub fn next_part(&mut self, pause: &dyn Fn()) -> Result<Option<EncodedKvs>> {
        self.next_part_within(usize::MAX, pause)
    }

    /// As [`RangeReader::next_part`], but a part ends at `max_bytes`, or 64 KiB if that is more. Its last
    /// record may exceed that.
    ///
    /// # Errors
    /// As [`RangeReader::next_part`].
    #[doc(hidden)]
    pub fn next_part_within(&mut self, max_bytes: usize, pause: &dyn Fn()) -> Result<Option<EncodedKvs>> {
        if self.remaining_len == 0 {
            return Ok(None);
        }
        let shared = &self.store.shared;
        let large_bytes =
            max_bytes.max(Limit::ResponsePartBytes.cap(MIN_PART_BYTES)).min(shared.part_bytes());
        let kvs = self.selection.next_part(shared, large_bytes, &Work::paced(pause))?;
        let left = self.remaining_len.checked_sub(kvs.encoded_len()).filter(|_| !kvs.is_empty());
        self.remaining_len = left.ok_or_else(|| Error::Corrupt("a pinned range has changed".into()))?;
        Ok(Some(kvs))
    }
}

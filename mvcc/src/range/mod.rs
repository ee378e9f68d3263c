//! Range queries: filtering, sorting, limits and counts.
//!
//! The index alone handles filters, limits, counts and every order except by value. So a range first selects
//! its records, and then reads only those, part by part.

mod cursor;
pub(crate) mod options;
pub(crate) mod reader;
pub(crate) mod sort;
pub(crate) mod stream;
pub(crate) mod view;

use self::{
    cursor::Cursor,
    options::{Filters, Shape},
    sort::Sort,
    view::View,
};
use crate::{
    Budget, EncodedKvs, Error, Result, Store,
    index::history::At,
    record::{gather::Location, part::Part},
    store::Shared,
    work::Work,
};
use oxetcd_api::etcdserverpb::{
    RangeRequest, RangeResponse, ResponseHeader,
    range_request::{SortOrder, SortTarget},
};

/// The result of a range request.
#[derive(Clone, Debug, Default)]
pub struct RangeResult {
    /// The store's current revision, for the header; not the revision that was read.
    pub revision: i64,
    /// Number of live keys in the range, regardless of limit and filters.
    pub count: i64,
    /// Whether the limit truncated the result.
    pub more: bool,
    /// The records.
    pub kvs: EncodedKvs,
}

impl RangeResult {
    /// The result as a message, for transactions and tests.
    ///
    /// # Errors
    /// [`Error::Corrupt`] when a stored record is invalid.
    pub fn to_message(&self) -> Result<RangeResponse> {
        Ok(RangeResponse {
            header: Some(ResponseHeader { revision: self.revision, ..ResponseHeader::default() }),
            kvs: self.kvs.decode()?,
            more: self.more,
            count: self.count,
        })
    }
}

impl Store {
    /// Serves a range request from all finished writes, including those not yet committed to the engine. The
    /// result is consistent despite concurrent writes and compactions, and no other request is blocked.
    ///
    /// # Errors
    /// [`Error::Compacted`] and [`Error::FutureRevision`] for a revision out of range.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResult> {
        self.range_with_pauses(request, &|| {})
    }

    /// As [`Store::range`], for large results: `pause` is called between batches of keys, with no lock held,
    /// and may block.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn range_with_pauses(&self, request: &RangeRequest, pause: &dyn Fn()) -> Result<RangeResult> {
        self.range_with(request, &Work::paced(pause))
    }

    /// As [`Store::range`], but gives up with `None` once it has spent `budget`.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn try_range(&self, request: &RangeRequest, budget: Budget) -> Result<Option<RangeResult>> {
        Work::attempt(budget, |work| self.range_with(request, work))
    }

    fn range_with(&self, request: &RangeRequest, work: &Work<'_>) -> Result<RangeResult> {
        loop {
            let answer = View::new(&self.shared, self.revision(), work).range(request);
            match answer {
                // The current revision was compacted before it was read, so retry at the new one.
                Err(Error::Compacted) if request.revision <= 0 => {}
                answer => return answer,
            }
        }
    }
}

/// The records of a response that are yet to be read.
#[derive(Clone)]
pub(crate) enum Selection {
    InKeyOrder(Cursor),
    Sorted {
        locations: std::vec::IntoIter<Location>,
        more: bool,
    },
    /// Records that the sort has already encoded, or none for a count.
    Encoded {
        kvs: EncodedKvs,
        more: bool,
    },
}

impl Selection {
    /// Selects the records of `request`. `at` must be pinned whenever the selection is used.
    pub(crate) fn new(shared: &Shared, request: &RangeRequest, at: At, work: &Work<'_>) -> Result<Self> {
        if request.count_only {
            return Ok(Selection::Encoded { kvs: EncodedKvs::default(), more: false });
        }
        let Some(sort) = Sort::new(shared, request, at, work) else {
            let descending = request.sort_order() == SortOrder::Descend;
            return Ok(Selection::InKeyOrder(Cursor::new(request, at, descending)));
        };
        let encoded = |(kvs, more)| Selection::Encoded { kvs, more };
        let sorted =
            |(locations, more): (Vec<_>, _)| Selection::Sorted { locations: locations.into_iter(), more };
        Ok(match (sort.target, Shape::of(request)) {
            (SortTarget::Value, shape) if sort.can_keep_values() => encoded(sort.values(shape)?),
            (SortTarget::Value, Shape::Whole) => sorted(sort.locations_by_value()?),
            (SortTarget::Value, _) => encoded(sort.keys_by_value()?),
            (_, Shape::Whole) => sorted(sort.locations()),
            _ => encoded(sort.keys()?),
        })
    }

    /// As [`Cursor::measure`]. Records that are already encoded are reported as one total length.
    pub(crate) fn measure(
        &self,
        shared: &Shared,
        work: &Work<'_>,
        mut add: impl FnMut(usize),
    ) -> Result<bool> {
        match self {
            Selection::InKeyOrder(cursor) => cursor.measure(shared, work, add),
            Selection::Sorted { locations, more } => {
                for location in locations.as_slice() {
                    add(location.framed_len());
                }
                Ok(*more)
            }
            Selection::Encoded { kvs, more } => {
                add(kvs.encoded_len());
                Ok(*more)
            }
        }
    }

    /// Once all records are read: whether the limit truncated the range.
    pub(crate) fn more(&self) -> Option<bool> {
        match self {
            Selection::InKeyOrder(cursor) => cursor.more(),
            Selection::Sorted { locations, more } => (locations.len() == 0).then_some(*more),
            Selection::Encoded { kvs, more } => kvs.is_empty().then_some(*more),
        }
    }

    /// Reads the next records, in a part that may grow to `large_bytes`.
    pub(crate) fn next_part(
        &mut self,
        shared: &Shared,
        large_bytes: usize,
        work: &Work<'_>,
    ) -> Result<EncodedKvs> {
        let mut part = Part::new(large_bytes);
        match self {
            Selection::InKeyOrder(cursor) => cursor.fill(&shared.index, &mut part, work),
            Selection::Sorted { locations, .. } => {
                // Advances `locations` only after the read has succeeded, so that a failed read can be
                // repeated.
                part.fill(&mut locations.as_slice().iter().copied(), work);
                let kvs = part.read(&shared.buffer, work)?;
                locations.by_ref().take(kvs.len()).for_each(drop);
                return Ok(kvs);
            }
            Selection::Encoded { kvs, .. } => return Ok(std::mem::take(kvs)),
        }
        part.read(&shared.buffer, work)
    }
}

/// The number of live keys in the range of `request`.
pub(crate) fn count(shared: &Shared, request: &RangeRequest, at: At, work: &Work<'_>) -> i64 {
    Cursor::new(request, at, false).count(&shared.index, work)
}

/// Serves a range at `at`, which the caller has pinned. The result's revision is left 0.
pub(crate) fn whole(shared: &Shared, request: &RangeRequest, at: At, work: &Work<'_>) -> Result<RangeResult> {
    let mut selection = Selection::new(shared, request, at, work)?;
    let mut kvs = EncodedKvs::default();
    while selection.more().is_none() && !work.is_spent() {
        kvs.append(selection.next_part(shared, shared.part_bytes(), work)?);
    }
    let more = selection.more() == Some(true);
    let is_all = !(more || request.count_only || Filters::new(request).any());
    let count = if is_all { kvs.len() as i64 } else { count(shared, request, at, work) };
    Ok(RangeResult { revision: 0, count, more, kvs })
}

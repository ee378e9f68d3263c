//! Range queries: filtering, sorting, limits and counts.
//!
//! The index alone handles filters, limits, counts and every order except by value. So a range first selects its records,
//! and then reads only those, part by part.

use crate::{
    EncodedKvs, Result,
    cursor::Cursor,
    gather::Location,
    history::At,
    part::Part,
    query::{Filters, Shape, is_default_order, limit},
    shared::Shared,
    sort::Sort,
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
    /// [`Error::Corrupt`](crate::Error::Corrupt) when a stored record is invalid.
    pub fn to_message(&self) -> Result<RangeResponse> {
        Ok(RangeResponse {
            header: Some(ResponseHeader { revision: self.revision, ..ResponseHeader::default() }),
            kvs: self.kvs.decode()?,
            more: self.more,
            count: self.count,
        })
    }
}

/// The records of a response that are yet to be read.
pub(crate) enum Selection {
    InKeyOrder(Cursor),
    Sorted {
        locations: std::vec::IntoIter<Location>,
        more: bool,
    },
    /// Selecting them has encoded them.
    Encoded {
        kvs: EncodedKvs,
        more: bool,
    },
}

impl Selection {
    /// Selects the records of `request`. `at` must be pinned whenever the selection is used.
    pub(crate) fn new(shared: &Shared, request: &RangeRequest, at: At, work: &Work<'_>) -> Result<Self> {
        let (target, descending) = (request.sort_target(), request.sort_order() == SortOrder::Descend);
        if request.count_only {
            return Ok(Selection::Encoded { kvs: EncodedKvs::default(), more: false });
        }
        if target == SortTarget::Key {
            return Ok(Selection::InKeyOrder(Cursor::new(request, at, descending)));
        }
        // As in etcd, without a sort order the limit (plus one, to compute `more`) applies before sorting.
        let (limit, cut_first) = (limit(request), is_default_order(request) && !Filters::new(request).any());
        let first = if cut_first { limit.saturating_add(1) } else { usize::MAX };
        let candidates = Cursor::new(request, at, false).limited(first);
        let sort = Sort { shared, work, candidates, target, descending, limit };
        let (kvs, more) = match Shape::of(request) {
            shape if target == SortTarget::Value => sort.values(shape)?,
            Shape::Meta => sort.keys(),
            Shape::Whole | Shape::WithoutValue => {
                let (locations, more) = sort.locations();
                return Ok(Selection::Sorted { locations: locations.into_iter(), more });
            }
        };
        Ok(Selection::Encoded { kvs, more })
    }

    /// As [`Cursor::measure`]. Records that are encoded already count as one.
    pub(crate) fn measure(&self, shared: &Shared, work: &Work<'_>, mut add: impl FnMut(usize)) -> bool {
        match self {
            Selection::InKeyOrder(cursor) => cursor.measure(&shared.index, work, add),
            Selection::Sorted { locations, more } => {
                locations.as_slice().iter().for_each(|location| add(location.framed_len()));
                *more
            }
            Selection::Encoded { kvs, more } => {
                add(kvs.encoded_len());
                *more
            }
        }
    }

    /// Once all records are read: whether the limit truncated the range.
    fn more(&self) -> Option<bool> {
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
                while !part.is_full()
                    && let Some(location) = locations.next()
                {
                    part.push(location, work);
                }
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
    let (mut selection, mut kvs) = (Selection::new(shared, request, at, work)?, EncodedKvs::default());
    while selection.more().is_none() && !work.is_spent() {
        kvs.append(selection.next_part(shared, shared.part_bytes(), work)?);
    }
    let more = selection.more() == Some(true);
    let is_all = !(more || request.count_only || Filters::new(request).any());
    let count = if is_all { kvs.len() as i64 } else { count(shared, request, at, work) };
    Ok(RangeResult { revision: 0, count, more, kvs })
}

//! Estimates the memory of a sort from the index alone, so that the caller can reserve it before sorting.

use super::{Sort, by_value};
use crate::{
    Budget, Store,
    range::options::Shape,
    record::{gather::Location, keys_only},
    work::Work,
};
use oxetcd_api::etcdserverpb::{RangeRequest, range_request::SortTarget};

/// The most bytes of records that a sort by value keeps in memory. A larger sort keeps locations, and reads
/// the records again.
const KEPT_VALUES_BYTES: usize = 8 << 20;
/// Memory per candidate: its rank and its location or pointer, in a vector that grows by doubling.
const CANDIDATE_BYTES: usize = 48;
/// Extra memory per candidate of a keys-only sort: its `KeyVersion`, and the allocation of its key.
const KEY_BYTES: usize = 64;

/// An estimate of the memory of a sort.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct SortSize {
    /// The peak memory while the sort runs.
    pub peak_bytes: usize,
    /// The memory that stays in use while the result is read in parts.
    pub kept_bytes: usize,
    /// The size of the result's records that are not kept in memory, but read part by part.
    pub unread_bytes: usize,
    /// The encoded length of the longest record.
    pub longest_bytes: usize,
}

/// The lengths of some records.
#[derive(Default)]
struct Lengths {
    count: usize,
    sum: usize,
    longest: usize,
}

impl Lengths {
    fn add(&mut self, len: usize) {
        self.count += 1;
        self.sum = self.sum.saturating_add(len);
        self.longest = self.longest.max(len);
    }

    /// An upper bound of the total length of any `limit` of the records.
    fn bound(&self, limit: usize) -> usize {
        self.sum.min(self.longest.saturating_mul(limit))
    }
}

impl Store {
    /// Estimates the memory that sorting for `request` would take now. `pause` is called between batches,
    /// with no lock held.
    #[doc(hidden)]
    pub fn sort_size(&self, request: &RangeRequest, pause: &dyn Fn()) -> SortSize {
        self.sort_size_with(request, &Work::paced(pause))
    }

    /// As [`Store::sort_size`], but gives up with `None` once it has spent `budget`.
    #[doc(hidden)]
    pub fn try_sort_size(&self, request: &RangeRequest, budget: Budget) -> Option<SortSize> {
        Work::attempt(budget, |work| Ok(self.sort_size_with(request, work))).ok().flatten()
    }

    fn sort_size_with(&self, request: &RangeRequest, work: &Work<'_>) -> SortSize {
        let pin = if request.revision > 0 {
            self.pin(request.revision).ok()
        } else {
            Some(self.shared.pin_current())
        };
        // A read of a revision that cannot be pinned fails before it sorts.
        let size = |pin: crate::Pin| {
            Some(Sort::new(&self.shared, request, pin.revision().into(), work)?.size(Shape::of(request)))
        };
        pin.and_then(size).unwrap_or_default()
    }
}

impl Sort<'_> {
    /// Whether a sort by value may keep its records.
    pub(crate) fn can_keep_values(&self) -> bool {
        self.lengths().0.bound(self.limit) <= KEPT_VALUES_BYTES
    }

    /// Measures the candidates' records, with and without their values.
    fn lengths(&self) -> (Lengths, Lengths) {
        let mut records = Lengths::default();
        let mut keys = Lengths::default();
        self.candidates.clone().advance(&self.shared.index, self.work, |key, key_version| {
            records.add(Location::of(key_version).framed_len());
            keys.add(keys_only::framed_len_bound(key, key_version));
            // A sort by an indexed field keeps only `limit` candidates, so the first `limit` serve as a
            // sample. That keeps the estimate cheap for clients' locks, which run such a sort for every
            // acquisition.
            self.target == SortTarget::Value || keys.count < self.limit
        });
        (records, keys)
    }

    fn size(&self, shape: Shape) -> SortSize {
        let (records, keys) = self.lengths();
        let count = records.count.min(self.limit);
        let records_bytes = records.bound(count);
        let keys_bytes = keys.bound(count);
        let mut kept_bytes = if shape == Shape::Whole { count * size_of::<Location>() } else { keys_bytes };
        let peak_bytes = match (self.target, shape) {
            (SortTarget::Value, _) if records_bytes <= KEPT_VALUES_BYTES => {
                kept_bytes = records_bytes;
                count * CANDIDATE_BYTES + records_bytes
            }
            (SortTarget::Value, _) => records.count * by_value::RECORD_BYTES + records.longest + kept_bytes,
            (_, Shape::Whole) => count * CANDIDATE_BYTES,
            _ => count * (CANDIDATE_BYTES + KEY_BYTES) + keys_bytes,
        };
        let unread_bytes = if shape == Shape::Whole { records_bytes.saturating_sub(kept_bytes) } else { 0 };
        SortSize { peak_bytes, kept_bytes, unread_bytes, longest_bytes: records.longest }
    }
}

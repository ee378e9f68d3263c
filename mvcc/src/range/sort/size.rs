//! The memory that a sort will take, from the index alone, so that it can be reserved first.

use super::{Sort, by_value};
use crate::{
    Budget, Store,
    range::options::Shape,
    record::{gather::Location, part},
    work::Work,
};
use oxetcd_api::etcdserverpb::{RangeRequest, range_request::SortTarget};

/// A sort by value keeps records of up to this size together. Beyond that it reads them again.
const KEPT_VALUES_BYTES: usize = 8 << 20;
/// For each candidate: its rank and location or pointer, in a vector that grows by doubling.
const CANDIDATE_BYTES: usize = 48;
/// For a kept key: its version, and its allocation.
const KEY_BYTES: usize = 64;
/// The field `lease` at its longest.
const LEASE_BYTES: usize = 11;

/// An estimate of the memory of a sort.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct SortSize {
    /// While it runs.
    pub peak_bytes: usize,
    /// While its result is read in parts.
    pub kept_bytes: usize,
    /// The records that are read only then.
    pub unread_bytes: usize,
    /// The longest of the records.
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

    /// The most that `limit` of them add up to.
    fn bound(&self, limit: usize) -> usize {
        self.sum.min(self.longest.saturating_mul(limit))
    }
}

impl Store {
    /// What sorting for `request` would take now. `pause` is called between batches, with no lock held.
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

    /// Those of the candidates, with and without their values.
    fn lengths(&self) -> (Lengths, Lengths) {
        let (mut records, mut keys) = (Lengths::default(), Lengths::default());
        self.candidates.clone().advance(&self.shared.index, self.work, |key, key_version| {
            records.add(Location::of(key_version).framed_len());
            keys.add(part::meta_framed_len(key, key_version) + LEASE_BYTES);
            // Other sorts keep only `limit` candidates, for which the first ones stand in: each lock runs such a sort.
            self.target == SortTarget::Value || keys.count < self.limit
        });
        (records, keys)
    }

    fn size(&self, shape: Shape) -> SortSize {
        let (records, keys) = self.lengths();
        let count = records.count.min(self.limit);
        let (records_bytes, keys_bytes) = (records.bound(count), keys.bound(count));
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

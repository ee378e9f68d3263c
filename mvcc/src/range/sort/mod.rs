//! Sorts a range by a field other than the key. Only a sort by value reads records; the other sorts work on
//! the index, and keep only as many candidates as the request's limit.
//!
//! Ties stay in ascending key order, whatever the direction.
//!
//! [`SortSize`] predicts the memory of a sort from the index alone, so that a server can reserve it first.

mod by_value;

use super::{Filters, Shape, reader::Cursor};
use crate::{
    EncodedKvs, Result, Store,
    index::{
        history::{At, KeyVersion},
        leaf::KeyRef,
    },
    record::{
        self,
        encoded::Encoder,
        fetch::{self, Location, Part},
        keys_only::{self, KeysOnly},
    },
    store::Shared,
    work::{self, Work},
};
use oxetcd_api::etcdserverpb::{
    RangeRequest,
    range_request::{SortOrder, SortTarget},
};
use std::{cmp::Ordering, collections::BinaryHeap, ops::Range};

/// Steps for keeping a candidate in order.
const CANDIDATE_STEPS: usize = 8;
/// Records encoded between two pauses.
const ENCODE_RECORDS: usize = 128;
/// The most bytes of records that a sort by value keeps in memory. A larger sort keeps locations, and reads
/// the records again.
const KEPT_VALUES_BYTES: usize = 8 << 20;
/// Memory per candidate: its rank and its location or pointer, in a vector that grows by doubling.
const CANDIDATE_BYTES: usize = 48;
/// Extra memory per candidate of a keys-only sort: its `KeyVersion`, and the allocation of its key.
const KEY_BYTES: usize = 64;

/// Keeps the `limit` smallest items (top-k selection).
struct Least<T> {
    limit: usize,
    /// The items, unordered, until there are `limit` and they move to `heap`. A sort without a limit never
    /// builds the heap.
    few: Vec<T>,
    heap: BinaryHeap<T>,
}

impl<T: Ord> Least<T> {
    fn new(limit: usize) -> Self {
        Least { limit, few: Vec::new(), heap: BinaryHeap::new() }
    }

    /// The greatest kept item, which a smaller one would evict; `None` while there is room.
    fn threshold(&self) -> Option<&T> {
        self.heap.peek()
    }

    /// Adds an item that is less than the threshold.
    fn insert(&mut self, item: T) {
        if let Some(mut greatest) = self.heap.peek_mut() {
            *greatest = item;
            return;
        }
        self.few.push(item);
        if self.few.len() == self.limit {
            self.heap = std::mem::take(&mut self.few).into();
        }
    }

    fn into_sorted(self, work: &Work<'_>) -> Vec<T> {
        if work.is_spent() {
            return Vec::new();
        }
        let mut items = if self.heap.is_empty() { self.few } else { self.heap.into_vec() };
        work.sort(&mut items, T::cmp);
        items
    }
}

/// A record that is ordered by its value.
#[derive(PartialEq, Eq)]
struct ByValue {
    record: Box<[u8]>,
    value: Range<usize>,
    /// Its position in key order.
    number: usize,
    descending: bool,
}

impl ByValue {
    /// Compares with another record's value and number.
    fn compare(&self, value: &[u8], number: usize) -> Ordering {
        let order = self.record[self.value.clone()].cmp(value);
        if self.descending { order.reverse() } else { order }.then(self.number.cmp(&number))
    }
}

impl Ord for ByValue {
    fn cmp(&self, other: &Self) -> Ordering {
        self.compare(&other.record[other.value.clone()], other.number)
    }
}

impl PartialOrd for ByValue {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// One sort. Each method also returns whether the limit truncated the result.
pub(crate) struct Sort<'a> {
    shared: &'a Shared,
    work: &'a Work<'a>,
    /// The keys to sort, ascending.
    candidates: Cursor,
    pub(crate) target: SortTarget,
    descending: bool,
    limit: usize,
}

impl<'a> Sort<'a> {
    /// Prepares the sort for `request`; `None` if the request needs no sort. `at` must be pinned.
    pub(crate) fn new(
        shared: &'a Shared,
        request: &RangeRequest,
        at: At,
        work: &'a Work<'a>,
    ) -> Option<Self> {
        if !super::needs_sort(request) {
            return None;
        }
        let limit = super::limit(request);
        // As in etcd, without a sort order the limit (plus one, to compute `more`) applies before sorting.
        let cut_first = super::is_default_order(request) && !Filters::new(request).any();
        let first = if cut_first { limit.saturating_add(1) } else { usize::MAX };
        let candidates = Cursor::new(request, at, false).limited(first);
        let descending = request.sort_order() == SortOrder::Descend;
        Some(Sort { shared, work, candidates, target: request.sort_target(), descending, limit })
    }

    /// Sorts by a field of the index.
    pub(crate) fn locations(mut self) -> (Vec<Location>, bool) {
        let (mut locations, more) = self.by_field(|_, key_version| Location::of(key_version));
        // Frees the spare capacity: the vector reuses the candidates' larger allocation, and a reader may
        // keep it for long.
        locations.shrink_to_fit();
        (locations, more)
    }

    /// As [`Sort::locations`], for a response of keys only.
    pub(crate) fn keys(mut self) -> Result<(EncodedKvs, bool)> {
        let work = self.work;
        let (keys, more) = self.by_field(|key, key_version| {
            work.charge(CANDIDATE_STEPS + work::copy_steps(key.len()));
            Box::new((key.to_vec(), *key_version))
        });
        let mut kvs = EncodedKvs::default();
        let mut keys = keys.into_iter();
        while keys.len() > 0 {
            let mut batch = KeysOnly::default();
            for (done, kept) in keys.by_ref().take(fetch::records_max(fetch::SMALL_BYTES)).enumerate() {
                batch.push(kept.0[..].into(), &kept.1, work);
                if done % ENCODE_RECORDS == 0 {
                    work.pause();
                }
            }
            kvs.append(batch.read(&self.shared.buffer, work)?);
        }
        Ok((kvs, more))
    }

    fn by_field<P: Ord>(&mut self, payload: impl Fn(KeyRef<'_>, &KeyVersion) -> P) -> (Vec<P>, bool) {
        let mut least = Least::<((i64, usize), P)>::new(self.limit);
        let mut number = 0;
        self.candidates.advance(&self.shared.index, self.work, |key, key_version| {
            let field = match self.target {
                SortTarget::Version => key_version.version,
                SortTarget::Create => key_version.created,
                SortTarget::Mod | SortTarget::Key | SortTarget::Value => key_version.revision.main,
            };
            // Ranks are unique, so payloads are never compared.
            let rank = (if self.descending { !field } else { field }, number);
            if least.threshold().is_none_or(|(threshold, _)| rank < *threshold) {
                self.work.charge(CANDIDATE_STEPS);
                least.insert((rank, payload(key, key_version)));
            }
            number += 1;
            true
        });
        (least.into_sorted(self.work).into_iter().map(|(_, payload)| payload).collect(), number > self.limit)
    }

    /// As [`Sort::values`], for records that are too large to keep.
    pub(crate) fn locations_by_value(mut self) -> Result<(Vec<Location>, bool)> {
        let mut locations = Vec::new();
        self.candidates.advance(&self.shared.index, self.work, |_, key_version| {
            locations.push(Location::of(key_version));
            self.work.charge_record(key_version.len)
        });
        let more = locations.len() > self.limit;
        Ok((by_value::sort(self.shared, locations, self.descending, self.limit, self.work)?, more))
    }

    /// As [`Sort::locations_by_value`], for a response of keys only. The sort has kept no keys, so the
    /// records are read again.
    pub(crate) fn keys_by_value(self) -> Result<(EncodedKvs, bool)> {
        let Sort { shared, work, .. } = self;
        let (locations, more) = self.locations_by_value()?;
        let mut encoder = Encoder::default();
        encoder.expect(locations.len());
        let mut done = 0;
        while done < locations.len() {
            let mut part = Part::new(fetch::SMALL_BYTES);
            done += part.fill(&locations[done..], work);
            part.read(&shared.buffer, work)?
                .records()
                .try_for_each(|record| encoder.push_without_value(&record))?;
        }
        Ok((encoder.finish(), more))
    }

    /// Sorts by value: the one order for which all records must be read.
    pub(crate) fn values(mut self, shape: Shape) -> Result<(EncodedKvs, bool)> {
        let Sort { shared, work, descending, .. } = self;
        let mut least = Least::<ByValue>::new(self.limit);
        let mut count = 0;
        let records_max = fetch::records_max(shared.part_bytes());
        while self.candidates.more().is_none() {
            let mut wanted = Vec::new();
            self.candidates.advance(&shared.index, work, |_, key_version| {
                let has_room = wanted.len() < records_max;
                if has_room {
                    work.charge_record(key_version.len);
                    wanted.push((Location::of(key_version), count));
                    count += 1;
                }
                has_room
            });
            fetch::visit(&shared.buffer, wanted, work, |number, record| {
                let fields = record::fields(record)?;
                if least.threshold().is_none_or(|threshold| threshold.compare(fields.value, number).is_gt()) {
                    let value = fields.value_field.end - fields.value.len()..fields.value_field.end;
                    least.insert(ByValue { record: record.into(), value, number, descending });
                }
                Ok(())
            })?;
        }
        let sorted = least.into_sorted(work);
        let mut encoder = Encoder::default();
        encoder.expect(sorted.len());
        for (done, item) in sorted.into_iter().enumerate() {
            shape.push(&mut encoder, &item.record)?;
            if done % ENCODE_RECORDS == 0 {
                work.pause();
            }
        }
        Ok((encoder.finish(), count > self.limit))
    }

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

impl SortSize {
    /// Estimates the memory that sorting for `request` would take now.
    pub fn of(store: &Store, request: &RangeRequest, work: &Work<'_>) -> SortSize {
        let pin =
            if request.revision > 0 { store.pin(request.revision) } else { Ok(store.shared.pin_current()) };
        // A read of a revision that cannot be pinned fails before it sorts.
        let Ok(pin) = pin else { return SortSize::default() };
        let sort = Sort::new(&store.shared, request, pin.revision().into(), work);
        sort.map(|sort| sort.size(Shape::of(request))).unwrap_or_default()
    }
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

//! Stateless validation of requests, before they are proposed.
//!
//! The messages are exactly etcd's, because clients match on them.

use crate::range::{Filters, is_default_order};
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    range_request::{SortOrder, SortTarget},
    request_op::Request,
};
use std::{
    collections::{BTreeMap, HashSet},
    ops::Bound,
};

/// Why a request is invalid. The gRPC code is `InvalidArgument`, or `Unimplemented` for the last two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Invalid {
    /// The key is empty.
    #[error("etcdserver: key is not provided")]
    EmptyKey,
    /// An operation of a transaction is empty.
    #[error("etcdserver: key not found")]
    EmptyOperation,
    /// A value is given together with `ignore_value`.
    #[error("etcdserver: value is provided")]
    ValueProvided,
    /// A lease is given together with `ignore_lease`.
    #[error("etcdserver: lease is provided")]
    LeaseProvided,
    /// More operations or conditions than allowed.
    #[error("etcdserver: too many operations in txn request")]
    TooManyOperations,
    /// A key is put twice, or put and deleted, in one transaction.
    #[error("etcdserver: duplicate key given in txn request")]
    DuplicateKey,
    /// The order or its target is unknown.
    #[error("etcdserver: invalid sort option")]
    InvalidSortOption,
    /// A streamed range has a custom sort order.
    #[error("RangeStream does not support custom sort orders")]
    StreamOrder,
    /// A streamed range has revision filters.
    #[error("RangeStream does not support revision filters")]
    StreamFilters,
}

type Result<T = (), E = Invalid> = std::result::Result<T, E>;

fn key(key: &[u8]) -> Result {
    if key.is_empty() { Err(Invalid::EmptyKey) } else { Ok(()) }
}

/// Checks a range.
///
/// # Errors
/// The reason why it is invalid.
pub fn range(request: &RangeRequest) -> Result {
    key(&request.key)?;
    let known =
        SortOrder::try_from(request.sort_order).is_ok() && SortTarget::try_from(request.sort_target).is_ok();
    if known { Ok(()) } else { Err(Invalid::InvalidSortOption) }
}

/// Validates the request of a streamed range.
///
/// # Errors
/// The reason why it is invalid.
pub fn range_stream(request: &RangeRequest) -> Result {
    range(request)?;
    if !is_default_order(request) {
        return Err(Invalid::StreamOrder);
    }
    if Filters::new(request).any() { Err(Invalid::StreamFilters) } else { Ok(()) }
}

/// Checks a put.
///
/// # Errors
/// The reason why it is invalid.
pub fn put(request: &PutRequest) -> Result {
    key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(Invalid::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(Invalid::LeaseProvided);
    }
    Ok(())
}

/// Checks a deletion.
///
/// # Errors
/// The reason why it is invalid.
pub fn delete_range(request: &DeleteRangeRequest) -> Result {
    key(&request.key)
}

/// Checks a transaction. `max_txn_ops` limits the comparisons and each list of operations; a nested
/// transaction gets what the outer ones leave of it.
///
/// # Errors
/// The reason why it is invalid.
pub fn txn(request: &TxnRequest, max_txn_ops: usize) -> Result {
    operations(request, max_txn_ops)?;
    changes(&request.success)?;
    changes(&request.failure)?;
    Ok(())
}

/// Whether the transaction's own operations are all ranges; a nested transaction counts as a write.
pub fn is_read_only(request: &TxnRequest) -> bool {
    let is_range = |operation: &RequestOp| matches!(operation.request, Some(Request::RequestRange(_)));
    request.success.iter().chain(&request.failure).all(is_range)
}

/// Whether the transaction consists only of serializable ranges, and so needs no consensus. Unlike in etcd, a
/// transaction without operations is linearizable, because the client has not asked for stale comparisons.
pub fn is_serializable(request: &TxnRequest) -> bool {
    let serializable = |operation: &RequestOp| matches!(&operation.request, Some(Request::RequestRange(range)) if range.serializable);
    let mut operations = request.success.iter().chain(&request.failure).peekable();
    operations.peek().is_some() && operations.all(serializable)
}

fn operations(request: &TxnRequest, max: usize) -> Result {
    let count = request.compare.len().max(request.success.len()).max(request.failure.len());
    let left = max.checked_sub(count).ok_or(Invalid::TooManyOperations)?;
    request.compare.iter().try_for_each(|compare| key(&compare.key))?;
    request.success.iter().chain(&request.failure).try_for_each(|operation| match &operation.request {
        Some(Request::RequestRange(request)) => range(request),
        Some(Request::RequestPut(request)) => put(request),
        Some(Request::RequestDeleteRange(request)) => delete_range(request),
        Some(Request::RequestTxn(request)) => operations(request, left),
        None => Err(Invalid::EmptyOperation),
    })
}

/// The end of a deletion's range, for the conflict check. etcd's check takes the open end `\0` literally, so
/// such a deletion conflicts with no put. Clients may rely on that.
fn end(delete: &DeleteRangeRequest) -> End<'_> {
    if delete.range_end.is_empty() { End::After(&delete.key) } else { End::Before(&delete.range_end) }
}

/// Keys that a list of operations changes.
#[derive(Default)]
struct Changes<'a> {
    puts: HashSet<&'a [u8]>,
    deletes: Intervals<'a>,
}

impl<'a> Changes<'a> {
    fn put(&mut self, key: &'a [u8]) -> Result {
        if self.deletes.contains(key) || !self.puts.insert(key) {
            return Err(Invalid::DuplicateKey);
        }
        Ok(())
    }
}

/// Collects the changes of a list, and fails if two conflict. The two branches of a nested transaction are
/// mutually exclusive, so they may share keys.
fn changes(list: &[RequestOp]) -> Result<Changes<'_>> {
    let mut all = Changes::default();
    for operation in list {
        if let Some(Request::RequestDeleteRange(delete)) = &operation.request {
            all.deletes.insert(&delete.key, end(delete));
        }
    }
    for operation in list {
        if let Some(Request::RequestTxn(nested)) = &operation.request {
            let then = changes(&nested.success)?;
            let otherwise = changes(&nested.failure)?;
            then.puts.iter().try_for_each(|key| all.put(key))?;
            for key in &otherwise.puts {
                if !then.puts.contains(key) {
                    all.put(key)?;
                }
            }
            for (start, end) in then.deletes.iter().chain(otherwise.deletes.iter()) {
                all.deletes.insert(start, end);
            }
        }
    }
    for operation in list {
        if let Some(Request::RequestPut(put)) = &operation.request {
            all.put(&put.key)?;
        }
    }
    Ok(all)
}

// A set of key intervals with logarithmic lookup: a transaction may have thousands of puts to check against
// thousands of deletions.

/// Where an interval ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End<'a> {
    /// Right before this key.
    Before(&'a [u8]),
    /// Right after this key.
    After(&'a [u8]),
}

impl End<'_> {
    /// Whether `key` lies before this end.
    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => key < *end,
            End::After(last) => key <= *last,
        }
    }

    fn max(self, other: Self) -> Self {
        let (End::Before(key) | End::After(key)) = other;
        if self.is_after(key) { self } else { other }
    }
}

/// Disjoint intervals by their start.
#[derive(Debug, Default)]
pub(crate) struct Intervals<'a>(BTreeMap<&'a [u8], End<'a>>);

impl<'a> Intervals<'a> {
    /// Adds an interval, merged with those that it overlaps.
    pub(crate) fn insert(&mut self, mut start: &'a [u8], mut end: End<'a>) {
        if !end.is_after(start) {
            return;
        }
        while let Some((other_start, other_end)) = self.before(end) {
            if !other_end.is_after(start) {
                break;
            }
            self.0.remove(other_start);
            start = start.min(other_start);
            end = end.max(other_end);
        }
        self.0.insert(start, end);
    }

    /// The disjoint intervals, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'a [u8], End<'a>)> {
        self.0.iter().map(|(start, end)| (*start, *end))
    }

    /// The last interval that begins before `end`.
    fn before(&self, end: End<'a>) -> Option<(&'a [u8], End<'a>)> {
        let found = match end {
            End::Before(key) => self.0.range(..key).next_back(),
            End::After(key) => self.0.range(..=key).next_back(),
        };
        found.map(|(start, end)| (*start, *end))
    }

    /// Whether any interval contains `key`.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        let candidate = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back();
        candidate.is_some_and(|(_, end)| end.is_after(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop::sample::select(vec![0, b'a', b'b']), 1..4)
    }

    proptest! {
            #[test]
            fn contains_the_union_of_its_intervals(
                intervals in prop::collection::vec((key(), key(), any::<bool>()), 0..12),
                probes in prop::collection::vec(key(), 20),
            ) {
                let ends = intervals.iter().map(|(start, end, before)| {
                    (&start[..], if *before { End::Before(end) } else { End::After(end) })
                });
                let mut set = Intervals::default();
                for (start, end) in ends.clone() {
    set.insert(start, end);
    }
                for probe in &probes {
                    let expected = ends.clone().any(|(start, end)| start <= &probe[..] && end.is_after(probe));
                    prop_assert_eq!(set.contains(probe), expected);
                }
                let all: Vec<_> = set.iter().collect();
                prop_assert!(all.windows(2).all(|pair| !pair[0].1.is_after(pair[1].0)));
            }
        }
}

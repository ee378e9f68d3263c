//! Stateless validation of requests, before they are proposed.
//!
//! The messages are exactly etcd's, because clients match on them.

mod intervals;

use self::intervals::{End, Intervals};
use crate::range::options::{Filters, is_default_order};
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    range_request::{SortOrder, SortTarget},
    request_op::Request,
};
use std::collections::HashSet;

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

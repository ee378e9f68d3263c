//! Refuses the requests that a real store refuses whatever it holds.
//!
//! These are the rules of `oxetcd_mvcc::check`, in the same order. They are repeated here, in a simple form,
//! so that a client does not depend on the storage crates.

use super::MemoryError;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest,
    range_request::{SortOrder, SortTarget},
    request_op::Request,
};
use prost::Message;
use std::collections::BTreeSet;

const MAX_REQUEST_BYTES: usize = 10_000_000;
const MAX_TTL_S: i64 = 9_000_000_000;

type Result<T = ()> = std::result::Result<T, MemoryError>;

fn require(condition: bool, error: MemoryError) -> Result {
    if condition { Ok(()) } else { Err(error) }
}

fn key(key: &[u8]) -> Result {
    require(!key.is_empty(), MemoryError::EmptyKey)
}

pub(super) fn ttl(ttl_s: i64) -> Result {
    require((1..=MAX_TTL_S).contains(&ttl_s), MemoryError::InvalidTtl)
}

pub(super) fn range(request: &RangeRequest) -> Result {
    key(&request.key)?;
    require(SortOrder::try_from(request.sort_order).is_ok(), MemoryError::InvalidSortOption)?;
    require(SortTarget::try_from(request.sort_target).is_ok(), MemoryError::InvalidSortOption)
}

/// Checks both branches of a transaction, although only one will run.
pub(super) fn txn(request: &TxnRequest) -> Result {
    operations(request)?;
    writes(&request.success)?;
    writes(&request.failure)?;
    require(request.encoded_len() <= MAX_REQUEST_BYTES, MemoryError::TooLarge)
}

/// Checks the limits of a member. As in etcd, a nested transaction gets the operations that its parent leaves.
#[cfg(feature = "simulation")]
pub(crate) fn limits(txn: &TxnRequest, max_operations: usize, max_bytes: usize) -> Result {
    let count = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    let left = max_operations.checked_sub(count).ok_or(MemoryError::TooManyOperations)?;
    for operation in txn.success.iter().chain(&txn.failure) {
        if let Some(Request::RequestTxn(nested)) = &operation.request {
            limits(nested, left, max_bytes)?;
        }
    }
    require(txn.encoded_len() <= max_bytes, MemoryError::TooLarge)
}

fn operations(txn: &TxnRequest) -> Result {
    for compare in &txn.compare {
        key(&compare.key)?;
    }
    for operation in txn.success.iter().chain(&txn.failure) {
        match operation.request.as_ref().ok_or(MemoryError::Empty)? {
            Request::RequestRange(request) => range(request)?,
            Request::RequestDeleteRange(delete) => key(&delete.key)?,
            Request::RequestTxn(nested) => operations(nested)?,
            Request::RequestPut(put) => {
                key(&put.key)?;
                require(!put.ignore_value || put.value.is_empty(), MemoryError::ValueProvided)?;
                require(!put.ignore_lease || put.lease == 0, MemoryError::LeaseProvided)?;
            }
        }
    }
    Ok(())
}

/// The keys that a list of operations may put, and the ranges that it may delete.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a Bytes>,
    deletes: Vec<&'a DeleteRangeRequest>,
}

impl<'a> Writes<'a> {
    fn put(&mut self, key: &'a Bytes) -> Result {
        // etcd takes the open end `\0` literally here, so such a deletion conflicts with no put.
        let is_deleted = self.deletes.iter().any(|delete| match delete.range_end.is_empty() {
            true => delete.key == *key,
            false => (&delete.key..&delete.range_end).contains(&key),
        });
        require(!is_deleted && self.puts.insert(key), MemoryError::DuplicateKey)
    }
}

/// Collects the writes of a list of operations, and fails if a put conflicts with another write.
fn writes(operations: &[RequestOp]) -> Result<Writes<'_>> {
    let requests = || operations.iter().filter_map(|operation| operation.request.as_ref());
    let mut all = Writes::default();
    for request in requests() {
        if let Request::RequestDeleteRange(delete) = request {
            all.deletes.push(delete);
        }
    }
    for request in requests() {
        if let Request::RequestTxn(nested) = request {
            // The two branches exclude each other, so they may write the same keys.
            let success = writes(&nested.success)?;
            let failure = writes(&nested.failure)?;
            for key in success.puts.union(&failure.puts) {
                all.put(key)?;
            }
            all.deletes.extend(success.deletes.into_iter().chain(failure.deletes));
        }
    }
    for request in requests() {
        if let Request::RequestPut(put) = request {
            all.put(&put.key)?;
        }
    }
    Ok(all)
}

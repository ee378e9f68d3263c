//! The requests that locks and elections are made of.

use crate::ownership::KeyRevision;
use bytes::Bytes;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
        compare::CompareResult,
        range_request::{SortOrder, SortTarget},
        response_op::Response,
    },
    mvccpb::KeyValue,
};

/// Returns the key prefix of the wait queue for `name`. The key with the lowest create revision is first.
pub(crate) fn queue(name: &[u8]) -> Bytes {
    [name, b"/"].concat().into()
}

/// Returns a lease's key in a queue, named as by etcd's Go client.
pub(crate) fn key_of(queue: &Bytes, lease: LeaseId) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    [queue, format!("{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into()
}

/// Reads the oldest key of a queue.
pub(crate) fn first(queue: &Bytes) -> RangeRequest {
    RangeRequest {
        limit: 1,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..RangeRequest::prefix(queue.clone())
    }
}

/// Reads the newest key of a queue that was created at `revision` or before.
pub(crate) fn last_up_to(queue: &Bytes, revision: i64) -> RangeRequest {
    RangeRequest { sort_order: SortOrder::Descend.into(), max_create_revision: revision, ..first(queue) }
}

/// Compares a key's mod revision with `revision`.
pub(crate) fn compare_mod_revision(key: Bytes, result: CompareResult, revision: i64) -> Compare {
    Compare { result: result.into(), ..Compare::mod_revision_eq(key, revision) }
}

/// Returns a comparison that never holds, because no key has a negative create revision.
pub(crate) fn never(key: Bytes) -> Compare {
    Compare::create_revision_eq(key, -1)
}

/// Raises an existing key's mod revision, and keeps its value and lease.
pub(crate) fn touch(key: Bytes) -> PutRequest {
    PutRequest { key, ignore_value: true, ignore_lease: true, prev_kv: true, ..PutRequest::default() }
}

/// Applies `change` if the key is unmodified since `at`, and otherwise reads the key.
pub(crate) fn change_as_of(key: Bytes, at: KeyRevision, change: impl Into<RequestOp>) -> TxnRequest {
    let is_same_key = Compare::create_revision_eq(key.clone(), at.created);
    let is_unmodified = Compare::mod_revision_eq(key.clone(), at.modified);
    TxnRequest::when([is_same_key, is_unmodified]).and_then(change).or_else(RangeRequest::key(key))
}

/// Deletes the key if it is unmodified since `at`, and otherwise reads it.
pub(crate) fn delete_as_of(key: Bytes, at: KeyRevision) -> TxnRequest {
    change_as_of(key.clone(), at, DeleteRangeRequest::key(key))
}

/// Deletes a queue's key if it is unmodified since `at`, and the queue has an older key.
pub(crate) fn delete_waiting(key: Bytes, at: KeyRevision) -> TxnRequest {
    let queue = key.slice(..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1));
    // A comparison of a range holds if it holds for every key in it.
    let none_older = Compare {
        range_end: RangeRequest::prefix(queue.clone()).range_end,
        ..Compare::create_revision_gt(queue, at.created - 1)
    };
    TxnRequest::when([none_older]).or_else(delete_as_of(key, at))
}

/// Returns the previous state of the key that a transaction's first operation has put.
pub(crate) fn previous_key(response: &TxnResponse) -> Option<&KeyValue> {
    match response.responses.first()?.response.as_ref()? {
        Response::ResponsePut(put) => put.prev_kv.as_ref(),
        _ => None,
    }
}

/// Returns the first key that a transaction's first range has found.
pub(crate) fn found_key(response: &TxnResponse) -> Option<&KeyValue> {
    response.ranges().next()?.kvs.first()
}

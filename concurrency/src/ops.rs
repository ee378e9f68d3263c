//! The requests that locks and elections are made of.

use crate::ownership::KeyRevision;
use bytes::{BufMut, Bytes, BytesMut};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseOp,
        TxnRequest,
        compare::{CompareResult, CompareTarget, TargetUnion},
        range_request::{SortOrder, SortTarget},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};

/// The key prefix of the wait queue for `name`; the oldest key is first.
pub(crate) fn queue(name: &[u8]) -> Bytes {
    let mut prefix = BytesMut::with_capacity(name.len() + 1);
    prefix.put_slice(name);
    prefix.put_u8(b'/');
    prefix.freeze()
}

/// The end of a queue's range: the prefix with its trailing slash incremented.
fn end_of(queue: &Bytes) -> Bytes {
    let mut end = BytesMut::from(&queue[..queue.len().saturating_sub(1)]);
    end.put_u8(b'/' + 1);
    end.freeze()
}

/// A lease's key in a queue.
pub(crate) fn key_of(queue: &Bytes, lease: LeaseId) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    let mut key = BytesMut::from(&queue[..]);
    key.put_slice(format!("{sign}{:x}", lease.unsigned_abs()).as_bytes());
    key.freeze()
}

pub(crate) fn get(key: Bytes) -> RangeRequest {
    RangeRequest { key, ..RangeRequest::default() }
}

/// All keys of a queue.
pub(crate) fn all(queue: &Bytes) -> RangeRequest {
    RangeRequest { key: queue.clone(), range_end: end_of(queue), ..RangeRequest::default() }
}

/// The oldest key of a queue.
pub(crate) fn first(queue: &Bytes) -> RangeRequest {
    let (sort_order, sort_target) = (SortOrder::Ascend.into(), SortTarget::Create.into());
    RangeRequest { limit: 1, sort_order, sort_target, ..all(queue) }
}

/// The newest key of a queue that was created at `revision` or before.
pub(crate) fn last_up_to(queue: &Bytes, revision: i64) -> RangeRequest {
    let (sort_order, sort_target) = (SortOrder::Descend.into(), SortTarget::Create.into());
    RangeRequest { limit: 1, sort_order, sort_target, max_create_revision: revision, ..all(queue) }
}

/// Whether the key was created at `revision`; 0: whether it does not exist.
pub(crate) fn created_at(key: Bytes, revision: i64) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        key,
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Compare::default()
    }
}

/// Compares the revision of a key's last change.
pub(crate) fn changed(key: Bytes, result: CompareResult, revision: i64) -> Compare {
    Compare {
        result: result.into(),
        target: CompareTarget::Mod.into(),
        key,
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    }
}

pub(crate) fn op_range(request: RangeRequest) -> RequestOp {
    RequestOp { request: Some(Request::RequestRange(request)) }
}

pub(crate) fn op_put(key: Bytes, value: Bytes, lease: LeaseId) -> RequestOp {
    let put = PutRequest { key, value, lease, ..PutRequest::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

pub(crate) fn op_delete(key: Bytes) -> RequestOp {
    let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
    RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
}

/// Bumps an existing key's mod revision, keeping its value and lease.
pub(crate) fn op_touch(key: Bytes) -> RequestOp {
    let put =
        PutRequest { key, ignore_value: true, ignore_lease: true, prev_kv: true, ..PutRequest::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

/// Applies `change` if the key is unmodified since `at`; otherwise reads the key.
pub(crate) fn change_as_of(key: Bytes, at: KeyRevision, change: RequestOp) -> TxnRequest {
    let unchanged = changed(key.clone(), CompareResult::Equal, at.changed);
    TxnRequest {
        compare: vec![created_at(key.clone(), at.created), unchanged],
        success: vec![change],
        failure: vec![op_range(get(key))],
    }
}

/// Deletes the key if it is unmodified since `at`; otherwise reads it.
pub(crate) fn delete_as_of(key: Bytes, at: KeyRevision) -> TxnRequest {
    change_as_of(key.clone(), at, op_delete(key))
}

/// Deletes a queue's key if it is unmodified since `at`, and the queue has an older key.
pub(crate) fn delete_waiting(key: Bytes, at: KeyRevision) -> TxnRequest {
    let queue = key.slice(..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1));
    // A comparison of a range holds if it does for every key.
    let none_older = Compare {
        result: CompareResult::Greater.into(),
        range_end: end_of(&queue),
        ..created_at(queue, at.created - 1)
    };
    let delete = RequestOp { request: Some(Request::RequestTxn(delete_as_of(key, at))) };
    TxnRequest { compare: vec![none_older], success: Vec::new(), failure: vec![delete] }
}

/// The key before a put inside a transaction.
pub(crate) fn previous_of(response: Option<&ResponseOp>) -> Option<&KeyValue> {
    match response?.response.as_ref()? {
        Response::ResponsePut(put) => put.prev_kv.as_ref(),
        _ => None,
    }
}

/// The response to a range inside a transaction.
pub(crate) fn range_of(response: Option<&ResponseOp>) -> Option<&RangeResponse> {
    match response?.response.as_ref()? {
        Response::ResponseRange(range) => Some(range),
        _ => None,
    }
}

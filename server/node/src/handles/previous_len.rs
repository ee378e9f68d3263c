//! Measures the previous values that single-key writes will return or write again. These values can be far
//! larger than the request, and reading them cannot be deferred.

use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest, request_op::Request};
use oxetcd_mvcc::Store;

pub(super) fn of_put(store: &Store, put: &PutRequest) -> usize {
    let copies = usize::from(put.prev_kv) + usize::from(put.ignore_value);
    if copies > 0 { copies * store.record_len(&put.key) } else { 0 }
}

pub(super) fn of_delete(store: &Store, delete: &DeleteRangeRequest) -> usize {
    if delete.prev_kv && delete.range_end.is_empty() { store.record_len(&delete.key) } else { 0 }
}

/// The total size of the previous values in the larger branch of `txn`, in bytes.
pub(super) fn of_txn(store: &Store, txn: &TxnRequest) -> usize {
    let branches = [&txn.success, &txn.failure].map(|branch| {
        let lengths = branch.iter().map(|operation| match &operation.request {
            Some(Request::RequestPut(put)) => of_put(store, put),
            Some(Request::RequestDeleteRange(delete)) => of_delete(store, delete),
            Some(Request::RequestTxn(nested)) => of_txn(store, nested),
            _ => 0,
        });
        lengths.sum::<usize>()
    });
    branches[0].max(branches[1])
}

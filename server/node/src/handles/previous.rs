//! Writes that return large previous values. Such a response cannot be dropped and built again, so the write waits for memory first.

use crate::{Error, shared::Shared};
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest, request_op::Request};
use tokio::sync::SemaphorePermit;

/// Writes that return less do not wait.
const LARGE_BYTES: usize = 256 << 10;

/// The bytes of the previous values that a request would return now.
pub(super) fn of_put(shared: &Shared, put: &PutRequest) -> usize {
    if put.prev_kv { shared.machine().store().record_len(&put.key) } else { 0 }
}

/// As [`of_put`]. Measuring a range would take as long as deleting it, so only its first key counts.
pub(super) fn of_delete(shared: &Shared, delete: &DeleteRangeRequest) -> usize {
    if delete.prev_kv { shared.machine().store().record_len(&delete.key) } else { 0 }
}

/// As [`of_put`], for both branches.
pub(super) fn of_txn(shared: &Shared, txn: &TxnRequest) -> usize {
    let requests = txn.success.iter().chain(&txn.failure).filter_map(|operation| operation.request.as_ref());
    requests
        .map(|request| match request {
            Request::RequestPut(put) => of_put(shared, put),
            Request::RequestDeleteRange(delete) => of_delete(shared, delete),
            Request::RequestTxn(nested) => of_txn(shared, nested),
            Request::RequestRange(_) => 0,
        })
        .sum()
}

/// Waits until a write may return `bytes`. Keep the permit until it has been applied.
pub(super) async fn turn(shared: &Shared, bytes: usize) -> Result<Option<SemaphorePermit<'_>>, Error> {
    if bytes < LARGE_BYTES {
        return Ok(None);
    }
    // Nothing has been written yet, so it can be refused.
    let room =
        tokio::time::timeout(shared.limits().request_timeout, shared.admission().room_to_return(bytes));
    // Boxed to keep the future of every write small.
    Box::pin(room).await.map_err(|_| Error::TooManyRequests)
}

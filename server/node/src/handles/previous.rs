//! The stored records that a write reads. They may be far larger than its request.
//!
//! A response with previous values cannot be dropped and built again, so such a write waits for memory first.

use crate::{Error, shared::Shared};
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest, request_op::Request};
use tokio::sync::SemaphorePermit;

/// Writes that return less do not wait.
const LARGE_BYTES: usize = 256 << 10;

/// The sizes of the records that a request would read now.
#[derive(Clone, Copy, Default)]
pub(super) struct Previous {
    /// Those that it returns, writes again, or takes the lease from.
    pub(super) read_bytes: usize,
    returned_bytes: usize,
}

pub(super) fn of_put(shared: &Shared, put: &PutRequest) -> Previous {
    of_key(shared, &put.key, put.prev_kv, put.ignore_value || put.ignore_lease)
}

/// Measuring a range would take as long as deleting it, so only its first key counts.
pub(super) fn of_delete(shared: &Shared, delete: &DeleteRangeRequest) -> Previous {
    of_key(shared, &delete.key, delete.prev_kv, false)
}

fn of_key(shared: &Shared, key: &[u8], is_returned: bool, is_kept: bool) -> Previous {
    let read_bytes = if is_returned || is_kept { shared.machine().store().record_len(key) } else { 0 };
    Previous { read_bytes, returned_bytes: if is_returned { read_bytes } else { 0 } }
}

/// The sum of both branches.
pub(super) fn of_txn(shared: &Shared, txn: &TxnRequest) -> Previous {
    let requests = txn.success.iter().chain(&txn.failure).filter_map(|operation| operation.request.as_ref());
    requests
        .map(|request| match request {
            Request::RequestPut(put) => of_put(shared, put),
            Request::RequestDeleteRange(delete) => of_delete(shared, delete),
            Request::RequestTxn(nested) => of_txn(shared, nested),
            Request::RequestRange(_) => Previous::default(),
        })
        .fold(Previous::default(), |sum, one| Previous {
            read_bytes: sum.read_bytes + one.read_bytes,
            returned_bytes: sum.returned_bytes + one.returned_bytes,
        })
}

/// Waits until a write may return its previous values. Keep the permit until it has been applied.
pub(super) async fn turn(shared: &Shared, previous: Previous) -> Result<Option<SemaphorePermit<'_>>, Error> {
    let bytes = previous.returned_bytes;
    if bytes < LARGE_BYTES {
        return Ok(None);
    }
    // Nothing has been written yet, so it can be refused.
    let room =
        tokio::time::timeout(shared.limits().request_timeout, shared.admission().room_to_return(bytes));
    // Boxed to keep the future of every write small.
    Box::pin(room).await.map_err(|_| Error::TooManyRequests)
}

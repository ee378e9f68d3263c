//! What a write may cost. The stored records that it touches can be far larger than its request.
//!
//! Single records are measured beforehand. Ranges are charged afterwards, by the work that the apply loop has done.

use crate::{
    Error,
    authz::Context,
    overload::{Client, ClientId, Permit},
    shared::Shared,
    space::quota,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest, request_op::Request},
};
use tokio::{sync::SemaphorePermit, time::timeout};

/// Writes that touch less stored data do not wait here.
const LARGE_BYTES: usize = 256 << 10;
/// Deleting a key takes about as long as writing so many bytes.
const KEY_BYTES: usize = 128;

/// What an entry costs.
#[derive(Clone, Copy, Default)]
pub(super) struct Cost {
    /// What it adds to the store by etcd's estimate, for the quota.
    pub(super) quota_bytes: u64,
    /// Its other work, as the bytes that would take as long to write. Both count against its client's share.
    pub(super) work_bytes: usize,
    /// The previous values that it returns.
    returned_bytes: usize,
    /// Whether it deletes or compares a range.
    has_range: bool,
}

/// What a write holds until it has been applied.
pub(super) struct Turn<'a> {
    _slow: Option<Permit<ClientId>>,
    _memory: Option<SemaphorePermit<'a>>,
}

impl Cost {
    pub(super) const OF_GRANT: Cost =
        Cost { quota_bytes: quota::LEASE_BYTES, work_bytes: 0, returned_bytes: 0, has_range: false };

    pub(super) fn of_put(shared: &Shared, put: &PutRequest) -> Self {
        Cost { quota_bytes: quota::of_put(put), ..Cost::default() }.with_put(shared, put)
    }

    pub(super) fn of_delete(shared: &Shared, delete: &DeleteRangeRequest) -> Self {
        Cost::default().with_delete(shared, delete)
    }

    /// The records of both branches count.
    pub(super) fn of_txn(shared: &Shared, txn: &TxnRequest) -> Self {
        Cost { quota_bytes: quota::of_txn(txn), ..Cost::default() }.with_txn(shared, txn)
    }

    pub(super) fn of_revoke(shared: &Shared, id: LeaseId) -> Self {
        let keys = shared.machine().leases().lock().keys_of(id).map_or(0, |keys| keys.len());
        Cost { work_bytes: keys * KEY_BYTES, ..Cost::default() }
    }

    fn with_put(self, shared: &Shared, put: &PutRequest) -> Self {
        self.with_record(shared, &put.key, put.prev_kv, put.ignore_value || put.ignore_lease)
    }

    fn with_delete(mut self, shared: &Shared, delete: &DeleteRangeRequest) -> Self {
        self.has_range |= !delete.range_end.is_empty();
        self.with_record(shared, &delete.key, delete.prev_kv, false)
    }

    fn with_record(mut self, shared: &Shared, key: &[u8], is_returned: bool, is_kept: bool) -> Self {
        let bytes = if is_returned || is_kept { shared.machine().store().record_len(key) } else { 0 };
        self.work_bytes += bytes;
        self.returned_bytes += if is_returned { bytes } else { 0 };
        self
    }

    fn with_txn(mut self, shared: &Shared, txn: &TxnRequest) -> Self {
        self.has_range |= txn.compare.iter().any(|compare| !compare.range_end.is_empty());
        txn.success.iter().chain(&txn.failure).fold(self, |cost, operation| match &operation.request {
            Some(Request::RequestPut(put)) => cost.with_put(shared, put),
            Some(Request::RequestDeleteRange(delete)) => cost.with_delete(shared, delete),
            Some(Request::RequestTxn(nested)) => cost.with_txn(shared, nested),
            _ => cost,
        })
    }

    /// Whether it touches so much stored data that the writes behind it will notice.
    pub(super) fn is_large(self) -> bool {
        self.work_bytes >= LARGE_BYTES
    }

    /// Waits until the client may send another write that could be slow, and until there is memory for its previous values: those of
    /// single keys cannot be dropped and read again.
    pub(super) async fn turn<'a>(
        self,
        shared: &'a Shared,
        context: &Context,
    ) -> Result<Option<Turn<'a>>, Error> {
        if !self.has_range && !self.is_large() {
            return Ok(None);
        }
        // Boxed to keep the future of every write small.
        Box::pin(self.wait(shared, context)).await.map(Some)
    }

    async fn wait<'a>(self, shared: &'a Shared, context: &Context) -> Result<Turn<'a>, Error> {
        let (admission, patience) = (shared.admission(), shared.limits().request_timeout);
        let caller = context.caller(shared).await?;
        // If many wait, they are left to the queue of shares.
        let slow =
            timeout(patience / 2, admission.slow_write_turn(Client::new(caller.as_ref(), context.client)))
                .await;
        let mut memory = None;
        if self.returned_bytes >= LARGE_BYTES {
            // Nothing has been written yet, so it can be refused.
            memory = timeout(patience, admission.room_to_return(self.returned_bytes))
                .await
                .map_err(|_| Error::TooManyRequests)?;
        }
        Ok(Turn { _slow: slow.ok().flatten(), _memory: memory })
    }
}

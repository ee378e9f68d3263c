//! What a write will cost, estimated from the index. The stored records that it touches may be far larger than its request.
//!
//! A response with previous values cannot be dropped and built again, so such a write waits for memory first.

use crate::{Error, shared::Shared, space::quota};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, TxnRequest,
        compare::{CompareTarget, TargetUnion},
        request_op::Request,
    },
};
use oxetcd_mvcc::Estimator;
use tokio::sync::SemaphorePermit;

/// Writes that return less do not wait.
const LARGE_BYTES: usize = 256 << 10;
/// Deleting a key, or looking up its record, takes about as long as writing so many bytes.
const KEY_BYTES: usize = 128;
/// Comparing a stored value is so many times faster than writing it.
const COMPARE_DIVISOR: usize = 16;

/// What an entry costs.
#[derive(Clone, Copy, Default)]
pub(super) struct Cost {
    /// What it adds to the store by etcd's estimate, for the quota.
    pub(super) quota_bytes: u64,
    /// Its other work, as the bytes that would take as long to write. Both count against its client's share.
    pub(super) work_bytes: usize,
    /// The previous values that it returns.
    returned_bytes: usize,
}

impl Cost {
    pub(super) const OF_GRANT: Cost =
        Cost { quota_bytes: quota::LEASE_BYTES, work_bytes: 0, returned_bytes: 0 };

    pub(super) fn of_put(shared: &Shared, put: &PutRequest) -> Self {
        let mut cost = Cost { quota_bytes: quota::of_put(put), ..Cost::default() };
        if reads_record(put) {
            cost.add_put(&shared.machine().store().estimator(), put);
        }
        cost
    }

    pub(super) fn of_delete(shared: &Shared, delete: &DeleteRangeRequest) -> Self {
        let mut cost = Cost::default();
        cost.add_delete(&shared.machine().store().estimator(), delete);
        cost
    }

    /// The work of both branches counts.
    pub(super) fn of_txn(shared: &Shared, txn: &TxnRequest) -> Self {
        let mut cost = Cost { quota_bytes: quota::of_txn(txn), ..Cost::default() };
        cost.add_txn(&shared.machine().store().estimator(), txn);
        cost
    }

    pub(super) fn of_revoke(shared: &Shared, id: LeaseId) -> Self {
        let keys = shared.machine().leases().lock().keys_of(id).map_or(0, |keys| keys.len());
        Cost { work_bytes: keys * KEY_BYTES, ..Cost::default() }
    }

    fn add_put(&mut self, estimator: &Estimator<'_>, put: &PutRequest) {
        let bytes = estimator.size(&put.key, &[]).record_bytes;
        self.work_bytes += bytes;
        self.returned_bytes += if put.prev_kv { bytes } else { 0 };
    }

    fn add_delete(&mut self, estimator: &Estimator<'_>, delete: &DeleteRangeRequest) {
        if delete.prev_kv || !delete.range_end.is_empty() {
            let size = estimator.size(&delete.key, &delete.range_end);
            let returned_bytes = if delete.prev_kv { size.record_bytes } else { 0 };
            self.work_bytes += size.keys * KEY_BYTES + returned_bytes;
            self.returned_bytes += returned_bytes;
        }
    }

    fn add_compare(&mut self, estimator: &Estimator<'_>, compare: &Compare) {
        if matches!(compare.target(), CompareTarget::Value | CompareTarget::Lease) {
            let size = estimator.size(&compare.key, &compare.range_end);
            self.work_bytes += size.keys * KEY_BYTES + size.record_bytes / COMPARE_DIVISOR;
        }
        if let Some(TargetUnion::Value(logged)) = &compare.target_union {
            self.work_bytes += logged.len();
        }
    }

    fn add_txn(&mut self, estimator: &Estimator<'_>, txn: &TxnRequest) {
        txn.compare.iter().for_each(|compare| self.add_compare(estimator, compare));
        for operation in txn.success.iter().chain(&txn.failure) {
            match &operation.request {
                Some(Request::RequestPut(put)) if reads_record(put) => self.add_put(estimator, put),
                Some(Request::RequestDeleteRange(delete)) => self.add_delete(estimator, delete),
                Some(Request::RequestTxn(nested)) => self.add_txn(estimator, nested),
                _ => {}
            }
        }
    }

    /// Whether it touches so much stored data that the writes behind it will notice.
    pub(super) fn is_large(self) -> bool {
        self.work_bytes >= LARGE_BYTES
    }

    /// Waits until the write may return its previous values. Keep the permit until it has been applied.
    pub(super) async fn reserve(self, shared: &Shared) -> Result<Option<SemaphorePermit<'_>>, Error> {
        if self.returned_bytes < LARGE_BYTES {
            return Ok(None);
        }
        // Nothing has been written yet, so it can be refused.
        let room = shared.admission().room_to_return(self.returned_bytes);
        // Boxed to keep the future of every write small.
        Box::pin(tokio::time::timeout(shared.limits().request_timeout, room))
            .await
            .map_err(|_| Error::TooManyRequests)
    }
}

fn reads_record(put: &PutRequest) -> bool {
    put.prev_kv || put.ignore_value || put.ignore_lease
}

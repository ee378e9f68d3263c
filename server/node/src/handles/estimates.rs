//! Estimates the memory that a request will take beyond its own size, so that its call can reserve that memory
//! before it runs. A write is measured before it is proposed, and so is never refused once it is committed.
//!
//! Two things can be neither sent in parts nor tried and dropped: a sort, and the previous values that
//! single-key writes return or write again. The key index knows the size of both.

use super::{ReadPath, read, response};
use crate::{
    Error,
    authz::{self, Authorizer, Context},
    overload::Client,
};
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op::Request,
};
use oxetcd_mvcc::{Budget, Work, check, internal::SortSize};
use std::sync::Arc;

/// Smaller sorts need no reservation.
pub(super) const SMALL_BYTES: usize = 64 << 10;
/// The budget for measuring one range on an async worker: about as many keys as a small sort has.
const MEASURING: Budget = Budget::of_records(50);

/// Estimates the memory of requests for keys, as of now.
#[derive(Clone, Copy)]
pub struct Estimates<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) reads: &'a Arc<ReadPath>,
}

impl Estimates<'_> {
    /// The size of the previous value that a put would return or write again, in bytes.
    pub fn previous_of_put(self, put: &PutRequest) -> usize {
        let copies = usize::from(put.prev_kv) + usize::from(put.ignore_value);
        if copies > 0 { copies * self.reads.machine().store().record_len(&put.key) } else { 0 }
    }

    /// The size of the previous value that the deletion of a single key would return, in bytes.
    pub fn previous_of_delete(self, delete: &DeleteRangeRequest) -> usize {
        let is_returned = delete.prev_kv && delete.range_end.is_empty();
        if is_returned { self.reads.machine().store().record_len(&delete.key) } else { 0 }
    }

    /// The total size of those previous values in the larger branch of a transaction, in bytes.
    pub fn previous_of_txn(self, txn: &TxnRequest) -> usize {
        let branches = [&txn.success, &txn.failure].map(|branch| {
            let lengths = branch.iter().map(|operation| match &operation.request {
                Some(Request::RequestPut(put)) => self.previous_of_put(put),
                Some(Request::RequestDeleteRange(delete)) => self.previous_of_delete(delete),
                Some(Request::RequestTxn(nested)) => self.previous_of_txn(nested),
                _ => 0,
            });
            lengths.sum::<usize>()
        });
        branches[0].max(branches[1])
    }

    /// The memory for sorting a range; zero if it needs no reservation.
    ///
    /// # Errors
    /// [`Error::SortTooLarge`].
    pub async fn sort_of_range(self, context: &Context, request: &RangeRequest) -> Result<SortSize, Error> {
        let size = self.measure_sort(context, request).await?;
        self.check_sort(size.peak_bytes).map(|_| size)
    }

    /// The peak for all ranges of a transaction's larger branch, in bytes.
    ///
    /// # Errors
    /// [`Error::SortTooLarge`].
    pub async fn sorts_of_txn(self, context: &Context, request: &TxnRequest) -> Result<usize, Error> {
        let mut peak_bytes = 0;
        for branch in [&request.success, &request.failure] {
            let mut ranges = Vec::new();
            collect_sorted(branch, &mut ranges);
            if !ranges.is_empty() {
                check::txn(request, self.reads.limits().max_txn_ops)?;
            }
            // The sorts run in sequence, so each one's peak adds only to what the earlier ones keep.
            let mut kept_bytes = 0;
            for range in ranges {
                // Boxed to keep the future of every transaction small.
                let size = Box::pin(self.measure_sort(context, range)).await?;
                peak_bytes = self.check_sort(kept_bytes + size.peak_bytes)?.max(peak_bytes);
                kept_bytes += size.kept_bytes;
                tokio::task::coop::consume_budget().await;
            }
        }
        Ok(peak_bytes)
    }

    async fn measure_sort(self, context: &Context, request: &RangeRequest) -> Result<SortSize, Error> {
        let size = MEASURING.attempt(|work| Ok(SortSize::of(self.reads.machine().store(), request, work)))?;
        if size.is_some_and(|size| size.peak_bytes < SMALL_BYTES) || check::range(request).is_err() {
            return Ok(SortSize::default());
        }
        // An unauthorized caller must not occupy a thread, reserve memory or learn the size. The error is
        // left to the request itself, which unlike this check waits for recent auth changes.
        let Ok(caller) = context.caller(self.authorizer).await else { return Ok(SortSize::default()) };
        if authz::permissions(&self.reads.machine(), caller.clone()).range(request).is_err() {
            return Ok(SortSize::default());
        }
        let client = Client::new(caller.as_ref(), context.client);
        let request = request.clone();
        let measure = move |reads: &Arc<ReadPath>, pause: &dyn Fn()| {
            Ok(SortSize::of(reads.machine().store(), &request, &Work::paced(pause)))
        };
        let mut size = match size {
            Some(size) => size,
            None => read::in_background(self.reads, &client, measure).await?,
        };
        if size.peak_bytes < SMALL_BYTES {
            return Ok(SortSize::default());
        }
        // Includes the beginning of the response, which then takes over the reservation without waiting
        // again.
        size.peak_bytes += size.unread_bytes.min(response::beginning_bytes(self.reads, size.longest_bytes));
        Ok(size)
    }

    fn check_sort(self, bytes: usize) -> Result<usize, Error> {
        let limit_bytes = self.reads.admission().memory.max_sort_bytes();
        if bytes > limit_bytes { Err(Error::SortTooLarge { bytes, limit_bytes }) } else { Ok(bytes) }
    }
}

/// Collects the sorted ranges in `operations`, including both branches of nested transactions.
fn collect_sorted<'a>(operations: &'a [RequestOp], ranges: &mut Vec<&'a RangeRequest>) {
    for operation in operations {
        match &operation.request {
            Some(Request::RequestRange(range)) if oxetcd_mvcc::internal::needs_sort(range) => {
                ranges.push(range)
            }
            Some(Request::RequestTxn(nested)) => {
                collect_sorted(&nested.success, ranges);
                collect_sorted(&nested.failure, ranges);
            }
            _ => {}
        }
    }
}

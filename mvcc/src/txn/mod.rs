//! Transactions: comparisons, then one of two lists of operations, which may contain nested transactions.
//!
//! A transaction is applied in three passes. `evaluate` runs all comparisons, including nested ones, on the
//! state before the transaction, and records their outcomes in traversal order. `check` validates the
//! operations of the chosen branches. `execute` then runs them. The last two passes replay the recorded
//! outcomes, so they take the same branches.
//!
//! The store has no rollback, so everything that can reject a request must be found by `check`, before the
//! first change.

mod apply;
mod compare;
pub(crate) mod deferred;
pub(crate) mod prefetch;
pub(crate) mod read_only;
pub(crate) mod write;

use self::apply::header;
use crate::{Error, LeaseBinding, Result, Store, WriteTxn, range::view::View};
use oxetcd_api::{
    EventBatch,
    etcdserverpb::{
        RangeRequest, RangeResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
        request_op::Request, response_op::Response,
    },
};
use oxetcd_storage::Step;
use std::slice::Iter;

/// Whether the ranges inside a transaction are executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ranges {
    /// Yes: a client is waiting for the response.
    Execute,
    /// No: only the changes matter. The range responses hold only a header.
    Skip,
}

impl Store {
    /// Applies a transaction.
    ///
    /// # Errors
    /// Any of [`Error`]'s. After a deterministic one ([`Error::is_deterministic`]) nothing is changed; after
    /// any other the member must stop.
    pub fn apply_txn(
        &self,
        step: &Step<'_>,
        request: &TxnRequest,
        leases: &mut dyn LeaseBinding,
        ranges: Ranges,
    ) -> Result<(TxnResponse, Option<EventBatch>)> {
        let mut txn = self.begin(step, leases);
        let mut outcomes = Vec::new();
        evaluate(&txn.view(), request, &mut outcomes)?;
        check(&txn, request, &mut outcomes.iter())?;
        let mut response = execute(&mut txn, request, &mut outcomes.iter(), ranges)?;
        response.header = header(txn.revision());
        Ok((response, txn.end()))
    }
}

fn branch(request: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded { &request.success } else { &request.failure }
}

/// Evaluates the comparisons of a transaction and of those nested in the chosen branch.
fn evaluate(view: &View<'_>, request: &TxnRequest, outcomes: &mut Vec<bool>) -> Result<()> {
    let succeeded = compare::all(view, &request.compare)?;
    outcomes.push(succeeded);
    for operation in branch(request, succeeded) {
        if let Some(Request::RequestTxn(nested)) = &operation.request {
            evaluate(view, nested, outcomes)?;
        }
    }
    Ok(())
}

/// Returns the next recorded outcome. `evaluate` has recorded one for each transaction that a pass visits.
fn next(outcomes: &mut Iter<'_, bool>) -> bool {
    outcomes.next().copied().unwrap_or_default()
}

/// Checks that every operation of the chosen branches will succeed.
fn check(txn: &WriteTxn<'_>, request: &TxnRequest, outcomes: &mut Iter<'_, bool>) -> Result<()> {
    for operation in branch(request, next(outcomes)) {
        match &operation.request {
            Some(Request::RequestRange(range)) => check_range(&txn.view(), range)?,
            Some(Request::RequestPut(put)) => apply::check_put(txn, put)?,
            Some(Request::RequestTxn(nested)) => check(txn, nested, outcomes)?,
            Some(Request::RequestDeleteRange(_)) | None => {}
        }
    }
    Ok(())
}

/// Checks a range's revision. Inside a transaction, a negative revision does not mean the current one: after
/// any compaction it counts as compacted. The check runs even if the range is then skipped, so that every
/// member rejects the same transactions.
fn check_range(view: &View<'_>, request: &RangeRequest) -> Result<()> {
    view.revision_of(request)?;
    if request.revision != 0 && request.revision < view.shared.pins.compacted() {
        return Err(Error::Compacted);
    }
    Ok(())
}

/// Runs the operations of the chosen branches, which `check` has validated.
fn execute(
    txn: &mut WriteTxn<'_>,
    request: &TxnRequest,
    outcomes: &mut Iter<'_, bool>,
    ranges: Ranges,
) -> Result<TxnResponse> {
    let succeeded = next(outcomes);
    let operations = branch(request, succeeded);
    let mut responses = Vec::with_capacity(operations.len());
    for operation in operations {
        let response = match &operation.request {
            Some(Request::RequestRange(_)) if ranges == Ranges::Skip => {
                let header = header(txn.revision());
                Some(Response::ResponseRange(RangeResponse { header, ..RangeResponse::default() }))
            }
            Some(Request::RequestRange(range)) => range_op(&txn.view(), range)?.response,
            Some(Request::RequestPut(put)) => Some(Response::ResponsePut(apply::put(txn, put)?)),
            Some(Request::RequestDeleteRange(delete)) => {
                Some(Response::ResponseDeleteRange(apply::delete_range(txn, delete)?))
            }
            Some(Request::RequestTxn(nested)) => {
                Some(Response::ResponseTxn(execute(txn, nested, outcomes, ranges)?))
            }
            None => None,
        };
        responses.push(ResponseOp { response });
    }
    // A nested transaction's header stays empty, as in etcd; the outermost one is filled in by the caller.
    Ok(TxnResponse { header: Some(ResponseHeader::default()), succeeded, responses })
}

fn range_op(view: &View<'_>, request: &RangeRequest) -> Result<ResponseOp> {
    let response = view.range(request)?.to_message()?;
    Ok(ResponseOp { response: Some(Response::ResponseRange(response)) })
}

//! Puts, deletions and transactions. Response headers carry only the revision; the server fills in the rest.
//!
//! A transaction has comparisons, and two lists of operations, which may contain nested transactions. One
//! that only reads bypasses the writer, and runs at one pinned revision.
//!
//! Any other is applied in three passes. `evaluate` runs all comparisons, including nested ones, on the
//! state before the transaction, and records their outcomes in traversal order. `check` validates the
//! operations of the chosen branches. `execute` then runs them. The last two passes replay the recorded
//! outcomes, so they take the same branches.
//!
//! The store has no rollback, so everything that can reject a request must be found by `check`, before the
//! first change.

mod compare;
pub(crate) mod deferred;
pub(crate) mod prefetch;
pub(crate) mod write;

use crate::{Error, LeaseBinding, RangeReader, Result, Store, Work, WriteTxn, range::View};
use oxetcd_api::{
    EventBatch,
    etcdserverpb::{
        DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
        RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse, request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};
use oxetcd_storage::Step;
use std::{slice::Iter, sync::Arc};

/// Whether the ranges inside a transaction are executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ranges {
    /// Yes: a client is waiting for the response.
    Execute,
    /// No: only the changes matter. The range responses hold only a header.
    Skip,
}

/// The response to a transaction that only reads.
#[non_exhaustive]
#[derive(Debug)]
pub struct TxnReader {
    /// The store's revision, for the header.
    pub revision: i64,
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// The ranges of the chosen branch.
    pub ranges: Vec<RangeReader>,
}

impl Store {
    /// Begins a transaction whose writes go through `step`.
    pub fn begin<'a>(&'a self, step: &'a Step<'a>, leases: &'a mut dyn LeaseBinding) -> WriteTxn<'a> {
        WriteTxn::new(&self.shared, step, leases)
    }

    /// Applies a put.
    ///
    /// # Errors
    /// [`Error::LeaseNotFound`], or [`Error::KeyNotFound`] when `ignore_value` or `ignore_lease` is set and
    /// the key does not exist; nothing is changed then. After [`Error::Storage`] and [`Error::Corrupt`] the
    /// member must stop.
    pub fn apply_put(
        &self,
        step: &Step<'_>,
        request: &PutRequest,
        leases: &mut dyn LeaseBinding,
    ) -> Result<(PutResponse, Option<EventBatch>)> {
        let mut txn = self.begin(step, leases);
        check_put(&txn, request)?;
        let response = put(&mut txn, request)?;
        Ok((response, txn.end()))
    }

    /// Applies a deletion.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]: the member must stop.
    pub fn apply_delete_range(
        &self,
        step: &Step<'_>,
        request: &DeleteRangeRequest,
        leases: &mut dyn LeaseBinding,
    ) -> Result<(DeleteRangeResponse, Option<EventBatch>)> {
        let mut txn = self.begin(step, leases);
        let response = delete_range(&mut txn, request)?;
        Ok((response, txn.end()))
    }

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

    /// Serves a transaction that only reads ([`is_read_only`](crate::check::is_read_only)), at the current
    /// revision.
    ///
    /// # Errors
    /// As [`Store::range`]; an operation that writes is left out, as if it were empty.
    pub fn read_txn(&self, request: &TxnRequest) -> Result<TxnResponse> {
        self.read_txn_with(request, &Work::unlimited())
    }

    /// As [`Store::read_txn`], counted as `work`.
    ///
    /// # Errors
    /// As [`Store::read_txn`].
    pub fn read_txn_with(&self, request: &TxnRequest, work: &Work<'_>) -> Result<TxnResponse> {
        let (view, _pin) = View::pinned(&self.shared, work);
        let succeeded = decide_read(&view, request)?;
        let responses = branch(request, succeeded).iter().map(|operation| match &operation.request {
            Some(Request::RequestRange(range)) if !work.is_spent() => range_op(&view, range),
            _ => Ok(ResponseOp { response: None }),
        });
        let responses = responses.collect::<Result<_>>()?;
        Ok(TxnResponse { header: header(view.current), succeeded, responses })
    }

    /// Evaluates the comparisons of a read-only transaction, and opens the ranges of the chosen branch as
    /// [`Store::open_range`] does. Operations that write are left out.
    ///
    /// # Errors
    /// As [`Store::read_txn`].
    pub fn open_read_txn(&self, request: &TxnRequest, pause: &dyn Fn()) -> Result<TxnReader> {
        let work = Work::paced(pause);
        let (view, pin) = View::pinned(&self.shared, &work);
        let succeeded = decide_read(&view, request)?;
        let pin = Arc::new(pin);
        let ranges = branch(request, succeeded).iter().filter_map(|operation| match &operation.request {
            Some(Request::RequestRange(range)) => {
                Some(view.reader(self, &pin, range).and_then(|reader| reader.measured(&work)))
            }
            _ => None,
        });
        Ok(TxnReader { revision: view.current, succeeded, ranges: ranges.collect::<Result<_>>()? })
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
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

/// Evaluates the comparisons of a transaction that only reads, and checks the ranges of the chosen branch.
fn decide_read(view: &View<'_>, request: &TxnRequest) -> Result<bool> {
    let succeeded = compare::all(view, &request.compare)?;
    for operation in branch(request, succeeded) {
        if let Some(Request::RequestRange(range)) = &operation.request {
            check_range(view, range)?;
        }
    }
    Ok(succeeded)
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
            Some(Request::RequestPut(put)) => check_put(txn, put)?,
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
            Some(Request::RequestPut(request)) => Some(Response::ResponsePut(put(txn, request)?)),
            Some(Request::RequestDeleteRange(delete)) => {
                Some(Response::ResponseDeleteRange(delete_range(txn, delete)?))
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

/// Checks that [`put`] will succeed.
fn check_put(txn: &WriteTxn<'_>, request: &PutRequest) -> Result<()> {
    if request.lease != 0 && !txn.lease_exists(request.lease) {
        return Err(Error::LeaseNotFound);
    }
    let needs_old = request.ignore_value || request.ignore_lease;
    if needs_old && txn.view().shared.index.get(&request.key, txn.revision()).is_none() {
        return Err(Error::KeyNotFound);
    }
    Ok(())
}

fn put(txn: &mut WriteTxn<'_>, request: &PutRequest) -> Result<PutResponse> {
    let wants_old = request.prev_kv || request.ignore_value || request.ignore_lease;
    let old = if wants_old { txn.get(&request.key)? } else { None };
    // A transaction can delete the key and then put it with `ignore_value`. The value is then empty, on every
    // member.
    let gone = KeyValue::default();
    let kept = old.as_ref().unwrap_or(&gone);
    let value = if request.ignore_value { &kept.value } else { &request.value };
    let lease = if request.ignore_lease { kept.lease } else { request.lease };
    txn.put(&request.key, value, lease)?;
    Ok(PutResponse { header: header(txn.revision()), prev_kv: old.filter(|_| request.prev_kv) })
}

fn delete_range(txn: &mut WriteTxn<'_>, request: &DeleteRangeRequest) -> Result<DeleteRangeResponse> {
    let mut prev_kvs = Vec::new();
    if request.prev_kv {
        let key = request.key.clone();
        let range_end = request.range_end.clone();
        let range = RangeRequest { key, range_end, ..RangeRequest::default() };
        prev_kvs = txn.range(&range)?.kvs.decode()?;
    }
    let deleted = txn.delete_range(&request.key, &request.range_end)?;
    Ok(DeleteRangeResponse { header: header(txn.revision()), deleted, prev_kvs })
}

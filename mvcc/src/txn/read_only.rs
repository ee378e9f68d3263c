//! Transactions that only read. They bypass the writer, and run at one pinned revision.

use super::{apply::header, branch, check_range, compare, range_op};
use crate::{Budget, RangeReader, Result, Store, range::view::View, work::Work};
use oxetcd_api::etcdserverpb::{ResponseOp, TxnRequest, TxnResponse, request_op::Request};
use std::sync::Arc;

/// The response to a transaction that only reads.
#[non_exhaustive]
pub struct TxnReader {
    /// The store's revision, for the header.
    pub revision: i64,
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// The ranges of the chosen branch.
    pub ranges: Vec<RangeReader>,
}

impl Store {
    /// Serves a transaction that only reads ([`is_read_only`](crate::check::is_read_only)), at the current
    /// revision.
    ///
    /// # Errors
    /// As [`Store::range`]; an operation that writes is left out, as if it were empty.
    pub fn read_txn(&self, request: &TxnRequest) -> Result<TxnResponse> {
        self.read_txn_with_pauses(request, &|| {})
    }

    /// As [`Store::read_txn`], for a transaction that takes long: `pause` is called as by
    /// [`Store::range_with_pauses`].
    ///
    /// # Errors
    /// As [`Store::read_txn`].
    pub fn read_txn_with_pauses(&self, request: &TxnRequest, pause: &dyn Fn()) -> Result<TxnResponse> {
        self.read_txn_with(request, &Work::paced(pause))
    }

    /// As [`Store::read_txn`], but gives up with `None` once it has spent `budget`.
    ///
    /// # Errors
    /// As [`Store::read_txn`].
    pub fn try_read_txn(&self, request: &TxnRequest, budget: Budget) -> Result<Option<TxnResponse>> {
        Work::attempt(budget, |work| self.read_txn_with(request, work))
    }

    fn read_txn_with(&self, request: &TxnRequest, work: &Work<'_>) -> Result<TxnResponse> {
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
            Some(Request::RequestRange(range)) => Some(self.open_in(&view, &pin, range)),
            _ => None,
        });
        Ok(TxnReader { revision: view.current, succeeded, ranges: ranges.collect::<Result<_>>()? })
    }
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

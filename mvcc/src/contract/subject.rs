//! The suite for other implementations of etcd's key-value API.

use super::{
    model::{Model, Refusal},
    op::{Op, for_each_request, ops},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op::Request},
    testing::{Failure, Mismatch, check_steps, same, strategy},
};

/// A store under test. It must begin empty at revision 1, and respond as the [`Model`] does, with nothing but the revision
/// in headers. All requests are valid. Panic on an error that is no [`Refusal`].
pub trait Subject {
    /// Runs a transaction. Single puts and deletions come as transactions, too.
    fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse, Refusal>;

    /// Reads a range.
    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Refusal>;

    /// Compacts at a revision.
    fn compact(&mut self, revision: i64) -> Result<(), Refusal>;

    /// Grants a lease that outlasts the test. With `None`, the default, no put has a lease.
    fn grant(&mut self) -> Option<LeaseId> {
        None
    }
}

impl Subject for Model {
    fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse, Refusal> {
        Model::txn(self, request)
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        Model::range(self, request)
    }

    fn compact(&mut self, revision: i64) -> Result<(), Refusal> {
        Model::compact(self, revision)
    }
}

/// The test of [`model_suite!`](crate::model_suite).
///
/// # Errors
/// When a response differs from the model's.
pub fn check_subject<S: Subject>(new: impl Fn() -> S) -> Result<(), Failure> {
    check_steps(Default::default(), ops(), |ops| run(&mut new(), ops))
}

fn run(subject: &mut impl Subject, ops: &[Op]) -> Result<(), Mismatch> {
    let mut model = Model::default();
    let leases = strategy::LEASES.map(|_| subject.grant().inspect(|lease| model.grant(*lease)));
    let actual = |lease| match strategy::LEASES.iter().position(|known| *known == lease) {
        Some(at) => leases[at].unwrap_or(0),
        None if leases[0].is_some() => lease,
        None => 0,
    };
    for op in ops {
        let mut txn = match op.placed(model.revision()) {
            Op::Put(put) => TxnRequest::default().and_then(put),
            Op::Delete(delete) => TxnRequest::default().and_then(delete),
            Op::Txn(txn) => txn,
            Op::Range(range) => {
                same("the response", subject.range(&range), model.range(&range))?;
                continue;
            }
            Op::Compact(revision) => {
                same("the response", subject.compact(revision), model.compact(revision))?;
                continue;
            }
        };
        for_each_request(&mut txn, &mut |request| {
            if let Request::RequestPut(put) = request {
                put.lease = actual(put.lease);
            }
        });
        same("the response", subject.txn(&txn), model.txn(&txn))?;
    }
    let all = RangeRequest::prefix("");
    same("the final content", subject.range(&all), model.range(&all))
}

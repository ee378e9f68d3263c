//! The suite for other implementations of etcd's key-value API.

use super::{
    model::{Model, Refusal},
    op::{Op, for_each_request, wide_op},
    preload::Preload,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op::Request},
    testing::{Brief, Failure, Mismatch, check_steps, proptest::prelude::*, same, strategy},
};
use std::fmt;

/// How many past revisions are read at the end of a sequence.
const FINAL_REVISIONS: usize = 4;

/// A store under test. It must begin empty at revision 1, and respond as the [`Model`] does, with nothing but
/// the revision in headers. All requests are valid. Panic on an error that is no [`Refusal`].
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
    check_subject_with(ProptestConfig::default(), new)
}

/// As [`check_subject`], with your own number of cases, seed or regression file.
///
/// # Errors
/// As [`check_subject`].
pub fn check_subject_with<S: Subject>(config: ProptestConfig, new: impl Fn() -> S) -> Result<(), Failure> {
    check_steps(config, steps(), |steps| {
        let mut subject = new();
        let mut model = Model::default();
        let leases = strategy::LEASES.map(|_| subject.grant().inspect(|lease| model.grant(*lease)));
        let mut test = Test { subject, model, leases, reads: vec![RangeRequest::prefix("")] };
        steps.iter().try_for_each(|step| test.run(step))?;
        test.finish()
    })
}

#[derive(Clone)]
enum Step {
    Request(Op),
    Preload(Preload),
    /// Repeats earlier reads. Random reads hardly ever repeat, so they alone would never hit a cache.
    ReadAgain,
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Request(op) => op.fmt(f),
            Step::Preload(preload) => preload.fmt(f),
            Step::ReadAgain => f.write_str("get each key that was put, and repeat each read"),
        }
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let preload =
        prop_oneof![37 => Just(None), 1 => Just(Some(Preload::Keys)), 2 => Just(Some(Preload::Revisions))];
    let step = prop_oneof![20 => wide_op().prop_map(Step::Request), 1 => Just(Step::ReadAgain)];
    (preload, prop::collection::vec(step, 1..=60))
        .prop_map(|(preload, steps)| preload.map(Step::Preload).into_iter().chain(steps).collect())
}

struct Test<S> {
    subject: S,
    model: Model,
    /// The subject's ids for [`strategy::LEASES`].
    leases: [Option<LeaseId>; 2],
    /// The requests of [`Step::ReadAgain`].
    reads: Vec<RangeRequest>,
}

impl<S: Subject> Test<S> {
    fn run(&mut self, step: &Step) -> Result<(), Mismatch> {
        match step {
            Step::Request(op) => self.request(op.placed(self.model.revision())),
            Step::Preload(preload) => {
                preload.txns().iter().try_for_each(|txn| self.txn(txn))?;
                self.read(&RangeRequest::prefix(""))
            }
            Step::ReadAgain => self.reads.clone().iter().try_for_each(|range| self.read(range)),
        }
    }

    fn request(&mut self, op: Op) -> Result<(), Mismatch> {
        let mut txn = match op {
            Op::Put(put) => TxnRequest::default().and_then(put),
            Op::Delete(delete) => TxnRequest::default().and_then(delete),
            Op::Txn(txn) => txn,
            Op::Range(range) => {
                self.remember(range.clone());
                return same("the response", self.subject.range(&range), self.model.range(&range));
            }
            Op::Compact(revision) => {
                return same("the response", self.subject.compact(revision), self.model.compact(revision));
            }
        };
        for_each_request(&mut txn, &mut |request| {
            if let Request::RequestPut(put) = request {
                put.lease = self.actual_lease(put.lease);
                self.remember(RangeRequest::key(put.key.clone()));
            }
        });
        self.txn(&txn)
    }

    fn actual_lease(&self, lease: LeaseId) -> LeaseId {
        match strategy::LEASES.iter().position(|known| *known == lease) {
            Some(at) => self.leases[at].unwrap_or(0),
            None if self.leases[0].is_some() => lease,
            None => 0,
        }
    }

    fn remember(&mut self, range: RangeRequest) {
        if !self.reads.contains(&range) {
            self.reads.push(range);
        }
    }

    fn txn(&mut self, txn: &TxnRequest) -> Result<(), Mismatch> {
        same("the response", self.subject.txn(txn), self.model.txn(txn))
    }

    /// Checks a read that is not among the reported steps, so a mismatch includes the request.
    fn read(&mut self, range: &RangeRequest) -> Result<(), Mismatch> {
        let what = format!("the response to {:?}", Brief(range));
        same(&what, self.subject.range(range), self.model.range(range))
    }

    fn finish(mut self) -> Result<(), Mismatch> {
        self.run(&Step::ReadAgain)?;
        let mut past = (1..self.model.revision()).rev().take(FINAL_REVISIONS);
        past.try_for_each(|revision| self.read(&RangeRequest { revision, ..RangeRequest::prefix("") }))
    }
}

//! The operations of etcd's key-value API, and random sequences of them.

use crate::check;
use oxetcd_api::{
    etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, request_op::Request},
    testing::{Brief, proptest::prelude::*, strategy, wide},
};
use std::fmt;

/// One valid request. Its revisions are relative until it is [`placed`](Op::placed): -2 is two before the
/// current one.
#[derive(Clone, PartialEq)]
pub enum Op {
    /// Sets a key.
    Put(PutRequest),
    /// Deletes a range.
    Delete(DeleteRangeRequest),
    /// Reads a range.
    Range(RangeRequest),
    /// Runs a transaction.
    Txn(TxnRequest),
    /// Compacts at a revision.
    Compact(i64),
}

impl Op {
    /// The request for a store at `revision`. A read of revision 0, the current one, keeps that value.
    #[must_use]
    pub fn placed(&self, revision: i64) -> Op {
        let mut op = self.clone();
        match &mut op {
            Op::Put(_) | Op::Delete(_) => {}
            Op::Range(range) => range.revision = place(range.revision, revision),
            Op::Txn(txn) => for_each_request(txn, &mut |request| {
                if let Request::RequestRange(range) = request {
                    range.revision = place(range.revision, revision);
                }
            }),
            Op::Compact(distance) => *distance = distance.saturating_add(revision),
        }
        op
    }
}

pub(super) fn place(distance: i64, revision: i64) -> i64 {
    if distance == 0 { 0 } else { revision.saturating_add(distance) }
}

/// Visits the operations of both branches, at every level.
pub(super) fn for_each_request(txn: &mut TxnRequest, visit: &mut dyn FnMut(&mut Request)) {
    for operation in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut operation.request {
            Some(Request::RequestTxn(nested)) => for_each_request(nested, visit),
            Some(request) => visit(request),
            None => {}
        }
    }
}

impl fmt::Debug for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Op::Put(put) => Brief(put).fmt(f),
            Op::Delete(delete) => Brief(delete).fmt(f),
            Op::Range(range) => Brief(range).fmt(f),
            Op::Txn(txn) => Brief(txn).fmt(f),
            Op::Compact(revision) => write!(f, "compact revision={revision}"),
        }
    }
}

/// A relative revision, mostly one that can be read.
pub(super) fn distance() -> impl Strategy<Value = i64> {
    prop_oneof![6 => Just(0), 5 => -8..3i64]
}

/// Replaces an invalid transaction with an empty one. With a filter, long runs would exceed proptest's limit
/// of rejections.
fn valid(txn: TxnRequest) -> TxnRequest {
    if check::txn(&txn, 128).is_ok() { txn } else { TxnRequest::default() }
}

pub(super) fn wide_op() -> impl Strategy<Value = Op> {
    let distance = || prop_oneof![20 => distance(), 1 => wide::large_number()];
    prop_oneof![
        8 => wide::put().prop_map(Op::Put).boxed(),
        4 => wide::delete().prop_map(Op::Delete).boxed(),
        6 => wide::range(distance()).prop_map(Op::Range).boxed(),
        6 => wide::txn(distance()).prop_map(valid).prop_map(Op::Txn).boxed(),
        2 => prop_oneof![10 => -8..2i64, 1 => wide::large_number()].prop_map(Op::Compact).boxed(),
    ]
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        8 => strategy::put().prop_map(Op::Put),
        4 => strategy::delete().prop_map(Op::Delete),
        6 => strategy::range(distance()).prop_map(Op::Range),
        6 => strategy::txn(distance()).prop_map(valid).prop_map(Op::Txn),
        2 => (-8..2i64).prop_map(Op::Compact),
    ]
}

/// Sequences of up to 60 operations.
///
/// ```
/// use oxetcd_mvcc::contract::{Model, Op, check_steps, holds, ops};
///
/// check_steps(Default::default(), ops(), |ops| {
///     let mut model = Model::default();
///     for op in ops {
///         if let Op::Txn(txn) = op.placed(model.revision()) {
///             let before = model.revision();
///             _ = model.txn(&txn);
///             holds("a transaction takes one revision at most", model.revision() <= before + 1)?;
///         }
///     }
///     Ok(())
/// })?;
/// # Ok::<(), oxetcd_mvcc::contract::Failure>(())
/// ```
pub fn ops() -> impl Strategy<Value = Vec<Op>> {
    prop::collection::vec(op(), 1..=60)
}

/// As [`ops`], with the inputs of [`wide`] and some revisions in the far future.
pub fn wide_ops() -> impl Strategy<Value = Vec<Op>> {
    prop::collection::vec(wide_op(), 1..=60)
}

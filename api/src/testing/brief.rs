//! Requests in one line each, for failure reports.

use crate::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::TargetUnion,
    range_request::{SortOrder, SortTarget},
    request_op::Request,
};
use bytes::Bytes;
use std::fmt::{Debug, Formatter, Result};

/// Prints a request without the fields that have their default: `put "a" "v1" lease=2`.
pub struct Brief<'a, T>(pub &'a T);

/// A long key or value shows its beginning and its length.
impl Debug for Brief<'_, Bytes> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self.0.len() {
            ..100 => write!(f, "\"{}\"", self.0.escape_ascii()),
            length => write!(f, "\"{}...\"({length} bytes)", self.0[..4].escape_ascii()),
        }
    }
}

fn keys(f: &mut Formatter<'_>, verb: &str, key: &Bytes, end: &Bytes) -> Result {
    write!(f, "{verb} {:?}", Brief(key))?;
    if end.is_empty() { Ok(()) } else { write!(f, "..{:?}", Brief(end)) }
}

/// Prints the named fields of a request that are set.
macro_rules! fields {
    ($f:ident, $request:expr, $default:expr; $($field:ident)*) => {
        $(
            if $request.$field != $default {
                write!($f, " {}={}", stringify!($field), $request.$field)?;
            }
        )*
    };
}

impl Debug for Brief<'_, PutRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "put {:?} {:?}", Brief(&self.0.key), Brief(&self.0.value))?;
        fields!(f, self.0, 0; lease);
        fields!(f, self.0, bool::default(); prev_kv ignore_value ignore_lease);
        Ok(())
    }
}

impl Debug for Brief<'_, DeleteRangeRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        keys(f, "delete", &self.0.key, &self.0.range_end)?;
        fields!(f, self.0, bool::default(); prev_kv);
        Ok(())
    }
}

impl Debug for Brief<'_, RangeRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        keys(f, "get", &self.0.key, &self.0.range_end)?;
        fields!(f, self.0, 0; revision limit min_mod_revision max_mod_revision min_create_revision max_create_revision);
        fields!(f, self.0, bool::default(); serializable keys_only count_only);
        match (self.0.sort_target(), self.0.sort_order()) {
            (SortTarget::Key, SortOrder::None) => Ok(()),
            (target, order) => write!(f, " sort={target:?},{order:?}"),
        }
    }
}

impl Debug for Brief<'_, Compare> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        keys(f, "key", &self.0.key, &self.0.range_end)?;
        self.0.target_union.iter().try_for_each(|target| match target {
            TargetUnion::Value(value) => write!(f, " {:?} Value({:?})", self.0.result(), Brief(value)),
            _ => write!(f, " {:?} {target:?}", self.0.result()),
        })
    }
}

impl Debug for Brief<'_, RequestOp> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match &self.0.request {
            Some(Request::RequestPut(put)) => Brief(put).fmt(f),
            Some(Request::RequestDeleteRange(delete)) => Brief(delete).fmt(f),
            Some(Request::RequestRange(range)) => Brief(range).fmt(f),
            Some(Request::RequestTxn(txn)) => Brief(txn).fmt(f),
            None => f.write_str("nothing"),
        }
    }
}

impl Debug for Brief<'_, TxnRequest> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let compare: Vec<_> = self.0.compare.iter().map(Brief).collect();
        let [success, failure] =
            [&self.0.success, &self.0.failure].map(|branch| branch.iter().map(Brief).collect::<Vec<_>>());
        write!(f, "if {compare:?} then {success:?} else {failure:?}")
    }
}

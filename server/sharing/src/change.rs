//! The keys that a request may change, and how much it may add, as far as that is known before it runs.

use crate::Size;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{
        Compare, DeleteRangeRequest, InternalRaftRequest, PutRequest, RequestOp, TxnRequest,
        compare::TargetUnion, request_op::Request,
    },
    internal::limits::LIMITS_PREFIX,
};
use std::collections::BTreeSet;

/// A put or a deletion.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The first key.
    pub key: &'a [u8],
    /// As in a request. It is empty for a put.
    range_end: &'a [u8],
    /// Whether it is a put.
    pub is_put: bool,
}

impl<'a> Change<'a> {
    /// The changes of `entry`. For a transaction, they are those of all branches.
    pub fn all_of(entry: &'a InternalRaftRequest) -> Vec<Self> {
        let mut changes = Vec::new();
        changes.extend(entry.put.as_ref().map(Change::of_put));
        changes.extend(entry.delete_range.as_ref().map(Change::of_deletion));
        let mut txns: Vec<&TxnRequest> = entry.txn.iter().collect();
        while let Some(txn) = txns.pop() {
            for operation in txn.success.iter().chain(&txn.failure) {
                match &operation.request {
                    Some(Request::RequestPut(put)) => changes.push(Change::of_put(put)),
                    Some(Request::RequestDeleteRange(delete)) => changes.push(Change::of_deletion(delete)),
                    Some(Request::RequestTxn(nested)) => txns.push(nested),
                    Some(Request::RequestRange(_)) | None => {}
                }
            }
        }
        changes
    }

    fn of_put(put: &'a PutRequest) -> Self {
        Change { key: &put.key, range_end: &[], is_put: true }
    }

    fn of_deletion(delete: &'a DeleteRangeRequest) -> Self {
        Change { key: &delete.key, range_end: &delete.range_end, is_put: false }
    }

    fn contains(&self, key: &[u8]) -> bool {
        match self.range_end {
            [] => key == self.key,
            [0] => key >= self.key,
            end => key >= self.key && key < end,
        }
    }

    /// Whether the change may affect a key in `range`.
    pub fn overlaps(&self, range: &KeyRange) -> bool {
        let first_common = self.key.max(range.start());
        self.contains(first_common) && range.contains(first_common)
    }

    /// Whether the change begins at a key that stores a limit.
    pub fn names_limit(&self) -> bool {
        self.key.starts_with(LIMITS_PREFIX.as_bytes())
    }

    /// Whether the change may affect a key that stores a limit.
    pub fn may_affect_limit(&self) -> bool {
        self.names_limit() || self.contains(LIMITS_PREFIX.as_bytes())
    }
}

/// The most that `entry` can add, if each put adds `of_put`. A transaction adds that of its larger branch.
pub fn growth(entry: &InternalRaftRequest, of_put: &dyn Fn(&PutRequest) -> Size) -> Size {
    match (&entry.put, &entry.txn) {
        (Some(put), _) => of_put(put),
        (_, Some(txn)) => growth_of_txn(txn, of_put),
        _ => Size::default(),
    }
}

/// The live keys that `entry` deletes whenever it puts anything. Only a transaction that compares a key's
/// modification revision proves that the key is live. Without that proof, many transactions in flight could
/// each spend the room of the same deletion.
pub fn certain_deletions(entry: &InternalRaftRequest) -> BTreeSet<&[u8]> {
    let Some(txn) = &entry.txn else { return BTreeSet::new() };
    // A put in the failure branch would run without the deletions.
    if !txn.failure.iter().all(|operation| matches!(operation.request, Some(Request::RequestRange(_)))) {
        return BTreeSet::new();
    }
    let proves_life = |compare: &&Compare| {
        matches!(compare.target_union, Some(TargetUnion::ModRevision(revision @ 1..))
            if **compare == Compare::mod_revision_eq(compare.key.clone(), revision))
    };
    let live: BTreeSet<&[u8]> =
        txn.compare.iter().filter(proves_life).map(|compare| &compare.key[..]).collect();
    let deleted = txn.success.iter().filter_map(|operation| match &operation.request {
        Some(Request::RequestDeleteRange(delete)) if delete.range_end.is_empty() => Some(&delete.key[..]),
        _ => None,
    });
    deleted.filter(|key| live.contains(key)).collect()
}

fn growth_of_txn(txn: &TxnRequest, of_put: &dyn Fn(&PutRequest) -> Size) -> Size {
    let of_branch = |branch: &[RequestOp]| {
        let mut sum = Size::default();
        for operation in branch {
            match &operation.request {
                Some(Request::RequestPut(put)) => sum += of_put(put),
                Some(Request::RequestTxn(nested)) => sum += growth_of_txn(nested, of_put),
                _ => {}
            }
        }
        sum
    };
    let success = of_branch(&txn.success);
    let failure = of_branch(&txn.failure);
    Size { bytes: success.bytes.max(failure.bytes), keys: success.keys.max(failure.keys) }
}

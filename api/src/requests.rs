//! Constructors of common requests and comparisons.
//!
//! Set other fields directly, or with `..`: `RangeRequest { limit: 10, ..RangeRequest::prefix("jobs/") }`.

use crate::{
    KeyRange, LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
        WatchCreateRequest,
        compare::{CompareResult, CompareTarget, TargetUnion},
        request_op::Request,
    },
};
use bytes::Bytes;

/// The `key` and `range_end` of all keys that start with `prefix`.
fn prefix_range(prefix: Bytes) -> (Bytes, Bytes) {
    const ZERO: Bytes = Bytes::from_static(&[0]);
    match KeyRange::prefix(prefix) {
        KeyRange::Between(start, end) => (start, end),
        // An empty key is invalid, so the smallest valid one is used.
        KeyRange::From(start) | KeyRange::Single(start) => {
            (if start.is_empty() { ZERO } else { start }, ZERO)
        }
    }
}

/// Defines the constructors for one key and for a prefix.
macro_rules! about_keys {
    ($($request:ident: $does:literal;)*) => {
        $(
            impl $request {
                #[doc = concat!($does, " one key.")]
                pub fn key(key: impl Into<Bytes>) -> Self {
                    $request { key: key.into(), ..Default::default() }
                }

                #[doc = concat!($does, " all keys that start with `prefix`; an empty one is every key.")]
                pub fn prefix(prefix: impl Into<Bytes>) -> Self {
                    let (key, range_end) = prefix_range(prefix.into());
                    $request { key, range_end, ..Default::default() }
                }
            }
        )*
    };
}
about_keys! {
    RangeRequest: "Reads";
    DeleteRangeRequest: "Deletes";
    WatchCreateRequest: "Watches";
}

impl PutRequest {
    /// Writes a key.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        PutRequest { key: key.into(), value: value.into(), ..Default::default() }
    }

    /// Attaches the key to `lease`.
    #[must_use]
    pub fn with_lease(self, lease: LeaseId) -> Self {
        PutRequest { lease, ..self }
    }
}

impl LeaseGrantRequest {
    /// A lease with a TTL of `ttl_s` seconds, whose id the server chooses.
    pub fn new(ttl_s: i64) -> Self {
        LeaseGrantRequest { ttl: ttl_s, id: 0 }
    }
}

impl Compare {
    /// Whether the key has this value. False for a key that does not exist.
    pub fn value_eq(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self::equal(key, CompareTarget::Value, TargetUnion::Value(value.into()))
    }

    /// Whether the key's value sorts before `value`, byte by byte. False for a key that does not exist.
    pub fn value_lt(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self::value_eq(key, value).with_result(CompareResult::Less)
    }

    /// Whether the key's value sorts after `value`, byte by byte. False for a key that does not exist.
    pub fn value_gt(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self::value_eq(key, value).with_result(CompareResult::Greater)
    }

    /// Whether the key has this version: the number of puts since its creation, or 0 if it does not exist.
    pub fn version_eq(key: impl Into<Bytes>, version: i64) -> Self {
        Self::equal(key, CompareTarget::Version, TargetUnion::Version(version))
    }

    /// Whether the key has a lower version. A key that does not exist has version 0.
    pub fn version_lt(key: impl Into<Bytes>, version: i64) -> Self {
        Self::version_eq(key, version).with_result(CompareResult::Less)
    }

    /// Whether the key has a higher version. A key that does not exist has version 0.
    pub fn version_gt(key: impl Into<Bytes>, version: i64) -> Self {
        Self::version_eq(key, version).with_result(CompareResult::Greater)
    }

    /// Whether the key was last written at this revision.
    pub fn mod_revision_eq(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::equal(key, CompareTarget::Mod, TargetUnion::ModRevision(revision))
    }

    /// Whether the key was last written before this revision. A key that does not exist has revision 0.
    pub fn mod_revision_lt(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::mod_revision_eq(key, revision).with_result(CompareResult::Less)
    }

    /// Whether the key was last written after this revision. A key that does not exist has revision 0.
    pub fn mod_revision_gt(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::mod_revision_eq(key, revision).with_result(CompareResult::Greater)
    }

    /// Whether the key was created at this revision; 0: it does not exist.
    pub fn create_revision_eq(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::equal(key, CompareTarget::Create, TargetUnion::CreateRevision(revision))
    }

    /// Whether the key was created before this revision. A key that does not exist has revision 0.
    pub fn create_revision_lt(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::create_revision_eq(key, revision).with_result(CompareResult::Less)
    }

    /// Whether the key was created after this revision. A key that does not exist has revision 0.
    pub fn create_revision_gt(key: impl Into<Bytes>, revision: i64) -> Self {
        Self::create_revision_eq(key, revision).with_result(CompareResult::Greater)
    }

    /// Whether the key is attached to this lease. A key that has no lease, or does not exist, has lease 0.
    pub fn lease_eq(key: impl Into<Bytes>, lease: LeaseId) -> Self {
        Self::equal(key, CompareTarget::Lease, TargetUnion::Lease(lease))
    }

    /// Whether the key does not exist.
    pub fn absent(key: impl Into<Bytes>) -> Self {
        Self::create_revision_eq(key, 0)
    }

    /// Whether the key exists.
    pub fn exists(key: impl Into<Bytes>) -> Self {
        Self::create_revision_gt(key, 0)
    }

    fn with_result(self, result: CompareResult) -> Self {
        Compare { result: result as i32, ..self }
    }

    fn equal(key: impl Into<Bytes>, target: CompareTarget, value: TargetUnion) -> Self {
        Compare {
            result: CompareResult::Equal as i32,
            target: target as i32,
            key: key.into(),
            target_union: Some(value),
            ..Default::default()
        }
    }
}

impl TxnRequest {
    /// A transaction with these comparisons. An empty list always succeeds.
    pub fn when(compare: impl IntoIterator<Item = Compare>) -> Self {
        TxnRequest { compare: compare.into_iter().collect(), ..Default::default() }
    }

    /// Adds an operation that runs if all comparisons hold.
    #[must_use]
    pub fn and_then(mut self, operation: impl Into<RequestOp>) -> Self {
        self.success.push(operation.into());
        self
    }

    /// Adds an operation that runs if any comparison fails.
    #[must_use]
    pub fn or_else(mut self, operation: impl Into<RequestOp>) -> Self {
        self.failure.push(operation.into());
        self
    }
}

/// Defines which requests are operations of a transaction.
macro_rules! operations {
    ($($request:ident => $variant:ident;)*) => {
        $(
            impl From<$request> for RequestOp {
                fn from(request: $request) -> Self {
                    RequestOp { request: Some(Request::$variant(request)) }
                }
            }
        )*
    };
}
operations! {
    RangeRequest => RequestRange;
    PutRequest => RequestPut;
    DeleteRangeRequest => RequestDeleteRange;
    TxnRequest => RequestTxn;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_sets_key_and_range_end() {
        let range = |prefix: &'static [u8]| {
            let request = RangeRequest::prefix(prefix);
            (request.key.to_vec(), request.range_end.to_vec())
        };
        assert_eq!(range(b"ab"), (b"ab".to_vec(), b"ac".to_vec()));
        assert_eq!(range(b"\xff"), (b"\xff".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b""), (b"\0".to_vec(), b"\0".to_vec()), "every key");
    }

    #[test]
    fn a_transaction_has_its_operations_in_order() {
        let txn = TxnRequest::when([Compare::absent("k")])
            .and_then(PutRequest::new("k", "v").with_lease(7))
            .and_then(DeleteRangeRequest::key("old"))
            .or_else(RangeRequest::key("k"));
        assert_eq!((txn.compare.len(), txn.success.len(), txn.failure.len()), (1, 2, 1));
        let Some(Request::RequestPut(put)) = &txn.success[0].request else { panic!("{txn:?}") };
        assert_eq!((&put.key[..], &put.value[..], put.lease), (&b"k"[..], &b"v"[..], 7));
        assert_eq!(Compare::exists("k").result(), CompareResult::Greater);
    }
}

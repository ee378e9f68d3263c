//! Strategies for keys, ranges and requests. They draw from few keys and values, so that requests meet.

use crate::{KeyRange, LeaseId, etcdserverpb as pb};
use bytes::Bytes;
use pb::{compare::TargetUnion, request_op::Request};
use proptest::prelude::*;

/// The leases that a test should grant.
pub const LEASES: [LeaseId; 2] = [1, 2];

const RARE_KEYS: u32 = 400;

fn rare_key(number: u32) -> Bytes {
    format!("b/{number:04}").into()
}

/// The 400 keys that [`key`] rarely yields, unsorted. Put them first to test a store that is not tiny.
pub fn rare_keys() -> impl Iterator<Item = Bytes> {
    (0..RARE_KEYS).map(|number| rare_key(number * 129 % RARE_KEYS))
}

/// A key: mostly one of six, otherwise one of [`rare_keys`].
pub fn key() -> impl Strategy<Value = Bytes> {
    let few = vec!["a", "aa", "b", "c", "a key of more than a few words", "d"];
    prop_oneof![4 => prop::sample::select(few).prop_map(Bytes::from), 1 => (0..RARE_KEYS).prop_map(rare_key)]
}

/// A `range_end` in each of its forms: empty, a key, or a zero byte.
pub fn range_end() -> impl Strategy<Value = Bytes> {
    prop_oneof![3 => Just(Bytes::new()), 3 => key(), 1 => Just("z".into()), 2 => Just(Bytes::from_static(b"\0"))]
}

/// A range of any kind, which may be empty.
pub fn key_range() -> impl Strategy<Value = KeyRange> {
    (key(), range_end()).prop_map(|(key, end)| KeyRange::new(key, end))
}

/// A valid put. Its lease is 0 (none), one of [`LEASES`], or rarely another, which a test leaves ungranted.
pub fn put() -> impl Strategy<Value = pb::PutRequest> {
    let lease = prop_oneof![6 => Just(0), 4 => prop::sample::select(LEASES.to_vec()), 1 => Just(9)];
    let flags = (any::<bool>(), prop::bool::weighted(0.1), prop::bool::weighted(0.1));
    (key(), 0..9u8, lease, flags).prop_map(|(key, value, lease, (prev_kv, ignore_value, ignore_lease))| {
        let value = if ignore_value { Bytes::new() } else { format!("v{value}").into() };
        let lease = if ignore_lease { 0 } else { lease };
        pb::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease }
    })
}

/// A valid deletion.
pub fn delete() -> impl Strategy<Value = pb::DeleteRangeRequest> {
    (key(), range_end(), any::<bool>()).prop_map(|(key, range_end, prev_kv)| pb::DeleteRangeRequest {
        key,
        range_end,
        prev_kv,
    })
}

/// A valid read with any options, at one of `revisions`; 0 is the current one.
pub fn range(revisions: impl Strategy<Value = i64>) -> impl Strategy<Value = pb::RangeRequest> {
    let filter = || prop_oneof![9 => Just(0), 1 => 1..20i64];
    let sort = (0..3i32, 0..5i32, (0..6i64).prop_map(|limit| if limit == 5 { -1 } else { limit }));
    let flags = (prop::bool::weighted(0.3), prop::bool::weighted(0.1));
    (key(), range_end(), revisions, sort, flags, (filter(), filter(), filter(), filter())).prop_map(
        |(key, range_end, revision, (sort_order, sort_target, limit), (keys_only, count_only), filters)| {
            pb::RangeRequest {
                key,
                range_end,
                limit,
                revision,
                sort_order,
                sort_target,
                serializable: false,
                keys_only,
                count_only,
                min_mod_revision: filters.0,
                max_mod_revision: filters.1,
                min_create_revision: filters.2,
                max_create_revision: filters.3,
            }
        },
    )
}

/// A comparison of any kind.
pub fn compare() -> impl Strategy<Value = pb::Compare> {
    (key(), range_end(), 0..4i32, 0..5i32, 0..12i64).prop_map(|(key, range_end, result, target, number)| {
        let union = match target {
            0 => TargetUnion::Version(number),
            1 => TargetUnion::CreateRevision(number),
            2 => TargetUnion::ModRevision(number),
            3 => TargetUnion::Value(format!("v{number}").into()),
            _ => TargetUnion::Lease(number),
        };
        pb::Compare { result, target, key, range_end, target_union: Some(union) }
    })
}

/// A transaction of up to three levels, whose reads are at `revisions`. It may write a key twice, which etcd
/// refuses.
pub fn txn(revisions: impl Strategy<Value = i64> + 'static) -> impl Strategy<Value = pb::TxnRequest> {
    let leaf = prop_oneof![
        put().prop_map(Request::RequestPut),
        delete().prop_map(Request::RequestDeleteRange),
        range(revisions).prop_map(Request::RequestRange),
    ];
    txn_of(leaf, compare)
}

pub(super) fn txn_of<C: Strategy<Value = pb::Compare> + 'static>(
    leaf: impl Strategy<Value = Request> + 'static,
    compare: impl Fn() -> C + 'static,
) -> impl Strategy<Value = pb::TxnRequest> {
    let outermost = compare();
    let operation = leaf.prop_recursive(2, 8, 3, move |inner| {
        let list = || prop::collection::vec(inner.clone(), 0..3);
        (prop::collection::vec(compare(), 0..2), list(), list())
            .prop_map(|(compare, then, otherwise)| Request::RequestTxn(transaction(compare, then, otherwise)))
    });
    let list = || prop::collection::vec(operation.clone(), 0..4);
    (prop::collection::vec(outermost, 0..2), list(), list())
        .prop_map(|(compare, then, otherwise)| transaction(compare, then, otherwise))
}

fn transaction(compare: Vec<pb::Compare>, then: Vec<Request>, otherwise: Vec<Request>) -> pb::TxnRequest {
    let list = |requests: Vec<Request>| {
        requests.into_iter().map(|request| pb::RequestOp { request: Some(request) }).collect()
    };
    pb::TxnRequest { compare, success: list(then), failure: list(otherwise) }
}

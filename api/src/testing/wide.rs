//! The strategies of [`strategy`], with unusual inputs mixed in: binary keys, keys that are prefixes of each
//! other, empty and large values, and extreme numbers. Later releases may add more.
//!
//! Unusual inputs come from short lists, so that requests still meet. Each shrinks to a usual one unless the
//! failure needs it.

use super::strategy;
use crate::{KeyRange, etcdserverpb as pb};
use bytes::Bytes;
use pb::{compare::TargetUnion, request_op::Request};
use proptest::{option::weighted, prelude::*, sample::select};
use std::sync::LazyLock;

/// Longer than 64 KiB. Its period is a prime, so that pages or chunks of it differ.
static LONG: LazyLock<Bytes> = LazyLock::new(|| (b'#'..).take(89).cycle().take(70_000).collect());

/// A key that breaks code which takes keys for text, for C strings or for patterns, or their length for a
/// byte.
pub fn unusual_key() -> impl Strategy<Value = Bytes> {
    let short: [&[u8]; 10] =
        [b"a/", b"a/b", b"A", b"a%", b"a\0", b"a\xff", b"\0", b"\x80", b"\xff", b"\xff\xff"];
    let long = [LONG.slice(..300), LONG.slice(..301)];
    select(short.into_iter().map(Bytes::from_static).chain(long).collect::<Vec<_>>())
}

/// A value that is empty, binary, above 255 bytes or, rarely, above 64 KiB.
pub fn unusual_value() -> impl Strategy<Value = Bytes> {
    let short: [&[u8]; 5] = [b"v", b"\0", b"\xff", b"v\0\x80\0", b" \"v\\,\r\n"];
    prop_oneof![
        5 => Just(Bytes::new()),
        8 => select(short.map(Bytes::from_static).to_vec()),
        2 => select(vec![LONG.slice(..256), LONG.slice(..5000)]),
        1 => select(vec![LONG.slice(..1 << 16), LONG.clone()]),
    ]
}

/// A positive number that does not fit 8, 16 or 32 bits, an `f64`, or an increment.
pub fn large_number() -> impl Strategy<Value = i64> {
    select(vec![1 << 8, 1 << 16, 1 << 31, 1 << 32, (1 << 32) + 1, (1 << 53) + 1, i64::MAX - 1, i64::MAX])
}

/// A [`large_number`] or a negative one; never 0.
pub fn extreme_number() -> impl Strategy<Value = i64> {
    prop_oneof![3 => large_number(), 1 => select(vec![-1, i64::MIN + 1, i64::MIN])]
}

/// Generates values from `usual`. With probability `share`, applies `change` with a value from `unusual`.
fn mix<T: std::fmt::Debug, U: std::fmt::Debug>(
    usual: impl Strategy<Value = T>,
    share: f64,
    unusual: impl Strategy<Value = U>,
    change: impl Fn(&mut T, U),
) -> impl Strategy<Value = T> {
    (usual, weighted(share, unusual)).prop_map(move |(mut value, unusual)| {
        if let Some(unusual) = unusual {
            change(&mut value, unusual);
        }
        value
    })
}

/// A `key` and a `range_end`, of which at least one is unusual.
fn unusual_bounds() -> BoxedStrategy<(Bytes, Bytes)> {
    prop_oneof![2 => (unusual_key(), strategy::range_end()), 1 => (key(), unusual_key())].boxed()
}

/// As [`strategy::key`].
pub fn key() -> impl Strategy<Value = Bytes> {
    prop_oneof![4 => strategy::key(), 1 => unusual_key()]
}

/// As [`strategy::key_range`].
pub fn key_range() -> impl Strategy<Value = KeyRange> {
    mix(strategy::key_range(), 0.2, unusual_bounds(), |range, (key, end)| *range = KeyRange::new(key, end))
}

/// As [`strategy::put`].
pub fn put() -> impl Strategy<Value = pb::PutRequest> {
    let put = mix(strategy::put(), 0.2, unusual_key(), |put, key| put.key = key);
    mix(put, 0.3, unusual_value(), |put, value| {
        if !put.ignore_value {
            put.value = value;
        }
    })
}

/// As [`strategy::delete`].
pub fn delete() -> impl Strategy<Value = pb::DeleteRangeRequest> {
    mix(strategy::delete(), 0.2, unusual_bounds(), |delete, bounds| (delete.key, delete.range_end) = bounds)
}

/// As [`strategy::range`].
pub fn range(revisions: impl Strategy<Value = i64>) -> impl Strategy<Value = pb::RangeRequest> {
    let usual = strategy::range(revisions);
    let range = mix(usual, 0.2, unusual_bounds(), |range, bounds| (range.key, range.range_end) = bounds);
    mix(range, 0.2, (0..7, large_number()), |range, (field, number)| match field {
        0 => range.min_mod_revision = number,
        1 => range.max_mod_revision = number,
        2 => range.min_create_revision = number,
        3 => range.max_create_revision = number,
        _ => range.limit = number,
    })
}

/// As [`strategy::compare`].
pub fn compare() -> impl Strategy<Value = pb::Compare> {
    let usual = strategy::compare();
    let compare =
        mix(usual, 0.2, unusual_bounds(), |compare, bounds| (compare.key, compare.range_end) = bounds);
    mix(compare, 0.2, (unusual_value(), extreme_number()), |compare, (value, number)| {
        use TargetUnion::{CreateRevision, Lease, ModRevision, Value, Version};
        match &mut compare.target_union {
            Some(Value(target)) => *target = value,
            Some(Version(target) | CreateRevision(target) | ModRevision(target) | Lease(target)) => {
                *target = number
            }
            None => {}
        }
    })
}

/// As [`strategy::txn`].
pub fn txn(revisions: impl Strategy<Value = i64> + 'static) -> impl Strategy<Value = pb::TxnRequest> {
    // Boxed, because the nested trees of values would fill a test thread's stack.
    let leaf = prop_oneof![
        put().prop_map(Request::RequestPut).boxed(),
        delete().prop_map(Request::RequestDeleteRange).boxed(),
        range(revisions).prop_map(Request::RequestRange).boxed(),
    ];
    let compare = compare().boxed();
    strategy::txn_of(leaf, move || compare.clone())
}

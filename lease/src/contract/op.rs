//! Operations on a lease book, and random sequences of them.

use crate::MAX_TTL_S;
use oxetcd_api::{
    LeaseId,
    testing::{proptest::prelude::*, wide},
};

/// One call to a book, or one event around it. Keys are single bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are the arguments of the book's methods")]
pub enum Op {
    /// Grants a lease. The id or TTL may be invalid.
    Grant { id: LeaseId, ttl_s: i64 },
    /// Revokes a lease.
    Revoke { id: LeaseId },
    /// Renews a lease.
    Renew { id: LeaseId },
    /// Attaches a key.
    Attach { id: LeaseId, key: u8 },
    /// Detaches a key.
    Detach { key: u8 },
    /// Time passes.
    Advance { ms: u64 },
    /// Asks for expired leases.
    Expired { limit: usize },
    /// Stores the checkpoints that are due.
    Checkpoint,
    /// Becomes the primary.
    Promote { extend_ms: u64 },
    /// Stops being the primary.
    Demote,
    /// The process starts again. A clean stop first stores all checkpoints.
    Restart { clean: bool },
}

/// Sequences of up to 120 operations that begin with a promotion. They have few leases and short steps of
/// time, so that the same lease is met again and again.
pub fn ops() -> impl Strategy<Value = Vec<Op>> {
    let id = || 0_i64..5;
    let ttl = prop_oneof![8 => -1_i64..15, 1 => Just(MAX_TTL_S), 1 => Just(MAX_TTL_S + 1)];
    let op = prop_oneof![
        6 => (id(), ttl).prop_map(|(id, ttl_s)| Op::Grant { id, ttl_s }),
        3 => id().prop_map(|id| Op::Revoke { id }),
        9 => id().prop_map(|id| Op::Renew { id }),
        6 => (id(), 0_u8..12).prop_map(|(id, key)| Op::Attach { id, key }),
        3 => (0_u8..12).prop_map(|key| Op::Detach { key }),
        12 => (0_u64..4_000).prop_map(|ms| Op::Advance { ms }),
        9 => (0_usize..5).prop_map(|limit| Op::Expired { limit }),
        6 => Just(Op::Checkpoint),
        2 => (0_u64..3_000).prop_map(|extend_ms| Op::Promote { extend_ms }),
        1 => Just(Op::Demote),
        1 => any::<bool>().prop_map(|clean| Op::Restart { clean }),
    ];
    prop::collection::vec(op, 1..120).prop_map(|ops| [vec![Op::Promote { extend_ms: 0 }], ops].concat())
}

/// As [`ops`], but some leases have extreme ids. An id is replaced throughout a sequence, so operations hit
/// the same lease just as often.
pub fn wide_ops() -> impl Strategy<Value = Vec<Op>> {
    let replacements = prop::collection::vec((1_i64..5, wide::extreme_number()), 0..4);
    (replacements, ops()).prop_map(|(replacements, mut ops)| {
        for op in &mut ops {
            if let Op::Grant { id, .. } | Op::Revoke { id } | Op::Renew { id } | Op::Attach { id, .. } = op {
                *id = replacements.iter().find(|(small, _)| small == id).map_or(*id, |(_, extreme)| *extreme);
            }
        }
        ops
    })
}

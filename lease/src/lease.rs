//! One lease.

use crate::attached::List;

/// An infinite deadline, which every lease has on a member that is not the primary.
pub(crate) const FOREVER: u64 = u64::MAX;
/// The slot of a lease that has no live entry in a schedule.
pub(crate) const UNSCHEDULED: u64 = u64::MAX;

/// A lease as the book holds it. Small on purpose: there may be a million of them.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    /// Granted TTL in seconds.
    pub(crate) ttl_s: i64,
    /// Remaining TTL as last checkpointed, in seconds and with the sign of the checkpoint; 0 when there is
    /// none.
    pub(crate) remaining_s: i64,
    /// When the primary last requested a checkpoint that may still be in flight, by the primary's clock; 0 if
    /// there is none. A renewal must clear such a checkpoint although it is not stored yet.
    pub(crate) checkpoint_requested_ms: u64,
    /// When it expires, on the primary's clock.
    pub(crate) deadline_ms: u64,
    /// The time of its live entry in the expiry schedule.
    pub(crate) expiry_slot: u64,
    /// The time of its live entry in the checkpoint schedule.
    pub(crate) checkpoint_slot: u64,
    /// Its attached keys.
    pub(crate) keys: List,
}

impl Lease {
    pub(crate) fn new(ttl_s: i64, remaining_s: i64) -> Self {
        Lease {
            ttl_s,
            remaining_s,
            checkpoint_requested_ms: 0,
            deadline_ms: FOREVER,
            expiry_slot: UNSCHEDULED,
            checkpoint_slot: UNSCHEDULED,
            keys: List::default(),
        }
    }

    /// The last stored remaining TTL in milliseconds: what a new primary would give it.
    pub(crate) fn stored_ms(&self) -> u64 {
        match self.remaining_s {
            0 => self.ttl_ms(),
            left_s => left_s.unsigned_abs().saturating_mul(1000),
        }
    }

    /// Granted TTL in milliseconds.
    pub(crate) fn ttl_ms(&self) -> u64 {
        u64::try_from(self.ttl_s).unwrap_or(0).saturating_mul(1000)
    }
}

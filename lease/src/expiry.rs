//! The primary's half of the lease book: deadlines, renewals and checkpoints.
//!
//! The *primary* is the one member that decides when leases expire, normally the leader. Its deadlines are in
//! memory only, because renewals are too frequent to log. A new primary therefore starts each lease again
//! from its full TTL, or from its last *checkpoint*: a replicated record of the remaining TTL, which keeps
//! elections from extending an abandoned lease for ever.
//!
//! Invariant: a lease may end late, but never before the time that a grant or a renewal promised. So
//! checkpoints are rounded up, a promotion only postpones deadlines, and a renewal must clear its lease's
//! checkpoint before the client gets a response.

use crate::{LeaseBook, LeaseError, lease::Lease};
use oxetcd_api::{LeaseId, etcdserverpb::LeaseCheckpoint};

/// A renewed lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// The lease's full TTL, in seconds.
    pub ttl_s: i64,
    /// A stored or in-flight checkpoint has a shorter remaining TTL. Before responding, the caller replicates
    /// a checkpoint of 0, or the next primary would cut the lease short, and then calls
    /// [`LeaseBook::checkpoint_cleared`].
    pub clear_checkpoint: bool,
}

impl LeaseBook {
    /// Becomes the primary: every lease gets its last stored remaining TTL plus `extend_ms`, which
    /// compensates for the time without a primary. Deadlines that are too dense are postponed, never
    /// advanced.
    pub fn promote(&mut self, now_ms: u64, extend_ms: u64) {
        self.start_clock(now_ms, extend_ms, Lease::stored_ms);
    }

    /// As [`LeaseBook::promote`], for a primary whose predecessors may have renewed leases without clearing
    /// their checkpoints. `are_valid` says whether the stored checkpoints can be trusted. If they cannot,
    /// every lease gets its full TTL.
    ///
    /// Returns the stored checkpoints if `are_valid`, and otherwise checkpoints of 0 that clear them. The
    /// caller replicates them as it does those of [`LeaseBook::checkpoint_due`].
    pub fn promote_and_checkpoint(
        &mut self,
        now_ms: u64,
        extend_ms: u64,
        are_valid: bool,
    ) -> Vec<LeaseCheckpoint> {
        self.start_clock(now_ms, extend_ms, if are_valid { Lease::stored_ms } else { Lease::ttl_ms });
        let checkpointed = self.checkpointed();
        let repeat = |id| {
            if !are_valid {
                return Some(LeaseCheckpoint { id, remaining_ttl: 0 });
            }
            let lease = self.leases.get_mut(id)?;
            // The repeated checkpoint is in flight from now on, so a renewal must clear it. The time is at
            // least 1, because 0 means that there is none.
            lease.checkpoint_requested_ms = now_ms.max(1);
            Some(checkpoint(id, lease.stored_ms()))
        };
        checkpointed.into_iter().filter_map(repeat).collect()
    }

    /// Becomes the primary, with `left_ms` as each lease's remaining TTL.
    fn start_clock(&mut self, now_ms: u64, extend_ms: u64, left_ms: fn(&Lease) -> u64) {
        self.stop_clock();
        self.primary = true;
        let from_ms = now_ms.saturating_add(extend_ms);
        let deadline = |(id, lease): (&LeaseId, &Lease)| (from_ms.saturating_add(left_ms(lease)), *id);
        let mut deadlines: Vec<(u64, LeaseId)> = self.leases.iter().map(deadline).collect();
        deadlines.sort_unstable();
        spread(&mut deadlines, self.config.revokes_per_s);
        for (deadline_ms, id) in deadlines {
            debug_assert!(
                self.leases
                    .get(id)
                    .is_some_and(|lease| deadline_ms >= from_ms.saturating_add(left_ms(lease))),
                "a promotion only postpones deadlines"
            );
            self.refresh(now_ms, id, deadline_ms - now_ms);
        }
    }

    /// Stops being the primary, and clears all deadlines.
    pub fn demote(&mut self) {
        self.primary = false;
        self.stop_clock();
    }

    /// Resets a lease to its full TTL.
    ///
    /// # Errors
    /// [`LeaseError::NotPrimary`], [`LeaseError::NotFound`], and [`LeaseError::Expired`] for a lease whose
    /// revocation is pending.
    pub fn renew(&mut self, now_ms: u64, id: LeaseId) -> Result<Renewal, LeaseError> {
        if !self.primary {
            return Err(LeaseError::NotPrimary);
        }
        let lease = self.leases.get(id).ok_or(LeaseError::NotFound)?;
        if lease.deadline_ms <= now_ms {
            // The revocation may already be in the log, so a renewal could not keep its promise.
            return Err(LeaseError::Expired);
        }
        let ttl_s = lease.ttl_s;
        let ttl_ms = lease.ttl_ms();
        // A checkpoint that is still in flight counts too: it may commit after this renewal, and would then
        // shorten the lease under the next primary.
        let clear_checkpoint = lease.remaining_s != 0 || lease.checkpoint_requested_ms != 0;
        self.refresh(now_ms, id, ttl_ms);
        Ok(Renewal { ttl_s, clear_checkpoint })
    }

    /// Milliseconds until a lease expires; `None` when there is no such lease, or this is not the primary.
    pub fn remaining_ms(&self, now_ms: u64, id: LeaseId) -> Option<u64> {
        self.leases.get(id).filter(|_| self.primary).map(|lease| lease.deadline_ms.saturating_sub(now_ms))
    }

    /// Continues a lease from an earlier [`LeaseBook::remaining_ms`], with at most its TTL. It stores
    /// nothing, and does nothing when there is no such lease, or this is not the primary.
    pub fn resume(&mut self, now_ms: u64, id: LeaseId, remaining_ms: u64) {
        if let Some(ttl_ms) = self.leases.get(id).filter(|_| self.primary).map(Lease::ttl_ms) {
            self.refresh(now_ms, id, remaining_ms.min(ttl_ms));
        }
    }

    /// Reports that the checkpoint of 0 requested by the renewal at `renewed_ms` has been applied. Later
    /// renewals need not clear older checkpoints, which either preceded it in the log or will never commit.
    #[doc(hidden)]
    pub fn checkpoint_cleared(&mut self, renewed_ms: u64, id: LeaseId) {
        // A checkpoint that was requested after that renewal is not covered by the clearing, and stays noted.
        if let Some(lease) = self.leases.get_mut(id)
            && lease.checkpoint_requested_ms <= renewed_ms
        {
            lease.checkpoint_requested_ms = 0;
        }
    }

    /// Up to `limit` expired leases, the longest overdue first; empty when not primary. Each is reported
    /// again after [`retry_ms`](crate::LeaseConfig::retry_ms) until it is revoked. O(log n) per lease.
    pub fn expired(&mut self, now_ms: u64, limit: usize) -> Vec<LeaseId> {
        let mut expired = Vec::new();
        let retry_at = now_ms.saturating_add(self.config.retry_ms.max(1));
        while expired.len() < limit
            && let Some((at_ms, id, lease)) =
                self.expiry.pop_due(now_ms, &mut self.leases, |lease| &mut lease.expiry_slot)
        {
            if lease.deadline_ms > at_ms {
                // The lease was renewed after this entry was scheduled. Renewals do not update the schedule.
                self.expiry.at_latest(&mut lease.expiry_slot, lease.deadline_ms, id);
            } else {
                // The proposed revocation may be lost, so the lease stays scheduled until it is revoked.
                self.expiry.at_latest(&mut lease.expiry_slot, retry_at, id);
                debug_assert!(self.primary, "only the primary expires leases");
                debug_assert!(lease.deadline_ms <= now_ms, "no lease expires before its deadline");
                expired.push(id);
            }
        }
        expired
    }

    /// The earliest time at which [`LeaseBook::expired`] may return a lease; `None` if nothing is scheduled.
    /// May be earlier than the next deadline, never later.
    pub fn next_deadline(&self) -> Option<u64> {
        self.expiry.first().map(|(at_ms, _)| at_ms)
    }

    /// Returns up to `limit` checkpoints, for the leases that have aged by
    /// [`checkpoint_ms`](crate::LeaseConfig::checkpoint_ms) since their remaining TTL was last stored. A
    /// checkpoint that is not applied is due again after that interval.
    ///
    /// The checkpoints must reach the log before any later renewal that clears them, so the caller keeps the
    /// book locked until they are proposed.
    ///
    /// The remaining TTL is encoded as a negative number, which etcd treats as "no checkpoint". A leader that
    /// runs etcd would cap every later renewal at a positive value, unless it writes checkpoints itself.
    pub fn checkpoint_due(&mut self, now_ms: u64, limit: usize) -> Vec<LeaseCheckpoint> {
        let interval_ms = self.config.checkpoint_ms;
        let mut due = Vec::new();
        while due.len() < limit
            && let Some((_, id, lease)) =
                self.checkpoints.pop_due(now_ms, &mut self.leases, |lease| &mut lease.checkpoint_slot)
        {
            let left_ms = lease.deadline_ms.saturating_sub(now_ms);
            // An expired lease awaits its revocation, and needs no checkpoint.
            if left_ms == 0 {
                continue;
            }
            // A checkpoint is due when the remaining TTL is one interval below the stored value. A renewal
            // moves that moment, so a lease that is renewed often is never checkpointed.
            let due_ms = (now_ms + left_ms).saturating_sub(lease.stored_ms()).saturating_add(interval_ms);
            let next_ms = if due_ms <= now_ms {
                due.push(checkpoint(id, left_ms));
                lease.checkpoint_requested_ms = now_ms.max(1);
                now_ms.saturating_add(interval_ms.max(1))
            } else {
                due_ms
            };
            if next_ms < lease.deadline_ms {
                self.checkpoints.at_latest(&mut lease.checkpoint_slot, next_ms, id);
            }
        }
        due
    }

    /// Checkpoints for all leases that have aged since they were last stored, in id order. A primary
    /// replicates them before it stops. An expired lease gets one second, because 0 would mean its full TTL.
    pub fn checkpoint_all(&self, now_ms: u64) -> Vec<LeaseCheckpoint> {
        if !self.primary {
            return Vec::new();
        }
        let mut aged = Vec::new();
        for (id, lease) in self.leases.iter() {
            let current = checkpoint(*id, lease.deadline_ms.saturating_sub(now_ms));
            if current.remaining_ttl.unsigned_abs().saturating_mul(1000) < lease.stored_ms() {
                aged.push(current);
            }
        }
        aged.sort_unstable_by_key(|checkpoint| checkpoint.id);
        aged
    }

    /// Sets a lease's deadline to `span_ms` from now.
    pub(crate) fn refresh(&mut self, now_ms: u64, id: LeaseId, span_ms: u64) {
        debug_assert!(self.primary, "only the primary has deadlines");
        let Some(lease) = self.leases.get_mut(id) else { return };
        lease.deadline_ms = now_ms.saturating_add(span_ms);
        self.expiry.at_latest(&mut lease.expiry_slot, lease.deadline_ms, id);
        debug_assert!(
            lease.expiry_slot <= lease.deadline_ms,
            "a lease is scheduled no later than its deadline"
        );
        let interval_ms = self.config.checkpoint_ms;
        // A lease that ends within one interval expires before a checkpoint would be due.
        if span_ms > interval_ms {
            self.checkpoints.at_latest(&mut lease.checkpoint_slot, now_ms.saturating_add(interval_ms), id);
        }
        self.sweep();
    }
}

/// `left_ms` as a checkpoint, rounded up: a lease may live longer than promised, not shorter.
fn checkpoint(id: LeaseId, left_ms: u64) -> LeaseCheckpoint {
    let left_s = i64::try_from(left_ms.div_ceil(1000).max(1)).unwrap_or(i64::MAX);
    debug_assert!(
        left_s.unsigned_abs().saturating_mul(1000) >= left_ms,
        "a checkpoint never shortens a lease"
    );
    LeaseCheckpoint { id, remaining_ttl: -left_s }
}

/// Postpones sorted deadlines until no second holds more than three quarters of `per_s` of them. The rest of
/// the capacity is for leases that expire normally.
fn spread(deadlines: &mut [(u64, LeaseId)], per_s: usize) {
    debug_assert!(deadlines.is_sorted(), "deadlines are spread in ascending order");
    let window = (per_s - per_s / 4).max(1);
    for at in window..deadlines.len() {
        let earliest = deadlines[at - window].0.saturating_add(1000);
        deadlines[at].0 = deadlines[at].0.max(earliest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LeaseConfig;
    use oxetcd_storage::{Buffer, Memory};
    use std::sync::Arc;

    #[test]
    fn schedules_stay_small_however_often_leases_come_and_go() {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        let mut book = LeaseBook::open(&buffer, LeaseConfig::default()).unwrap();
        book.promote(0, 0);
        let step = buffer.begin();
        for id in 1..=20_000 {
            book.grant(&step, 0, id, 1_000_000).unwrap();
            book.renew(1, id).unwrap();
            book.revoke(&step, id).unwrap();
        }
        assert!(book.is_empty());
        assert!(book.expiry.len() < 3_000 && book.checkpoints.len() < 3_000);
    }

    #[test]
    fn spreading_only_delays_deadlines() {
        let mut deadlines: Vec<(u64, LeaseId)> = (0..10).map(|id| (5_000, id)).collect();
        spread(&mut deadlines, 4);
        let times: Vec<u64> = deadlines.iter().map(|(at, _)| *at).collect();
        assert_eq!(times, [5000, 5000, 5000, 6000, 6000, 6000, 7000, 7000, 7000, 8000]);
    }
}

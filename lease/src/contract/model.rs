//! The model: a map of leases, without heaps, slabs or lazy entries.

use crate::{LeaseConfig, LeaseError, MAX_TTL_S, TimeToLive};
use oxetcd_api::LeaseId;
use std::collections::{BTreeMap, BTreeSet};

/// The rules of leases. Each method behaves as that of [`LeaseBook`](crate::LeaseBook), except that a
/// promotion does not spread deadlines.
#[derive(Clone, Debug, Default)]
pub struct Model {
    config: LeaseConfig,
    pub(super) leases: BTreeMap<LeaseId, Lease>,
    pub(super) primary: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Lease {
    ttl_s: i64,
    pub(super) remaining_s: i64,
    pub(super) deadline_ms: Option<u64>,
    /// When it is next reported as expired: its deadline, later the end of the retry time.
    pub(super) report_ms: u64,
    pub(super) keys: BTreeSet<Box<[u8]>>,
}

impl Lease {
    pub(super) fn stored_ms(&self) -> u64 {
        (if self.remaining_s != 0 { self.remaining_s } else { self.ttl_s }).unsigned_abs() * 1000
    }

    fn set(&mut self, deadline_ms: u64) {
        (self.deadline_ms, self.report_ms) = (Some(deadline_ms), deadline_ms);
    }
}

impl Model {
    /// No leases, and not primary.
    pub fn new(config: LeaseConfig) -> Self {
        Model { config, ..Model::default() }
    }

    /// Grants a lease, and returns its TTL in seconds.
    pub fn grant(&mut self, now_ms: u64, id: LeaseId, ttl_s: i64) -> Result<i64, LeaseError> {
        match id {
            0 => return Err(LeaseError::NotFound),
            _ if ttl_s > MAX_TTL_S => return Err(LeaseError::TtlTooLarge),
            _ if self.leases.contains_key(&id) => return Err(LeaseError::Exists),
            _ => {}
        }
        let ttl_s = ttl_s.max(self.config.min_ttl_s).max(1);
        let lease = self.leases.entry(id).or_insert(Lease { ttl_s, ..Lease::default() });
        if self.primary {
            lease.set(now_ms + lease.stored_ms());
        }
        Ok(ttl_s)
    }

    /// Revokes a lease, and returns its keys in order.
    pub fn revoke(&mut self, id: LeaseId) -> Result<Vec<Box<[u8]>>, LeaseError> {
        Ok(self.leases.remove(&id).ok_or(LeaseError::NotFound)?.keys.into_iter().collect())
    }

    /// Renews a lease, clears its checkpoint, and returns its TTL in seconds.
    pub fn renew(&mut self, now_ms: u64, id: LeaseId) -> Result<i64, LeaseError> {
        match self.leases.get_mut(&id) {
            _ if !self.primary => Err(LeaseError::NotPrimary),
            None => Err(LeaseError::NotFound),
            Some(lease) if lease.deadline_ms.is_some_and(|at| at <= now_ms) => Err(LeaseError::Expired),
            Some(lease) => {
                lease.remaining_s = 0;
                lease.set(now_ms + lease.stored_ms());
                Ok(lease.ttl_s)
            }
        }
    }

    /// Attaches a key, and detaches it from its previous lease.
    pub fn attach(&mut self, id: LeaseId, key: &[u8]) -> Result<(), LeaseError> {
        self.leases.get(&id).ok_or(LeaseError::NotFound)?;
        self.detach(key);
        self.leases.entry(id).or_default().keys.insert(key.into());
        Ok(())
    }

    /// Detaches a key, and returns its lease.
    pub fn detach(&mut self, key: &[u8]) -> Option<LeaseId> {
        self.leases.iter_mut().find_map(|(id, lease)| lease.keys.remove(key).then_some(*id))
    }

    /// Up to `limit` expired leases, the longest overdue first.
    pub fn expired(&mut self, now_ms: u64, limit: usize) -> Vec<LeaseId> {
        let mut due: Vec<_> =
            self.leases.iter_mut().filter(|(_, lease)| self.primary && lease.report_ms <= now_ms).collect();
        due.sort_by_key(|(_, lease)| lease.report_ms);
        due.truncate(limit);
        for (_, lease) in &mut due {
            lease.report_ms = now_ms + self.config.retry_ms.max(1);
        }
        due.into_iter().map(|(id, _)| *id).collect()
    }

    /// Stores a lease's remaining TTL for the next promotion.
    pub fn apply_checkpoint(&mut self, id: LeaseId, remaining_s: i64) {
        self.leases.entry(id).and_modify(|lease| lease.remaining_s = remaining_s);
    }

    /// Becomes the primary: every lease gets its stored TTL plus `extend_ms`.
    pub fn promote(&mut self, now_ms: u64, extend_ms: u64) {
        self.primary = true;
        for lease in self.leases.values_mut() {
            lease.set(now_ms + extend_ms + lease.stored_ms());
        }
    }

    /// Stops being the primary, as a restart also does.
    pub fn demote(&mut self) {
        self.primary = false;
        for lease in self.leases.values_mut() {
            lease.deadline_ms = None;
        }
    }

    /// A lease's remaining TTL, with its keys.
    pub fn time_to_live(&self, now_ms: u64, id: LeaseId) -> Result<TimeToLive, LeaseError> {
        if !self.primary {
            return Err(LeaseError::NotPrimary);
        }
        let lease = self.leases.get(&id).ok_or(LeaseError::NotFound)?;
        let remaining_s = (lease.deadline_ms.unwrap_or(0).saturating_sub(now_ms) / 1000).cast_signed();
        Ok(TimeToLive { remaining_s, granted_s: lease.ttl_s, keys: lease.keys.iter().cloned().collect() })
    }

    /// All leases, ordered by deadline and then by id.
    pub fn list(&self) -> Vec<LeaseId> {
        let mut ids: Vec<_> = self.leases.keys().copied().collect();
        ids.sort_by_key(|id| self.leases[id].deadline_ms);
        ids
    }
}

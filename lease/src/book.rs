//! The replicated half of the lease book: the leases and their attached keys.
//!
//! Every member applies the same grants, revocations and checkpoints, so their results must depend only on
//! this state, and never on a clock. Only the *primary*, the member that decides about expiry, also has
//! deadlines; `expiry.rs` manages those.

use crate::{
    LeaseError, LeaseKeys, LeaseSnapshot, LeaseStore, MAX_TTL_S, StoredLease,
    attached::Attached,
    lease::{FOREVER, Lease, UNSCHEDULED},
    schedule::Schedule,
    snapshot,
    table::LeaseTable,
};
use oxetcd_api::LeaseId;

/// All leases of a member, with their attached keys and, on the primary, their deadlines.
///
/// # Examples
/// ```
/// use oxetcd_lease::{LeaseBook, LeaseConfig, NoStore};
///
/// let mut book = LeaseBook::new(LeaseConfig::default());
/// book.promote(0, 0); // Only the primary tracks deadlines.
/// let id = 7;
/// book.grant_in(&mut NoStore, 0, id, 10)?; // At 0 ms, for 10 s.
///
/// assert!(book.expired(9_999, 100).is_empty());
/// assert_eq!(book.expired(10_000, 100), [id]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct LeaseBook {
    pub(crate) config: LeaseConfig,
    pub(crate) leases: LeaseTable,
    pub(crate) primary: bool,
    pub(crate) expiry: Schedule,
    pub(crate) checkpoints: Schedule,
    attached: Attached,
}

/// Settings of a [`LeaseBook`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseConfig {
    /// Shorter TTLs are raised to this, in seconds. A lease must outlive an election, or every change of
    /// leader would end it.
    pub min_ttl_s: i64,
    /// How many leases the caller can revoke per second. A promotion spreads the new deadlines so that at
    /// most three quarters of this number expire in any second.
    pub revokes_per_s: usize,
    /// Milliseconds after which an expired lease that is not yet revoked is reported again.
    pub retry_ms: u64,
    /// A lease that has aged by this since its remaining TTL was last stored is due for a checkpoint, in
    /// milliseconds. Leases with a shorter TTL than this are never due: they expire first.
    pub checkpoint_ms: u64,
}

impl Default for LeaseConfig {
    fn default() -> Self {
        LeaseConfig { min_ttl_s: 2, revokes_per_s: 10_000, retry_ms: 3_000, checkpoint_ms: 60_000 }
    }
}

/// The result of [`LeaseBook::time_to_live`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeToLive {
    /// Remaining TTL in whole seconds; 0 if it has expired and awaits revocation.
    pub remaining_s: i64,
    /// Granted TTL in seconds.
    pub granted_s: i64,
    /// Its attached keys, sorted; empty unless requested.
    pub keys: Vec<Box<[u8]>>,
}

impl LeaseBook {
    /// An empty book. It is not primary, so nothing expires before [`LeaseBook::promote`].
    pub fn new(config: LeaseConfig) -> Self {
        LeaseBook::restore(config, [])
    }

    /// A book with the leases that a [`LeaseStore`] holds. It is not primary, and no keys are attached yet:
    /// the caller attaches them as it loads the keys.
    pub fn restore(config: LeaseConfig, stored: impl IntoIterator<Item = StoredLease>) -> Self {
        let mut leases = LeaseTable::default();
        for StoredLease { id, ttl_s, remaining_s } in stored {
            leases.insert(id, Lease::new(ttl_s.max(config.min_ttl_s).max(1), remaining_s));
        }
        let expiry = Schedule::default();
        let checkpoints = Schedule::default();
        LeaseBook { config, leases, primary: false, expiry, checkpoints, attached: Attached::default() }
    }

    /// Grants a lease of `ttl_s` seconds, raised to the configured minimum, and stores it. Returns the TTL
    /// that it got.
    ///
    /// # Errors
    /// [`LeaseError::NotFound`] for id 0, [`LeaseError::TtlTooLarge`], [`LeaseError::Exists`].
    pub fn grant_in(
        &mut self,
        store: &mut impl LeaseStore,
        now_ms: u64,
        id: LeaseId,
        ttl_s: i64,
    ) -> Result<i64, LeaseError> {
        if id == 0 {
            return Err(LeaseError::NotFound);
        }
        if ttl_s > MAX_TTL_S {
            return Err(LeaseError::TtlTooLarge);
        }
        if self.contains(id) {
            return Err(LeaseError::Exists);
        }
        let lease = Lease::new(ttl_s.max(self.config.min_ttl_s).max(1), 0);
        let granted_s = lease.ttl_s;
        store.save(StoredLease { id, ttl_s: granted_s, remaining_s: 0 });
        self.leases.insert(id, lease);
        if self.primary {
            self.refresh(now_ms, id, granted_s.unsigned_abs().saturating_mul(1000));
        }
        Ok(granted_s)
    }

    /// Revokes a lease. Detaches its keys and returns them sorted, so that every member deletes them in the
    /// same order. The caller deletes them atomically with the lease.
    ///
    /// # Errors
    /// [`LeaseError::NotFound`].
    pub fn revoke_in(
        &mut self,
        store: &mut impl LeaseStore,
        id: LeaseId,
    ) -> Result<Vec<Box<[u8]>>, LeaseError> {
        let mut lease = self.leases.remove(id).ok_or(LeaseError::NotFound)?;
        store.remove(id);
        self.expiry.forget(&mut lease.expiry_slot);
        self.checkpoints.forget(&mut lease.checkpoint_slot);
        self.sweep();
        let keys: Vec<Box<[u8]>> =
            snapshot::sorted(&self.attached.nodes, lease.keys, &|| {}).into_iter().map(Box::from).collect();
        debug_assert!(
            keys.is_sorted_by(|a, b| a < b),
            "every member deletes the keys of a lease in the same order"
        );
        debug_assert_eq!(keys.len(), lease.keys.len as usize, "a revocation returns every key of its lease");
        self.attached.remove_some(&mut lease.keys, usize::MAX);
        self.attached.shrink();
        debug_assert!(!self.is_empty() || self.attached_len() == 0, "no key stays attached without a lease");
        Ok(keys)
    }

    /// Detaches up to `limit` keys of a lease, and returns whether the lease has more. A caller that shares
    /// the book between threads calls this repeatedly before it revokes a large lease. It releases its lock
    /// between the calls, so that renewals are not held up.
    #[doc(hidden)]
    pub fn detach_some(&mut self, id: LeaseId, limit: usize) -> bool {
        let Some(lease) = self.leases.get_mut(id) else { return false };
        self.attached.remove_some(&mut lease.keys, limit);
        lease.keys.len > 0
    }

    /// Stores a lease's remaining TTL from a checkpoint, in seconds of either sign (see
    /// [`LeaseBook::checkpoint_due`]); 0 clears the last checkpoint. The deadline is unchanged: the value
    /// takes effect at the next promotion. An unknown lease is ignored, since a revocation may have preceded
    /// the checkpoint.
    pub fn apply_checkpoint_in(&mut self, store: &mut impl LeaseStore, id: LeaseId, remaining_s: i64) {
        if let Some(lease) = self.leases.get_mut(id) {
            lease.remaining_s = remaining_s;
            store.save(StoredLease { id, ttl_s: lease.ttl_s, remaining_s });
        }
    }

    /// Clears the checkpoints of all leases. Deadlines are unchanged.
    #[doc(hidden)]
    pub fn clear_checkpoints_in(&mut self, store: &mut impl LeaseStore) {
        for id in self.checkpointed() {
            self.apply_checkpoint_in(store, id, 0);
        }
    }

    /// The leases that have a checkpoint, in id order.
    pub(crate) fn checkpointed(&self) -> Vec<LeaseId> {
        let checkpointed = self.leases.iter().filter(|(_, lease)| lease.remaining_s != 0);
        let mut ids: Vec<LeaseId> = checkpointed.map(|(id, _)| *id).collect();
        ids.sort_unstable();
        ids
    }

    /// Attaches a key to a lease, detaching it from its previous one.
    ///
    /// # Errors
    /// [`LeaseError::NotFound`]; the key's attachment is then unchanged.
    pub fn attach(&mut self, id: LeaseId, key: &[u8]) -> Result<(), LeaseError> {
        if !self.contains(id) {
            return Err(LeaseError::NotFound);
        }
        match self.attached.lease_of(key) {
            Some(before) if before == id => return Ok(()),
            Some(_) => {
                self.detach(key);
            }
            None => {}
        }
        if let Some(lease) = self.leases.get_mut(id) {
            self.attached.insert(&mut lease.keys, id, key);
        }
        debug_assert_eq!(self.lease_of(key), Some(id), "an attached key maps to its lease");
        Ok(())
    }

    /// Detaches a key and returns its lease, if it had one.
    pub fn detach(&mut self, key: &[u8]) -> Option<LeaseId> {
        let id = self.attached.lease_of(key)?;
        debug_assert!(self.contains(id), "the lease of an attached key exists");
        let lease = self.leases.get_mut(id)?;
        self.attached.remove(&mut lease.keys, key);
        debug_assert_eq!(self.lease_of(key), None, "a detached key maps to no lease");
        Some(id)
    }

    /// The lease that a key is attached to.
    pub fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        self.attached.lease_of(key)
    }

    /// The keys attached to a lease, sorted; `None` when there is no such lease.
    pub fn keys(&self, id: LeaseId) -> Option<Vec<&[u8]>> {
        Some(snapshot::sorted(&self.attached.nodes, self.leases.get(id)?.keys, &|| {}))
    }

    /// A snapshot of a lease's keys, in constant time; `None` when there is no such lease.
    pub fn keys_of(&self, id: LeaseId) -> Option<LeaseKeys> {
        Some(LeaseKeys { list: self.leases.get(id)?.keys, nodes: self.attached.nodes.clone() })
    }

    /// A snapshot of all leases, in constant time. While it exists, changes and renewals copy the parts that
    /// they touch.
    pub fn snapshot(&self) -> LeaseSnapshot {
        LeaseSnapshot { leases: self.leases.clone(), nodes: self.attached.nodes.clone() }
    }

    /// A lease's remaining TTL, with its keys if `keys` is set.
    ///
    /// # Errors
    /// [`LeaseError::NotPrimary`], [`LeaseError::NotFound`].
    pub fn time_to_live(&self, now_ms: u64, id: LeaseId, keys: bool) -> Result<TimeToLive, LeaseError> {
        if !self.primary {
            return Err(LeaseError::NotPrimary);
        }
        let lease = self.leases.get(id).ok_or(LeaseError::NotFound)?;
        let remaining_s = lease.deadline_ms.saturating_sub(now_ms) / 1000;
        let keys = if keys { self.keys(id).unwrap_or_default() } else { Vec::new() };
        Ok(TimeToLive {
            remaining_s: i64::try_from(remaining_s).unwrap_or(i64::MAX),
            granted_s: lease.ttl_s,
            keys: keys.into_iter().map(Box::from).collect(),
        })
    }

    /// Whether there is such a lease.
    pub fn contains(&self, id: LeaseId) -> bool {
        self.leases.get(id).is_some()
    }

    /// All leases, ordered by deadline and then by id.
    pub fn list(&self) -> Vec<LeaseId> {
        self.snapshot().ids(&|| {})
    }

    /// Number of leases.
    pub fn len(&self) -> usize {
        self.leases.len()
    }

    /// Whether there is no lease.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of attached keys.
    pub fn attached_len(&self) -> usize {
        self.attached.len()
    }

    /// Whether this member decides about expiry.
    pub fn is_primary(&self) -> bool {
        self.primary
    }

    /// Removes stale schedule entries once they are the majority.
    pub(crate) fn sweep(&mut self) {
        let leases = &self.leases;
        let slot = |pick: fn(&Lease) -> u64| move |id: LeaseId| leases.get(id).map_or(UNSCHEDULED, pick);
        self.expiry.sweep(slot(|lease| lease.expiry_slot));
        self.checkpoints.sweep(slot(|lease| lease.checkpoint_slot));
    }

    /// Clears all deadlines.
    pub(crate) fn stop_clock(&mut self) {
        for lease in self.leases.values_mut() {
            (lease.deadline_ms, lease.checkpoint_requested_ms) = (FOREVER, 0);
            (lease.expiry_slot, lease.checkpoint_slot) = (UNSCHEDULED, UNSCHEDULED);
        }
        self.expiry.clear();
        self.checkpoints.clear();
    }
}

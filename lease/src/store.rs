//! The book's interface to storage.

use oxetcd_api::LeaseId;

/// A lease's stored record. It lists no keys: each key's record names its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredLease {
    /// Its id; never 0.
    pub id: LeaseId,
    /// Granted TTL in seconds.
    pub ttl_s: i64,
    /// Remaining TTL at the last checkpoint, in seconds of either sign; 0 if there is none.
    pub remaining_s: i64,
}

/// Receives the changes that must survive a restart; [`LeaseBook::restore`](crate::LeaseBook::restore) takes
/// them back.
///
/// Neither method can fail. Collect the changes in a batch or transaction, and discard the book if its commit
/// fails.
///
/// # Examples
/// ```
/// use oxetcd_lease::{LeaseBook, LeaseConfig, LeaseStore, StoredLease};
/// use std::collections::BTreeMap;
///
/// struct Table(BTreeMap<i64, StoredLease>);
///
/// impl LeaseStore for Table {
///     fn save(&mut self, lease: StoredLease) {
///         self.0.insert(lease.id, lease);
///     }
///     fn remove(&mut self, id: i64) {
///         self.0.remove(&id);
///     }
/// }
///
/// let mut table = Table(BTreeMap::new());
/// LeaseBook::new(LeaseConfig::default()).grant_in(&mut table, 0, 7, 60)?;
///
/// let restarted = LeaseBook::restore(LeaseConfig::default(), table.0.into_values());
/// assert!(restarted.contains(7));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait LeaseStore {
    /// Adds a lease, or replaces the one with its id.
    fn save(&mut self, lease: StoredLease);

    /// Deletes a lease.
    fn remove(&mut self, id: LeaseId);
}

/// Stores nothing: for leases that end with the process.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoStore;

impl LeaseStore for NoStore {
    fn save(&mut self, _lease: StoredLease) {}

    fn remove(&mut self, _id: LeaseId) {}
}

//! The store's interface to leases.

use oxetcd_api::LeaseId;

/// Receives every attachment of a key to a lease and every detachment, in the order of the writes.
pub trait LeaseBinding {
    /// Whether the lease exists.
    fn exists(&self, id: LeaseId) -> bool;

    /// The lease that `key` is attached to, or 0 if its lease is gone. With `None`, the default, the store
    /// reads the key's record instead. Called only for keys that were written with a lease.
    fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        let _ = key;
        None
    }

    /// `key` was attached to lease `id`. Not called twice without a `detach` in between.
    fn attach(&mut self, id: LeaseId, key: &[u8]) {
        let _ = (id, key);
    }

    /// `key` was deleted or got another lease (or none). The lease itself may be gone already.
    fn detach(&mut self, id: LeaseId, key: &[u8]) {
        let _ = (id, key);
    }
}

/// No lease exists; for stores without leases.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoLeases;

impl LeaseBinding for NoLeases {
    fn exists(&self, _id: LeaseId) -> bool {
        false
    }
}

//! The book over the write buffer of `oxetcd-storage`, in etcd's table `lease`.

use crate::{LeaseBook, LeaseConfig, LeaseError, LeaseStore, StoredLease};
use oxetcd_api::{LeaseId, leasepb};
use oxetcd_storage::{Buffer, Error, Step, Table};
use prost::Message;
use std::ops::ControlFlow;

impl LeaseStore for &Step<'_> {
    fn save(&mut self, StoredLease { id, ttl_s, remaining_s }: StoredLease) {
        let record = leasepb::Lease { id, ttl: ttl_s, remaining_ttl: remaining_s };
        self.put(Table::Lease, id.to_be_bytes().to_vec(), record.encode_to_vec());
    }

    fn remove(&mut self, id: LeaseId) {
        self.delete(Table::Lease, id.to_be_bytes().to_vec());
    }
}

/// Decodes a record of the table; `None` if it is invalid.
fn read(key: &[u8], value: &[u8]) -> Option<StoredLease> {
    let id = LeaseId::from_be_bytes(key.try_into().ok()?);
    let lease = leasepb::Lease::decode(value).ok()?;
    (lease.id == id && id != 0).then_some(StoredLease {
        id,
        ttl_s: lease.ttl,
        remaining_s: lease.remaining_ttl,
    })
}

/// Shorthands for a write buffer as the store.
impl LeaseBook {
    /// As [`LeaseBook::restore`], with the leases in `buffer`.
    ///
    /// # Errors
    /// When the table cannot be read, or holds an invalid record.
    pub fn open(buffer: &Buffer, config: LeaseConfig) -> oxetcd_storage::Result<Self> {
        let mut leases = Vec::new();
        let mut damaged = None;
        buffer.scan(Table::Lease, &[], None, &mut |key, value| match read(key, value) {
            Some(lease) => {
                leases.push(lease);
                ControlFlow::Continue(())
            }
            None => {
                damaged = Some(format!("table lease holds an invalid record under key {key:02x?}"));
                ControlFlow::Break(())
            }
        })?;
        damaged.map_or_else(|| Ok(LeaseBook::restore(config, leases)), |damaged| Err(Error::Corrupt(damaged)))
    }

    /// [`LeaseBook::grant_in`] a step.
    ///
    /// # Errors
    /// The same.
    pub fn grant(
        &mut self,
        step: &Step<'_>,
        now_ms: u64,
        id: LeaseId,
        ttl_s: i64,
    ) -> Result<i64, LeaseError> {
        self.grant_in(&mut &*step, now_ms, id, ttl_s)
    }

    /// [`LeaseBook::revoke_in`] a step.
    ///
    /// # Errors
    /// The same.
    pub fn revoke(&mut self, step: &Step<'_>, id: LeaseId) -> Result<Vec<Box<[u8]>>, LeaseError> {
        self.revoke_in(&mut &*step, id)
    }

    /// [`LeaseBook::apply_checkpoint_in`] a step.
    pub fn apply_checkpoint(&mut self, step: &Step<'_>, id: LeaseId, remaining_s: i64) {
        self.apply_checkpoint_in(&mut &*step, id, remaining_s);
    }
}

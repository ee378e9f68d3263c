//! The leases by id, in copy-on-write shards.
//!
//! A clone costs one reference count per shard. Neither copying a shard nor growing one takes long, so no
//! renewal waits for a pass over all leases.

use crate::lease::Lease;
use hashbrown::HashMap;
use oxetcd_api::LeaseId;
use std::sync::Arc;

const SHARD_BITS: u32 = 8;

#[derive(Clone, Debug)]
pub(crate) struct LeaseTable {
    shards: Vec<Arc<HashMap<LeaseId, Lease>>>,
    len: usize,
}

impl Default for LeaseTable {
    fn default() -> Self {
        LeaseTable { shards: std::iter::repeat_n(Arc::default(), 1 << SHARD_BITS).collect(), len: 0 }
    }
}

/// Fibonacci hashing, which spreads consecutive ids.
fn shard_of(id: LeaseId) -> usize {
    (id.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - SHARD_BITS)) as usize
}

impl LeaseTable {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.shards[shard_of(id)].get(&id)
    }

    pub(crate) fn get_mut(&mut self, id: LeaseId) -> Option<&mut Lease> {
        self.shard_mut(id).get_mut(&id)
    }

    pub(crate) fn insert(&mut self, id: LeaseId, lease: Lease) {
        let is_new = self.shard_mut(id).insert(id, lease).is_none();
        self.len += usize::from(is_new);
    }

    pub(crate) fn remove(&mut self, id: LeaseId) -> Option<Lease> {
        self.shard_mut(id).remove(&id).inspect(|_| self.len -= 1)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&LeaseId, &Lease)> {
        self.shards.iter().flat_map(|shard| shard.iter())
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Lease> {
        self.shards
            .iter_mut()
            .filter(|shard| !shard.is_empty())
            .flat_map(|shard| Arc::make_mut(shard).values_mut())
    }

    fn shard_mut(&mut self, id: LeaseId) -> &mut HashMap<LeaseId, Lease> {
        Arc::make_mut(&mut self.shards[shard_of(id)])
    }
}

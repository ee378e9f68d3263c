//! The contents of a simulated file, and what survives a power cut.

use std::collections::BTreeSet;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::Rng;

/// The unit in which a disk writes.
pub(super) const SECTOR_BYTES: usize = 512;

/// The cached contents, the durable contents, and the sectors in which they may differ.
#[derive(Default)]
pub(super) struct Content {
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) dirty: BTreeSet<usize>,
}

impl Content {
    pub(super) fn touch(&mut self, from: usize, to: usize) {
        self.dirty.extend(from / SECTOR_BYTES..to.div_ceil(SECTOR_BYTES));
    }

    pub(super) fn resize(&mut self, len: usize) {
        let low = self.cached.len().min(len);
        let high = self.cached.len().max(len);
        self.cached.resize(len, 0);
        self.touch(low, high);
    }

    /// Simulates a power cut: each dirty sector randomly keeps its new or its old bytes. The file never
    /// becomes shorter than its durable length, so an unsynced truncation is undone.
    pub(super) fn crash(&mut self, random: &mut SplitMix64) {
        let mut found = std::mem::take(&mut self.durable);
        for sector in std::mem::take(&mut self.dirty) {
            let start = sector * SECTOR_BYTES;
            if start >= self.cached.len() || random.next_u64().is_multiple_of(2) {
                continue;
            }
            let end = (start + SECTOR_BYTES).min(self.cached.len());
            found.resize(found.len().max(end), 0);
            found[start..end].copy_from_slice(&self.cached[start..end]);
        }
        self.cached.clone_from(&found);
        self.durable = found;
    }

    /// Simulates a failed sync. The dirty pages are marked clean: they stay readable, no later sync writes
    /// them, and a power cut loses them.
    pub(super) fn fail_sync(&mut self) {
        self.dirty.clear();
    }

    /// Drops the cache, so that reads return the durable contents.
    pub(super) fn drop_cache(&mut self) {
        self.cached.clone_from(&self.durable);
    }

    pub(super) fn sync(&mut self) {
        self.durable.resize(self.cached.len(), 0);
        for sector in std::mem::take(&mut self.dirty) {
            let start = sector * SECTOR_BYTES;
            let end = (start + SECTOR_BYTES).min(self.cached.len());
            if start < end {
                self.durable[start..end].copy_from_slice(&self.cached[start..end]);
            }
        }
    }
}

//! Pages that lookups have loaded and checked.
//!
//! The file is read, not mapped: a failing device or a truncated file is then an error instead of a signal,
//! and the process's memory does not grow with the file. The cache saves the system call and the check of a
//! page.
//!
//! A page is overwritten only when no view can reach it, so evicting it at that moment keeps the cache
//! consistent.

use crate::page::Page;
use parking_lot::Mutex;
use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

/// Capacity for branch pages. Leaves have separate slots, so that a long range does not evict the branches.
const BRANCH_BYTES: u64 = 32 << 20;
/// Capacity for leaf pages.
const LEAF_BYTES: u64 = 8 << 20;
/// Capacity for short outlines, of which many fit into the memory of a page.
const OUTLINE_BYTES: u64 = 16 << 20;
/// Maximum length of a short outline.
const SHORT_BYTES: usize = 512;

/// A page with its id, so that a miss does not touch the page.
type Slot = Mutex<Option<(u64, Arc<Page>)>>;

/// A direct-mapped cache: each page id has one slot for each kind of page.
pub(super) struct Cache {
    branches: Box<[Slot]>,
    leaves: Box<[Slot]>,
    outlines: Box<[Slot]>,
    page_bytes: usize,
    /// How often the number of slots in use is halved.
    halvings: AtomicU32,
}

impl Cache {
    pub(super) fn new(page_bytes: u64) -> Self {
        // An odd slot count spreads page ids that are evenly spaced.
        let slots = |count: u64| (0..count | 1).map(|_| Slot::default()).collect();
        Cache {
            branches: slots(BRANCH_BYTES / page_bytes),
            leaves: slots(LEAF_BYTES / page_bytes),
            outlines: slots(OUTLINE_BYTES / SHORT_BYTES as u64),
            page_bytes: page_bytes as usize,
            halvings: AtomicU32::new(0),
        }
    }

    /// Halves the capacity until it is within `bytes`. No lookup may run meanwhile, because it could leave a
    /// page in a slot where a later eviction does not look.
    pub(super) fn limit(&self, bytes: u64) {
        let excess = (BRANCH_BYTES + LEAF_BYTES + OUTLINE_BYTES).div_ceil(bytes.max(1));
        self.halvings.store(excess.next_power_of_two().ilog2(), Ordering::Relaxed);
        for slot in self.branches.iter().chain(&self.leaves).chain(&self.outlines) {
            *slot.lock() = None;
        }
    }

    pub(super) fn get(&self, id: u64) -> Option<Arc<Page>> {
        self.slots(id)
            .into_iter()
            .find_map(|slot| slot.lock().as_ref().filter(|held| held.0 == id).map(|held| held.1.clone()))
    }

    /// Caches `page`, unless it is longer than one page, which would break the memory bound.
    pub(super) fn insert(&self, page: &Arc<Page>) {
        if page.used_bytes() <= self.page_bytes {
            let [branch, leaf, outline] = self.slots(page.id());
            let is_short = page.is_outline() && page.used_bytes() <= SHORT_BYTES;
            let slot = if !page.is_leaf() {
                branch
            } else if is_short {
                outline
            } else {
                leaf
            };
            *slot.lock() = Some((page.id(), page.clone()));
        }
    }

    pub(super) fn evict(&self, id: u64) {
        for slot in self.slots(id) {
            slot.lock().take_if(|held| held.0 == id);
        }
    }

    fn slots(&self, id: u64) -> [&Slot; 3] {
        let halvings = self.halvings.load(Ordering::Relaxed);
        [&self.branches, &self.leaves, &self.outlines].map(|slots| {
            let in_use = (slots.len() >> halvings) | 1;
            &slots[(id % in_use as u64) as usize]
        })
    }
}

//! Pinned revisions: those that open readers still need.
//!
//! A compaction takes effect at once: no new read can start below its revision. Records are removed later,
//! when no earlier reader has a pin below it.

use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
};

/// The compacted revision, and the revisions pinned.
pub(crate) struct Pins {
    compacted: AtomicI64,
    pinned: Mutex<BTreeMap<i64, usize>>,
}

impl Pins {
    pub(crate) fn new(compacted: i64) -> Arc<Self> {
        Arc::new(Pins { compacted: AtomicI64::new(compacted), pinned: Mutex::default() })
    }

    /// The revision of the last compaction, -1 if there was none.
    pub(crate) fn compacted(&self) -> i64 {
        self.compacted.load(Ordering::Acquire)
    }

    /// Marks everything below `revision` as compacted. It must not decrease.
    pub(crate) fn compact(&self, revision: i64) {
        // The lock orders this against `pin`: a reader either has its pin already, or sees the new revision.
        // Otherwise it could pin a revision whose records are being deleted.
        let _pinned = self.pinned.lock();
        assert!(revision >= self.compacted(), "the compacted revision never falls");
        self.compacted.store(revision, Ordering::Release);
    }

    /// Pins `revision`; `None` when it is compacted.
    pub(crate) fn pin(self: &Arc<Self>, revision: i64) -> Option<Pin> {
        let mut pinned = self.pinned.lock();
        if revision < self.compacted() {
            return None;
        }
        *pinned.entry(revision).or_insert(0) += 1;
        Some(Pin { pins: self.clone(), revision })
    }

    /// Pins the oldest revision that is not compacted.
    pub(crate) fn pin_oldest(self: &Arc<Self>) -> Pin {
        let mut pinned = self.pinned.lock();
        let revision = self.compacted();
        *pinned.entry(revision).or_insert(0) += 1;
        Pin { pins: self.clone(), revision }
    }

    /// Pins all changes from `revision` on, which also holds back a compaction at `revision` itself. `None`
    /// if some are already compacted.
    pub(crate) fn pin_from(self: &Arc<Self>, revision: i64) -> Option<Pin> {
        let mut pinned = self.pinned.lock();
        let compacted = self.compacted();
        if revision < compacted {
            return None;
        }
        // A compaction at `revision` removes the tombstones of that revision, so the pin is one lower. It
        // cannot be lower than a compaction that is already scheduled.
        let revision = compacted.max(revision - 1);
        *pinned.entry(revision).or_insert(0) += 1;
        Some(Pin { pins: self.clone(), revision })
    }

    /// Whether a revision below `revision` is pinned.
    pub(crate) fn any_below(&self, revision: i64) -> bool {
        self.pinned.lock().first_key_value().is_some_and(|(first, _)| *first < revision)
    }
}

/// Keeps a revision readable. While it exists, later compactions are scheduled but remove nothing, so do not
/// hold it for long.
pub struct Pin {
    pins: Arc<Pins>,
    revision: i64,
}

impl Pin {
    /// The revision that stays readable.
    pub fn revision(&self) -> i64 {
        self.revision
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut pinned = self.pins.pinned.lock();
        if let Some(count) = pinned.get_mut(&self.revision) {
            *count -= 1;
            if *count == 0 {
                pinned.remove(&self.revision);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pin_delays_only_compactions_above_its_revision() {
        let pins = Pins::new(-1);
        let five = pins.pin(5);
        let again = pins.pin(5);
        assert!(!pins.any_below(5) && pins.any_below(6));
        pins.compact(7);
        assert!(pins.pin(6).is_none() && pins.pin(7).is_some());
        drop(five);
        assert!(pins.any_below(7));
        drop(again);
        assert!(!pins.any_below(7));
        assert_eq!(pins.pin_oldest().revision(), 7);
    }
}

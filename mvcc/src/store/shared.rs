//! The state shared by store handles, transactions, views and compactions.

use super::{
    pins::{Pin, Pins},
    recent_hashes::Hashes,
};
use crate::{index::Index, record::part};
use oxetcd_storage::Buffer;
use parking_lot::Mutex;
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering},
};

/// The ways in which the index may differ from the stored records. They decide whether the index can be
/// cached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Drift {
    /// The revision of the newest compaction that may have begun.
    pub(crate) pruned_to: i64,
    /// Some tombstones delete nothing, and so are not in the index.
    pub(crate) has_stray_tombstones: bool,
    /// The index comes from a cache, and still has versions that an interrupted compaction has removed.
    pub(crate) names_removed_records: bool,
}

/// State behind every handle.
pub(crate) struct Shared {
    pub(crate) buffer: Arc<Buffer>,
    pub(crate) index: Index,
    pub(crate) pins: Arc<Pins>,
    pub(crate) hashes: Hashes,
    /// Whether a compaction has begun and not finished. A compaction prunes the index before it deletes the
    /// records.
    pub(crate) has_unindexed_records: AtomicBool,
    /// How the index differs from the records. This lock also serializes changes of the engine's index cache
    /// token.
    pub(crate) drift: Mutex<Drift>,
    /// Revision of the newest bump marker.
    pub(crate) bump: OnceLock<i64>,
    /// Bytes of the keys and values that were put since the store was opened.
    pub(crate) put_bytes: AtomicU64,
    /// Revision of the last finished transaction.
    current: AtomicI64,
    part_bytes: AtomicUsize,
}

impl Shared {
    pub(crate) fn new(
        buffer: Arc<Buffer>,
        index: Index,
        compacted: i64,
        current: i64,
        bump: Option<i64>,
    ) -> Self {
        Shared {
            buffer,
            index,
            pins: Pins::new(compacted),
            hashes: Hashes::default(),
            has_unindexed_records: AtomicBool::new(false),
            drift: Mutex::default(),
            bump: bump.map(OnceLock::from).unwrap_or_default(),
            put_bytes: AtomicU64::new(0),
            current: AtomicI64::new(current),
            part_bytes: AtomicUsize::new(part::LARGE_BYTES),
        }
    }

    pub(crate) fn current(&self) -> i64 {
        self.current.load(Ordering::Acquire)
    }

    /// The size up to which scattered records are read together.
    pub(crate) fn part_bytes(&self) -> usize {
        self.part_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_part_bytes(&self, bytes: usize) {
        self.part_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Pins the current revision.
    pub(crate) fn pin_current(&self) -> Pin {
        loop {
            // Retries if a write and a compaction overtake the revision before it is pinned.
            if let Some(pin) = self.pins.pin(self.current()) {
                return pin;
            }
        }
    }

    /// Makes the changes of `revision` visible.
    pub(crate) fn publish(&self, revision: i64) {
        assert_eq!(revision, self.current() + 1, "each transaction raises the revision by one");
        self.current.store(revision, Ordering::Release);
    }
}

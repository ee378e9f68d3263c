//! The store: its handle, and the state that one writer and many readers share.
//!
//! The engine holds *records*, each under the revision of the change that made it. The [`Index`] maps each key
//! to the revisions of its records. Two numbers say which revisions exist:
//!
//! ```text
//!     removed    |  pinned   |        readable        |  being written
//!   -------------+-----------+------------------------+----------------> revisions
//!           oldest pin   compacted                 current
//! ```
//!
//! * **The writer** adds records and index entries under `current + 1`, and then [publishes](Shared::publish)
//!   that revision. Readers ignore versions above the revision that they read, so a transaction appears all at
//!   once, and neither side waits for the other.
//! * **A compaction** raises `compacted`, which takes effect at once: no new read can start below it. It
//!   removes the superseded records later, when no earlier reader has a [`Pin`] below it.
//! * **A reader** of several records pins its revision. A reader of one record takes no pin, and checks
//!   afterwards that `compacted` has not passed its revision.
//!
//! Nothing else ever removes or changes a record. So the engine needs no read transactions, and a read of any
//! length needs only its revision and its pin to stay consistent.
//!
//! Each family of operations is implemented beside its algorithm. `lib.rs` lists those modules.

pub(crate) mod recent_hashes;

use crate::{Error, KeyValueHash, Result, index::Index, record::fetch};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_storage::{Buffer, Step, Table};
use parking_lot::Mutex;
use recent_hashes::Hashes;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering},
    },
};

/// A multi-version key-value store over a write buffer. Clones are handles to the same store.
///
/// Any thread may read. Writes come from one thread at a time: the holder of the buffer's
/// [`Step`](oxetcd_storage::Step). They are lost with the store unless the caller runs [`Buffer::commit`].
///
/// # Examples
/// ```
/// use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
/// use oxetcd_mvcc::{NoLeases, Store};
/// use oxetcd_storage::{Buffer, Memory};
/// use std::sync::Arc;
///
/// let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
/// let (store, _interrupted_compaction) = Store::open(buffer.clone(), &mut |_key, _lease| {})?;
/// store.apply_put(&buffer.begin(), &PutRequest::new("jobs/1", "queued"), &mut NoLeases)?;
///
/// assert_eq!(store.revision(), 2); // An empty store is at revision 1.
/// let jobs = store.range(&RangeRequest::prefix("jobs/"))?.to_message()?;
/// assert_eq!(jobs.kvs[0].value, "queued");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").finish_non_exhaustive()
    }
}

impl Store {
    /// The underlying write buffer.
    pub fn buffer(&self) -> &Arc<Buffer> {
        &self.shared.buffer
    }

    /// Revision of the last finished transaction that changed something; 1 for a store never written.
    pub fn revision(&self) -> i64 {
        self.shared.current()
    }

    /// Revision of the last compaction, -1 before the first. It can still be read; none below can.
    pub fn compacted(&self) -> i64 {
        self.shared.pins.compacted()
    }

    /// Sets how many bytes of short, scattered records a large read fetches in one pass over the engine:
    /// 16 MiB by default, and at least 1 MiB. Sorting them takes up to as much again. Records above 1 KiB get
    /// less, in inverse proportion to their length, but 256 records or 4 MiB if `bytes` allows that.
    #[doc(hidden)]
    pub fn set_part_bytes(&self, bytes: usize) {
        self.shared.part_bytes.store(bytes.max(fetch::SMALL_BYTES), Ordering::Relaxed);
    }

    /// Number of live keys.
    pub fn live_keys(&self) -> i64 {
        self.shared.index.live()
    }

    /// Bytes of the keys and values that were put since the store was opened.
    #[doc(hidden)]
    pub fn put_bytes(&self) -> u64 {
        self.shared.put_bytes.load(Ordering::Relaxed)
    }

    /// Bytes of the current record of `key`; 0 if there is none. Reads only the index.
    #[doc(hidden)]
    pub fn record_len(&self, key: &[u8]) -> usize {
        self.record_len_at(key, self.revision())
    }

    pub(crate) fn record_len_at(&self, key: &[u8], revision: i64) -> usize {
        self.shared.index.get(key, revision).map_or(0, |found| found.len as usize)
    }

    /// Keeps `revision` readable until the pin is dropped.
    ///
    /// # Errors
    /// [`Error::Compacted`] and [`Error::FutureRevision`] for a revision out of range.
    pub fn pin(&self, revision: i64) -> Result<Pin> {
        if revision > self.revision() {
            return Err(Error::FutureRevision);
        }
        self.shared.pins.pin(revision).ok_or(Error::Compacted)
    }

    /// Hashes of the last compactions, oldest first; see [`Store::hash_kv`].
    pub fn compaction_hashes(&self) -> Vec<KeyValueHash> {
        self.shared.hashes.all()
    }

    /// The revision of the marker that the last restore with `--bump-revision` left, if the store holds one.
    pub fn bump_revision(&self) -> Option<i64> {
        self.shared.bump_revision()
    }

    /// Rewrites a bump marker that an earlier release of this crate compacted away, so that hashes equal
    /// etcd's again. Returns `false` and changes nothing if the store has a marker, or if `revision` is in
    /// use or not compacted.
    ///
    /// # Errors
    /// [`Error::Storage`](crate::Error::Storage).
    #[doc(hidden)]
    pub fn restore_bump_marker(&self, step: &Step<'_>, revision: i64) -> Result<bool> {
        let rev_key = Revision::new(revision, 0).to_bytes();
        let restores = (1..=self.compacted()).contains(&revision)
            && step.buffer().get(Table::Key, &rev_key)?.is_none()
            && self.shared.bump.set(revision).is_ok();
        if restores {
            // Invalidates the index cache: a start from the cache reads only newer records, and would miss
            // the marker.
            if let Some(engine) = step.buffer().engine().resumable() {
                let _token = self.shared.drift.lock();
                engine.set_token(None)?;
            }
            step.put(Table::Key, Bytes::copy_from_slice(&rev_key), Bytes::new());
        }
        Ok(restores)
    }
}

/// Whether a record of the key table is a *bump marker*: the empty record that a restore with
/// `--bump-revision` writes to raise the revision. All other records hold at least a key.
///
/// etcd indexes it as a put of the empty key, which no request can name. So the newest marker survives every
/// compaction and counts in every hash. Here it stays out of the index, and the store remembers its revision.
pub(crate) fn is_bump_marker(record: &[u8]) -> bool {
    record.is_empty()
}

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
            part_bytes: AtomicUsize::new(fetch::LARGE_BYTES),
        }
    }

    pub(crate) fn current(&self) -> i64 {
        self.current.load(Ordering::Acquire)
    }

    /// The size up to which scattered records are read together.
    pub(crate) fn part_bytes(&self) -> usize {
        self.part_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn bump_revision(&self) -> Option<i64> {
        self.bump.get().copied()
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

    /// Checks, in debug builds, the order of the revisions.
    pub(crate) fn check_invariants(&self) {
        // Both revisions only rise, so reading the compacted one first is safe during a write.
        debug_assert!(
            self.pins.compacted() <= self.current(),
            "the current revision is never compacted away"
        );
    }

    /// Makes the changes of `revision` visible.
    pub(crate) fn publish(&self, revision: i64) {
        assert_eq!(revision, self.current() + 1, "each transaction raises the revision by one");
        self.current.store(revision, Ordering::Release);
        self.check_invariants();
    }

    /// Makes `revision`, which has no changes, the current one.
    pub(crate) fn skip_to(&self, revision: i64) {
        assert!(revision > self.current(), "the revision never falls");
        self.current.store(revision, Ordering::Release);
    }
}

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

impl std::fmt::Debug for Pin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pin").field("revision", &self.revision).finish_non_exhaustive()
    }
}

impl Pin {
    /// The revision that stays readable.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Whether a compaction waits for this pin.
    pub(crate) fn holds_back_compaction(&self) -> bool {
        self.pins.compacted() > self.revision
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut pinned = self.pins.pinned.lock();
        debug_assert!(
            pinned.contains_key(&self.revision),
            "a revision stays pinned until its last pin is dropped"
        );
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

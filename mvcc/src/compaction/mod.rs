//! Compaction: the removal of superseded versions.
//!
//! The store keeps one *record* for each version of a key, in the engine and in revision order. The *key
//! index* in memory lists the versions of each key. A compaction at a revision removes from both whatever a
//! read at that revision or later cannot see.
//!
//! One log entry schedules a compaction. From then on, reads below its revision fail, and a marker in the
//! table `meta` records that it is pending. The caller then runs it in batches. Versions are deleted oldest
//! to newest, so a key's tombstone outlasts its older puts, and a crash cannot revive a deleted key.
//! After a crash the marker makes the compaction start again.
//!
//! By default the compaction scans all records up to its revision, and hashes them so that members can
//! compare their data. Only the hash needs that scan. [Without the hash](Compaction::skip_hash), and always
//! on a remote engine, the superseded records are found in the index instead: see [`walk`].

pub(crate) mod marks;
mod walk;

use crate::{
    Error, Result, Store,
    hash::Hasher,
    record::{self, scan::Scan},
    store::Shared,
};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_storage::{Durability, Step, Table};
use std::{
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering},
};
use walk::IndexWalk;

/// Records deleted per step, and keys pruned per hold of the index lock.
const STEP_RECORDS: usize = 32;

/// The result of one compaction batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There is more to do.
    More,
    /// A reader has pinned an older revision. Nothing was done; retry later.
    Waiting,
    /// The compaction is finished.
    Done,
}

/// A scheduled compaction. If it is dropped unfinished, the next compaction or the next start of the store
/// completes its work.
pub struct Compaction {
    shared: Arc<Shared>,
    revision: i64,
    previous: i64,
    /// Whether the previous compaction had finished, so that the hash is comparable between members.
    is_hash_comparable: bool,
    hasher: Option<Hasher>,
    scan: Scan,
    has_begun: bool,
    /// Whether superseded records are found through the index, instead of by a scan of the engine.
    walks_index: bool,
    walk: IndexWalk,
    removed: u64,
    done: bool,
}

impl std::fmt::Debug for Compaction {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Compaction").field("revision", &self.revision).finish_non_exhaustive()
    }
}

impl Store {
    /// Schedules a compaction at `revision`: reads below it fail with [`Error::Compacted`] from now on. The
    /// caller runs the returned compactions in the order in which they were scheduled.
    ///
    /// # Errors
    /// [`Error::Compacted`] when one at or above `revision` was already scheduled; [`Error::FutureRevision`].
    pub fn compact(&self, step: &Step<'_>, revision: i64) -> Result<Compaction> {
        let previous = self.compacted();
        if revision <= previous {
            return Err(Error::Compacted);
        }
        if revision > self.revision() {
            return Err(Error::FutureRevision);
        }
        // If an earlier compaction is unfinished, this member's hash may differ from the others' for that
        // reason alone. Such a hash is not kept, because it could raise a false corruption alarm.
        let scheduled = marks::read(step.buffer(), marks::SCHEDULED)?;
        let idle = scheduled == marks::read(step.buffer(), marks::FINISHED)?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("compactBeforeCommitScheduledCompact");
        marks::write(step, marks::SCHEDULED, revision);
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("compactAfterCommitScheduledCompact");
        self.shared.pins.compact(revision);
        self.shared.check_invariants();
        Ok(Compaction::new(self.shared.clone(), revision, previous, idle))
    }

    /// Raises the store's revision to `revision` without a change, and schedules a compaction there. The mark of that
    /// compaction keeps the revision across restarts.
    ///
    /// # Errors
    /// [`Error::Storage`].
    ///
    /// # Panics
    /// If `revision` is not above the store's.
    #[doc(hidden)]
    pub fn skip_to(&self, step: &Step<'_>, revision: i64) -> Result<Compaction> {
        self.shared.skip_to(revision);
        self.compact(step, revision)
    }
}

impl Compaction {
    pub(crate) fn new(shared: Arc<Shared>, revision: i64, previous: i64, is_hash_comparable: bool) -> Self {
        let scan = Scan::new(Revision::new(0, 0), revision);
        Compaction {
            walk: IndexWalk::new(&shared, revision),
            shared,
            revision,
            previous,
            is_hash_comparable,
            hasher: None,
            scan,
            has_begun: false,
            walks_index: false,
            removed: 0,
            done: false,
        }
    }

    /// The revision compacted at.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Makes the compaction find superseded records in the index, instead of reading all records. The
    /// compaction then adds nothing to [`Store::compaction_hashes`]. Has no effect once the compaction has
    /// begun.
    #[doc(hidden)]
    pub fn skip_hash(&mut self) {
        self.walks_index |= !self.has_begun;
    }

    /// Records removed so far.
    pub fn removed(&self) -> u64 {
        self.removed
    }

    /// Processes up to `limit` records. It opens steps of its own, so call it outside any step.
    ///
    /// # Errors
    /// [`Error::Storage`] and [`Error::Corrupt`]: the member must stop. Inside an open step it fails with
    /// [`Error::Storage`] before it has done anything, and can be called again.
    pub fn run_batch(&mut self, limit: usize) -> Result<Progress> {
        if self.done {
            return Ok(Progress::Done);
        }
        let shared = self.shared.clone();
        shared.buffer.check_outside_step("a compaction batch")?;
        // No new reader can pin an older revision, so the check of the pins below stays true during the
        // batch.
        assert!(
            self.revision <= shared.pins.compacted(),
            "reads are refused before their records are deleted"
        );
        if shared.pins.any_below(self.revision) {
            return Ok(Progress::Waiting);
        }
        if !self.has_begun {
            self.begin()?;
        }
        let more = if self.walks_index { self.remove_by_index(limit) } else { self.remove_by_scan(limit)? };
        if more {
            #[cfg(feature = "failpoints")]
            oxetcd_hooks::failpoints::hit("compactAfterCommitBatch");
            return Ok(Progress::More);
        }
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("compactBeforeSetFinishedCompact");
        self.mark_finished()?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("compactAfterSetFinishedCompact");
        if let Some(hasher) = self.hasher.as_ref().filter(|_| self.is_hash_comparable) {
            shared.hashes.add(hasher.finish());
        }
        // The index and the records agree again.
        shared.has_unindexed_records.store(false, Ordering::Relaxed);
        if self.walks_index {
            shared.drift.lock().names_removed_records = false;
        }
        self.done = true;
        Ok(Progress::Done)
    }

    /// Chooses between the scan and the walk through the index.
    fn begin(&mut self) -> Result<()> {
        let mut drift = self.shared.drift.lock();
        drift.pruned_to = drift.pruned_to.max(self.revision);
        // An index from the cache may list records that are already deleted. A scan would never prune those
        // versions.
        self.walks_index |= drift.names_removed_records;
        drop(drift);
        let follows_unfinished = self.shared.has_unindexed_records.swap(true, Ordering::Relaxed);
        if self.shared.buffer.engine().remote().is_some() {
            // Commits first: in the buffer, a deletion would replace an uncommitted record that other members
            // may still need. The commit also separates this compaction's deletions from those of the
            // previous one.
            self.shared.buffer.commit(Durability::Buffered)?;
            self.walks_index = true;
        } else if follows_unfinished {
            // The unfinished compaction may have pruned versions from the index without deleting their
            // records, which only a scan can find. A leftover put would revive its key once the key's
            // tombstone is gone.
            self.walks_index = false;
        }
        self.has_begun = true;
        Ok(())
    }

    /// Hashes the next records, and removes the superseded ones among them. Returns whether there are more.
    fn remove_by_scan(&mut self, limit: usize) -> Result<bool> {
        let shared = &*self.shared;
        let keeps_any = || shared.index.any(self.revision, &|history| history.kept(self.revision));
        let hasher = self.hasher.get_or_insert_with(|| {
            Hasher::new(self.previous, self.revision, keeps_any(), shared.bump_revision())
                .with_alternatives(shared)
        });
        let mut removed: Vec<(Bytes, Box<[u8]>)> = Vec::new();
        let more = self.scan.fill(&shared.buffer, limit.max(1), &mut |scanned| {
            let kept = shared.keeps(&scanned, self.revision)?;
            hasher.add(&scanned, &|| Ok(kept), &|| Ok(true))?;
            if !kept {
                let key = record::fields(scanned.record)?.key;
                removed.push((Bytes::copy_from_slice(scanned.rev_key), key.into()));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("compactBeforeCommitBatch");
        self.removed += removed.len() as u64;
        // Small chunks keep the index lock and each step short, because writes wait for both. The index is
        // pruned first, so that it never names a deleted record.
        for chunk in removed.chunks(STEP_RECORDS) {
            shared.index.compact(chunk.iter().map(|(_, key)| &**key), self.revision);
            let step = shared.buffer.begin();
            for (rev_key, _) in chunk {
                step.delete(Table::Key, rev_key.clone());
            }
        }
        Ok(more)
    }

    /// Continues the walk through the index. Returns whether there is more to do.
    fn remove_by_index(&mut self, limit: usize) -> bool {
        self.removed += self.walk.run_batch(&self.shared, limit);
        self.walk.has_more()
    }

    /// Sets the "finished" marker, unless a later compaction has.
    fn mark_finished(&self) -> Result<()> {
        debug_assert!(
            !self.walks_index || !self.walk.has_more(),
            "a compaction is marked as finished only after its last deletion"
        );
        let step = self.shared.buffer.begin();
        let finished = marks::read(&self.shared.buffer, marks::FINISHED)?;
        if finished.is_none_or(|finished| finished < self.revision) {
            marks::write(&step, marks::FINISHED, self.revision);
        }
        Ok(())
    }
}

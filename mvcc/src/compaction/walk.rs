//! Finds a compaction's superseded records in the index, and deletes them oldest first.
//!
//! The index is in key order, and the engine is in revision order. A list of all deletions may not fit into
//! memory, so they are made in *groups*. If a group were a range of keys, its records would lie all over the
//! engine, and each group would rewrite every page. A group is therefore an interval of revisions:
//!
//! 1. One walk through the index samples the superseded revisions, which tells where the groups end.
//! 2. For each group, another walk moves its versions out of the index. They are sorted, and their records
//!    deleted.
//!
//! The walks skip leaves that have nothing to remove, so a small compaction of a large store is cheap.
//!
//! A crash is harmless at any point, because a tombstone is deleted after its key's older puts.

use super::STEP_RECORDS;
use crate::{index::version_log::Entry, store::Shared};
use oxetcd_api::Revision;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::Table;
use std::{
    cmp::Reverse,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

/// The work of deleting a record, and of pruning a key's history. The unit is the visit of one key.
const DELETION_WORK: usize = 64;
const PRUNING_WORK: usize = 3;
/// The maximum number of collected versions, which take 6 MiB. At this number their records are deleted, even
/// if the group has more.
const COLLECTED_MAX: usize = 1 << 18;
/// The number of samples taken per `COLLECTED_MAX` superseded versions.
const SAMPLES: usize = 512;

fn collected_max() -> usize {
    Limit::CompactionGroupRecords.cap(COLLECTED_MAX)
}

/// One superseded version in this many is sampled.
fn sample_rate() -> usize {
    collected_max().div_ceil(SAMPLES)
}

/// The number of samples in one group. A group aims at seven eighths of the maximum; the margin is three
/// standard deviations of its size.
fn group_samples() -> usize {
    (collected_max() * 7).div_ceil(8 * sample_rate())
}

/// The progress of a compaction through the index.
pub(super) struct IndexWalk {
    revision: i64,
    /// The revisions sampled so far; `None` after the first walk.
    samples: Option<Vec<Revision>>,
    /// The last revision of each group that is not collected yet, newest first.
    group_ends: Vec<Revision>,
    /// Where the current walk continues.
    next_key: Vec<u8>,
    /// Versions that were pruned from the index, and whose records are deleted next.
    collected: Vec<Entry>,
    /// The versions whose records are being deleted, newest first.
    sorted: Vec<Entry>,
    /// Whether the engine is remote. Such an engine orders the deletions itself, so it needs no groups. It
    /// cannot be scanned for the records that an abandoned compaction has left, so each batch deletes the
    /// records of all versions that it has pruned from the index.
    is_remote: bool,
}

impl IndexWalk {
    pub(super) fn new(shared: &Shared, revision: i64) -> Self {
        let is_remote = shared.buffer.engine().remote().is_some();
        IndexWalk {
            revision,
            samples: (!is_remote).then(Vec::new),
            group_ends: vec![Revision::new(revision, i64::MAX)],
            next_key: Vec::new(),
            collected: Vec::new(),
            sorted: Vec::new(),
            is_remote,
        }
    }

    pub(super) fn has_more(&self) -> bool {
        !self.group_ends.is_empty() || !self.sorted.is_empty()
    }

    /// Does work that costs about as much as `limit` deletions. Returns the number of deleted records.
    pub(super) fn run_batch(&mut self, shared: &Shared, limit: usize) -> u64 {
        let mut work_left = limit.max(1).saturating_mul(DELETION_WORK);
        let mut removed = 0;
        while work_left > 0 || (self.is_remote && !self.sorted.is_empty()) {
            let work = if let Some(samples) = self.samples.take() {
                self.sample_leaf(shared, samples)
            } else if !self.sorted.is_empty() {
                let deleted = self.delete_oldest(shared, (work_left / DELETION_WORK).clamp(1, STEP_RECORDS));
                removed += deleted as u64;
                deleted * DELETION_WORK
            } else if let Some(&group_end) = self.group_ends.last() {
                self.collect_leaf(shared, group_end)
            } else {
                break;
            };
            work_left = work_left.saturating_sub(work);
        }
        removed
    }

    /// Samples the superseded versions of one leaf, and after the last leaf cuts the groups. Returns the
    /// work.
    fn sample_leaf(&mut self, shared: &Shared, mut samples: Vec<Revision>) -> usize {
        let mut work = 0;
        let mut skipped = 0;
        let next_key =
            shared.index.compactable_histories(&self.next_key, self.revision, &mut skipped, |_, history| {
                work += 1;
                for entry in history.superseded(self.revision) {
                    work += 1;
                    samples.extend(is_sampled(entry).then(|| entry.revision()));
                }
            });
        if next_key.is_some() {
            self.samples = Some(samples);
        } else {
            samples.sort_unstable();
            self.group_ends.extend(samples.into_iter().step_by(group_samples()).skip(1).rev());
            CodePath::CompactionInGroups.taken_if(self.group_ends.len() > 1);
        }
        self.next_key = next_key.unwrap_or_default();
        skipped + work
    }

    /// Moves one leaf's superseded versions up to `group_end` from the index to `collected`. Returns the
    /// work.
    fn collect_leaf(&mut self, shared: &Shared, group_end: Revision) -> usize {
        let mut keys = Vec::new();
        let mut visited = 0;
        let mut skipped = 0;
        let next_key = shared.index.compactable_histories(
            &self.next_key,
            self.revision,
            &mut skipped,
            |key, history| {
                let before = self.collected.len();
                self.collected.extend(
                    history.superseded(self.revision).take_while(|entry| entry.revision() <= group_end),
                );
                keys.extend((self.collected.len() > before).then(|| key.to_vec()));
                visited += 1;
            },
        );
        for chunk in keys.chunks(STEP_RECORDS) {
            shared.index.compact_up_to(chunk.iter().map(Vec::as_slice), self.revision, group_end);
        }
        if next_key.is_none() {
            self.group_ends.pop();
        }
        if next_key.is_none() || self.is_remote || self.collected.len() >= collected_max() {
            debug_assert!(
                self.sorted.is_empty(),
                "a group's records are deleted before the next group is sorted"
            );
            std::mem::swap(&mut self.sorted, &mut self.collected);
            self.sorted.sort_unstable_by_key(|entry| Reverse(entry.revision()));
        }
        self.next_key = next_key.unwrap_or_default();
        skipped + visited + keys.len() * PRUNING_WORK
    }

    /// Deletes up to `count` records of `sorted` in one step. Returns how many.
    fn delete_oldest(&mut self, shared: &Shared, count: usize) -> usize {
        let oldest = match self.sorted.len().saturating_sub(count) {
            // Frees the group's memory before the next group is collected.
            0 => std::mem::take(&mut self.sorted),
            rest => self.sorted.split_off(rest),
        };
        assert!(
            oldest.iter().all(|entry| entry.main <= self.revision),
            "a compaction deletes no newer record"
        );
        debug_assert!(
            self.sorted.last().into_iter().chain(&oldest).is_sorted_by_key(|entry| Reverse(entry.revision())),
            "a group's records are deleted oldest first"
        );
        let step = shared.buffer.begin();
        for entry in &oldest {
            step.delete(Table::Key, rev_key(entry));
        }
        drop(step);
        if let Some(remote) = shared.buffer.engine().remote() {
            let puts = oldest.iter().filter(|entry| !entry.is_tombstone());
            remote.compacted(puts.map(|entry| u64::from(entry.record.len())).sum());
        }
        oldest.len()
    }
}

/// Whether `entry` is sampled. A hash decides, because taking every nth version would be biased: if all keys
/// had n versions, all samples would be of the same age.
fn is_sampled(entry: &Entry) -> bool {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((entry.main, entry.sub));
    hash.is_multiple_of(sample_rate() as u64)
}

/// The key of a version's record.
fn rev_key(entry: &Entry) -> Vec<u8> {
    let revision = entry.revision();
    if entry.is_tombstone() { revision.to_tombstone_bytes().into() } else { revision.to_bytes().into() }
}

//! A member's in-memory state, and how it relates to the database. This module does no I/O.
//!
//! The *small tables* are all tables but that of the records. They are kept in memory completely. Of the
//! records, the newest are kept in order in `recent`, and some older ones in a cache.
//!
//! A *flush* is the leader's write of its state to the database. Every member tracks what is not flushed yet,
//! and evicts none of it, so that any member can take over as the leader.

use crate::{
    Flush, Progress,
    cache::Cache,
    census::Census,
    error::NAME,
    format::{self, APPLIED_INDEX, Data, FINISHED_COMPACTION},
    history::History,
    usage::Usage,
};
use bytes::Bytes;
use hashbrown::HashMap;
use oxetcd_api::Revision;
use oxetcd_storage::{Batch, Durability, Engine, Error, Memory, Op, Result, Size, Table};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// The memory overhead of an unflushed change of a small table, beyond its key and value.
const CHANGE_OVERHEAD_BYTES: usize = 128;

/// One of the newest records.
struct Recent {
    revision: Revision,
    data: Data,
    /// Whether the database has deleted it; its bytes are then empty.
    is_deleted: bool,
}

/// An unflushed change of a small table.
struct Change {
    value: Option<Bytes>,
    /// A flush of this index or a later one includes it.
    index: u64,
}

/// A member's state as of its last commit.
///
/// Invariant: the database has every record up to `stored_main` that a view needs, and `recent` has every
/// later one. `stored_main` is at most `flushed.revision` and `newest_main`.
pub(crate) struct Local {
    /// All tables but that of the records.
    pub(crate) tables: Memory,
    /// The last unflushed change of each key of the small tables.
    changes: HashMap<(Table, Bytes), Change>,
    change_bytes: usize,
    recent: VecDeque<Recent>,
    recent_bytes: usize,
    recent_capacity_bytes: usize,
    /// The weight of the records above `flushed.revision`.
    unflushed_bytes: usize,
    pub(crate) cache: Cache,
    pub(crate) removed: Removed,
    pub(crate) usage: Usage,
    /// The records as of the last commit. Known once the start has scanned them.
    pub(crate) census: Option<Census>,
    /// The records above all that a compaction has removed. Empty until the start has scanned them.
    pub(crate) history: History,
    /// The number of commits.
    pub(crate) commits: u64,
    /// The applied index of the last commit.
    pub(crate) index: u64,
    /// The highest main revision that this member has committed.
    pub(crate) newest_main: i64,
    /// The main revision up to which records may have left `recent`, and must be read from the database.
    pub(crate) stored_main: i64,
    /// The last compaction that this member has finished.
    pub(crate) compacted: i64,
    /// The progress that is known to be durable in the database. It may be ahead of this member.
    pub(crate) flushed: Progress,
}

impl Local {
    /// The state of a member at `flushed`.
    pub(crate) fn new(tables: Memory, flushed: Progress, cache_bytes: usize) -> Self {
        let recent_capacity_bytes = cache_bytes / 4;
        Local {
            tables,
            changes: HashMap::new(),
            change_bytes: 0,
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_capacity_bytes,
            unflushed_bytes: 0,
            cache: Cache::new(cache_bytes - recent_capacity_bytes),
            removed: Removed::default(),
            usage: Usage::default(),
            census: None,
            history: History::default(),
            commits: 0,
            index: flushed.index,
            newest_main: flushed.revision,
            stored_main: flushed.revision,
            compacted: flushed.compacted,
            flushed,
        }
    }

    /// The memory that only a flush can free.
    pub(crate) fn backlog_bytes(&self) -> usize {
        self.unflushed_bytes + self.change_bytes
    }

    /// Applies all of `batch`, or nothing.
    pub(crate) fn commit(&mut self, batch: &Batch) -> Result<()> {
        // Validate the whole batch before anything is changed.
        let mut tables = Vec::new();
        let mut records = Vec::with_capacity(batch.ops().len());
        let mut index = self.index;
        let mut compacted = self.compacted;
        let mut last = Revision::new(self.newest_main, i64::MAX);
        for op in batch.ops() {
            match (op.table, &op.key[..], &op.value) {
                (Table::Key, key, value) => {
                    let (revision, tombstone) = format::parse_key(key)?;
                    if value.is_some() && std::mem::replace(&mut last, revision) >= revision {
                        let message = format!("the record of revision {} is out of order", revision.main);
                        return Err(Error::Engine { engine: NAME, message });
                    }
                    records.push((revision, value.clone().map(|bytes| Data { tombstone, bytes })));
                    continue;
                }
                (Table::Meta, APPLIED_INDEX, Some(value)) => index = format::parse_index(value),
                (Table::Meta, FINISHED_COMPACTION, Some(value)) => compacted = format::parse_mark(value)?,
                _ => {}
            }
            tables.push(op.clone());
        }
        let tables = Batch::from_iter(tables);
        self.tables.commit(&tables, Durability::Buffered)?;
        // A commit that does not advance the applied index is flushed with the next log entry.
        let flushed_with = index.max(self.index + 1);
        for op in tables.ops() {
            self.note_change(op, flushed_with);
        }
        self.commits += 1;
        for (revision, data) in records {
            match data {
                Some(data) => self.push(revision, data),
                None => self.remove(revision),
            }
        }
        if compacted > self.compacted {
            self.removed.finish(compacted, index);
        }
        (self.index, self.compacted, self.newest_main) = (index, compacted.max(self.compacted), last.main);
        Ok(())
    }

    fn note_change(&mut self, op: &Op, index: u64) {
        // Skip changes that are already flushed, and the finished-compaction mark, which is local to each
        // member. The database has `Progress::compacted` instead.
        if index <= self.flushed.index || (op.table, &op.key[..]) == (Table::Meta, FINISHED_COMPACTION) {
            return;
        }
        let change = Change { value: op.value.clone(), index };
        self.change_bytes += weight(&op.key, &change);
        if let Some(old) = self.changes.insert((op.table, op.key.clone()), change) {
            self.change_bytes -= weight(&op.key, &old);
        }
    }

    fn remove(&mut self, revision: Revision) {
        self.history.compact(revision.main);
        if self.removed.add(revision, self.commits)
            && let Some(census) = &mut self.census
        {
            census.remove(revision);
        }
    }

    fn push(&mut self, revision: Revision, data: Data) {
        if let Some(census) = &mut self.census {
            census.add(revision);
        }
        self.history.push(revision);
        if !data.tombstone {
            self.usage.add(revision.main, data.bytes.len());
        }
        self.recent_bytes += data.weight();
        if revision.main > self.flushed.revision {
            self.unflushed_bytes += data.weight();
        }
        self.recent.push_back(Recent { revision, data, is_deleted: false });
    }

    fn position(&self, from: Revision) -> usize {
        self.recent.partition_point(|recent| recent.revision < from)
    }

    /// The newest records from `from` on, in order.
    pub(crate) fn recent(&self, from: Revision) -> impl Iterator<Item = (Revision, &Data)> {
        let present = self.recent.range(self.position(from)..).filter(|recent| !recent.is_deleted);
        present.map(|recent| (recent.revision, &recent.data))
    }

    /// The record, if it is in memory. It may have been removed.
    pub(crate) fn get(&self, revision: Revision, is_use: bool) -> Option<&Data> {
        if self.recent.front().is_none_or(|first| revision < first.revision) {
            return self.cache.get(revision, is_use);
        }
        let recent = self.recent.get(self.position(revision))?;
        (recent.revision == revision && !recent.is_deleted).then_some(&recent.data)
    }

    /// Builds the flush that brings the database up to this member's applied index, from `flushed.index` or
    /// any later index. Returns `None` if the database is not behind.
    pub(crate) fn to_flush(&self) -> Option<Flush> {
        let op = |((table, key), change): (&(Table, Bytes), &Change)| Op {
            table: *table,
            key: key.clone(),
            value: change.value.clone(),
        };
        (self.index > self.flushed.index).then(|| Flush {
            index: self.index,
            revision: self.newest_main,
            changes: self.changes.iter().map(op).collect(),
        })
    }

    /// Notes that the database has reached `progress`.
    pub(crate) fn advance(&mut self, progress: Progress) {
        let first = Revision::new(self.flushed.revision + 1, 0);
        let flushed = self.recent(first).take_while(|(revision, _)| revision.main <= progress.revision);
        self.unflushed_bytes -= flushed.map(|(_, data)| data.weight()).sum::<usize>();
        self.changes.retain(|(_, key), change| {
            let is_flushed = change.index <= progress.index;
            if is_flushed {
                self.change_bytes -= weight(key, change);
            }
            !is_flushed
        });
        self.flushed = progress;
    }

    /// Moves the oldest recent record to the cache, if it is flushed and there are too many. Returns whether
    /// it did.
    pub(crate) fn trim(&mut self) -> bool {
        let is_flushed =
            self.recent.front().is_some_and(|first| first.revision.main <= self.flushed.revision);
        if !is_flushed || self.recent_bytes <= self.recent_capacity_bytes {
            return false;
        }
        let Some(Recent { revision, data, is_deleted }) = self.recent.pop_front() else { return false };
        self.recent_bytes -= data.weight();
        self.stored_main = revision.main;
        if !is_deleted {
            self.cache.insert(revision, data, true);
        }
        true
    }

    /// Drops the local state of a record that the database has deleted.
    pub(crate) fn forget(&mut self, revision: Revision) {
        self.removed.forget(revision);
        self.cache.remove(revision);
        let at = self.position(revision);
        if let Some(recent) = self.recent.get_mut(at).filter(|recent| recent.revision == revision) {
            self.recent_bytes -= std::mem::take(&mut recent.data.bytes).len();
            recent.is_deleted = true;
        }
    }

    /// The size of the small tables and the records. Records that are compacted but not yet deleted from the
    /// database count in `total_bytes`, but not in `in_use_bytes`.
    pub(crate) fn size(&self) -> Result<Size> {
        let tables = self.tables.size()?.in_use_bytes;
        let in_use = self.usage.bytes(self.compacted);
        let stored = self.flushed.record_bytes + self.unflushed_bytes as u64;
        Ok(Size { total_bytes: tables + stored.max(in_use), in_use_bytes: tables + in_use })
    }
}

fn weight(key: &[u8], change: &Change) -> usize {
    key.len() + change.value.as_ref().map_or(0, Bytes::len) + CHANGE_OVERHEAD_BYTES
}

// Tracks the records that this member has compacted, and that the database may still have.
//
// The leader deletes a compaction's records only when every member has finished that compaction. Until then,
// this member *hides* them from its reads, except from views that were opened before they were removed. Once
// the database has deleted them, they are *forgotten*.

/// A compaction that this member has finished.
#[derive(Clone)]
pub(crate) struct Compaction {
    pub(crate) revision: i64,
    /// A log index by which the compaction was scheduled. Until that index is flushed, a starting member
    /// still needs the compacted records.
    pub(crate) index: u64,
    /// The records that the compaction removed, in no order.
    pub(crate) records: Arc<Vec<Revision>>,
}

#[derive(Default)]
pub(crate) struct Removed {
    /// The number of the commit that removed each record.
    commits: BTreeMap<Revision, u64>,
    /// The records that the running compaction has removed.
    open: Vec<Revision>,
    finished: VecDeque<Compaction>,
    /// Incremented whenever records are forgotten. A listing from an earlier generation may still contain
    /// those records.
    pub(crate) generation: u64,
}

impl Removed {
    /// Returns whether the record was not removed before.
    pub(crate) fn add(&mut self, revision: Revision, commit: u64) -> bool {
        let before = self.commits.len();
        self.commits.entry(revision).or_insert_with(|| {
            self.open.push(revision);
            commit
        });
        self.commits.len() > before
    }

    /// Whether the commit with this number, or an earlier one, removed the record.
    pub(crate) fn hides(&self, revision: Revision, commit: u64) -> bool {
        self.commits.get(&revision).is_some_and(|removed| *removed <= commit)
    }

    pub(crate) fn finish(&mut self, revision: i64, index: u64) {
        let records = Arc::new(std::mem::take(&mut self.open));
        self.finished.push_back(Compaction { revision, index, records });
    }

    pub(crate) fn oldest(&self) -> Option<&Compaction> {
        self.finished.front()
    }

    /// Takes the oldest compaction, if it is at most `compacted`. Its records are hidden until they are
    /// forgotten.
    pub(crate) fn take_deleted(&mut self, compacted: i64) -> Option<Compaction> {
        self.oldest().filter(|oldest| oldest.revision <= compacted)?;
        self.finished.pop_front()
    }

    pub(crate) fn forget(&mut self, revision: Revision) {
        self.commits.remove(&revision);
        self.generation += 1;
    }
}

//! The log as the raft algorithm reads it: every entry since the last compaction.
//!
//! Entries are added when they are emitted in a `Ready`, before they are durable; raft tracks the persisted
//! index itself. With a WAL, older entries are *evicted*: they stay in the log, but are read from disk.
//!
//! ```text
//!   compacted ... base_index | evicted: only in the WAL ... evicted_index | in memory ... last()
//! ```
//!
//! A WAL that is short of space may purge entries that are still in memory. Such entries are *unpinned*. They
//! cannot be read from disk any more, so they are compacted instead of evicted when they leave memory.
//!
//! Nothing here writes or removes a file. `discard_to` only withdraws this log's claim on WAL segments, and
//! the WAL keeps each segment until a durable snapshot covers it too. So a crash after any call here loses
//! nothing. `Node` compacts and unpins only entries that it has passed on to be applied, and evicts only
//! synced entries.

use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use raft::eraftpb::{Entry, Snapshot};
use raft::{GetEntriesContext, RaftState, Result, Storage, StorageError};

use super::convert;
use crate::wal::WalEntries;

/// The entries that raft gets for an append to a follower; `catch_up` explains why.
#[derive(Clone, Copy)]
pub(super) enum AppendContent {
    /// Only entries in memory. If the first is evicted, raft sends no message.
    InMemory,
    /// None, so raft sends an empty append.
    Nothing,
    /// As many evicted entries as one read of the WAL yields.
    Evicted,
}

/// An evicted entry that could not be read back.
pub(crate) struct UnreadableEntry {
    pub(crate) index: u64,
    pub(crate) cause: String,
}

/// The log: entries with consecutive indexes. They follow the *base*, which is the last compacted entry, and
/// of which only the index and the term are known.
pub(super) struct LogCache {
    initial: RaftState,
    base_index: u64,
    base_term: u64,
    wal: Option<WalEntries>,
    /// The last entry that is not in memory. Without a WAL it is the base.
    evicted_index: u64,
    /// The last entry that the WAL may have purged, and that therefore cannot be evicted.
    unpinned_index: u64,
    entries: VecDeque<Entry>,
    /// The total payload size of `entries`.
    bytes: usize,
    pub(super) append_content: AppendContent,
    /// The `raft` crate panics when its storage returns an error. So a failed read returns no entries, and
    /// the failure is recorded here. The replica checks it before it carries out any work of the next
    /// `Ready`, and stops the member if it has yet to apply the entry.
    unreadable: Cell<Option<UnreadableEntry>>,
    /// The snapshot for followers whose next entry is compacted.
    snapshot: Option<Snapshot>,
    snapshot_wanted: Cell<bool>,
}

impl LogCache {
    /// The entries of `wal`, and then `entries`, follow the base without a gap.
    pub(super) fn new(
        initial: RaftState,
        (base_index, base_term): (u64, u64),
        wal: Option<WalEntries>,
        entries: VecDeque<Entry>,
    ) -> LogCache {
        LogCache {
            initial,
            base_index,
            base_term,
            evicted_index: wal.as_ref().and_then(WalEntries::last_index).unwrap_or(base_index),
            unpinned_index: 0,
            wal,
            bytes: data_bytes(&entries),
            entries,
            append_content: AppendContent::InMemory,
            unreadable: Cell::new(None),
            snapshot: None,
            snapshot_wanted: Cell::new(false),
        }
    }

    pub(super) fn last(&self) -> u64 {
        self.evicted_index + self.entries.len() as u64
    }

    pub(super) fn first(&self) -> u64 {
        self.base_index + 1
    }

    pub(super) fn evicted_index(&self) -> u64 {
        self.evicted_index
    }

    pub(super) fn wal(&self) -> Option<&WalEntries> {
        self.wal.as_ref()
    }

    /// Whether the entry at `index` is in the log, but only on disk.
    pub(super) fn is_evicted(&self, index: u64) -> bool {
        self.base_index < index && index <= self.evicted_index
    }

    /// The number of entries in memory before `index`.
    fn count_before(&self, index: u64) -> usize {
        self.entries.len().min(index.saturating_sub(self.evicted_index + 1) as usize)
    }

    /// Appends entries, first truncating the log at the index of the first. Raft leaves no gap, and never
    /// replaces a committed entry, so that index is above the base and at most one past the end.
    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        debug_assert!(
            (self.first()..=self.last() + 1).contains(&first.index),
            "an append leaves no gap, and replaces no compacted entry"
        );
        let kept = self.count_before(first.index);
        // A new leader may replace uncommitted entries that have already left memory.
        if self.is_evicted(first.index) {
            self.evicted_index = first.index - 1;
        }
        self.bytes = self.bytes - data_bytes(self.entries.range(kept..)) + data_bytes(&entries);
        self.entries.truncate(kept);
        self.entries.extend(entries);
        self.check_invariants();
    }

    /// Replaces the whole log with a leader's snapshot, which is not durable yet. The snapshot is also kept
    /// for followers, in case this member becomes the leader.
    pub(super) fn restore(&mut self, snapshot: Snapshot) {
        self.base_index = snapshot.get_metadata().index;
        self.base_term = snapshot.get_metadata().term;
        self.evicted_index = self.base_index;
        self.entries.clear();
        self.bytes = 0;
        if let Some(wal) = &self.wal {
            wal.discard_to(u64::MAX);
        }
        self.offer(snapshot);
    }

    /// Discards entries up to `index`, keeping the term of the last.
    pub(super) fn compact(&mut self, index: u64) {
        // An index that is compacted already, or beyond the log, changes nothing. So the base never moves
        // back.
        let Ok(term) = self.term(index) else { return };
        self.base_index = index;
        self.base_term = term;
        self.drop_oldest(self.count_before(index + 1));
        if let Some(wal) = &self.wal {
            wal.discard_to(index);
        }
    }

    /// Lets the WAL purge the applied entries up to `index`. Those in memory stay in the log.
    pub(super) fn unpin(&mut self, index: u64) {
        self.compact(index.min(self.evicted_index));
        self.unpinned_index = self.unpinned_index.max(index);
        if let Some(wal) = &self.wal {
            wal.discard_to(index);
        }
    }

    /// Evicts the oldest entries, but none after `index`, until the rest takes at most `kept_bytes` of
    /// memory. The WAL must have synced them.
    pub(super) fn evict(&mut self, index: u64, kept_bytes: usize) {
        let mut bytes = self.bytes + self.entries.len() * size_of::<Entry>();
        let mut count = 0;
        for entry in self.entries.range(..self.count_before(index + 1)) {
            if bytes <= kept_bytes {
                break;
            }
            bytes -= entry.data.len() + size_of::<Entry>();
            count += 1;
        }
        let last = self.evicted_index + count;
        // Unpinned entries may be gone from the WAL, so they must leave the log when they leave memory.
        if self.unpinned_index > self.base_index {
            self.compact(last.min(self.unpinned_index));
        }
        self.drop_oldest(self.count_before(last + 1));
    }

    /// Checks, in debug builds, that the compacted, evicted and cached entries form one log.
    fn check_invariants(&self) {
        debug_assert!(self.base_index <= self.evicted_index, "no compacted entry stays in memory");
        debug_assert!(
            self.wal.is_some() || self.base_index == self.evicted_index,
            "entries are evicted only to a WAL"
        );
        debug_assert!(
            self.entries.front().is_none_or(|entry| entry.index == self.evicted_index + 1),
            "the entries in memory follow the evicted ones"
        );
        debug_assert!(
            self.entries.back().is_none_or(|entry| entry.index == self.last()),
            "the entries in memory have consecutive indexes"
        );
        debug_assert!(!self.entries.is_empty() || self.bytes == 0, "an empty cache accounts for no bytes");
    }

    fn drop_oldest(&mut self, count: usize) {
        self.bytes -= self.entries.drain(..count).map(|entry| entry.data.len()).sum::<usize>();
        self.evicted_index += count as u64;
        self.check_invariants();
        // Release the memory of a burst once the log is short again.
        if self.entries.capacity() > 4 * self.entries.len().max(1024) {
            self.entries.shrink_to_fit();
        }
    }

    /// The entries of `range` up to `max_bytes`, but at least one.
    fn read(&self, range: Range<u64>, max_bytes: Option<u64>) -> Vec<Entry> {
        let evicted =
            self.wal.iter().flat_map(|wal| wal.read(range.start..=self.evicted_index.min(range.end - 1)));
        let evicted = evicted.map(|entry| entry.map(convert::entry_in));
        let in_memory = self.entries.range(self.count_before(range.start)..self.count_before(range.end));
        let mut bytes = 0;
        let mut taken = Vec::new();
        for entry in evicted.chain(in_memory.cloned().map(Ok)) {
            let mut entry = match entry {
                Ok(entry) => entry,
                Err(error) => {
                    self.note_unreadable(range.start + taken.len() as u64, error.to_string());
                    return Vec::new();
                }
            };
            bytes += raft::util::entry_approximate_size(&entry) as u64;
            match max_bytes {
                Some(max_bytes) if bytes > max_bytes && !taken.is_empty() => break,
                Some(_) => {}
                // Raft reads without a limit only to count membership changes. The payloads might not fit
                // into memory. A caller that needs them passes `raft::NO_LIMIT`, which arrives as `Some`.
                None => entry.data = Bytes::new(),
            }
            taken.push(entry);
        }
        taken
    }

    /// Records a failed read. Only the failure with the highest index is kept, because the member can
    /// continue only if all unreadable entries are already applied.
    fn note_unreadable(&self, index: u64, cause: String) {
        let higher = self.unreadable.take().filter(|earlier| earlier.index > index);
        self.unreadable.set(higher.or(Some(UnreadableEntry { index, cause })));
    }

    pub(super) fn take_unreadable(&self) -> Option<UnreadableEntry> {
        self.unreadable.take()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Discards the oldest entries, but none after `index`, until the rest has at most `kept_bytes`.
    pub(super) fn shrink(&mut self, index: u64, kept_bytes: usize) {
        let mut last = self.base_index;
        let mut bytes = self.bytes;
        for entry in &self.entries {
            if bytes <= kept_bytes || entry.index > index {
                break;
            }
            (last, bytes) = (entry.index, bytes - entry.data.len());
        }
        self.compact(last);
    }

    pub(super) fn offer(&mut self, snapshot: Snapshot) {
        self.snapshot = Some(snapshot);
        self.snapshot_wanted.set(false);
    }

    pub(super) fn snapshot_wanted(&self) -> bool {
        self.snapshot_wanted.get()
    }
}

fn data_bytes<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> usize {
    entries.into_iter().map(|entry| entry.data.len()).sum()
}

impl Storage for LogCache {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low < self.first() {
            return Err(StorageError::Compacted.into());
        }
        if high > self.last() + 1 {
            return Err(StorageError::Unavailable.into());
        }
        // Raft sets `can_async` only when it reads entries to send to a follower.
        let is_for_follower = context.can_async();
        match self.append_content {
            AppendContent::InMemory if is_for_follower && self.is_evicted(low) => {
                Err(StorageError::LogTemporarilyUnavailable.into())
            }
            AppendContent::Nothing if is_for_follower => Ok(Vec::new()),
            AppendContent::Evicted if is_for_follower => {
                let last = self.wal.as_ref().and_then(|wal| wal.last_of_run(low)).unwrap_or(low);
                Ok(self.read(low..high.min(last + 1), max_size.into()))
            }
            _ => Ok(self.read(low..high, max_size.into())),
        }
    }

    fn term(&self, index: u64) -> Result<u64> {
        let term = if index > self.evicted_index {
            self.entries.get(self.count_before(index)).map(|entry| entry.term)
        } else if index > self.base_index {
            self.wal.as_ref().and_then(|wal| wal.term(index))
        } else if index == self.base_index {
            Some(self.base_term)
        } else {
            return Err(StorageError::Compacted.into());
        };
        term.ok_or_else(|| StorageError::Unavailable.into())
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.first())
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> Result<Snapshot> {
        // The snapshot is useless if the remaining entries do not follow it, or if the follower joined
        // after it was taken.
        let useful = |snapshot: &&Snapshot| {
            let metadata = snapshot.get_metadata();
            let members = metadata.get_conf_state();
            metadata.index >= self.base_index.max(request_index).max(1)
                && (members.voters.contains(&to) || members.learners.contains(&to))
        };
        match self.snapshot.as_ref().filter(useful) {
            Some(snapshot) => Ok(snapshot.clone()),
            None => {
                // Raft sends nothing, and asks again at its next attempt to reach this follower.
                self.snapshot_wanted.set(true);
                Err(StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}

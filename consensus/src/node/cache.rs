//! The log in memory: what the raft algorithm reads.
//!
//! Holds every entry since the last compaction. Entries are added when they are emitted in a `Ready`,
//! before they are durable; raft tracks the persisted index itself.

use std::cell::Cell;
use std::collections::VecDeque;

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Result, Storage, StorageError};

/// Log entries with consecutive indexes after a base that is known by index and term only.
pub(super) struct LogCache {
    initial: RaftState,
    base_index: u64,
    base_term: u64,
    entries: VecDeque<Entry>,
    /// The size of their data.
    bytes: usize,
    /// The snapshot for followers whose next entry is compacted.
    snapshot: Option<Snapshot>,
    snapshot_wanted: Cell<bool>,
}

impl LogCache {
    /// `entries` follow the base without a gap.
    pub(super) fn new(
        hard_state: HardState,
        conf_state: ConfState,
        (base_index, base_term): (u64, u64),
        entries: VecDeque<Entry>,
    ) -> LogCache {
        LogCache {
            initial: RaftState::new(hard_state, conf_state),
            base_index,
            base_term,
            bytes: data_bytes(&entries),
            entries,
            snapshot: None,
            snapshot_wanted: Cell::new(false),
        }
    }

    pub(super) fn last(&self) -> u64 {
        self.base_index + self.entries.len() as u64
    }

    pub(super) fn first(&self) -> u64 {
        self.base_index + 1
    }

    /// Appends entries, first truncating the log at the index of the first.
    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        let kept = self.entries.len().min(first.index.saturating_sub(self.first()) as usize);
        self.bytes = self.bytes - data_bytes(self.entries.range(kept..)) + data_bytes(&entries);
        self.entries.truncate(kept);
        self.entries.extend(entries);
    }

    /// Replaces the whole log with a snapshot.
    pub(super) fn restore(&mut self, snapshot: Snapshot) {
        self.base_index = snapshot.get_metadata().index;
        self.base_term = snapshot.get_metadata().term;
        self.entries.clear();
        self.bytes = 0;
        self.offer(snapshot);
    }

    /// Discards entries up to `index`, keeping the term of the last.
    pub(super) fn compact(&mut self, index: u64) {
        if index <= self.base_index || index > self.last() {
            return;
        }
        let count = (index - self.base_index) as usize;
        self.bytes -= data_bytes(self.entries.range(..count));
        let dropped = self.entries.drain(..count);
        if let Some(last) = dropped.last() {
            self.base_term = last.term;
        }
        self.base_index = index;
        // Release the memory of a burst once the log is short again.
        if self.entries.capacity() > 4 * self.entries.len().max(1024) {
            self.entries.shrink_to_fit();
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Discards the oldest entries, but none after `index`, until the rest has at most `kept_bytes`.
    pub(super) fn shrink(&mut self, index: u64, kept_bytes: usize) {
        let (mut last, mut bytes) = (self.base_index, self.bytes);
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
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low < self.first() {
            return Err(StorageError::Compacted.into());
        }
        if high > self.last() + 1 {
            return Err(StorageError::Unavailable.into());
        }
        let range = (low - self.first()) as usize..(high - self.first()) as usize;
        let Some(max_size) = max_size.into().filter(|&limit| limit != raft::NO_LIMIT) else {
            return Ok(self.entries.range(range).cloned().collect());
        };
        let mut size = 0;
        let mut taken = Vec::new();
        for entry in self.entries.range(range) {
            size += raft::util::entry_approximate_size(entry) as u64;
            if size > max_size && !taken.is_empty() {
                break;
            }
            taken.push(entry.clone());
        }
        Ok(taken)
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.base_index {
            return Ok(self.base_term);
        }
        match index.checked_sub(self.first()) {
            None => Err(StorageError::Compacted.into()),
            Some(position) => match self.entries.get(position as usize) {
                None => Err(StorageError::Unavailable.into()),
                Some(entry) => Ok(entry.term),
            },
        }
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
                self.snapshot_wanted.set(true);
                Err(StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}

//! Reads a WAL's entries back from its files, so that a log need not fit into memory.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::decode::{Next, SegmentReader, decode};
use super::encode::ENTRY;
use super::error::{WalError, io_error};
use super::index::{LogIndex, Run};
use crate::disk::{Disk, Open};
use crate::pb::raftpb::Entry;
use oxetcd_hooks::CodePath;

/// The entries of a log, read on demand.
///
/// A handle that was returned with a [`Wal`](super::Wal) sees that WAL's appends, and can read entries
/// whenever all appends are synced. The WAL purges no segment that the handle still refers to. Clones share
/// their state.
///
/// A handle can only keep segments, and never causes their removal: a segment also stays until a snapshot has
/// [released](super::Wal::release_to) it.
#[derive(Clone)]
pub struct WalEntries(Arc<Mutex<Indexed>>);

impl std::fmt::Debug for WalEntries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WalEntries").finish_non_exhaustive()
    }
}

pub(super) struct Indexed {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    pub(super) index: LogIndex,
}

impl WalEntries {
    pub(super) fn new(disk: Arc<dyn Disk>, dir: &Path, index: LogIndex) -> Self {
        WalEntries(Arc::new(Mutex::new(Indexed { disk, dir: dir.to_owned(), index })))
    }

    /// Locks the index, even if the lock is poisoned. A holder can panic while it reads a file or encodes an
    /// entry, but not within an update of the index, so the index is never left half changed.
    pub(super) fn lock(&self) -> MutexGuard<'_, Indexed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The index of the last entry; `None` if none follows the snapshot, or all were discarded.
    pub fn last_index(&self) -> Option<u64> {
        self.lock().index.last_index()
    }

    /// The term of the entry at `index`. It reads no file.
    pub fn term(&self, index: u64) -> Option<u64> {
        self.lock().index.run_of(index).map(|run| run.term)
    }

    /// The approximate size on disk of the entries after `index`.
    pub fn bytes_after(&self, index: u64) -> u64 {
        self.lock().index.bytes_after(index)
    }

    /// The sequence number of the oldest segment that must not be purged.
    pub fn oldest_segment(&self) -> Option<u64> {
        self.lock().index.runs().front().map(|run| run.extent.segment.sequence)
    }

    /// Forgets the entries after `index`. They stay in the files until an append replaces them.
    ///
    /// `--force-new-cluster` drops the uncommitted entries with this, and then appends. After a crash in
    /// between, the log is unchanged and can be forced again. Raft replaces entries by appending alone.
    pub fn truncate_after(&self, index: u64) {
        self.lock().index.truncate_after(index);
    }

    /// Reads the entries of `range`, a few at a time, and verifies their checksums. An error is the last
    /// item.
    ///
    /// An entry is indexed as soon as it is appended, and a read covers the neighboring entries too. So read
    /// only while all appended entries are synced: one that is still buffered is reported as missing. A
    /// replica meets that condition, because it asks for a sync with every append of entries, and its host
    /// finishes the append before it calls the replica again.
    pub fn read(&self, mut range: RangeInclusive<u64>) -> impl Iterator<Item = Result<Entry, WalError>> + '_ {
        let mut buffered = Vec::new().into_iter();
        let mut has_failed = false;
        std::iter::from_fn(move || {
            let index = range.next()?;
            if has_failed {
                return None;
            }
            if buffered.len() == 0 {
                match self.rest_of_run(index) {
                    Ok(entries) => buffered = entries.into_iter(),
                    Err(error) => {
                        has_failed = true;
                        return Some(Err(error));
                    }
                }
            }
            buffered.next().map(Ok)
        })
    }

    /// Reads the entry at `index`, and the later entries of its [`Run`]. A run is a sequence of entries of
    /// one term in one segment, which can be verified only from its start.
    fn rest_of_run(&self, index: u64) -> Result<Vec<Entry>, WalError> {
        // The lock is held during the read, so that the run cannot be discarded, and its segment purged,
        // meanwhile.
        let log = self.lock();
        let run = log.index.run_of(index).ok_or(WalError::NoSegmentFor(index))?;
        let mut entries = read_run(log.disk.as_ref(), &log.dir, &run)?;
        entries.retain(|entry| entry.index() >= index);
        Ok(entries)
    }

    /// The last entry that is read together with the one at `index`.
    pub(crate) fn last_of_run(&self, index: u64) -> Option<u64> {
        // Test builds record that an entry was read back from the WAL; other builds do nothing here. The only
        // caller reads the run next, for a lagging follower. A marker in `read` would prove less, because
        // `read` is also called with empty ranges.
        CodePath::LogReadBack.taken();
        self.lock().index.run_of(index).map(|run| run.last)
    }

    /// The term of each run, in the order of the log. A starting node checks that the terms are not 0 and
    /// never fall, so a repeated term does no harm.
    pub(crate) fn terms(&self) -> Vec<u64> {
        self.lock().index.runs().iter().map(|run| run.term).collect()
    }

    /// Withdraws this handle's claim on the entries up to `index`. The WAL still keeps their segments until a
    /// snapshot covers them, so the entries need not be durable anywhere else yet.
    pub(crate) fn discard_to(&self, index: u64) {
        self.lock().index.discard_to(index);
    }

    /// The index up to which entries must be discarded so that at most `kept_bytes` remain; `None` if they
    /// all fit. The replica uses it to keep the newest entries even if no follower is known to need them,
    /// because this member may become the leader of followers that lag.
    pub(crate) fn excess_over(&self, kept_bytes: u64) -> Option<u64> {
        self.lock().index.excess_over(kept_bytes)
    }

    /// As [`WalEntries::excess_over`], but only whole segments that the WAL would then purge. The replica
    /// uses it to enforce the limit on disk space. Discarding more would free no space, and a follower may
    /// still need the entries.
    pub(crate) fn purgeable_over(&self, kept_bytes: u64) -> Option<u64> {
        self.lock().index.purgeable_over(kept_bytes)
    }
}

/// Reads all entries of `index` into memory, for a caller that opens or reads a log without a [`WalEntries`].
pub(super) fn read_all(disk: &dyn Disk, dir: &Path, index: &LogIndex) -> Result<Vec<Entry>, WalError> {
    let mut entries = Vec::new();
    for run in index.runs() {
        entries.extend(read_run(disk, dir, run)?);
    }
    Ok(entries)
}

/// Reads the entries of `run`, skipping other records, and checks that each has the index and term that the
/// run expects.
fn read_run(disk: &dyn Disk, dir: &Path, run: &Run) -> Result<Vec<Entry>, WalError> {
    let path = dir.join(run.extent.segment.file_name());
    let file = disk.open(&path, Open::Read).map_err(io_error("open", &path))?;
    let mut reader = SegmentReader::new(file, &path, run.extent.crc)?;
    reader.restrict(run.extent.start..run.extent.end);
    let mut entries = Vec::new();
    for index in run.first..=run.last {
        let entry: Entry = loop {
            match reader.next()? {
                Next::Record(record) if record.kind == ENTRY => break decode(&record, &path)?,
                Next::Record(_) => {}
                // The index lists this entry, so its absence is damage and not the torn tail of a crash.
                Next::End | Next::Torn => return Err(reader.corrupt(reader.offset(), "an entry is missing")),
            }
        };
        if (entry.index(), entry.term()) != (index, run.term) {
            return Err(reader.corrupt(reader.offset(), "an entry is not the one that was written"));
        }
        entries.push(entry);
    }
    Ok(entries)
}

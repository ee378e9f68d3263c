//! Bounds the disk space of the write-ahead log: how much is kept for lagging followers, and when segments
//! are removed.

use super::PurgeStatus;
use crate::overload::background;
use oxetcd_consensus::{Wal, disk::DiskFile, internal::WalEntries};
use std::{path::PathBuf, time::Duration};

/// The bytes of entries kept for lagging followers even if the database is smaller, disk space permitting.
const MIN_KEPT_BYTES: u64 = 1 << 30;

/// Purges the WAL's segments, and limits the entries that are kept for followers.
pub(crate) struct WalSpace {
    dir: PathBuf,
    entries: WalEntries,
    /// `--max-wals`; 0 keeps all files.
    max_wals: usize,
    /// The oldest segment that raft needed at the last purge.
    pinned_segment: Option<u64>,
    status: PurgeStatus,
}

impl WalSpace {
    /// How often to recompute the limit.
    pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

    pub(crate) fn new(dir: PathBuf, entries: WalEntries, max_wals: usize) -> Self {
        WalSpace { dir, entries, max_wals, pinned_segment: None, status: PurgeStatus::new("wal") }
    }

    /// The most bytes of entries to keep for followers, given the disk's current free space.
    pub(super) fn limit_bytes(&self, database_bytes: u64) -> u64 {
        let free_bytes = oxetcd_fs::free_bytes(&self.dir).unwrap_or(u64::MAX);
        limit_bytes(database_bytes, free_bytes.saturating_add(self.entries.bytes_after(0)))
    }

    /// Removes the segments beyond `--max-wals` that neither a restart nor a follower needs.
    pub(super) fn purge(&mut self, wal: &mut Wal) {
        self.pinned_segment = self.entries.oldest_segment();
        if self.max_wals > 0 {
            close_later(self.status.record(wal.unlink_old(self.max_wals)).unwrap_or_default());
        }
    }

    /// Purges again if raft has released segments that the last purge had to leave.
    pub(super) fn purge_unpinned(&mut self, wal: &mut Wal) {
        if self.pinned_segment.is_some() && self.pinned_segment != self.entries.oldest_segment() {
            self.purge(wal);
        }
    }

    /// Purges again if the last purge has failed.
    pub(super) fn retry_purge(&mut self, wal: &mut Wal) {
        if self.status.is_failing() {
            self.purge(wal);
        }
    }
}

/// The most bytes of entries to keep for followers. Beyond the size of the database, a snapshot is cheaper.
/// The entries get at most half of the space that would be free without them, because a slow follower must
/// never fill its leader's disk.
fn limit_bytes(database_bytes: u64, available_bytes: u64) -> u64 {
    database_bytes.max(MIN_KEPT_BYTES).min(available_bytes / 2)
}

/// Closes unlinked WAL segments on another thread, with pauses, so that freeing their blocks does not delay
/// syncs.
fn close_later(files: Vec<Box<dyn DiskFile>>) {
    const PAUSE: Duration = Duration::from_millis(100);
    if files.is_empty() {
        return;
    }
    tracing::info!(files = files.len(), "purged write-ahead log files");
    // If no thread can be started, they are closed here.
    let _ = background::with_low_priority("purge", move || {
        for file in files {
            drop(file);
            std::thread::sleep(PAUSE);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_scales_with_database_and_is_capped_by_disk() {
        assert_eq!(limit_bytes(1 << 20, 100 << 30), 1 << 30);
        assert_eq!(limit_bytes(8 << 30, 100 << 30), 8 << 30);
        assert_eq!(limit_bytes(8 << 30, 600 << 20), 300 << 20);
    }
}

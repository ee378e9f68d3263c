//! Preallocates disk space for the database file.
//!
//! Allocating a commit's space first detects a full disk before anything is written. It also keeps a reserve
//! for deletions: in a copy-on-write tree they need a few new pages before they free any, so without a
//! reserve a full database could never be emptied.
//!
//! Nothing here is synced. The commit's sync before its meta page makes the new length durable. On a file
//! system without preallocation, a full disk shows only when the pages are written or synced, which also
//! precedes the meta page.

use crate::{Result, checksum::has_trailer};
use oxetcd_fs::check_spare;
use oxetcd_storage::fs::reserve_space;
use std::fs::File;

/// Space reserved for deletions.
pub(super) const SPARE_BYTES: u64 = 2 << 20;
/// Preallocation increment.
const STEP_BYTES: u64 = 16 << 20;
/// File lengths are multiples of this. etcd's tools take a length just above a whole number of sectors for a
/// snapshot that ends in a checksum.
pub(super) const ALIGN_BYTES: u64 = 4096;

/// The allocated space of one file.
pub(super) struct Space {
    /// How far disk blocks are allocated, which may be beyond the file's length.
    reserved_bytes: u64,
    file_bytes: u64,
}

impl Space {
    /// For a file of `file_bytes`.
    pub(super) fn new(file_bytes: u64) -> Self {
        Space { reserved_bytes: file_bytes, file_bytes }
    }

    /// Whether the file ends with a snapshot's checksum.
    pub(super) fn has_checksum(&self) -> bool {
        has_trailer(self.file_bytes)
    }

    /// Extends the file up to `end`, and allocates at least `spare_bytes` beyond that.
    ///
    /// # Errors
    /// When the disk is full.
    pub(super) fn take(&mut self, file: &File, end: u64, spare_bytes: u64) -> Result<()> {
        // A commit makes a snapshot's checksum wrong. So the file must stop looking like a snapshot, even if
        // the commit fits into free pages. Otherwise it could be mistaken for a backup, and be overwritten.
        let end =
            if self.has_checksum() { end.max(self.file_bytes.next_multiple_of(ALIGN_BYTES)) } else { end };
        // A growing file gets the whole reserve at its end while the disk has room, because scattered free
        // pages cannot hold a long value.
        let wanted = end + if end > self.file_bytes { SPARE_BYTES } else { spare_bytes };
        if wanted > self.reserved_bytes {
            // Try for a whole increment, then for the reserve, and last for only what this commit must have.
            self.reserve_ahead(file, end + SPARE_BYTES + STEP_BYTES)
                .or_else(|_| self.reserve_ahead(file, wanted))
                .or_else(|_| self.reserve(file, end + spare_bytes))?;
        }
        if end > self.file_bytes {
            // The length grows in steps, because a sync after each change of it would wait for the file
            // system's journal.
            let stepped = (end + end / 8).min(self.reserved_bytes.saturating_sub(SPARE_BYTES)) / ALIGN_BYTES
                * ALIGN_BYTES;
            let grow = |length| file.set_len(length).map(|()| length);
            self.file_bytes = grow(stepped.max(end)).or_else(|_| grow(end))?;
        }
        Ok(())
    }

    /// Refuses a large batch of deletions that would take the disk's last free space to grow the file to
    /// `end`. A compaction then commits it in pieces, which reuse each other's pages.
    pub(super) fn check_deletions(&self, file: &File, end: u64) -> Result<()> {
        if end > self.reserved_bytes + SPARE_BYTES {
            check_spare(file, self.reserved_bytes, end)?;
        }
        Ok(())
    }

    /// Allocates up to `bytes` if that leaves room for other files.
    fn reserve_ahead(&mut self, file: &File, bytes: u64) -> Result<()> {
        check_spare(file, self.reserved_bytes, bytes)?;
        self.reserve(file, bytes)
    }

    fn reserve(&mut self, file: &File, bytes: u64) -> Result<()> {
        if bytes > self.reserved_bytes {
            reserve_space(file, self.reserved_bytes, bytes)?;
            self.reserved_bytes = bytes;
        }
        Ok(())
    }
}

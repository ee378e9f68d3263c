//! Preallocation of disk space. It detects a full disk before anything is written, and keeps a reserve for deletions,
//! which need a few new pages before they free any.

use crate::Result;
use oxetcd_storage::fs::reserve_space;
use std::fs::File;

/// Space reserved for deletions.
pub(super) const SPARE_BYTES: u64 = 2 << 20;
/// Preallocation increment.
const STEP_BYTES: u64 = 16 << 20;
/// File lengths are whole sectors: tools take any other length for a snapshot with a checksum.
const ALIGN_BYTES: u64 = 4096;

/// The allocated space of one file.
pub(super) struct Space {
    reserved_bytes: u64,
    file_bytes: u64,
}

impl Space {
    /// For a file of `file_bytes`.
    pub(super) fn new(file_bytes: u64) -> Self {
        Space { reserved_bytes: file_bytes, file_bytes }
    }

    /// Allocates space and extends the file up to `end`.
    ///
    /// # Errors
    /// When the disk is full.
    pub(super) fn take(&mut self, file: &File, end: u64, may_use_reserve: bool) -> Result<()> {
        let needed = if may_use_reserve { end } else { end + SPARE_BYTES };
        if needed > self.reserved_bytes {
            let mut done = Ok(());
            for wanted in [end + SPARE_BYTES + STEP_BYTES, needed] {
                done = reserve_space(file, self.reserved_bytes, wanted);
                if done.is_ok() {
                    self.reserved_bytes = wanted;
                    break;
                }
            }
            done?;
        }
        if end > self.file_bytes {
            // Grows in steps, because a sync after a length change waits for the file system's journal.
            let stepped = (end + end / 8).min(self.reserved_bytes.saturating_sub(SPARE_BYTES)) / ALIGN_BYTES
                * ALIGN_BYTES;
            let grow = |length| file.set_len(length).map(|()| length);
            self.file_bytes = grow(stepped.max(end)).or_else(|_| grow(end))?;
        }
        Ok(())
    }
}

//! Checks for free disk space before a commit. The space must also cover RocksDB's later background writes,
//! or RocksDB stops writing.

use oxetcd_storage::{Batch, Error, Result};
use rustix::process::{Resource, getrlimit};
use std::path::Path;

/// Space reserved for deletions.
const SPARE_BYTES: u64 = 2 << 20;
/// Maximum input of one compaction, which is rewritten before it is deleted.
pub(crate) const COMPACTION_BYTES: u64 = 512 << 20;

/// Limits of one database.
pub(crate) struct Space<'r> {
    pub(crate) path: &'r Path,
    /// Bytes of its files now.
    pub(crate) size_bytes: u64,
    pub(crate) write_buffer_bytes: u64,
    pub(crate) max_bytes: Option<u64>,
}

impl Space<'_> {
    /// Checks that there is space for `batch`.
    ///
    /// # Errors
    /// [`Error::Full`] when there is not.
    pub(crate) fn check(&self, batch: &Batch) -> Result<()> {
        let mut written = 0;
        for op in batch.ops() {
            written += (op.key.len() + op.value.as_ref().map_or(0, |value| value.len()) + 16) as u64;
        }
        let deletes = batch.may_use_reserve() && written <= 64 << 10;
        let display = self.path.display();
        let limit = self.max_bytes.map(|max| if deletes { max + SPARE_BYTES } else { max });
        if limit.is_some_and(|limit| self.size_bytes + written > limit) {
            let limit = self.max_bytes.unwrap_or_default();
            return Err(Error::Full(format!("{display}: the limit of {limit} bytes is reached")));
        }
        // The WAL and the later SST file, both for this batch and for the memtables.
        let needs = 2 * written + 2 * self.write_buffer_bytes + if deletes { 0 } else { SPARE_BYTES };
        if self.left_in_files() < needs {
            return Err(Error::Full(format!("{display}: the file size limit is reached")));
        }
        let left = self.left_on_device();
        // A compaction that runs out of space stops all writes until the database is reopened.
        let needs = needs + self.size_bytes.min(COMPACTION_BYTES);
        if left < needs {
            return Err(Error::Full(format!(
                "{display}: {left} bytes left on the device, and it needs {needs}"
            )));
        }
        Ok(())
    }

    /// Checks that there is space to flush `memtable_bytes`, and to compact files that hold `in_use_bytes`.
    pub(crate) fn check_defragment(&self, in_use_bytes: u64, memtable_bytes: u64) -> Result<()> {
        let needs = in_use_bytes.min(COMPACTION_BYTES) + memtable_bytes;
        let left = self.left_on_device();
        if left < needs {
            let path = self.path.display();
            return Err(Error::Full(format!(
                "{path}: {left} bytes left on the device, of {needs} for a compaction"
            )));
        }
        Ok(())
    }

    fn left_on_device(&self) -> u64 {
        oxetcd_fs::free_bytes(self.path).unwrap_or(u64::MAX)
    }

    /// The space left under `RLIMIT_FSIZE`. A compaction may merge everything into one file.
    fn left_in_files(&self) -> u64 {
        getrlimit(Resource::Fsize).current.map_or(u64::MAX, |limit| limit.saturating_sub(self.size_bytes))
    }
}

//! Preallocation of disk space.
//!
//! If the disk fills up while LMDB writes, the batch fails harmlessly, since its pages are not linked yet,
//! but with a vague error. A full disk also rejects deletions, which need a few new pages before they free
//! any. So space is allocated in advance, with a reserve:
//!
//! ```text
//!   used pages | space for this batch | spare
//! ```
//!
//! Only a batch that deletes, and writes little, may use the reserve, so a full engine can always be emptied.
//! The engine's size limit works the same way.
//!
//! How many pages a batch of deletions copies is not known in advance. On a nearly full disk LMDB's map is
//! therefore [limited](Space::limit) to the allocated space. A batch that does not fit is then refused before
//! anything is written.

use crate::{env::Env, error::from_io};
use oxetcd_fs::{check_spare, free_bytes_of};
use oxetcd_storage::{Batch, Error, Result, fs::reserve_space};
use std::{
    fs::{File, OpenOptions},
    os::unix::fs::FileExt,
};

/// Bounds of the reserve, which is proportional to the file's size.
const SPARE_MIN_BYTES: u64 = 1 << 20;
const SPARE_MAX_BYTES: u64 = 64 << 20;
/// Batches that write less count as small.
const SMALL_BYTES: u64 = 64 << 10;
/// Bounds of the preallocation increment.
const STEP_MIN_BYTES: u64 = 1 << 20;
const STEP_MAX_BYTES: u64 = 16 << 20;
/// A generous estimate of the pages that one deletion copies: leaves, their siblings and their branches.
const PAGES_PER_DELETION: u64 = 8;
/// The end of the reserve is for single deletions. LMDB reuses the pages that a commit frees only after
/// another commit, which must therefore fit.
const LAST_PAGES: u64 = 64;

/// The reserve for a file of `total_bytes`.
pub(crate) fn spare_bytes(total_bytes: u64) -> u64 {
    (total_bytes / 64).clamp(SPARE_MIN_BYTES, SPARE_MAX_BYTES)
}

/// The estimated space that a batch needs.
#[derive(Clone, Copy)]
pub(crate) struct Demand {
    /// Estimated bytes of the pages that it writes.
    pub(crate) bytes: u64,
    /// Whether the batch may use the reserve, because it deletes and writes little.
    may_use_reserve: bool,
    deletions: u64,
}

impl Demand {
    /// The demand of `batch`.
    pub(crate) fn of(batch: &Batch, page_bytes: u64) -> Self {
        let mut demand = Demand { bytes: 0, may_use_reserve: false, deletions: 0 };
        for op in batch.ops() {
            let Some(value) = &op.value else {
                demand.deletions += 1;
                continue;
            };
            let bytes = (op.key.len() + value.len() + 16) as u64;
            // Large values use overflow pages.
            demand.bytes += if bytes > page_bytes / 2 { bytes.next_multiple_of(page_bytes) } else { bytes };
        }
        demand.may_use_reserve = batch.may_use_reserve() && demand.bytes <= SMALL_BYTES;
        // Allow for partly filled pages and for branches.
        demand.bytes += demand.bytes / 8 + 16 * page_bytes;
        demand
    }

    /// How much of the reserve this batch must leave.
    fn reserve_to_keep(self, spare_bytes: u64) -> u64 {
        if self.may_use_reserve { 0 } else { spare_bytes }
    }
}

/// The allocated space of one data file.
pub(crate) struct Space {
    file: File,
    reserved_bytes: u64,
}

impl Space {
    /// For the file of `env`.
    pub(crate) fn new(env: &Env) -> Result<Self> {
        let open = || {
            let file = OpenOptions::new().write(true).open(env.path())?;
            let reserved_bytes = file.metadata()?.len();
            Ok(Space { file, reserved_bytes })
        };
        open().map_err(|error| from_io(&error, env.path()))
    }

    /// Allocates space for a batch.
    ///
    /// # Errors
    /// [`Error::Full`] when the disk or the size limit has too little.
    pub(crate) fn take(&mut self, env: &Env, demand: Demand, max_bytes: Option<u64>) -> Result<()> {
        let total = env.usage()?.total_bytes;
        let spare = spare_bytes(max_bytes.unwrap_or(total));
        let kept = demand.reserve_to_keep(spare);
        let end = total + demand.bytes + kept;
        // Pages that are free already need no new space.
        let fits_with = |allocated: u64| {
            env.free_bytes(env.oldest_view()).map(|free| demand.bytes + kept <= free + allocated)
        };
        if max_bytes.is_some_and(|max| end > max.saturating_add(spare)) && !fits_with(0)? {
            let limit = max_bytes.unwrap_or_default();
            return Err(Error::Full(format!(
                "{}: the limit of {limit} bytes is reached",
                env.path().display()
            )));
        }
        if end <= self.reserved_bytes || self.reserve_ahead(total + demand.bytes + spare).is_ok() {
            return Ok(());
        }
        // The disk is nearly full. The batch may still fit into free pages and the space that is allocated.
        if kept > 0 && fits_with(self.reserved_bytes.saturating_sub(total))? {
            return Ok(());
        }
        match self.reserve(end) {
            // Only an ordinary batch is refused here. Deletions are attempted regardless.
            Err(error) if kept > 0 => Err(from_io(&error, env.path())),
            _ => Ok(()),
        }
    }

    /// The size beyond which a batch must not grow the file; `None` if the disk has room for all that it may
    /// write.
    pub(crate) fn limit(&self, env: &Env, demand: Demand) -> Result<Option<u64>> {
        let page_bytes = env.page_bytes();
        let end =
            env.usage()?.total_bytes + demand.bytes + demand.deletions * PAGES_PER_DELETION * page_bytes;
        let missing = end.saturating_sub(self.reserved_bytes);
        let has_room = missing == 0
            || free_bytes_of(&self.file).is_none_or(|free| free >= missing)
            // This also counts the blocks that are reserved for root, and those that an earlier process has
            // allocated.
            || check_spare(&self.file, self.reserved_bytes, end).is_ok();
        let kept_pages = if demand.deletions > 1 { LAST_PAGES } else { 0 };
        Ok((!has_room).then(|| (self.reserved_bytes / page_bytes).saturating_sub(kept_pages) * page_bytes))
    }

    /// Allocates one increment beyond `wanted`, or else up to `wanted`, if that leaves room for other files.
    fn reserve_ahead(&mut self, wanted: u64) -> std::io::Result<()> {
        let ahead = wanted + (wanted / 8).clamp(STEP_MIN_BYTES, STEP_MAX_BYTES);
        let mut reserve =
            |end| check_spare(&self.file, self.reserved_bytes, end).and_then(|()| self.reserve(end));
        reserve(ahead).or_else(|_| reserve(wanted))
    }

    fn reserve(&mut self, end: u64) -> std::io::Result<()> {
        reserve_space(&self.file, self.reserved_bytes, end)?;
        self.reserved_bytes = end;
        Ok(())
    }

    /// Allocates `bytes` for a copy in a new file, to fail early on a full disk.
    pub(crate) fn take_for_copy(&mut self, env: &Env, bytes: u64) -> Result<()> {
        self.reserve_ahead(bytes).map_err(|error| from_io(&error, env.path()))
    }

    /// Releases unused preallocated space.
    pub(crate) fn trim(&mut self, env: &Env) -> Result<()> {
        let mut trim = || {
            self.reserved_bytes = self.file.metadata()?.len();
            self.file.set_len(self.reserved_bytes)
        };
        trim().map_err(|error| from_io(&error, env.path()))
    }

    /// Extends the file over all used pages. LMDB does not write trailing pages that it allocated and freed
    /// again, so at open the file would look truncated.
    pub(crate) fn cover(&self, env: &Env) -> Result<()> {
        let total = env.usage()?.total_bytes;
        let cover = || {
            if self.file.metadata()?.len() < total {
                self.file.set_len(total)?;
                self.file.sync_data()?;
            }
            Ok(())
        };
        cover().map_err(|error| from_io(&error, env.path()))
    }

    /// Whether the disk is full, probed by writing past the end of the file. LMDB reports a short write as
    /// `EIO`.
    pub(crate) fn is_exhausted(&self, env: &Env, demand: Demand) -> Result<bool> {
        let probe = || {
            let end = self.file.metadata()?.len().max(env.usage().map_or(0, |usage| usage.total_bytes));
            let block = vec![0; 64 << 10];
            let blocks = demand.bytes / block.len() as u64 + 2;
            let mut offsets = (0..blocks).map(|block_no| end + block_no * block.len() as u64);
            let result = offsets.try_for_each(|at| self.file.write_all_at(&block, at));
            self.file.set_len(end)?;
            result
        };
        match probe().map_err(|error| from_io(&error, env.path())) {
            Err(Error::Full(_)) => Ok(true),
            Err(error) => Err(error),
            Ok(()) => Ok(false),
        }
    }
}

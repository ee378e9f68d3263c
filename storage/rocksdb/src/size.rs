//! The size of the database, and the part of it that the quota counts.
//!
//! The bytes in use are the smaller of two upper bounds:
//!
//! * The size of the live records, uncompressed.
//! * The size of the current files, which includes the removed records that no RocksDB compaction has dropped
//!   yet.
//!
//! The removed records' share of the files is not estimated and subtracted. It is close to zero if they
//! compressed well or resembled a live neighbour. The estimate would then be too low, and a defragmentation
//! would raise it, possibly into the NOSPACE alarm.
//!
//! The exception is what was removed while a checkpoint was open, which not even a defragmentation can drop.
//! A backup must not raise the alarm, so those records are assumed to compress like the rest, and are
//! subtracted.

use crate::shared::Shared;
use oxetcd_storage::{Result, Size};
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};

/// The sequence number and type that RocksDB stores with each key.
const ENTRY_SUFFIX_BYTES: u64 = 8;

/// The size of all SST files and memtables, also of those that only readers hold.
pub(crate) fn total_bytes(shared: &Shared) -> Result<u64> {
    consistently(shared, || {
        Ok(shared.property("rocksdb.total-sst-files-size")?
            + shared.property("rocksdb.size-all-mem-tables")?)
    })
}

/// The records that were removed while a checkpoint was open, in uncompressed bytes.
#[derive(Default)]
pub(crate) struct Pinned {
    pub(crate) bytes: u64,
    /// All removed records that RocksDB held at the last measurement.
    removed_bytes: u64,
}

impl Pinned {
    /// Returns how many of the `removed_bytes` that RocksDB now holds are pinned.
    ///
    /// Once no checkpoint is open, whatever RocksDB drops is assumed to be pinned records. Otherwise records
    /// that are removed later would be counted as pinned in their place. That can still happen for a while,
    /// if the records of one checkpoint are dropped while the next is open.
    fn among(&mut self, removed_bytes: u64, has_checkpoint: bool) -> u64 {
        let dropped_bytes = if has_checkpoint { 0 } else { self.removed_bytes.saturating_sub(removed_bytes) };
        *self = Pinned { bytes: self.bytes.saturating_sub(dropped_bytes).min(removed_bytes), removed_bytes };
        self.bytes
    }
}

/// Whether a checkpoint is open. Besides the engine, only checkpoints hold a reference to `shared`.
pub(crate) fn has_checkpoint(shared: &Arc<Shared>) -> bool {
    Arc::strong_count(shared) > 1
}

/// The size of a database whose keys and values have `live_bytes` uncompressed.
pub(crate) fn measure(shared: &Arc<Shared>, live_bytes: u64, pinned: &Mutex<Pinned>) -> Result<Size> {
    let total_bytes = total_bytes(shared)?;
    let (files, memtable_bytes) = consistently(shared, || {
        Ok((CurrentFiles::of(shared)?, shared.property("rocksdb.cur-size-all-mem-tables")?))
    })?;
    let removed_bytes = (files.record_bytes + memtable_bytes).saturating_sub(live_bytes);
    let pinned_bytes = pinned.lock().among(removed_bytes, has_checkpoint(shared));
    let counted_bytes = files.record_bytes.saturating_sub(pinned_bytes).max(live_bytes);
    let stored_bytes = files.share_of(counted_bytes) + memtable_bytes;
    Ok(Size { total_bytes, in_use_bytes: stored_bytes.min(live_bytes).min(total_bytes) })
}

/// Repeats `read` until no flush or compaction has ended during it, which would make it miss the bytes that
/// moved.
fn consistently<T>(shared: &Shared, read: impl Fn() -> Result<T>) -> Result<T> {
    let version = || shared.property("rocksdb.current-super-version-number");
    loop {
        let before = version()?;
        let figures = read()?;
        if version()? == before {
            return Ok(figures);
        }
    }
}

/// The SST files that a new reader would see.
struct CurrentFiles {
    bytes: u64,
    /// The uncompressed size of their keys and values, or less.
    record_bytes: u64,
}

impl CurrentFiles {
    /// Measures the files without reading any. RocksDB knows the compression ratio of the files that it has
    /// written, but at first of only 20 of those that it found at opening. The others count as uncompressed,
    /// which overstates the bytes in use. Extrapolating from the 20 could understate them severalfold, and
    /// defeat the quota.
    fn of(shared: &Shared) -> Result<Self> {
        let mut levels = BTreeMap::<i32, u64>::new();
        let mut entries = 0;
        let mut unknown_bytes = 0;
        for file in shared.db.live_files().map_err(|error| shared.failed(error))? {
            let sum = if file.num_entries == 0 {
                &mut unknown_bytes
            } else {
                levels.entry(file.level).or_default()
            };
            *sum += file.size as u64;
            entries += file.num_entries;
        }
        let mut raw_bytes = unknown_bytes;
        for (level, bytes) in &levels {
            let name = format!("rocksdb.compression-ratio-at-level{level}");
            let ratio = shared.db.property_value(name.as_str()).map_err(|error| shared.failed(error))?;
            // The ratio is negative while it is unknown.
            let ratio = ratio.and_then(|ratio| ratio.parse::<f64>().ok()).filter(|ratio| *ratio > 0.0);
            raw_bytes += (*bytes as f64 * ratio.unwrap_or(1.0)) as u64;
        }
        let record_bytes = raw_bytes.saturating_sub(entries * ENTRY_SUFFIX_BYTES);
        Ok(CurrentFiles { bytes: levels.values().sum::<u64>() + unknown_bytes, record_bytes })
    }

    /// The bytes that hold average records of `record_bytes`.
    fn share_of(&self, record_bytes: u64) -> u64 {
        if record_bytes >= self.record_bytes {
            return self.bytes;
        }
        (self.bytes as f64 * record_bytes as f64 / self.record_bytes as f64) as u64
    }
}

//! The size of the database, and the part of it that the quota counts.
//!
//! The disk holds two things that are not in use: replaced files that an iterator still reads, and, within the current
//! files, removed records that no compaction has dropped yet or that a checkpoint still sees. RocksDB counts the former.
//! The latter are taken to compress like the rest: if the live records are half of what the files hold, so are their bytes.
//! If they [compressed better](crate::removed), the difference is in use too. Otherwise the figure would rise when they are
//! dropped, and a defragmentation could raise NOSPACE. If they compressed worse, the figure is too high until then, which is safe.

use crate::{removed::Removed, shared::Shared};
use oxetcd_storage::{Result, Size};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The sequence number and type that RocksDB stores with each key.
const ENTRY_SUFFIX_BYTES: u64 = 8;

/// The size of all SST files and memtables, also of those that only readers hold.
pub(crate) fn total_bytes(shared: &Shared) -> Result<u64> {
    consistently(shared, || {
        Ok(shared.property("rocksdb.total-sst-files-size")?
            + shared.property("rocksdb.size-all-mem-tables")?)
    })
}

/// The size of a database whose keys and values have `live_bytes` uncompressed.
pub(crate) fn measure(shared: &Shared, live_bytes: u64, removed: &Mutex<Removed>) -> Result<Size> {
    let total_bytes = total_bytes(shared)?;
    let (files, memtable_bytes) = consistently(shared, || {
        Ok((CurrentFiles::of(shared)?, shared.property("rocksdb.cur-size-all-mem-tables")?))
    })?;
    let mut removed = removed.lock();
    removed.limit_to((files.record_bytes + memtable_bytes).saturating_sub(live_bytes));
    let stored_bytes = files.share_of(live_bytes, &removed) + memtable_bytes;
    Ok(Size { total_bytes, in_use_bytes: stored_bytes.min(live_bytes).min(total_bytes) })
}

/// Repeats `read` until no flush or compaction has ended during it, which would make it miss the bytes that moved.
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
    /// Reads no file. RocksDB knows the compression of only 20 of the files that it found at the open, and of all later ones. The others count as
    /// uncompressed, which overstates the live share. A guess from the sample could understate it severalfold, and void the quota.
    fn of(shared: &Shared) -> Result<Self> {
        let mut levels = BTreeMap::<i32, u64>::new();
        let (mut entries, mut unknown_bytes) = (0, 0);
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

    /// The bytes that hold records of `live_bytes`.
    fn share_of(&self, live_bytes: u64, removed: &Removed) -> u64 {
        if live_bytes >= self.record_bytes {
            return self.bytes;
        }
        let average_share = self.bytes as f64 / self.record_bytes as f64;
        ((live_bytes as f64 * average_share) as u64 + removed.bytes_below(average_share)).min(self.bytes)
    }
}

//! Disk space: the quota, and automatic defragmentation.

pub(crate) mod auto_defrag;
pub(crate) mod quota;

use crate::database::Database;
use oxetcd_datadir::{record_footprint, reserve_bytes};
use oxetcd_storage::Size;

/// Disk space that an automatic defragmentation leaves to the write-ahead log and to commits.
const SPARE_BYTES: u64 = 256 << 20;

/// Estimates the size of a fresh copy of `in_use_bytes` of data in the files of `engine`.
fn copy_bytes(engine: &str, in_use_bytes: u64) -> u64 {
    // The footprint is that of one record, so it includes a header, which the bytes in use already count.
    record_footprint(engine, in_use_bytes).saturating_sub(record_footprint(engine, 0))
}

/// The free disk space that a member requires before it starts a defragmentation by itself. The old files
/// stay until the copy is complete, and a member whose disk fills meanwhile stops.
fn bytes_needed_to_defragment(engine: &str, size: Size) -> u64 {
    copy_bytes(engine, size.in_use_bytes) + reserve_bytes(engine, size.total_bytes) + SPARE_BYTES
}

/// The free and the needed bytes, if the disk is too full for a defragmentation that nobody has requested.
fn disk_shortage(database: &Database) -> Option<(u64, u64)> {
    let engine = database.machine().buffer().engine().name();
    let needed_bytes = bytes_needed_to_defragment(engine, database.size());
    database.free_disk_bytes().filter(|free| *free < needed_bytes).map(|free| (free, needed_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_space_needed_to_defragment_includes_the_engines_overhead_and_reserve() {
        let size = Size { total_bytes: 900 << 20, in_use_bytes: 100 << 20 };
        let needed = |engine| bytes_needed_to_defragment(engine, size);
        assert_eq!(needed("bolt"), size.in_use_bytes + SPARE_BYTES);
        assert!(needed("sled") > 3 * size.in_use_bytes + SPARE_BYTES);
        assert!(needed("rocksdb") > needed("bolt") + (512 << 20));
    }
}

//! Disk space: the quota, and automatic defragmentation.

pub(crate) mod auto_defrag;
pub(crate) mod quota;

/// Disk space that an automatic defragmentation leaves to the write-ahead log and to commits.
const SPARE_BYTES: u64 = 256 << 20;

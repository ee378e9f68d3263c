//! Disk space: the quota, and defragmentation.

pub(crate) mod auto_defrag;
pub(crate) mod defrag;
pub(crate) mod quota;

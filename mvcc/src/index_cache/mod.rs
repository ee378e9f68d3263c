//! The key index as blocks of bytes, from which a store opens without reading its old records. The caller
//! keeps them in a file.
//!
//! A cache is a sequence of *segments*. The first holds the whole index up to a revision, and each later one
//! the versions since its predecessor. Two rules keep deleted keys from coming back:
//!
//! * **The first segment is not written during a compaction.** A compaction prunes the index before its
//!   deletions are durable, so after a crash the cache would lack records that still exist. No later
//!   compaction would remove those records, but it would remove the tombstones that hide them.
//! * **No compaction passes the cache's revision.** Such a compaction could remove a tombstone that is newer
//!   than the cache, and leave no trace that a cached key was deleted. So the caller adds a segment before it
//!   compacts. If it has not, the cache is refused.

mod block;
mod check;
mod open;
mod write;

pub use check::IndexCheck;
pub use open::CachedIndex;

/// The state of the store that a cache covers at the end of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The cache has all versions up to this revision.
    pub revision: i64,
    /// The last compaction that had finished when the first segment was written. The cache still lists the
    /// versions that later compactions removed.
    pub compacted: i64,
    /// The revision of the bump marker.
    pub bump: Option<i64>,
    /// The number of versions in all segments.
    pub versions: u64,
}

//! Makes sled reclaim the space of its log as fast as commits use it up.
//!
//! sled frees a sparse segment of its log by moving the remaining pages elsewhere. It moves one page whenever
//! it consolidates another, and leaves the rest to a thread that runs twice a second. That is too slow: under
//! steady writes, the sparse segments would outgrow the data. sled has no call to speed it up. But it
//! consolidates a page at every tenth write, so overwriting a tiny record many times has that effect.

use oxetcd_storage::Op;
use sled::{Db, Result, Tree};

/// A batch causes one extra write for each change, and one more for this many bytes of its values.
const BYTES_PER_WRITE: usize = 1000;

/// A tree with one record, whose page is therefore cheap to consolidate. Older releases ignore the tree.
pub(crate) struct Cleaner(Tree);

impl Cleaner {
    pub(crate) fn open(db: &Db) -> Result<Self> {
        db.open_tree("cleaner").map(Cleaner)
    }

    /// Moves pages in proportion to `ops`, which were just applied.
    pub(crate) fn follow(&self, ops: &[Op]) -> Result<()> {
        let value_bytes: usize = ops.iter().flat_map(|op| &op.value).map(|value| value.len()).sum();
        for number in 0..ops.len() + value_bytes / BYTES_PER_WRITE {
            // sled skips a write that changes nothing.
            self.0.insert([], &[number as u8])?;
        }
        Ok(())
    }
}

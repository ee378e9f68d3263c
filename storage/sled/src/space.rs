//! Checks for free disk space before a commit, because sled cannot recover from a failed write.

use crate::store::Store;
use oxetcd_storage::{Batch, Error, Result};
use rustix::process::{Resource, getrlimit};

/// sled writes whole segments of this size, and rewrites pages around those that change.
const SEGMENT_BYTES: u64 = 512 << 10;
/// Bytes that sled and the journal may write for one byte of a batch.
const AMPLIFICATION: u64 = 5;
/// Space reserved for deletions.
const SPARE_BYTES: u64 = 4 << 20;
/// Minimum space for a deletion.
const LEAST_BYTES: u64 = 4 * SEGMENT_BYTES;
/// Removing pieces rewrites their pages, which takes up to their own size. Beyond this much, sled reuses the
/// space that the same batch has freed.
const REMOVAL_BYTES_MAX: u64 = 64 << 20;

/// Checks that there is space for `batch`.
///
/// # Errors
/// [`Error::Full`] when there is not.
pub(crate) fn check(store: &Store, batch: &Batch, max_bytes: Option<u64>) -> Result<()> {
    let mut written = 0;
    for op in batch.ops() {
        written += op.value.as_ref().map_or(0, |value| (op.key.len() + value.len()) as u64);
    }
    let needs = LEAST_BYTES + batch.ops().len() as u64 * 64 + written * AMPLIFICATION;
    let deletes = batch.may_use_reserve() && written <= 64 << 10;
    let needs = if deletes { needs } else { needs + SPARE_BYTES };
    let path = store.path();
    // The engine's size limit needs the exact size. A lagging one could let the files pass the limit, or
    // refuse the very batches that would update it.
    let size = if max_bytes.is_some() { store.exact_size_bytes() } else { store.size_bytes() }?;
    // The limit is the engine's own and not the disk's, so the reserve for deletions can lie beyond it.
    if max_bytes.is_some_and(|max| size + written > if deletes { max + SPARE_BYTES } else { max }) {
        let limit = max_bytes.unwrap_or_default();
        return Err(Error::Full(format!("{}: the limit of {limit} bytes is reached", path.display())));
    }
    let space = oxetcd_fs::free_bytes(path).unwrap_or(u64::MAX);
    let space = match getrlimit(Resource::Fsize).current {
        Some(limit) => space.min(limit.saturating_sub(size)),
        None => space,
    };
    // Removing long values takes space too. Measuring that costs a lookup for each key, so it is done only if
    // the result could matter.
    let is_tight = (needs..needs + REMOVAL_BYTES_MAX).contains(&space);
    let removal_bytes = if is_tight { store.removed_piece_bytes(batch.ops())? } else { 0 };
    let needs = needs + removal_bytes.min(REMOVAL_BYTES_MAX);
    if space < needs {
        return Err(Error::Full(format!(
            "{}: {space} bytes left on the device, and it needs {needs}",
            path.display()
        )));
    }
    Ok(())
}

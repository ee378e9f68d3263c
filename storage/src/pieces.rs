//! Commits a compaction's deletions in pieces, so that a compaction can free space on a disk that is full.
//!
//! A copy-on-write tree copies each page that it deletes from, and frees the old page only after the commit.
//! Engines keep a small reserve of space for that, which a large batch of scattered deletions exceeds.
//! Smaller pieces fit, because each piece reuses the pages that the previous one has freed. An engine may
//! also divide such a batch by itself, if the copied pages would take too much memory.

use crate::{Batch, Error, Op, Result, Table};

/// Whether `op` removes a record, which only a compaction does.
pub fn is_compacted(op: &Op) -> bool {
    op.table == Table::Key && op.value.is_none()
}

/// Passes `batch` to `commit`. While that reports a full engine, the older half of a compaction's deletions
/// is committed ahead of the rest. All other changes stay together, in the last piece.
///
/// A crash between two pieces is harmless if:
///
/// * the engine already has the marker that schedules the compaction, so that the next start resumes it;
/// * `batch` is in key order, as those of the write buffer are, so that no tombstone is deleted before its
///   key's puts.
///
/// # Errors
/// Those of `commit`. Some of the deletions may be committed then.
pub fn commit_in_pieces(batch: &Batch, commit: &dyn Fn(&Batch) -> Result<()>) -> Result<()> {
    // A batch with fewer than two deletions cannot be divided, which ends the recursion.
    if batch.ops().iter().filter(|op| is_compacted(op)).nth(1).is_none() {
        return commit(batch);
    }
    let outcome = commit(&batch.clone().in_pieces());
    if !matches!(outcome, Err(Error::Full(_))) {
        return outcome;
    }
    // The engine may have committed some deletions before it failed. Repeating them is harmless.
    let (mut older, rest): (Vec<_>, Vec<_>) = batch.ops().iter().cloned().partition(is_compacted);
    let newer = older.split_off(older.len() / 2);
    commit_in_pieces(&older.into_iter().collect(), commit)?;
    commit_in_pieces(&newer.into_iter().chain(rest).collect(), commit)
}

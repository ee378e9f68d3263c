//! The commits made during a defragmentation, which are replayed on its copy.
//!
//! A defragmentation copies one view of the database while commits continue on the original. Each of those
//! commits is added to the *backlog*. The defragmentation then replays the backlog on the copy in rounds.
//! Each round replays what was committed during the previous one, so the rounds normally get shorter. Commits
//! are blocked only for the last round, after which the copy equals the original.
//!
//! The newest batches are in memory, and older ones in a spool file. If there is no directory for that file,
//! or no room on its disk, commits wait whenever the memory limit is reached, until the next round begins.

use crate::{Batch, Op, Result, defrag_spool::DefragSpool};
use oxetcd_hooks::{CodePath, Limit};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{io, path::PathBuf};

/// The memory limit of a backlog without a spool directory.
const UNSPOOLED_BYTES: usize = 128 << 20;
/// The memory limit of a backlog with a spool directory. Beyond it, batches move to the spool.
const SPOOLED_BYTES: usize = 4 << 20;
/// Bytes and changes that may be left for the final phase, in which commits are blocked.
const SMALL_BYTES: usize = 256 << 10;
const SMALL_OPS: usize = 500;
/// Maximum replay rounds. If commits arrive as fast as they are replayed, they block for the last round.
const ROUNDS_MAX: usize = 20;

/// The batches committed during a defragmentation, in order.
#[derive(Default)]
pub struct DefragBacklog {
    spool_dir: Option<PathBuf>,
    spool: Option<DefragSpool>,
    has_spool_failed: bool,
    /// The batches after those of the spool, their size and their number of changes.
    batches: Vec<Batch>,
    bytes: usize,
    ops: usize,
}

impl std::fmt::Debug for DefragBacklog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DefragBacklog").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

impl DefragBacklog {
    /// A backlog that keeps all but a few megabytes in an unnamed file in `dir`, so that commits need not
    /// wait for it.
    #[doc(hidden)]
    pub fn spooled_in(dir: impl Into<PathBuf>) -> Self {
        DefragBacklog { spool_dir: Some(dir.into()), ..DefragBacklog::default() }
    }

    /// Adds a batch that was committed. The caller must still hold the writer lock of that commit, so that
    /// batches are added in commit order, and none is missed by the last round.
    pub fn note(&mut self, batch: &Batch) {
        let of_op = |op: &Op| op.key.len() + op.value.as_ref().map_or(0, |value| value.len());
        self.bytes += batch.ops().iter().map(of_op).sum::<usize>();
        self.ops += batch.ops().len();
        self.batches.push(batch.clone());
        // After a failure the batches stay in memory, and commits wait.
        if self.is_full() && !self.has_spool_failed {
            self.has_spool_failed = self.move_to_spool().is_err();
        }
    }

    fn move_to_spool(&mut self) -> io::Result<()> {
        let Some(dir) = &self.spool_dir else { return Ok(()) };
        let spool = match &mut self.spool {
            Some(spool) => spool,
            None => self.spool.insert(DefragSpool::create(dir)?),
        };
        spool.append(&self.batches, self.bytes)?;
        self.batches.clear();
        self.bytes = 0;
        self.ops = 0;
        Ok(())
    }

    /// Whether commits must wait.
    pub fn is_full(&self) -> bool {
        match self.spool_dir {
            Some(_) => self.bytes + self.ops * size_of::<Op>() > Limit::DefragBacklogBytes.cap(SPOOLED_BYTES),
            None => self.bytes > UNSPOOLED_BYTES,
        }
    }

    /// Whether it is small enough to replay while commits are blocked.
    fn is_small(&self) -> bool {
        self.spool.is_none()
            && self.bytes <= Limit::DefragFinalBytes.cap(SMALL_BYTES)
            && self.ops <= SMALL_OPS
    }
}

/// Replays the backlog on a copy in rounds, the last one under the writer lock. Returns that lock: while it
/// is held, the copy is complete.
///
/// `writer` serialises commits and holds the backlog; commits wait on `caught_up` when that is full. `repeat`
/// commits a batch to the copy, and `flush` ends a round.
///
/// # Errors
/// The errors of `repeat` and `flush`, and of reading the spool.
pub fn catch_up<'w, W: AsMut<Option<DefragBacklog>>>(
    writer: &'w Mutex<W>,
    caught_up: &Condvar,
    mut repeat: impl FnMut(&Batch) -> Result<()>,
    mut flush: impl FnMut() -> Result<()>,
) -> Result<MutexGuard<'w, W>> {
    let mut rounds = 0;
    loop {
        rounds += 1;
        let mut held = writer.lock();
        // Take the backlog and start a new one under the same lock, so that each commit is in exactly one
        // round.
        let missed = held.as_mut().take().unwrap_or_default();
        *held.as_mut() =
            Some(DefragBacklog { spool_dir: missed.spool_dir.clone(), ..DefragBacklog::default() });
        let is_last = missed.is_small() || rounds == ROUNDS_MAX;
        CodePath::DefragInRounds.taken_if(!is_last);
        // Keep the lock for the last round only. During the others, commits continue into the new backlog.
        let held = is_last.then_some(held);
        caught_up.notify_all();
        // The spool holds the older batches, so it is replayed first.
        if let Some(spool) = missed.spool {
            CodePath::DefragSpooled.taken();
            spool.replay(&mut repeat)?;
        }
        missed.batches.iter().try_for_each(&mut repeat)?;
        match held {
            Some(held) => return Ok(held),
            None => flush()?,
        }
    }
}

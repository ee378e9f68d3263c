//! Engines whose records are on another machine. Reading one costs a round trip, and can fail for a while.

use crate::Result;
use std::{cell::Cell, ops::ControlFlow};

/// Visitor of [`Remote::scan_metadata`]: gets a key, its record without the value, and the whole record's
/// length.
pub type VisitMetadata<'a> = dyn FnMut(&[u8], &[u8], usize) -> ControlFlow<()> + 'a;

/// The additional interface of an [`Engine`](crate::Engine) that does not keep
/// [`Table::Key`](crate::Table::Key) locally.
///
/// Its reads of that table may fail with [`Error::Unavailable`](crate::Error::Unavailable), except within [`retrying`]. Other members
/// share its records, so it has three rules for writes, which `oxetcd-mvcc` follows: records are added in
/// order of revision, each is committed before it is deleted, and a commit that finishes a compaction holds
/// no deletion of a later one.
pub trait Remote: Send + Sync {
    /// Visits all records in order, and reads no values.
    ///
    /// # Errors
    /// As [`Engine::get`](crate::Engine::get).
    fn scan_metadata(&self, visit: &mut VisitMetadata<'_>) -> Result<()>;

    /// Caches the records of `keys` in few round trips, or as many of the first ones as fit. Ignores missing
    /// ones.
    ///
    /// # Errors
    /// As [`Engine::get`](crate::Engine::get).
    fn prefetch(&self, keys: &[&[u8]]) -> Result<()>;

    /// Reports the total length of records, other than tombstones, that a compaction deletes. They are no
    /// longer in use, although other members may keep them stored.
    #[doc(hidden)]
    fn compacted(&self, bytes: u64) {
        let _ = bytes;
    }
}

thread_local! {
    /// The number of this thread's open [`Retrying`] guards.
    static RETRYING: Cell<usize> = const { Cell::new(0) };
}

/// Runs `work`, whose reads of a [`Remote`] engine wait through an outage, and fail only once the engine is
/// closed. Reads within a [`Step`](crate::Step) always do so, because applying an entry must not fail on one
/// member alone.
pub fn retrying<T>(work: impl FnOnce() -> T) -> T {
    let _guard = Retrying::begin();
    work()
}

/// Whether this thread is within [`retrying`] or a [`Step`](crate::Step).
pub fn is_retrying() -> bool {
    RETRYING.get() > 0
}

/// Makes [`is_retrying`] true. It must be dropped on the thread that made it.
pub(crate) struct Retrying(());

impl Retrying {
    pub(crate) fn begin() -> Self {
        RETRYING.set(RETRYING.get() + 1);
        Retrying(())
    }
}

impl Drop for Retrying {
    fn drop(&mut self) {
        RETRYING.set(RETRYING.get() - 1);
    }
}

//! Engines whose records are on another machine. Reading one costs a round trip, and can fail for a while.

use crate::{Error, Result};
use std::{cell::Cell, io, ops::ControlFlow};

/// Visitor of [`Remote::scan_metadata`]: gets a key, its record without the value, and the whole record's
/// length.
pub type VisitMetadata<'a> = dyn FnMut(&[u8], &[u8], usize) -> ControlFlow<()> + 'a;

/// The additional interface of an [`Engine`](crate::Engine) that does not keep
/// [`Table::Key`](crate::Table::Key) locally.
///
/// Its reads of that table may fail with [`Error::is_unavailable`], except within [`retrying`]. Other members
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

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Unavailable(Box<dyn std::error::Error + Send + Sync>);

/// The start of the message of [`Error::lost_records`], by which such an error is recognized. `Error` is
/// exhaustive and so cannot get a variant for it.
const LOST_RECORDS: &str = "the database's records are not those that were written";

impl Error {
    /// The error of a [`Remote`] engine whose scan has found that records are missing from its database.
    ///
    /// It is not [`Error::Corrupt`], which would stop the member. The member could not start again, and its
    /// cache may hold the last copy of other lost records.
    #[doc(hidden)]
    pub fn lost_records(engine: &'static str, detail: impl std::fmt::Display) -> Self {
        Error::Engine { engine, message: format!("{LOST_RECORDS} {detail}") }
    }

    /// Whether it was made by [`Error::lost_records`]. Repeating the read does not help, on any member.
    #[doc(hidden)]
    pub fn is_lost_records(&self) -> bool {
        matches!(self, Error::Engine { message, .. } if message.starts_with(LOST_RECORDS))
    }

    /// The error of a [`Remote`] engine that cannot reach its records.
    pub fn unavailable(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Error::Io(io::Error::new(io::ErrorKind::NotConnected, Unavailable(cause.into())))
    }

    /// Whether it was made by [`Error::unavailable`]. Nothing is damaged, and the read may be repeated.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Error::Io(error) if error.get_ref().is_some_and(|cause| cause.is::<Unavailable>()))
    }
}

//! The errors of the database.

use oxetcd_mvcc::check::Invalid;
use std::{io, path::PathBuf, sync::Arc};

/// With a record's metadata, this fits the 10 MiB that every engine accepts as a value.
pub(crate) const MAX_REQUEST_BYTES: usize = 10_000_000;

/// Result of a call to the database.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed. It has changed nothing, unless the error is [`Error::Storage`].
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request is invalid whatever is stored: an empty key, or a key written twice in one transaction.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The transaction is larger than 10 MB.
    #[error("the request has {0} bytes, the limit is {MAX_REQUEST_BYTES}")]
    TooLarge(usize),
    /// The revision has been compacted.
    #[error("the revision has been compacted")]
    Compacted,
    /// The revision is above the current one.
    #[error("the revision is in the future")]
    FutureRevision,
    /// A put with `ignore_value` or `ignore_lease` names a key that does not exist.
    #[error("key not found")]
    KeyNotFound,
    /// The lease was never granted, or has ended.
    #[error("lease not found")]
    LeaseNotFound,
    /// The TTL is not between one second and nine billion.
    #[error("a lease's TTL must be from 1 to {max} seconds, not {0}", max = oxetcd_lease::MAX_TTL_S)]
    InvalidTtl(i64),
    /// The watch has a negative start revision, or a range that ends before it starts.
    #[error("a watch needs a range that is not empty, and a start revision that is not negative")]
    InvalidWatch,
    /// The engine has failed or holds damaged data, now or in an earlier call. A write that was in progress
    /// is either stored completely or not at all.
    #[error(transparent)]
    Storage(Arc<oxetcd_mvcc::Error>),
    /// A background thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] Arc<io::Error>),
    /// The [`Db`](crate::Db) was closed, or its last clone was dropped.
    #[error("the database is closed")]
    Closed,
    /// A snapshot cannot be written or read, or is damaged. A running database continues.
    #[error("snapshot {}: {source}", path.display())]
    Snapshot {
        /// The snapshot's file.
        path: PathBuf,
        /// The cause.
        source: Arc<io::Error>,
    },
    /// The engine to restore a snapshot into already holds data.
    #[error("a snapshot can only be restored into an empty engine")]
    NotEmpty,
    /// A restore into this engine has failed or was interrupted.
    #[error("the engine holds only part of a snapshot; remove its files, and restore again")]
    IncompleteRestore,
    /// The call may write, and the engine is read-only. Reads continue.
    #[error("the database is open for reading only")]
    ReadOnly,
}

impl From<oxetcd_mvcc::Error> for Error {
    fn from(error: oxetcd_mvcc::Error) -> Self {
        use oxetcd_mvcc::Error as Store;
        match error {
            Store::Compacted => Error::Compacted,
            Store::FutureRevision => Error::FutureRevision,
            Store::KeyNotFound => Error::KeyNotFound,
            Store::LeaseNotFound => Error::LeaseNotFound,
            _ => Error::Storage(Arc::new(error)),
        }
    }
}

impl From<oxetcd_storage::Error> for Error {
    fn from(error: oxetcd_storage::Error) -> Self {
        oxetcd_mvcc::Error::from(error).into()
    }
}

//! Why an engine cannot start, read or continue.

use oxetcd_datastore::StoreError;

/// The engine's name, which its errors carry.
pub(crate) const NAME: &str = "datastore";

/// A failure of a [`CachedEngine`](crate::CachedEngine) or a [`Restore`](crate::Restore).
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A call to the database failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The last heartbeat failed, so no call was made.
    #[error("the database is unreachable")]
    Unreachable,
    /// The engine was closed, or has failed.
    #[error("this member is stopping")]
    Closed,
    /// Another process has registered as the same reader.
    #[error("another member with the same peer URLs has started on this database")]
    Replaced,
    /// The leader has removed this reader.
    #[error(
        "this member was unresponsive or stalled for too long and its registration in the database has expired, so history \
         that it needs may be deleted; restart it"
    )]
    Expired,
    /// The database has lost commits.
    #[error(
        "the database went back in time: it had stored index {known}, and is now at index {found}; it was restored \
         from a backup, or failed over to an asynchronous standby"
    )]
    WentBack {
        /// The flushed index that was seen before.
        known: u64,
        /// The flushed index now.
        found: u64,
    },
    /// The tables contradict each other.
    #[error(
        "the database is damaged: its state is at index {state}, but index {flushed} is marked as flushed"
    )]
    IndexMismatch {
        /// The applied index in the state.
        state: u64,
        /// [`Progress::index`](crate::Progress::index).
        flushed: u64,
    },
    /// Records are gone that no compaction has removed.
    #[error(
        "{bytes} bytes of records are missing from the database: rows were deleted by hand, a restore of a dump is \
         incomplete, or a shard has lost commits"
    )]
    MissingRecords {
        /// Their total length.
        bytes: u64,
    },
    /// The database holds a part of a snapshot.
    #[error(
        "a snapshot restore into this database is running or was interrupted; let it finish, or run it again"
    )]
    Restoring,
    /// A restore needs a database that no member has used.
    #[error("the database already holds a cluster; restore into an empty schema")]
    NotEmpty,
    /// A later restore has taken over.
    #[error("another restore into the same database has started")]
    RestoreReplaced,
    /// A key of the table of records is not a revision.
    #[error("{0:02x?} is not a valid revision")]
    InvalidRevision(Vec<u8>),
    /// The background thread could not be started.
    #[error("cannot start the flush thread: {0}")]
    Spawn(#[source] std::io::Error),
    /// The background thread has panicked.
    #[error("the flush thread panicked")]
    Panicked,
}

impl From<Error> for oxetcd_storage::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::InvalidRevision(_) | Error::MissingRecords { .. } => {
                oxetcd_storage::Error::Corrupt(error.to_string())
            }
            // The engine reports fatal errors itself, with their cause.
            error => oxetcd_storage::Error::unavailable(error),
        }
    }
}

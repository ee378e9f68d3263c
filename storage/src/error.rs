//! The errors of an engine.
//!
//! An error stops the member, because working around a failed read or write would let members diverge. The
//! exceptions are the reads of a remote engine that is unreachable, or whose database has lost records.

use std::io;

/// Result of an engine's call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Failure of an engine.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The disk is full (`ENOSPC`), or the engine's size limit is reached. Nothing of the batch was written.
    #[error("storage is full: {0}")]
    Full(String),
    /// The files are damaged or belong to something else.
    #[error("storage is damaged: {0}")]
    Corrupt(String),
    /// Another process holds the files.
    #[error("storage is in use by another process: {0}")]
    Locked(String),
    /// A [`Remote`](crate::Remote) engine cannot reach its records. Nothing is damaged, and the read may be
    /// repeated.
    #[error("storage I/O failed: {0}")]
    Unavailable(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// A scan of a [`Remote`](crate::Remote) engine has found that records are missing from its database.
    /// Repeating the read does not help, on any member.
    ///
    /// Unlike [`Error::Corrupt`], it does not stop the member. The member could not start again, and its
    /// cache may hold the last copy of other lost records.
    #[error("storage engine {engine}: the database's records are not those that were written {detail}")]
    LostRecords {
        /// Name of the engine.
        engine: &'static str,
        /// What the scan has found.
        detail: String,
    },
    /// Any other failure of the operating system.
    #[error("storage I/O failed: {0}")]
    Io(#[from] io::Error),
    /// Any other failure of the engine.
    #[error("storage engine {engine}: {message}")]
    Engine {
        /// Name of the engine.
        engine: &'static str,
        /// The engine's error message.
        message: String,
    },
}

impl Error {
    /// An [`Error::Unavailable`] with this cause.
    pub fn unavailable(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Error::Unavailable(cause.into())
    }

    /// Whether it is an [`Error::Unavailable`].
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Error::Unavailable(_))
    }
}

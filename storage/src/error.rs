//! Engine errors. Each stops the member, unless [`Error::is_unavailable`]: working around a failed read or write would let members diverge.

use std::io;

/// Result of an engine's call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Failure of an engine.
#[derive(Debug, thiserror::Error)]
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

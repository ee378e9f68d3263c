//! The errors of an engine.
//!
//! An error stops the member, because working around a failed read or write would let members diverge. The
//! exceptions are the reads of a remote engine that is unreachable, or whose database has lost records.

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

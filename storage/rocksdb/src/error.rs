//! Conversion of RocksDB errors to [`Error`]. RocksDB's C interface provides only their text.

use oxetcd_storage::Error;
pub(crate) use oxetcd_storage::fs::from_io;
use rocksdb::ErrorKind;
use std::{io, path::Path};

/// Name of the engine.
pub(crate) const NAME: &str = "rocksdb";

/// An engine error with just a message.
pub(crate) fn engine(message: impl Into<String>) -> Error {
    Error::Engine { engine: NAME, message: message.into() }
}

/// Converts a RocksDB error from the files at `path`.
pub(crate) fn from_rocksdb(error: &rocksdb::Error, path: &Path) -> Error {
    let message = format!("{}: {error}", path.display());
    let is_full = ["No space left on device", "File too large", "Disk quota exceeded"];
    match error.kind() {
        _ if is_full.iter().any(|words| message.contains(words)) => Error::Full(message),
        ErrorKind::Corruption => Error::Corrupt(message),
        ErrorKind::IOError if message.contains("No such file") => Error::Corrupt(message),
        // The `CURRENT` file is missing.
        ErrorKind::InvalidArgument if message.contains("does not exist") => Error::Corrupt(message),
        // A member must know that this passes, and says nothing about its data.
        ErrorKind::IOError if message.contains("Too many open files") => {
            Error::Io(rustix::io::Errno::MFILE.into())
        }
        ErrorKind::IOError => Error::Io(io::Error::other(message)),
        _ => engine(message),
    }
}

//! Conversion of sled's errors and panics to [`Error`].

pub(crate) use oxetcd_storage::fs::from_io;
use oxetcd_storage::{Error, Result};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

/// Name of the engine.
pub(crate) const NAME: &str = "sled";

/// An engine error with just a message.
pub(crate) fn engine(message: impl Into<String>) -> Error {
    Error::Engine { engine: NAME, message: message.into() }
}

/// Converts a sled error from the files at `path`.
pub(crate) fn from_sled(error: sled::Error, path: &Path) -> Error {
    match error {
        sled::Error::Io(error) => from_io(&error, path),
        sled::Error::Corruption { .. } | sled::Error::Unsupported(_) => {
            Error::Corrupt(format!("{}: {error}", path.display()))
        }
        error => engine(format!("{}: {error}", path.display())),
    }
}

/// Runs `call` and converts a panic into an error; no state of `call` may be used after a panic. sled panics
/// on unexpected files. The panic message is still printed to standard error.
pub(crate) fn catch<T>(path: &Path, call: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        let message = message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("sled panicked");
        Err(Error::Corrupt(format!("{}: {message}", path.display())))
    })
}

//! Conversion of bbolt errors to [`oxetcd_storage::Error`].

use crate::Error;
use oxetcd_storage::Error as Failure;
use std::path::Path;

/// Name of the engine.
pub(super) const NAME: &str = "bolt";

/// Converts an error into the engine interface's error type.
pub(super) fn failed(error: Error) -> Failure {
    match error {
        Error::InUse => Failure::Locked(error.to_string()),
        Error::Io(error) => match error.kind() {
            std::io::ErrorKind::StorageFull
            | std::io::ErrorKind::QuotaExceeded
            | std::io::ErrorKind::FileTooLarge => Failure::Full(error.to_string()),
            _ => Failure::Io(error),
        },
        error if error.is_damage() => Failure::Corrupt(error.to_string()),
        error => Failure::Engine { engine: NAME, message: error.to_string() },
    }
}

/// As [`failed`], and names the file if it is damaged.
pub(super) fn failed_at(path: &Path, error: Error) -> Failure {
    match failed(error) {
        Failure::Corrupt(message) => Failure::Corrupt(format!("{}: {message}", path.display())),
        error => error,
    }
}

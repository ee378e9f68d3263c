//! Reports a saved snapshot's wrong or missing checksum with etcdutl's errors.

use crate::{DatadirError, altered::Progress};
use oxetcd_storage_bolt::internal::checksum::{self, Verdict};
use std::{fs::File, path::Path};

/// Verifies a database file's checksum, if it has one: a saved snapshot does, a copy of a member's file does
/// not.
///
/// # Errors
/// When the file cannot be read, the checksum is wrong, or the file has the length of neither.
pub fn verify_checksum(snapshot: &Path) -> Result<(), DatadirError> {
    let failed = |source| DatadirError::OpenSnapshot { path: snapshot.to_owned(), source };
    match checksum::verify(snapshot, &mut |_| {}).map_err(failed)? {
        Verdict::Valid | Verdict::Absent => Ok(()),
        Verdict::BadLength(bytes) => Err(DatadirError::SnapshotLength { path: snapshot.to_owned(), bytes }),
        Verdict::Mismatch { expected, actual } => Err(DatadirError::HashMismatch { expected, actual }),
    }
}

/// Verifies the checksum, which must be there. With `skip`, only reports the progress.
pub(crate) fn check_hash(
    snapshot: &Path,
    skip: bool,
    progress: &mut Progress<'_>,
) -> Result<(), DatadirError> {
    let failed = |source| DatadirError::OpenSnapshot { path: snapshot.to_owned(), source };
    if skip {
        progress(File::open(snapshot).and_then(|file| file.metadata()).map_err(failed)?.len());
        return Ok(());
    }
    match checksum::verify(snapshot, progress).map_err(failed)? {
        Verdict::Valid => Ok(()),
        Verdict::Absent | Verdict::BadLength(_) => Err(DatadirError::MissingHash),
        Verdict::Mismatch { expected, actual } => Err(DatadirError::HashMismatch { expected, actual }),
    }
}

//! Reports a saved snapshot's wrong or missing checksum with etcdutl's errors.

use crate::{DatadirError, altered::Progress};
use oxetcd_storage_bolt::{
    Error as BoltError, Reader,
    internal::checksum::{self, Verdict},
};
use std::{fs::File, path::Path};

/// Verifies a database file's checksum, if it has one: a saved snapshot does, a copy of a member's file does
/// not.
///
/// # Errors
/// When the file cannot be read, the checksum is wrong, or the file has the length of neither.
pub fn verify_checksum(snapshot: &Path) -> Result<(), DatadirError> {
    let failed = |source| DatadirError::OpenSnapshot { path: snapshot.to_owned(), source };
    match checksum::verify(snapshot, &mut |_| {}).map_err(failed)? {
        Verdict::Absent => Ok(()),
        verdict => explain(snapshot, verdict),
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
    explain(snapshot, checksum::verify(snapshot, progress).map_err(failed)?)
}

/// Fails unless the checksum is valid. A file that is truncated or no database at all has no valid checksum either,
/// but `--skip-hash-check` cannot help with it, so its error names that cause instead.
fn explain(snapshot: &Path, verdict: Verdict) -> Result<(), DatadirError> {
    let error = match verdict {
        Verdict::Valid => return Ok(()),
        Verdict::Absent => DatadirError::MissingHash,
        Verdict::BadLength(bytes) => DatadirError::SnapshotLength { path: snapshot.to_owned(), bytes },
        Verdict::Mismatch { expected, actual } => DatadirError::HashMismatch { expected, actual },
    };
    match Reader::open(snapshot) {
        Err(source @ (BoltError::NotBolt | BoltError::Truncated { .. } | BoltError::Io(_))) => {
            Err(DatadirError::opening(snapshot, source))
        }
        _ => Err(error),
    }
}

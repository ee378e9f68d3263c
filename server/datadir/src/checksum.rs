//! The SHA-256 at the end of a saved snapshot.

use crate::{DatadirError, altered::Progress};
use oxetcd_storage_bolt::{TRAILER_BYTES, has_trailer};
use sha2::{Digest, Sha256};
use std::{fs::File, io::Read, path::Path};

/// Read buffer size for hashing a snapshot.
const HASHED_BYTES: usize = 1 << 20;

/// Verifies a database file's checksum, if it has one: a saved snapshot does, a copy of a member's file does not.
///
/// # Errors
/// When the file cannot be read, or the checksum is wrong.
pub fn verify_checksum(snapshot: &Path) -> Result<(), DatadirError> {
    match check_hash(snapshot, false, &mut |_| {}) {
        Err(DatadirError::MissingHash) => Ok(()),
        checked => checked,
    }
}

/// Verifies the checksum, which must be there. With `skip`, only reports the progress.
pub(crate) fn check_hash(
    snapshot: &Path,
    skip: bool,
    progress: &mut Progress<'_>,
) -> Result<(), DatadirError> {
    let failed = |source| DatadirError::OpenSnapshot { path: snapshot.to_owned(), source };
    let file = File::open(snapshot).map_err(failed)?;
    let bytes = file.metadata().map_err(failed)?.len();
    if skip {
        progress(bytes);
        return Ok(());
    }
    if !has_trailer(bytes) {
        return Err(DatadirError::MissingHash);
    }
    let mut sha = Sha256::new();
    let mut content = file.take(bytes - TRAILER_BYTES);
    let mut piece = vec![0; HASHED_BYTES];
    loop {
        let read = content.read(&mut piece).map_err(failed)?;
        if read == 0 {
            break;
        }
        sha.update(&piece[..read]);
        progress(read as u64);
    }
    let mut stated = Vec::new();
    content.into_inner().read_to_end(&mut stated).map_err(failed)?;
    let found = sha.finalize();
    if found[..] == stated[..] {
        Ok(())
    } else {
        Err(DatadirError::HashMismatch { expected: stated, actual: found.to_vec() })
    }
}

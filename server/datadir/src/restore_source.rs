//! A snapshot as the source of a restore into something other than a data directory.

use crate::{
    Altered, DatadirError,
    altered::Progress,
    checksum::check_hash,
    restore::{bump, forget_cluster},
};
use oxetcd_storage_bolt::Reader;
use std::path::{Path, PathBuf};

/// An open snapshot whose checksum was verified.
pub struct RestoreSource {
    path: PathBuf,
    reader: Reader,
}

impl RestoreSource {
    /// Verifies and opens a snapshot. `progress` receives the bytes that were hashed.
    ///
    /// # Errors
    /// When it cannot be read, or is damaged.
    pub fn open(
        path: &Path,
        skip_hash_check: bool,
        progress: &mut Progress<'_>,
    ) -> Result<Self, DatadirError> {
        check_hash(path, skip_hash_check, progress)?;
        let reader =
            Reader::open(path).map_err(|source| DatadirError::OpenDatabase { path: path.into(), source })?;
        Ok(RestoreSource { path: path.into(), reader })
    }

    /// The source's tables without members or valid lease checkpoints, and with `bump_revision` revisions skipped and compacted.
    ///
    /// # Errors
    /// When it is damaged, or the revision overflows.
    pub fn contents(&self, bump_revision: u64) -> Result<Altered<'_>, DatadirError> {
        let damaged = DatadirError::in_database(&self.path);
        let mut altered = Altered::new(&self.reader).map_err(damaged)?;
        forget_cluster(&mut altered).map_err(damaged)?;
        if bump_revision > 0 {
            bump(&self.path, &self.reader, &mut altered, bump_revision)?;
        }
        Ok(altered)
    }
}

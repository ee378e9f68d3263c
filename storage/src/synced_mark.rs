//! How far an engine's log is known to have been synced, which tells damage at its end from a torn write.

use crate::{
    Error, Result,
    fs::{from_io, if_exists},
};
use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// A file with a position and its complement. Raising it is not synced: any older position is a lower bound too.
#[derive(Debug)]
#[doc(hidden)]
pub struct SyncedMark {
    file: File,
    path: PathBuf,
}

impl SyncedMark {
    /// The name of the file.
    pub const NAME: &str = "synced";

    /// Opens or creates the mark in `dir`.
    pub fn open(dir: &Path) -> Result<Self> {
        let path = dir.join(Self::NAME);
        let file = File::options().create(true).truncate(false).write(true).open(&path);
        Ok(SyncedMark { file: file.map_err(|error| from_io(&error, &path))?, path })
    }

    /// Fails with `damage` if a recovery in `dir` has not reached the mark. A missing or damaged mark is no bound; one that
    /// cannot be read is an error.
    pub fn check(dir: &Path, recovered: u64, damage: impl FnOnce() -> String) -> Result<()> {
        let path = dir.join(Self::NAME);
        let bytes = if_exists(fs::read(&path)).map_err(|error| from_io(&error, &path))?.unwrap_or_default();
        match [bytes.first_chunk(), bytes.last_chunk()].map(|word| word.copied().map(u64::from_le_bytes)) {
            [Some(synced), Some(complement)] if synced == !complement && recovered < synced => {
                Err(Error::Corrupt(format!(
                    "{}: it ends at {recovered}, and {} says {synced}",
                    damage(),
                    path.display()
                )))
            }
            _ => Ok(()),
        }
    }

    /// Records that the log is durable up to `position`.
    pub fn raise(&self, position: u64) {
        // On failure the older bound stays.
        let _ = self.file.write_all_at(&[position, !position].map(u64::to_le_bytes).concat(), 0);
    }

    /// Durably removes the bound, before the log is replaced by a shorter one.
    pub fn clear(&self) -> Result<()> {
        self.file.set_len(0).and_then(|()| self.file.sync_all()).map_err(|error| from_io(&error, &self.path))
    }
}

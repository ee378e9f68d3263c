//! Records how far an engine's own log is known to be synced.
//!
//! A log that ends in an incomplete record may have been torn by a power cut, which is harmless, or it may be
//! damaged. The two look alike. But a power cut cannot lose what was synced, so a log that ends before the
//! recorded position is damaged, and opening it would lose commits without notice.

use crate::{Error, Result, fs::from_io, os::if_exists};
use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// A file that holds a log position and its bitwise complement, which serves as a checksum.
///
/// Raising the mark is not synced. After a power cut the file may hold an older position, which is still a
/// valid lower bound.
#[derive(Debug)]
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

    /// Checks that the log in `dir`, which was recovered up to position `recovered`, reaches the mark. A
    /// missing or damaged mark sets no bound.
    ///
    /// # Errors
    /// [`Error::Corrupt`] with the text of `damage` if the log ends before the mark, and I/O errors.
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

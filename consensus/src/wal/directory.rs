//! Finds a log's files in a directory, without opening the log.

use super::{
    Wal, WalError,
    name::{SegmentName, list_segments},
    segments::temporaries,
};
use crate::disk::Disk;
use std::path::{Path, PathBuf};

impl Wal {
    /// Whether a directory holds a log; `false` if it cannot be listed. Do not create a log on that answer: use [`Wal::try_exists`].
    pub fn exists(disk: &dyn Disk, dir: &Path) -> bool {
        Wal::try_exists(disk, dir).unwrap_or(false)
    }

    /// Whether a directory holds a log. One that does not exist holds none.
    ///
    /// # Errors
    /// [`WalError::Io`] if the directory cannot be listed.
    pub fn try_exists(disk: &dyn Disk, dir: &Path) -> Result<bool, WalError> {
        Ok(!list_segments(disk, dir)?.is_empty())
    }

    /// The log's own files in `dir`; none if it cannot be listed.
    #[doc(hidden)]
    pub fn files(disk: &dyn Disk, dir: &Path) -> Vec<PathBuf> {
        let names = disk.list(dir).unwrap_or_default();
        let temporaries = temporaries(disk, dir);
        let is_own =
            |name: &&String| SegmentName::parse(name).is_some() || temporaries.contains(&dir.join(name));
        names.iter().filter(is_own).map(|name| dir.join(name)).collect()
    }
}

//! Finds a log's files in a directory, without opening the log.

use super::{
    Wal,
    name::{SegmentName, list_segments},
    segments::temporaries,
};
use crate::disk::Disk;
use std::path::{Path, PathBuf};

impl Wal {
    /// Whether a directory holds a log.
    pub fn exists(disk: &dyn Disk, dir: &Path) -> bool {
        list_segments(disk, dir).is_ok_and(|segments| !segments.is_empty())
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

//! Proven corruption, stored so that a restart does not forget it.
//!
//! A finding is a file in `member/snap`. It is outside the database, because the database cannot be
//! trusted, but it moves with the database. Only its existence counts, so it can be stored on a full disk, and
//! cannot be torn by a crash.

use crate::marker::{clear_file, store_file};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The check that has proven a member's data wrong. Only a later success of the same check clears the
/// finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The member has diverged from the majority of the voters.
    DiffersFromMajority,
    /// The records are not those that the index cache lists.
    CacheMismatch,
    /// The records differ from their checksum, which [this file keeps](crate::checksum_file).
    ChecksumMismatch,
}

impl Finding {
    /// The name of its file.
    pub fn file_name(self) -> &'static str {
        match self {
            Finding::DiffersFromMajority => "corrupt.outvoted",
            Finding::CacheMismatch => "corrupt.cache-mismatch",
            Finding::ChecksumMismatch => "corrupt.checksum",
        }
    }

    /// The path of its file.
    pub fn path(self, snap_dir: &Path) -> PathBuf {
        snap_dir.join(self.file_name())
    }

    /// Whether it is stored.
    pub fn exists(self, snap_dir: &Path) -> bool {
        self.path(snap_dir).exists()
    }

    /// Stores it durably.
    ///
    /// # Errors
    /// File system errors.
    pub fn store(self, snap_dir: &Path) -> io::Result<()> {
        store_file(&self.path(snap_dir))
    }

    /// Removes it durably, if it is stored.
    ///
    /// # Errors
    /// File system errors.
    pub fn clear(self, snap_dir: &Path) -> io::Result<()> {
        clear_file(&self.path(snap_dir))
    }
}

//! Removes `member/snap/db` once an engine with a directory of its own has all its data.
//!
//! The file is current only until the member applies another entry. Left in place, it would restore without
//! the later writes, and take the disk space that a snapshot from the leader needs.
//!
//! The file stays unless it is proven to be redundant: if it is damaged or locked, for example, or ahead of
//! the engine.

use crate::{Database, DatadirError, EngineDir, replace_file};
use oxetcd_fs::{DataDir, FileAccess, is_mount_point, sync_name};
use oxetcd_machine::meta;
use oxetcd_storage::Engine;
use std::{
    fs::{self, File, Metadata},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// A `db` whose data the engine holds durably.
pub struct OldExport {
    path: PathBuf,
    metadata: Metadata,
    /// Holds the lock that keeps writers out; `None` for an empty file.
    database: Option<Database>,
}

impl OldExport {
    /// Returns the `db` of `home` if it is redundant, after syncing `engine`. The caller must hold the WAL's
    /// lock, and `engine` must be a generation that no failure of the start would remove.
    ///
    /// # Errors
    /// When the engine cannot be read or synced.
    pub fn find(home: &EngineDir, engine: &dyn Engine) -> Result<Option<Self>, DatadirError> {
        if home.is_in_place() || home.is_volatile() {
            return Ok(None);
        }
        let path = home.snap_dir().join(DataDir::DATABASE);
        let Some(metadata) = path.metadata().ok().filter(Metadata::is_file) else { return Ok(None) };
        if metadata.len() == 0 {
            return Ok(Some(OldExport { path, metadata, database: None }));
        }
        let applied = meta::applied_in(engine)?.index;
        let Ok(Some(database)) = open_if_covered(&path, applied) else {
            tracing::warn!(path = %path.display(), "kept a database that the engine does not update; do not restore from it");
            return Ok(None);
        };
        engine.sync()?;
        Ok(Some(OldExport { path, metadata, database: Some(database) }))
    }

    /// The file's owner and permissions, for the next export.
    pub fn access(&self) -> FileAccess {
        FileAccess::of(&self.path, &self.metadata)
    }

    /// Removes the file durably. A symbolic link or a mount point is the operator's, and is only emptied. A
    /// failure is logged.
    pub fn remove(self) {
        if self.path.is_symlink() || is_mount_point(&self.path) {
            return self.empty();
        }
        self.log(fs::remove_file(&self.path).and_then(|()| sync_name(&self.path)).map_err(Into::into));
    }

    /// Leaves an empty file with the same owner and permissions, which counts as no database. A failure is
    /// logged.
    pub fn empty(self) {
        if self.database.is_none() {
            return;
        }
        // Truncation also affects readers and hard links, so it is only for a file that cannot be replaced.
        let is_mounted = self.path.canonicalize().is_ok_and(|target| is_mount_point(&target));
        self.log(if is_mounted && self.metadata.nlink() == 1 {
            File::create(&self.path).and_then(|file| file.sync_all()).map_err(Into::into)
        } else {
            replace_file(&self.path, |_| Ok(()))
        });
    }

    fn log(&self, outcome: Result<(), DatadirError>) {
        let path = self.path.display();
        match outcome {
            Ok(()) => {
                tracing::info!(%path, "removed the database for the official etcd; the engine has its data")
            }
            Err(error) => {
                tracing::warn!(%path, %error, "cannot remove an outdated database; do not restore from it");
            }
        }
    }
}

/// Opens the database at `path`, unless it has data that an engine at index `applied` lacks.
fn open_if_covered(path: &Path, applied: u64) -> Result<Option<Database>, DatadirError> {
    let database = Database::open_file(path)?;
    let is_covered = match database.read_notes()?.applied.index {
        // No start imports such a file, so its keys are not the engine's.
        0 => !database.has_keys()?,
        index => index <= applied,
    };
    Ok(is_covered.then_some(database))
}

/// Whether there is a file at `path` that was not [emptied](OldExport::empty).
pub(crate) fn has_content(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.len() > 0)
}

//! The engine's directory.
//!
//! ```text
//!   lock             held by the process that uses the directory
//!   data.7.mdb       the data; defragmenting writes data.8.mdb and then removes it
//!   data.7.mdb-lock  LMDB's table of readers
//!   data.8.mdb.tmp   being written; a crash leaves it behind, and the next open removes it
//! ```
//!
//! A data file is renamed into place only when it is complete and synced. [`generations`] says which of
//! several is current.

use crate::{
    error::{NAME, from_io},
    open,
};
use oxetcd_fs::{copy_tree_ownership, inherit_owner};
use oxetcd_storage::{
    Error, Result, UnlinkedFile,
    fs::LockedDir,
    internal::{
        engine_dir,
        generations::{self, Current},
    },
};
use std::{
    fs::{self, File, OpenOptions},
    io::Write,
    path::{Path, PathBuf},
};

/// Size of LMDB's lock file, whose reader table then has about 2,000 slots.
const READERS_FILE_BYTES: u64 = 128 << 10;

/// Marker file: a commit failed with an I/O error.
const FAILED: &str = "failed";

/// The engine's directory, locked exclusively.
pub(crate) struct Dir(LockedDir);

impl Dir {
    /// Creates the directory if necessary, and locks it.
    pub(crate) fn lock(path: &Path) -> Result<Self> {
        LockedDir::lock(path).map(Dir)
    }

    /// Records for the next open that a commit has failed. The marker warns of stale data in the kernel's
    /// page cache. A power cut clears that cache, so the marker needs no sync.
    pub(crate) fn note_failure(&self) {
        // If even this fails, the file system has to be remounted, which clears its page cache.
        let _ = File::create(self.0.path().join(FAILED));
    }

    /// Whether a commit failed since the last [`Dir::forget_failure`], or may have.
    pub(crate) fn has_failed(&self) -> bool {
        may_exist(&self.0.path().join(FAILED))
    }

    /// Removes the failure marker, once the page cache matches the disk.
    pub(crate) fn forget_failure(&self) -> Result<()> {
        let path = self.0.path().join(FAILED);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(from_io(&error, &path)),
            _ => Ok(()),
        }
    }

    /// The data file of a generation.
    pub(crate) fn data_path(&self, generation: u64) -> PathBuf {
        self.0.path().join(format!("data.{generation}.mdb"))
    }

    /// The path of a data file while it is being written.
    pub(crate) fn temporary_path(&self, generation: u64) -> PathBuf {
        self.0.path().join(format!("data.{generation}.mdb.tmp"))
    }

    /// The generation to open; `None` if a database may be created. Removes its unfinished successor.
    pub(crate) fn current(&self) -> Result<Option<Current>> {
        let names = engine_dir::names(self.0.path())?;
        let numbers = names.iter().filter_map(|name| generations::number(name, "data.", ".mdb"));
        let path = |number| self.data_path(number);
        let numbers = numbers.filter(|number| !path(*number).is_dir()).collect();
        let current = generations::find_current(numbers, path, |number| open::read_stamp(&path(number)))?;
        if current.is_none() {
            engine_dir::refuse_other_engines(NAME, self.0.path())?;
            // A lock file without its data file means that the data was lost or moved. Refuse to start empty:
            // a new database would conflict with the file once it is put back. Generation 1 is exempt,
            // because an interrupted first creation leaves such a lock file too.
            let mut locks = names.iter().filter_map(|name| generations::number(name, "data.", ".mdb-lock"));
            if let Some(lost) = locks.find(|number| *number > 1) {
                return Err(Error::Corrupt(format!(
                    "{} is missing; put it back, or remove its lock file to start empty",
                    path(lost).display()
                )));
            }
        }
        drop(self.remove(&self.temporary_path(current.map_or(1, |current| current.number + 1))));
        Ok(current)
    }

    /// Gives the unfinished files of a generation the owner and mode of those of the data file `original`.
    pub(crate) fn copy_ownership(&self, original: &Path, generation: u64) -> Result<()> {
        let path = self.temporary_path(generation);
        copy_tree_ownership(original, &path)
            .and_then(|()| copy_tree_ownership(&readers_path(original), &readers_path(&path)))
            .and_then(|()| inherit_owner(self.0.path()))
            .map_err(|error| from_io(&error, &path))
    }

    /// Durably renames a complete generation into place. It may be open.
    pub(crate) fn publish(&self, generation: u64) -> Result<PathBuf> {
        let from = self.temporary_path(generation);
        let to = self.data_path(generation);
        engine_dir::refuse_existing(NAME, &to)?;
        if generation > 1 {
            generations::mark_replacing(&to)?;
        }
        let publish = || {
            fs::rename(readers_path(&from), readers_path(&to))?;
            oxetcd_fs::rename(&from, &to)
        };
        publish().map_err(|error| {
            // Remove the new file, or the next open would prefer it and lose later commits to the old
            // generation.
            drop(self.remove(&to));
            from_io(&error, &to)
        })?;
        Ok(to)
    }

    /// Removes the marker that says `generation` replaces its predecessor, unless both data files still
    /// exist.
    pub(crate) fn end_replacing(&self, generation: u64) {
        if !(may_exist(&self.data_path(generation - 1)) && may_exist(&self.data_path(generation))) {
            generations::unmark_replacing(&self.data_path(generation));
        }
    }

    /// Unlinks a replaced or incomplete generation. Open readers still see it; drop the result after the last
    /// of them.
    pub(crate) fn remove(&self, path: &Path) -> Option<UnlinkedFile> {
        // Anything that cannot be removed now is removed at the next open.
        let _ = fs::remove_file(readers_path(path));
        UnlinkedFile::unlink(path).ok()
    }
}

/// `false` only if `path` is known to be absent.
fn may_exist(path: &Path) -> bool {
    path.try_exists().unwrap_or(true)
}

fn readers_path(data: &Path) -> PathBuf {
    let mut path = data.as_os_str().to_owned();
    path.push("-lock");
    path.into()
}

/// Allocates LMDB's lock file. LMDB would only set its length and write through a map, which kills the
/// process with SIGBUS on a full disk.
pub(crate) fn prepare_lock_file(data: &Path) -> Result<()> {
    let path = readers_path(data);
    let prepare = || {
        let mut file = OpenOptions::new().create(true).append(true).open(&path)?;
        let missing = READERS_FILE_BYTES.saturating_sub(file.metadata()?.len());
        file.write_all(&vec![0; missing as usize])
    };
    prepare().map_err(|error| from_io(&error, &path))
}

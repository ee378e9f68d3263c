//! The engine's directory.
//!
//! ```text
//!   lock          held by the process that uses the directory
//!   db.7/         sled's files and the journal; defragmenting writes db.8 and then removes this
//!   db.8/making   marks it as incomplete; a crash leaves it behind, and the next open removes it all
//! ```
//!
//! The file `format` in a database holds its format version. A database is complete and synced once its file `making`
//! is gone; of two, the higher number is current. The marker is needed because sled opens its files by path, so an open
//! database cannot be renamed.

use crate::{error::from_io, journal::JOURNAL};
use oxetcd_storage::{Error, Result, UnlinkedFile, copy_tree_ownership, fs::LockedDir, inherit_owner};
use rustix::fs::{FlockOperation, flock};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Content of the file `format`. A newer version is rejected.
const FORMAT: &str = "oxetcd sled 2\n";
/// The format without a journal, which is upgraded at open.
const FORMAT_1: &str = "oxetcd sled 1\n";

/// The file with the format version.
pub(crate) const FORMAT_FILE: &str = "format";
/// Marker file of an incomplete database.
const MAKING: &str = "making";
/// How long sled's threads may take to end.
const END_TIMEOUT: Duration = Duration::from_secs(30);
const END_POLL: Duration = Duration::from_millis(5);

/// The engine's directory, locked exclusively.
pub(crate) struct Dir {
    path: PathBuf,
    _lock: LockedDir,
}

impl Dir {
    /// Creates the directory if necessary, and locks it.
    pub(crate) fn lock(path: &Path) -> Result<Self> {
        Ok(Dir { path: path.to_owned(), _lock: LockedDir::lock(path)? })
    }

    /// The database of a generation.
    pub(crate) fn db_path(&self, generation: u64) -> PathBuf {
        self.path.join(format!("db.{generation}"))
    }

    /// Creates the directory of a new database, marked as incomplete.
    pub(crate) fn make(&self, generation: u64) -> Result<PathBuf> {
        let path = self.db_path(generation);
        let temporary = self.path.join(format!("db.{generation}.tmp"));
        let make = || {
            remove(&path)?;
            remove(&temporary)?;
            fs::create_dir(&temporary)?;
            for (name, text) in [(MAKING, ""), (FORMAT_FILE, FORMAT)] {
                let mut file = File::create_new(temporary.join(name))?;
                file.write_all(text.as_bytes())?;
                file.sync_all()?;
            }
            File::open(&temporary)?.sync_all()?;
            // The rename ensures that the directory never exists without its marker.
            fs::rename(&temporary, &path)?;
            File::open(&self.path)?.sync_all()
        };
        make().map_err(|error| from_io(&error, &path))?;
        Ok(path)
    }

    /// Marks a generation as complete, which makes it current. It may be open.
    pub(crate) fn finish(&self, generation: u64) -> Result<()> {
        let path = self.db_path(generation);
        let finish = || {
            copy_tree_ownership(&self.db_path(generation - 1), &path)?;
            inherit_owner(&self.path)?;
            sync_tree(&path.join(JOURNAL), &|_| {})?;
            File::open(&path)?.sync_all()?;
            fs::remove_file(path.join(MAKING))?;
            File::open(&path)?.sync_all()
        };
        finish().map_err(|error| from_io(&error, &path))
    }

    /// Whether a generation exists and is not marked as incomplete.
    pub(crate) fn is_complete(&self, generation: u64) -> bool {
        let path = self.db_path(generation);
        path.exists() && !path.join(MAKING).exists()
    }

    /// Removes a database that was not finished.
    pub(crate) fn abort(&self, generation: u64) {
        if !self.is_complete(generation) {
            // Anything that cannot be removed now is removed at the next open.
            let _ = remove(&self.db_path(generation));
        }
    }

    /// The highest complete generation. Removes leftovers of crashes.
    pub(crate) fn clean(&self) -> Result<Option<u64>> {
        let failed = |error: io::Error| from_io(&error, &self.path);
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(failed)? {
            names.extend(entry.map_err(failed)?.file_name().into_string());
        }
        let found = names.iter().filter_map(|name| generation(name));
        let newest = found.filter(|generation| self.is_complete(*generation)).max();
        for name in &names {
            let is_old = generation(name).is_some_and(|generation| Some(generation) != newest);
            if is_old || name.strip_suffix(".tmp").and_then(generation).is_some() {
                remove(&self.path.join(name)).map_err(failed)?;
            }
        }
        newest.map(|generation| self.check_format(generation).map(|()| generation)).transpose()
    }

    fn check_format(&self, generation: u64) -> Result<()> {
        let path = self.db_path(generation).join(FORMAT_FILE);
        let corrupt = |what: &str| Error::Corrupt(format!("{}: {what}", path.display()));
        match fs::read(&path) {
            Ok(format) if format == FORMAT.as_bytes() || format == FORMAT_1.as_bytes() => Ok(()),
            Ok(format) if format.starts_with(b"oxetcd sled ") => {
                Err(corrupt("was written by a newer version"))
            }
            Ok(_) => Err(corrupt("does not identify an oxetcd database")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(corrupt("is missing")),
            Err(error) => Err(from_io(&error, &path)),
        }
    }
}

/// Whether the database at `path` is of a format with a journal.
pub(crate) fn has_journal(path: &Path) -> io::Result<bool> {
    Ok(fs::read(path.join(FORMAT_FILE))? != FORMAT_1.as_bytes())
}

/// Sets the format version of the database at `path`. A program of format 1 would not maintain the journal.
pub(crate) fn set_has_journal(path: &Path, has_journal: bool) -> io::Result<()> {
    // One byte changes, so the write cannot tear.
    let mut file = OpenOptions::new().write(true).open(path.join(FORMAT_FILE))?;
    file.write_all(if has_journal { FORMAT } else { FORMAT_1 }.as_bytes())?;
    file.sync_all()
}

/// Waits until sled's threads have closed `log`, shortly after its last handle is dropped. `false` on timeout.
pub(crate) fn wait_for_sled(log: &File) -> bool {
    let began = Instant::now();
    while flock(log, FlockOperation::NonBlockingLockExclusive).is_err() {
        if began.elapsed() > END_TIMEOUT {
            return false;
        }
        std::thread::sleep(END_POLL);
    }
    // Closing is not enough while a forked child has the descriptor.
    let _ = flock(log, FlockOperation::Unlock);
    true
}

/// Syncs a directory tree, calling `then` with each file and directory.
pub(crate) fn sync_tree(path: &Path, then: &dyn Fn(&File)) -> io::Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            sync_tree(&entry?.path(), then)?;
        }
    }
    let file = File::open(path)?;
    file.sync_all()?;
    then(&file);
    Ok(())
}

/// The number in `db.<number>`.
fn generation(name: &str) -> Option<u64> {
    name.strip_prefix("db.")?.parse().ok()
}

/// Removes a database if it exists. The marker is removed last, in case of an interruption.
fn remove(path: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else if entry.file_name() != MAKING {
            fs::remove_file(entry.path())?;
        }
    }
    fs::remove_dir_all(path)
}

/// Removes a replaced database when dropped. Must be dropped after sled's handle: sled writes until it is closed, and
/// if it cannot create a file it hangs under a lock that all databases of the process share.
#[derive(Default)]
pub(crate) struct Cleanup(pub(crate) Option<PathBuf>);

impl Drop for Cleanup {
    fn drop(&mut self) {
        let Some(path) = &self.0 else { return };
        // What stays behind is removed at the next open.
        if File::open(path.join("db")).is_ok_and(|log| wait_for_sled(&log)) {
            drop(UnlinkedFile::unlink_all(path));
        }
    }
}

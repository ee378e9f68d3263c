//! The engine's directory.
//!
//! ```text
//!   lock          held by the process that uses the directory
//!   db.7/         sled's files and the journal; defragmenting writes db.8 and then removes this
//!   db.8/making   marks it as incomplete or replaced; a crash leaves it behind, and the next open removes it all
//! ```
//!
//! The file `format` in a database holds its format version. A database is complete and synced once its file
//! `making` is gone; [`generations`] says which of several is current. The marker is needed because sled
//! opens its files by path, so an open database cannot be renamed.

use crate::{
    error::{NAME, from_io},
    journal::JOURNAL,
};
use oxetcd_fs::{copy_tree_ownership, inherit_owner};
use oxetcd_storage::{
    Result, UnlinkedFile,
    fs::LockedDir,
    internal::{
        create_private_dir, engine_dir,
        generations::{self, Current, Stamp},
        if_exists,
    },
};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Content of the file `format` in a new database. The first value in pieces raises it to [`FORMAT_3`].
const FORMAT: &str = "oxetcd sled 2\n";
/// The format without a journal, which is upgraded at open. It also marks a damaged journal until that is
/// rewritten.
const FORMAT_1: &str = "oxetcd sled 1\n";
/// The format with long values in pieces. A newer version is rejected.
const FORMAT_3: &str = "oxetcd sled 3\n";
/// Format 3 while a damaged journal is rewritten. Older releases would accept [`FORMAT_1`], and misread the
/// pieces.
const FORMAT_3_WITHOUT_JOURNAL: &str = "oxetcd sled 3*";
const FORMATS: [&str; 4] = [FORMAT_1, FORMAT, FORMAT_3, FORMAT_3_WITHOUT_JOURNAL];

/// The file with the format version.
pub(crate) const FORMAT_FILE: &str = "format";
/// The file with the number under which the database was created.
const GENERATION_FILE: &str = "generation";
/// Marker file of an incomplete or replaced database.
const MAKING: &str = "making";
/// How long sled's threads may take to end.
const END_TIMEOUT: Duration = Duration::from_secs(30);
const END_POLL: Duration = Duration::from_millis(5);

/// The engine's directory, locked exclusively.
pub(crate) struct Dir(LockedDir);

impl Dir {
    /// Creates the directory if necessary, and locks it.
    pub(crate) fn lock(path: &Path) -> Result<Self> {
        LockedDir::lock(path).map(Dir)
    }

    /// The database of a generation.
    pub(crate) fn db_path(&self, generation: u64) -> PathBuf {
        self.0.path().join(format!("db.{generation}"))
    }

    /// Creates the directory of a new database, marked as incomplete.
    pub(crate) fn make(&self, generation: u64) -> Result<PathBuf> {
        let path = self.db_path(generation);
        let temporary = self.temporary_path(generation);
        for path in [&path, &temporary] {
            remove_leftover(path)?;
            engine_dir::refuse_existing(NAME, path)?;
        }
        let make = || {
            create_private_dir(&temporary)?;
            for (name, text) in
                [(MAKING, ""), (FORMAT_FILE, FORMAT), (GENERATION_FILE, &generation.to_string())]
            {
                oxetcd_fs::create_synced(&temporary.join(name), text.as_bytes(), 0o666)?;
            }
            oxetcd_fs::sync_dir(&temporary)?;
            // The rename ensures that the directory never exists without its marker.
            oxetcd_fs::rename(&temporary, &path)
        };
        make().map_err(|error| from_io(&error, &path))?;
        Ok(path)
    }

    /// Marks a generation as complete, which makes it current. It may be open.
    pub(crate) fn finish(&self, generation: u64) -> Result<()> {
        let path = self.db_path(generation);
        if generation > 1 {
            generations::mark_replacing(&path)?;
        }
        let finish = || {
            copy_tree_ownership(&self.db_path(generation - 1), &path)?;
            inherit_owner(self.0.path())?;
            sync_tree(&path.join(JOURNAL), &|_| {})?;
            oxetcd_fs::sync_dir(&path)?;
            fs::remove_file(path.join(MAKING))?;
            oxetcd_fs::sync_dir(&path)
        };
        finish().map_err(|error| from_io(&error, &path))
    }

    /// Whether a generation exists and is not marked as incomplete. In doubt it counts as complete, and so is
    /// kept.
    pub(crate) fn is_complete(&self, generation: u64) -> bool {
        let path = self.db_path(generation);
        path.try_exists().unwrap_or(true) && !path.join(MAKING).exists()
    }

    /// Removes a database that was not finished, or was retired.
    pub(crate) fn abort(&self, generation: u64) {
        if !self.is_complete(generation) {
            // Anything that cannot be removed now is removed at the next open.
            let _ = remove(&self.db_path(generation));
        }
    }

    /// Marks a replaced generation as a leftover, for the next open to remove. Without the marker, only its
    /// direct successor would prove it obsolete. But open readers may keep it on disk until that successor
    /// has been replaced too.
    pub(crate) fn retire(&self, generation: u64) {
        let path = self.db_path(generation);
        // A failure loses no data: at worst, the open after a crash cannot tell which generation is current.
        let _ = File::create(path.join(MAKING)).and_then(|_| oxetcd_fs::sync_dir(&path));
    }

    /// Removes the marker that says `generation` replaces its predecessor, unless both are still complete
    /// databases.
    pub(crate) fn end_replacing(&self, generation: u64) {
        if !(self.is_complete(generation - 1) && self.is_complete(generation)) {
            generations::unmark_replacing(&self.db_path(generation));
        }
    }

    /// The generation to open; `None` if a database may be created. Removes the marked leftovers of crashes.
    pub(crate) fn current(&self) -> Result<Option<Current>> {
        let names = engine_dir::names(self.0.path())?;
        let numbers = names.iter().filter_map(|name| generations::number(name, "db.", ""));
        let path = |number| self.db_path(number);
        let mut leftovers = Vec::new();
        let mut complete = Vec::new();
        for number in numbers.filter(|number| !path(*number).is_file()) {
            if is_leftover(&path(number))? { leftovers.push(number) } else { complete.push(number) }
        }
        let current = generations::find_current(complete, path, |number| read_stamp(&path(number)))?;
        let Some(Current { number: current_number, .. }) = current else {
            // Refuse to start beside an empty database directory: it may be the mount point of a missing
            // volume.
            let mut empty = leftovers.into_iter().filter(|number| self.is_complete(*number));
            empty.try_for_each(|number| self.check_format(number))?;
            return engine_dir::refuse_other_engines(NAME, self.0.path()).map(|()| None);
        };
        self.check_format(current_number)?;
        for number in leftovers.into_iter().filter(|number| *number <= current_number + 1) {
            remove_leftover(&path(number))?;
        }
        remove_leftover(&self.temporary_path(current_number + 1))?;
        Ok(current)
    }

    fn temporary_path(&self, generation: u64) -> PathBuf {
        self.0.path().join(format!("db.{generation}.tmp"))
    }

    fn check_format(&self, generation: u64) -> Result<()> {
        engine_dir::check_format(NAME, &self.db_path(generation).join(FORMAT_FILE), &FORMATS)
    }
}

/// Whether the database at `path` is of a format with a journal.
pub(crate) fn has_journal(path: &Path) -> io::Result<bool> {
    is_format(path, [FORMAT, FORMAT_3])
}

fn has_pieces(path: &Path) -> io::Result<bool> {
    is_format(path, [FORMAT_3, FORMAT_3_WITHOUT_JOURNAL])
}

fn is_format(path: &Path, formats: [&str; 2]) -> io::Result<bool> {
    let stored = fs::read(path.join(FORMAT_FILE))?;
    Ok(formats.iter().any(|format| stored == format.as_bytes()))
}

/// Records whether the database at `path` has a valid journal. A program of format 1 would not maintain the
/// journal.
pub(crate) fn set_has_journal(path: &Path, has_journal: bool) -> io::Result<()> {
    let format = match (has_pieces(path)?, has_journal) {
        (false, false) => FORMAT_1,
        (false, true) => FORMAT,
        (true, false) => FORMAT_3_WITHOUT_JOURNAL,
        (true, true) => FORMAT_3,
    };
    engine_dir::change_format(&path.join(FORMAT_FILE), format)
}

/// Records that the database at `path`, which has a valid journal, may hold values in pieces.
pub(crate) fn set_has_pieces(path: &Path) -> io::Result<()> {
    engine_dir::change_format(&path.join(FORMAT_FILE), FORMAT_3)
}

/// Waits until sled's threads have closed `log`, shortly after its last handle is dropped. `false` on
/// timeout, or if the lock cannot be tested.
pub(crate) fn wait_for_sled(log: &File) -> bool {
    let began = Instant::now();
    // A shared lock conflicts with sled's too. NFS grants an exclusive one only on a file that is open for
    // writing.
    while let Err(errno) = flock(log, FlockOperation::NonBlockingLockShared) {
        if ![Errno::WOULDBLOCK, Errno::INTR].contains(&errno) || began.elapsed() > END_TIMEOUT {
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
    if if_exists(path.metadata())?.is_some_and(|found| found.is_dir()) {
        for entry in fs::read_dir(path)? {
            sync_tree(&entry?.path(), then)?;
        }
    }
    let file = File::open(path)?;
    file.sync_all()?;
    then(&file);
    Ok(())
}

fn read_stamp(path: &Path) -> Result<Stamp> {
    let metadata = |name| if_exists(path.join(name).metadata());
    let read = || {
        let stamp = if_exists(fs::read(path.join(GENERATION_FILE)))?.unwrap_or_default();
        if let Ok(number) = String::from_utf8_lossy(&stamp).parse() {
            return Ok(Stamp::Number(number));
        }
        let has_format = metadata(FORMAT_FILE)?.is_some_and(|format| format.is_file());
        // Format 1 has no journal.
        let data = metadata(JOURNAL)?.or(metadata("db")?).filter(|_| has_format);
        data.map_or(Ok(Stamp::Unreadable), |data| data.modified().map(Stamp::Missing))
    };
    read().map_err(|error| from_io(&error, path))
}

/// Whether a directory has the `MAKING` marker, or is empty, as it is just before the marker is created and
/// just after it is removed.
fn is_leftover(path: &Path) -> Result<bool> {
    let failed = |error| from_io(&error, path);
    Ok(if_exists(path.join(MAKING).metadata()).map_err(failed)?.is_some()
        || if_exists(fs::read_dir(path)).map_err(failed)?.is_some_and(|mut entries| entries.next().is_none()))
}

fn remove_leftover(path: &Path) -> Result<()> {
    if is_leftover(path)? { remove(path).map_err(|error| from_io(&error, path)) } else { Ok(()) }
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

/// Removes a replaced database when dropped. Must be dropped after sled's handle: sled writes until it is
/// closed, and if it cannot create a file it hangs under a lock that all databases of the process share.
#[derive(Default)]
pub(crate) struct Cleanup(pub(crate) Option<PathBuf>);

impl Drop for Cleanup {
    fn drop(&mut self) {
        let Some(path) = &self.0 else { return };
        // Best effort: the next open removes any leftover files.
        if File::open(path.join("db")).is_ok_and(|log| wait_for_sled(&log)) {
            // The large files are freed gradually.
            drop(["db", JOURNAL].map(|name| UnlinkedFile::unlink(&path.join(name))));
            drop(UnlinkedFile::unlink_all(&path.join("blobs")));
            let _ = remove(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_sled_needs_no_exclusive_lock() -> io::Result<()> {
        let log = tempfile::NamedTempFile::new()?;
        flock(log.as_file(), FlockOperation::LockShared)?;
        assert!(wait_for_sled(&File::open(log.path())?));
        Ok(())
    }
}

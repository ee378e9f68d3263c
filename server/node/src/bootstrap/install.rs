//! Replaces a member's whole state by that of a database file in etcd's format.
//!
//! There are three cases. A leader sends a file to a member that lags too far behind (`<index>.snap.db`).
//! Startup finds that file if the process was killed before installing it. And `db`, the official etcd's
//! database, is ahead of the engine if that server ran on this data dir last.
//!
//! The bolt engine works *in place*, on `db` itself, and installs a file by renaming it. Other engines copy
//! its records into a new directory, called a *generation*, and keep the old one until the caller removes it.
//! For them, `db` is only an export that a clean shutdown writes for etcd.
//!
//! A database that etcd or another member wrote last is marked with [`meta::V2_STALE`]. The mark makes the
//! member rebuild the records that etcd lets go stale, from the snapshot file and the log. These are the v2
//! keys and, depending on etcd's release, the member list and raft's configuration. A member that trusted
//! them could count its quorums wrongly. Startup recognizes etcd's file by its last commit, which lacks the
//! *signature* that the bolt engine puts on each of its own.

use crate::{DataError, FatalError};
use oxetcd_consensus::RestoredLog;
use oxetcd_datadir::{Database, DatadirError, EngineDir, OldExport, Opened, checksum_file};
use oxetcd_fs::DataDir;
use oxetcd_machine::meta::{self, Applied, Notes};
use oxetcd_mvcc::internal::IndexBuilder;
use oxetcd_storage::{Batch, Buffer, Durability, Engine, Table};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

/// A member's data and their location.
pub(crate) struct State {
    pub(crate) buffer: Arc<Buffer>,
    /// The engine's directory; `None` for one that has none.
    pub(crate) dir: Option<PathBuf>,
}

impl From<Opened> for State {
    fn from(opened: Opened) -> Self {
        State { buffer: Arc::new(Buffer::new(opened.engine)), dir: opened.dir }
    }
}

impl State {
    /// The last applied entry.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub(crate) fn applied(&self) -> Result<Applied, FatalError> {
        meta::applied(&self.buffer).map_err(FatalError::from)
    }

    /// Closes this engine in favour of `installed`, which inherits the owners and modes of its files. The old
    /// files stay until the start has succeeded.
    fn replace_with(self, installed: Opened) -> State {
        drop(self.buffer);
        keep_ownership(self.dir.as_deref(), &installed);
        installed.into()
    }
}

/// Gives the directory of an installed engine the owners and modes of the one that it replaces.
pub(crate) fn keep_ownership(old_dir: Option<&Path>, installed: &Opened) {
    if let (Some(old_dir), Some(dir)) = (old_dir, &installed.dir)
        && let Err(error) = oxetcd_fs::copy_tree_ownership(old_dir, dir)
    {
        tracing::warn!(path = %dir.display(), %error, "cannot keep the owner and mode of the data");
    }
}

/// The database that came with the snapshot at `index`.
pub(crate) fn snapshot_path(snap_dir: &Path, index: u64) -> PathBuf {
    snap_dir.join(format!("{index:016x}.snap.db"))
}

/// The database of the official etcd.
pub(crate) fn etcd_db_path(snap_dir: &Path) -> PathBuf {
    snap_dir.join(DataDir::DATABASE)
}

/// Makes the database that came with the snapshot at `index` the engine's data. The old engine is left alone.
/// The bolt engine adds all records to `keys` meanwhile, and other engines none.
///
/// # Errors
/// When the file is missing, damaged, or not the snapshot's.
pub(crate) fn install_snapshot(
    home: &EngineDir,
    index: u64,
    keys: Option<&mut IndexBuilder>,
) -> Result<Opened, FatalError> {
    let path = snapshot_path(home.snap_dir(), index);
    if !path.exists() {
        return Err(DataError::SnapshotMissing { index, path }.into());
    }
    let database = Database::open_file(&path)
        .map_err(|source| DataError::SnapshotUnreadable { index, source: Box::new(source) })?;
    let notes = database.read_notes()?;
    // The database may be newer than the snapshot's index, but not older: the log no longer has the entries
    // in between.
    if notes.applied.index < index {
        return Err(DataError::SnapshotBehind { path, applied: notes.applied.index, index }.into());
    }
    install(home, database, &notes, &path, LastWriter::Other, keys)
}

/// Opens the engine. If etcd's database file is ahead of the engine, its contents are imported. The file is
/// kept.
///
/// # Errors
/// When the engine cannot be opened, the file is in use, or it is damaged and the engine has no data.
pub(crate) fn open(home: &EngineDir, log: Option<&RestoredLog>) -> Result<State, FatalError> {
    let path = etcd_db_path(home.snap_dir());
    // An `EngineDir` is refused for a directory with a generation of another built-in engine. So bolt cannot
    // mistake that engine's outdated export for the data.
    if home.is_in_place() {
        open_in_place(home, &path)
    } else if home.generations()?.is_empty() {
        open_first_generation(home, &path)
    } else {
        open_existing_generation(home, &path, log)
    }
}

/// Opens the database at `path` as the engine, and marks it for a takeover if etcd wrote it last.
fn open_in_place(home: &EngineDir, path: &Path) -> Result<State, FatalError> {
    let is_foreign = path.exists() && !Database::is_ours(path);
    let state = State::from(home.open_latest()?);
    if is_foreign {
        void_checksum(home)?;
        // The mark need not be durable. The file stays unsigned until our first commit, so a crash before
        // that commit leads here again. Startup rebuilds the stale records, and deletes the mark, before it
        // commits.
        state.buffer.begin().put(Table::Meta, meta::V2_STALE, "");
    }
    Ok(state)
}

/// Imports the database at `path` if it has applied any entry, and otherwise creates an empty engine. A
/// restore sets the applied index, so its file is imported. A file at index 0 is left alone even if it has
/// records, and the member applies its log from the first entry.
///
/// No empty engine is created before the import. If the import failed, that generation would remain on disk,
/// and later starts would select its engine.
fn open_first_generation(home: &EngineDir, path: &Path) -> Result<State, FatalError> {
    match import_from(home, path, 1)? {
        Some(installed) => Ok(installed.into()),
        None => Ok(home.open_latest()?.into()),
    }
}

/// Opens the newest generation. The database at `path` replaces it only if that database is ahead, and `log`
/// continues it.
fn open_existing_generation(
    home: &EngineDir,
    path: &Path,
    log: Option<&RestoredLog>,
) -> Result<State, FatalError> {
    let state = State::from(home.open_latest()?);
    let applied = state.applied()?.index;
    // Without a WAL, any newer file is imported. `boot` then refuses data that have no WAL, and removes the
    // import.
    let needed = log.map_or(0, |log| needed_index(home, log));
    // If the log continues the engine, it has every entry by which the file could be ahead, so a damaged file
    // loses nothing. Otherwise the file may be the only copy of some entries, and its damage is an error.
    let is_file_dispensable = applied > 0 && applied >= needed;
    match import_from(home, path, needed.max(applied + 1)) {
        Ok(Some(installed)) => Ok(state.replace_with(installed)),
        Ok(None) => Ok(state),
        Err(FatalError::Data(DataError::Files(error))) if is_file_dispensable && error.is_damaged_file() => {
            tracing::warn!(%error, "ignored the damaged database for the official etcd");
            Ok(state)
        }
        Err(error) => Err(error),
    }
}

/// The index that the data must have applied for `log` to continue it. While the database of the log's
/// snapshot is still there, any index will do, because [`catch_up`] installs that database.
fn needed_index(home: &EngineDir, log: &RestoredLog) -> u64 {
    if snapshot_path(home.snap_dir(), log.snapshot_index).exists() { 0 } else { log.snapshot_index }
}

/// Imports the database at `path`, if it has reached `index`.
fn import_from(home: &EngineDir, path: &Path, index: u64) -> Result<Option<Opened>, FatalError> {
    // An empty file remains if the official etcd was stopped while creating it.
    if path.metadata().map_or(0, |file| file.len()) == 0 {
        return Ok(None);
    }
    let database = Database::open_file(path)?;
    let notes = database.read_notes()?;
    if notes.applied.index < index {
        return Ok(None);
    }
    // A file that fails the page check, as with leaked pages, is still imported, because etcd serves it too.
    let before_bytes = database.in_use_bytes().unwrap_or(u64::MAX);
    let last_writer = if Database::is_ours(path) { LastWriter::ThisMember } else { LastWriter::Other };
    let installed = install(home, database, &notes, path, last_writer, None)?;
    let after_bytes = installed.engine.size()?.in_use_bytes;
    if after_bytes > before_bytes {
        tracing::warn!(before_bytes, after_bytes, "the data counts more against the quota in this engine");
    }
    Ok(Some(installed))
}

/// Voids the checksum of the records, before those of another writer take their place.
fn void_checksum(home: &EngineDir) -> Result<(), DataError> {
    let dir = home.snap_dir();
    checksum_file::remove(dir).map_err(|source| DataError::CleanUp { dir: dir.to_owned(), source })
}

/// Who wrote a database file last.
#[derive(PartialEq, Eq)]
enum LastWriter {
    ThisMember,
    /// etcd, or the member that sent the file as a snapshot.
    Other,
}

/// Makes `database`, the file at `path`, the engine's data. Durably commits `notes`, so that the caller may
/// remove the file afterwards. The notes are the file's applied index and term, its raft configuration and
/// its storage version.
fn install(
    home: &EngineDir,
    database: Database,
    notes: &Notes,
    path: &Path,
    last_writer: LastWriter,
    keys: Option<&mut IndexBuilder>,
) -> Result<Opened, FatalError> {
    let began = Instant::now();
    tracing::info!(path = %path.display(), index = notes.applied.index, "installing database");
    let mut batch = Batch::new();
    notes.put_into(&mut batch);
    if last_writer == LastWriter::Other {
        void_checksum(home)?;
        batch.put(Table::Meta, meta::V2_STALE, "");
    }
    let commit_notes =
        |engine: &dyn Engine| engine.commit(&batch, Durability::Synced).map_err(DatadirError::Storage);
    let opened = if home.is_in_place() {
        drop(database);
        let opened =
            keys.map_or_else(|| home.install_file(path), |keys| home.install_and_index(path, keys))?;
        // The file has its notes already, so this commit adds the mark. A crash since the rename is harmless:
        // a received snapshot is unsigned, and `open_in_place` then sets the mark. But if `db` is a mount
        // point, the records were copied in by signed commits. Nothing sets the mark after a crash between
        // the last of them and this commit, and the stale records are then trusted.
        commit_notes(&*opened.engine)?;
        opened
    } else {
        // `build` fills a temporary directory, syncs it, and only then renames it to the newest generation. A
        // crash therefore leaves either the old generation as the newest, or a complete new one.
        home.build(notes.applied.index, |engine| {
            database.copy_into(engine).and_then(|()| commit_notes(engine))
        })?
    };
    tracing::info!(took = ?began.elapsed(), index = notes.applied.index, "installed database");
    Ok(opened)
}

/// Installs the log's snapshot, if the process was killed before it did so. `path` is where the start found
/// the data.
///
/// # Errors
/// As [`install_snapshot`].
pub(crate) fn catch_up(
    home: &EngineDir,
    state: State,
    log: &RestoredLog,
    path: &Path,
) -> Result<State, FatalError> {
    let applied = state.applied()?.index;
    let index = log.snapshot_index;
    if applied >= index {
        return Ok(state);
    }
    // The entries up to the snapshot are gone from the log, and no received database has them. A volatile
    // engine is always behind the log, so its error names the missing file instead, in `install_snapshot`.
    if applied < needed_index(home, log) && !home.is_volatile() {
        let snapshot = snapshot_path(home.snap_dir(), index);
        return Err(DataError::EngineBehindWal { path: path.to_owned(), applied, index, snapshot }.into());
    }
    if home.is_in_place() {
        // A `db` that is a mount point cannot be renamed over, only written to once it is closed.
        drop(state);
        return install_snapshot(home, index, None).map(State::from);
    }
    // The export in `db` is emptied to make room for the installation, but only if the engine existed before
    // this startup. If this startup has imported `db`, a failure would remove the import, and `db` must
    // survive. `OldExport::find` returns only a file whose data the engine has, and syncs the engine first.
    if state.dir.as_deref() == Some(path)
        && let Some(export) = OldExport::find(home, &**state.buffer.engine())?
    {
        export.empty();
    }
    Ok(state.replace_with(install_snapshot(home, index, None)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_datadir::EngineOptions;
    use oxetcd_testkit::syncs::{Trace, step};

    #[test]
    fn the_takeover_mark_of_an_installed_snapshot_is_synced() {
        let trace = Trace::of(|root| {
            let home = EngineDir::for_engine("bolt", root, EngineOptions { max_bytes: None })?;
            home.open_latest()?;
            std::fs::copy(etcd_db_path(root), snapshot_path(root, 0))?;
            step("install");
            let installed = install_snapshot(&home, 0, None)?;
            step("close");
            assert!(installed.engine.get(Table::Meta, meta::V2_STALE)?.is_some());
            Ok(())
        });
        let Some(trace) = trace else { return };
        trace.assert_ends_with("install", &["write db", "sync db"].repeat(2));
    }
}

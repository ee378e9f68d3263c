//! Changes the storage version of a stopped member's data.
//!
//! Versions 3.5 to 3.7 differ only in that 3.6 and later record the version in the data. A downgrade also
//! requires that the WAL holds no entry that the older version cannot read.

use crate::export::FIRST_RECORDED_VERSION;
use crate::{
    Database, DatadirError, MigrateError, Offline, Opened, offline::open_waiting, old_export::has_content,
    open_reader, survivor,
};
use oxetcd_consensus::raftpb::{Entry, EntryType};
use oxetcd_fs::DataDir;
use oxetcd_machine::meta::{self, Notes};
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Table};
use oxetcd_storage_bolt::{Bolt, Reader};
use prost::Message;
use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
    time::Duration,
};

/// The newest storage version.
const NEWEST: (u64, u64) = (3, 7);

/// The outcome of [`migrate_schema`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Migrated {
    /// The data already had the target version.
    UpToDate,
    /// The data was migrated.
    Done,
    /// The data was migrated although a safety check failed.
    Forced,
}

/// Migrates the data in `data_dir` to storage version `target`, which is at least 3.5.
///
/// # Errors
/// When the current version cannot be detected or, unless `force` is set, the target version could not read
/// the data or the WAL.
pub fn migrate_schema(
    data_dir: &Path,
    target: (u64, u64),
    force: bool,
    wait: Duration,
) -> Result<Migrated, DatadirError> {
    let offline = Offline::locate(data_dir, wait)?;
    let current = current(&*offline.open_engine(wait)?)?;
    if current == target {
        return Ok(Migrated::UpToDate);
    }
    let checked = check_migration(data_dir, current, target);
    match checked {
        Err(error) if !force => return Err(error.into()),
        _ => set(&offline, target, wait)?,
    }
    Ok(if checked.is_ok() { Migrated::Done } else { Migrated::Forced })
}

fn current(engine: &dyn Engine) -> Result<(u64, u64), DatadirError> {
    let checkpoint: Box<dyn Checkpoint> = engine.checkpoint()?;
    let mut notes = Notes::default();
    let mut visit = |key: &[u8], value: &[u8]| {
        notes.take(key, value);
        ControlFlow::Continue(())
    };
    checkpoint.scan(Table::Meta, b"", &mut visit)?;
    match &notes.storage_version {
        Some(version) => meta::version_parts(version)
            .ok_or_else(|| MigrateError::InvalidStorageVersion { version: version.clone() }.into()),
        None if notes.applied.term == 0 => Err(MigrateError::MissingTerm.into()),
        None => Ok((3, 5)),
    }
}

/// Checks that the target version can read the data and the WAL.
fn check_migration(data_dir: &Path, current: (u64, u64), target: (u64, u64)) -> Result<(), MigrateError> {
    if current.0 != target.0 {
        return Err(MigrateError::MajorVersionChange);
    }
    if let Some(version) = [current, target].into_iter().find(|version| *version > NEWEST) {
        return Err(MigrateError::UnsupportedVersion { version });
    }
    if target > current {
        return Ok(());
    }
    let wal_dir = DataDir::at(data_dir).wal(None);
    let replay = survivor::read_log(&wal_dir).map_err(MigrateError::OpenWal)?;
    let needed = replay.entries.iter().filter_map(needed).max();
    match needed.filter(|needed| target < *needed) {
        None => Ok(()),
        Some(needed) => Err(MigrateError::WalTooNew { target, needed }),
    }
}

/// The only request that older versions do not know. It just states the minimum version.
#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "9900")]
    downgrade_test: Option<NeededVersion>,
}

#[derive(Clone, PartialEq, Message)]
struct NeededVersion {
    #[prost(string, tag = "1")]
    version: String,
}

/// The minimum version that can read an entry; `None` if all can.
fn needed(entry: &Entry) -> Option<(u64, u64)> {
    if entry.r#type() != EntryType::EntryNormal {
        return None;
    }
    let request = Request::decode(entry.data.clone().unwrap_or_default()).ok()?;
    let stated = meta::version_parts(&request.downgrade_test?.version);
    Some(stated.unwrap_or(FIRST_RECORDED_VERSION).max(FIRST_RECORDED_VERSION))
}

fn set(offline: &Offline, target: (u64, u64), wait: Duration) -> Result<(), DatadirError> {
    let mut batch = Batch::new();
    if target >= FIRST_RECORDED_VERSION {
        batch.put(Table::Meta, meta::STORAGE_VERSION, format!("{}.{}.0", target.0, target.1));
    } else {
        batch.delete(Table::Meta, meta::STORAGE_VERSION);
    }
    let set_in_file = |path: &Path| {
        let reader = open_waiting(path, wait, |path| Reader::open_alone(path))?;
        let mut batch = batch.clone();
        // This commit signs the file, which would hide that etcd wrote it last, so a marker records that.
        if !reader.is_last_commit_ours()? {
            batch.put(Table::Meta, meta::V2_STALE, "");
        }
        let set =
            Bolt::from_reader(reader, path).and_then(|engine| engine.commit(&batch, Durability::Synced));
        set.map_err(|source| DatadirError::Commit { path: path.to_owned(), source })
    };
    match offline {
        Offline::File(path) => set_in_file(path),
        Offline::Engine(opened) => {
            // The file goes first, so that after an interruption the engine still shows the old version.
            if let Some(path) = same_data_in_file(opened, wait)? {
                set_in_file(&path)?;
            }
            Ok(opened.engine.commit(&batch, Durability::Synced)?)
        }
    }
}

/// The database that a clean stop exported for etcd, if it is as recent as the engine.
fn same_data_in_file(opened: &Opened, wait: Duration) -> Result<Option<PathBuf>, DatadirError> {
    let path =
        opened.dir.as_ref().map(|dir| dir.with_file_name(DataDir::DATABASE)).filter(|path| has_content(path));
    let Some(path) = path else { return Ok(None) };
    let in_file = Database::from_reader(open_reader(&path, wait)?, &path).read_notes()?.applied;
    let in_engine = meta::applied_in(&*opened.engine)?;
    Ok((in_file.index == in_engine.index).then_some(path))
}

//! The layout of a stopped member's data, made that of another version.
//!
//! Layouts from 3.5 to 3.7 differ in one thing: from 3.6 on the data names its version. Downwards, the log must hold
//! nothing that the older program would not understand.

use crate::{Database, Offline, Opened, offline::open_waiting, open_database};
use oxetcd_consensus::{
    OsDisk, Wal,
    raftpb::{Entry, EntryType},
};
use oxetcd_machine::meta::{self, Notes};
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Table};
use oxetcd_storage_bolt::{Bolt, Reader};
use prost::Message;
use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
    time::Duration,
};

/// The first layout that names itself.
const NAMED: (u64, u64) = (3, 6);
/// The newest layout.
const NEWEST: (u64, u64) = (3, 7);

/// What [`migrate`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Migrated {
    /// Nothing: the data has this layout.
    UpToDate,
    /// The data has the asked layout now.
    Done,
    /// So it has, against this objection.
    Forced,
}

/// Makes the layout of the data below `data_dir` that of version `target`, 3.5 at least.
///
/// # Errors
/// When the data's version is not known, or a program of that version would not understand the data or the log; with
/// `force` the latter does not count.
pub fn migrate(data_dir: &Path, target: (u64, u64), force: bool, wait: Duration) -> Result<Migrated, String> {
    let offline = Offline::find(data_dir, wait)?;
    let current = current(&*offline.engine(wait)?)?;
    if current == target {
        return Ok(Migrated::UpToDate);
    }
    let objection = objection(data_dir, current, target);
    match objection {
        Err(error) if !force => return Err(error),
        _ => set(&offline, target, wait)?,
    }
    Ok(if objection.is_ok() { Migrated::Done } else { Migrated::Forced })
}

fn current(engine: &dyn Engine) -> Result<(u64, u64), String> {
    let checkpoint: Box<dyn Checkpoint> = engine.checkpoint().map_err(text)?;
    let mut notes = Notes::default();
    let mut visit = |key: &[u8], value: &[u8]| {
        notes.take(key, value);
        ControlFlow::Continue(())
    };
    checkpoint.scan(Table::Meta, b"", &mut visit).map_err(text)?;
    match &notes.storage_version {
        Some(version) => {
            meta::version_parts(version).ok_or_else(|| format!("stored version {version:?} is none"))
        }
        None if notes.applied.term == 0 => {
            Err("cannot detect storage schema version: missing term information".to_owned())
        }
        None => Ok((3, 5)),
    }
}

/// What speaks against it.
fn objection(data_dir: &Path, current: (u64, u64), target: (u64, u64)) -> Result<(), String> {
    if current.0 != target.0 {
        return Err(
            "cannot create migration plan: changing major storage version is not supported".to_owned()
        );
    }
    if let Some((major, minor)) = [current, target].into_iter().find(|version| *version > NEWEST) {
        return Err(format!("cannot create migration plan: version \"{major}.{minor}.0\" is not supported"));
    }
    if target > current {
        return Ok(());
    }
    let wal_dir = data_dir.join("member/wal");
    let replay =
        Wal::read_newest(&OsDisk, &wal_dir).map_err(|error| format!("failed to open wal: {error}"))?;
    let needed = replay.entries.iter().filter_map(needed).max();
    match needed.filter(|needed| target < *needed) {
        None => Ok(()),
        Some((major, minor)) => Err(format!(
            "cannot downgrade storage, WAL contains newer entries, as the target version ({}.{}.0) is lower than the \
             version ({major}.{minor}.0) detected from WAL logs",
            target.0, target.1
        )),
    }
}

/// The one request that older programs do not know: it only says which version it needs.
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

/// The version that can read an entry, where not every one can.
fn needed(entry: &Entry) -> Option<(u64, u64)> {
    if entry.r#type() != EntryType::EntryNormal {
        return None;
    }
    let request = Request::decode(entry.data.clone().unwrap_or_default()).ok()?;
    let stated = meta::version_parts(&request.downgrade_test?.version);
    Some(stated.unwrap_or(NAMED).max(NAMED))
}

fn set(offline: &Offline, target: (u64, u64), wait: Duration) -> Result<(), String> {
    let mut batch = Batch::new();
    if target >= NAMED {
        batch.put(Table::Meta, meta::STORAGE_VERSION, format!("{}.{}.0", target.0, target.1));
    } else {
        batch.delete(Table::Meta, meta::STORAGE_VERSION);
    }
    let set_in_file = |path: &Path| {
        let reader = open_waiting(path, wait, |path| Reader::open_alone(path))?;
        let mut batch = batch.clone();
        // This commit hides that another program made the one before.
        if !reader.is_last_commit_ours().map_err(text)? {
            batch.put(Table::Meta, meta::V2_STALE, "");
        }
        let set =
            Bolt::from_reader(reader, path).and_then(|engine| engine.commit(&batch, Durability::Synced));
        set.map_err(|error| format!("{}: {error}", path.display()))
    };
    match offline {
        Offline::File(path) => set_in_file(path),
        Offline::Engine(opened) => {
            // First: when this is interrupted, the engine still says that there is something to do.
            if let Some(path) = same_data_in_file(opened, wait)? {
                set_in_file(&path)?;
            }
            opened.engine.commit(&batch, Durability::Synced).map_err(text)
        }
    }
}

/// The database that a clean stop has left for etcd's own server, if the engine has not gone on since.
fn same_data_in_file(opened: &Opened, wait: Duration) -> Result<Option<PathBuf>, String> {
    let path = opened.dir.as_ref().map(|dir| dir.with_file_name("db")).filter(|path| path.exists());
    let Some(path) = path else { return Ok(None) };
    let in_file = Database::from_reader(open_database(&path, wait)?, &path).notes()?.applied;
    let in_engine = meta::applied_in(&*opened.engine).map_err(text)?;
    Ok((in_file.index == in_engine.index).then_some(path))
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

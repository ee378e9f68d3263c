//! Replaces a member's whole state by that of a database file in etcd's format.
//!
//! There are three cases. A leader sends a file to a member that lags too far behind (`<index>.snap.db`). Startup finds
//! that file if the process was killed before installing it. And `db`, the official etcd's database, is ahead of the
//! engine if that server ran on this data dir last.
//!
//! The bolt engine works on `db` itself, and installs a file by renaming it. Other engines copy its records.

use crate::{DataError, FatalError, log::raft::conf_change};
use oxetcd_consensus::{
    RestoredLog, SnapStore,
    raftpb::{ConfChange, ConfChangeType, ConfState, Entry, EntryType, SnapshotMetadata},
};
use oxetcd_datadir::{Database, DatadirError, EngineHome, Opened};
use oxetcd_machine::{
    Members,
    meta::{self, Applied, Notes},
};
use oxetcd_storage::{Batch, Buffer, Durability, Engine, Table};
use prost::Message;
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

    /// Closes it. `installed` inherits the owners and modes of its files, which stay until the start has succeeded.
    fn replace_with(self, installed: Opened) -> State {
        drop(self.buffer);
        keep_ownership(self.dir.as_deref(), &installed);
        installed.into()
    }
}

/// Gives the folder of an installed engine the owners and modes of the one that it replaces.
pub(crate) fn keep_ownership(old_dir: Option<&Path>, installed: &Opened) {
    if let (Some(old_dir), Some(dir)) = (old_dir, &installed.dir)
        && let Err(error) = oxetcd_storage::copy_tree_ownership(old_dir, dir)
    {
        tracing::warn!(path = %dir.display(), %error, "cannot keep the owner and mode of the data");
    }
}

/// The database that came with the snapshot at `index`.
pub(crate) fn snapshot_path(snap_dir: &Path, index: u64) -> PathBuf {
    snap_dir.join(format!("{index:016x}.snap.db"))
}

/// The database of the official etcd.
pub(crate) fn go_path(snap_dir: &Path) -> PathBuf {
    snap_dir.join("db")
}

/// Makes the database that came with a snapshot the engine's data. The old engine is left alone.
///
/// # Errors
/// When the file is missing, damaged, or not the snapshot's.
pub(crate) fn install_snapshot(home: &EngineHome, metadata: &SnapshotMetadata) -> Result<Opened, FatalError> {
    let path = snapshot_path(home.snap_dir(), metadata.index());
    if !path.exists() {
        return Err(DataError::SnapshotMissing { index: metadata.index(), path }.into());
    }
    let database = Database::open_file(&path).map_err(|source| DataError::SnapshotUnreadable {
        index: metadata.index(),
        source: Box::new(source),
    })?;
    let mut notes = database.read_notes()?;
    if notes.applied.index < metadata.index() {
        return Err(DataError::SnapshotBehind {
            path,
            applied: notes.applied.index,
            index: metadata.index(),
        }
        .into());
    }
    if notes.applied.index == metadata.index() {
        notes.applied.term = metadata.term();
    }
    let named = metadata.conf_state.as_ref().filter(|state| !state.voters.is_empty());
    if let (None, Some(state)) = (&notes.conf_state, named) {
        notes.conf_state = Some(conf_change::encode_state(state));
    }
    install(home, database, &notes, &path)
}

/// Opens the engine. The database of the official etcd becomes its data if it is ahead of the engine; the file
/// is kept.
///
/// # Errors
/// When the engine cannot be opened, the file is in use, or it is damaged and the engine has no data.
pub(crate) fn open(home: &EngineHome, log: Option<&RestoredLog>) -> Result<State, FatalError> {
    let path = go_path(home.snap_dir());
    if home.is_in_place() {
        let is_foreign = path.exists() && !Database::is_ours(&path);
        let state = State::from(home.open_latest()?);
        if is_foreign {
            state.buffer.begin().put(Table::Meta, meta::V2_STALE, "");
        }
        return Ok(state);
    }
    // A directory decides the engine of later starts, so none is created before the import has succeeded.
    let state = if home.generations()?.is_empty() { None } else { Some(State::from(home.open_latest()?)) };
    let applied = state.as_ref().map(State::applied).transpose()?.unwrap_or_default().index;
    let needed = log.map_or(0, |log| needed_index(home, log));
    // A file that the log does not continue must not replace the engine.
    let useful = if state.is_some() { needed.max(applied + 1) } else { 1 };
    match (import_from(home, &path, useful), state) {
        (Ok(Some(installed)), Some(state)) => Ok(state.replace_with(installed)),
        (Ok(Some(installed)), None) => Ok(installed.into()),
        (Ok(None), Some(state)) => Ok(state),
        (Ok(None), None) => Ok(home.open_latest()?.into()),
        // The log has all that the file held beyond the engine.
        (Err(FatalError::Data(DataError::Files(error))), Some(state))
            if applied >= needed.max(1) && error.is_damaged_file() =>
        {
            tracing::warn!(%error, "ignored the damaged database for the official etcd");
            Ok(state)
        }
        (Err(error), _) => Err(error),
    }
}

/// The index that the data must have reached for `log` to continue it.
fn needed_index(home: &EngineHome, log: &RestoredLog) -> u64 {
    if snapshot_path(home.snap_dir(), log.snapshot_index).exists() { 0 } else { log.snapshot_index }
}

/// Imports the database at `path`, if it has reached `index`.
fn import_from(home: &EngineHome, path: &Path, index: u64) -> Result<Option<Opened>, FatalError> {
    // An empty file remains if the official etcd was stopped while creating it.
    if path.metadata().map_or(0, |file| file.len()) == 0 {
        return Ok(None);
    }
    let database = Database::open_file(path)?;
    let notes = database.read_notes()?;
    if notes.applied.index < index {
        return Ok(None);
    }
    // etcd serves a file that fails the check, for example with leaked pages.
    let before_bytes = database.in_use_bytes().unwrap_or(u64::MAX);
    let installed = install(home, database, &notes, path)?;
    let after_bytes = installed.engine.size()?.in_use_bytes;
    if after_bytes > before_bytes {
        tracing::warn!(before_bytes, after_bytes, "the data counts more against the quota in this engine");
    }
    Ok(Some(installed))
}

fn install(home: &EngineHome, database: Database, notes: &Notes, path: &Path) -> Result<Opened, FatalError> {
    let began = Instant::now();
    tracing::info!(path = %path.display(), index = notes.applied.index, "installing database");
    let mut batch = Batch::new();
    notes.put_into(&mut batch);
    batch.put(Table::Meta, meta::V2_STALE, "");
    let note = |engine: &dyn Engine| engine.commit(&batch, Durability::Synced).map_err(DatadirError::Storage);
    let opened = if home.is_in_place() {
        drop(database);
        home.install_file(path).and_then(|opened| note(&*opened.engine).map(|()| opened))?
    } else {
        home.build(notes.applied.index, |engine| database.copy_into(engine).and_then(|()| note(engine)))?
    };
    tracing::info!(took = ?began.elapsed(), index = notes.applied.index, "installed database");
    Ok(opened)
}

/// Installs the log's snapshot, if the process was killed before it did so. `path` is where the start found the data.
///
/// # Errors
/// As [`install_snapshot`].
pub(crate) fn catch_up(
    home: &EngineHome,
    state: State,
    log: &RestoredLog,
    path: &Path,
) -> Result<State, FatalError> {
    let (applied, index) = (state.applied()?.index, log.snapshot_index);
    if applied >= index {
        return Ok(state);
    }
    if applied < needed_index(home, log) && !home.is_volatile() {
        let (path, snapshot) = (path.to_owned(), snapshot_path(home.snap_dir(), index));
        return Err(DataError::EngineBehindWal { path, applied, index, snapshot }.into());
    }
    let metadata = SnapshotMetadata {
        conf_state: Some(log.conf_state.clone()),
        index: Some(log.snapshot_index),
        term: Some(log.snapshot_term),
    };
    if home.is_in_place() {
        // A `db` that is a mount point cannot be renamed over, only written to once it is closed.
        drop(state);
        return install_snapshot(home, &metadata).map(State::from);
    }
    Ok(state.replace_with(install_snapshot(home, &metadata)?))
}

/// Fills in the log's configuration from the `.snap` file. Snapshot records of etcd 3.4 and older lack it.
pub(crate) fn fill_conf_state(log: &mut RestoredLog, snapshots: &SnapStore) {
    if log.snapshot_index == 0 || !log.conf_state.voters.is_empty() {
        return;
    }
    match snapshots.load(log.snapshot_term, log.snapshot_index) {
        Ok(snapshot) => {
            log.conf_state = snapshot.metadata.and_then(|metadata| metadata.conf_state).unwrap_or_default();
        }
        Err(error) => tracing::warn!(%error, "the log does not name the members, nor does its snapshot file"),
    }
}

/// The voters and learners as of the applied index. Databases of etcd 3.4 and older store neither these nor the term; they
/// are then derived from the log, or else from the member list.
///
/// # Errors
/// When the engine cannot be read, or nothing names a voter: such a member would never find a leader.
pub(crate) fn conf_state(buffer: &Buffer, log: &RestoredLog) -> Result<ConfState, FatalError> {
    let state = stored_conf_state(buffer, log)?;
    let begun = log.snapshot_index > 0 || meta::applied(buffer)?.index > 0;
    if !begun || !state.voters.is_empty() {
        return Ok(state);
    }
    let members = Members::open(buffer)?.list();
    let ids = |learners: bool| {
        members.iter().filter(|member| member.is_learner == learners).map(|member| member.id).collect()
    };
    let state = ConfState { voters: ids(false), learners: ids(true), ..state };
    if state.voters.is_empty() {
        return Err(DataError::NoVoters.into());
    }
    meta::set_conf_state(&buffer.begin(), conf_change::encode_state(&state));
    Ok(state)
}

fn stored_conf_state(buffer: &Buffer, log: &RestoredLog) -> Result<ConfState, FatalError> {
    let mut applied = meta::applied(buffer)?;
    if applied.index == log.snapshot_index && !log.conf_state.voters.is_empty() {
        // The snapshot record at this index is authoritative: a restore by etcd 3.5 leaves the old cluster's voters in the
        // database.
        meta::set_conf_state(&buffer.begin(), conf_change::encode_state(&log.conf_state));
        return Ok(log.conf_state.clone());
    }
    let noted = meta::conf_state(buffer)?;
    let noted = noted.map(|json| conf_change::decode_conf_state(&json)).transpose()?;
    if let Some(state) = noted.filter(|state| !state.voters.is_empty()) {
        return Ok(state);
    }
    if applied.index <= log.snapshot_index {
        return Ok(log.conf_state.clone());
    }
    let mut state = log.conf_state.clone();
    for entry in log.entries.iter().take_while(|entry| entry.index() <= applied.index) {
        if applied.term == 0 && entry.index() == applied.index {
            applied.term = entry.term();
        }
        if entry.r#type() == EntryType::EntryConfChange {
            change(&mut state, entry);
        }
    }
    let step = buffer.begin();
    meta::set_applied(&step, applied);
    meta::set_conf_state(&step, conf_change::encode_state(&state));
    Ok(state)
}

fn change(state: &mut ConfState, entry: &Entry) {
    let Ok(change) = ConfChange::decode(entry.data.clone().unwrap_or_default()) else { return };
    let (id, kind) = (change.node_id(), change.r#type());
    if kind == ConfChangeType::ConfChangeUpdateNode {
        return;
    }
    state.voters.retain(|voter| *voter != id);
    state.learners.retain(|learner| *learner != id);
    match kind {
        ConfChangeType::ConfChangeAddNode => state.voters.push(id),
        ConfChangeType::ConfChangeAddLearnerNode => state.learners.push(id),
        _ => {}
    }
    state.voters.sort_unstable();
    state.learners.sort_unstable();
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_storage::Memory;

    fn change_entry(index: u64, kind: ConfChangeType, id: u64) -> Entry {
        let change = ConfChange { r#type: Some(kind.into()), node_id: Some(id), ..Default::default() };
        Entry {
            r#type: Some(EntryType::EntryConfChange.into()),
            index: Some(index),
            term: Some(3),
            data: Some(change.encode_to_vec().into()),
        }
    }

    fn buffer_at(index: u64) -> Buffer {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        meta::set_applied(&buffer.begin(), Applied { index, term: 0 });
        buffer
    }

    #[test]
    fn a_database_without_a_configuration_gets_that_of_the_log() -> Result<(), FatalError> {
        use ConfChangeType::{ConfChangeAddLearnerNode, ConfChangeAddNode, ConfChangeRemoveNode};
        let log = RestoredLog {
            snapshot_index: 10,
            conf_state: ConfState { voters: vec![1, 2], ..Default::default() },
            entries: vec![
                change_entry(11, ConfChangeAddLearnerNode, 4),
                change_entry(12, ConfChangeAddNode, 3),
                change_entry(13, ConfChangeRemoveNode, 1),
                // Not applied yet.
                change_entry(14, ConfChangeAddNode, 4),
            ],
            ..RestoredLog::default()
        };
        let buffer = buffer_at(13);
        let state = conf_state(&buffer, &log)?;
        assert_eq!((&state.voters[..], &state.learners[..]), (&[2, 3][..], &[4][..]));
        // It is stored, with the term from the log.
        assert_eq!(meta::applied(&buffer)?, Applied { index: 13, term: 3 });
        assert_eq!(conf_state(&buffer, &RestoredLog::default())?.voters, [2, 3]);
        // A database at the snapshot's index gets the record's configuration.
        assert_eq!(conf_state(&buffer_at(10), &log)?, log.conf_state);
        // So does one that still names the voters of the cluster that it was saved in.
        let restored = buffer_at(10);
        meta::set_conf_state(&restored.begin(), br#"{"voters":[99],"auto_leave":false}"#.to_vec());
        assert_eq!(conf_state(&restored, &log)?, log.conf_state);
        // It is stored too: the log may have advanced by the next start.
        assert_eq!(conf_state(&restored, &RestoredLog::default())?.voters, log.conf_state.voters);
        Ok(())
    }

    #[test]
    fn a_log_of_etcd_3_4_finds_its_members_in_the_snapshot_file_or_in_the_data() -> Result<(), FatalError> {
        let dir = tempfile::tempdir()?;
        let snapshots = SnapStore::new(Arc::new(oxetcd_consensus::OsDisk), dir.path());
        let silent = || RestoredLog { snapshot_index: 10, snapshot_term: 2, ..RestoredLog::default() };
        let mut log = silent();
        fill_conf_state(&mut log, &snapshots);
        assert!(matches!(conf_state(&buffer_at(10), &log), Err(FatalError::Data(DataError::NoVoters))));
        // An earlier version stored an empty configuration for such a log.
        let buffer = buffer_at(10);
        meta::set_conf_state(&buffer.begin(), conf_change::encode_state(&ConfState::default()));
        let members = Members::open(&buffer)?;
        for (id, is_learner) in [(5, false), (6, true), (7, false)] {
            let member = oxetcd_machine::Member { id, is_learner, ..Default::default() };
            members.make(&buffer.begin(), oxetcd_machine::MemberChange::Add(member));
        }
        let state = conf_state(&buffer, &log)?;
        assert_eq!((&state.voters[..], &state.learners[..]), (&[5, 7][..], &[6][..]));

        let voters = ConfState { voters: vec![1, 2], ..ConfState::default() };
        let metadata = SnapshotMetadata { conf_state: Some(voters), index: Some(10), term: Some(2) };
        let file = oxetcd_consensus::raftpb::Snapshot { data: Some("x".into()), metadata: Some(metadata) };
        snapshots.save(&file)?;
        let mut log =
            RestoredLog { entries: vec![change_entry(11, ConfChangeType::ConfChangeAddNode, 3)], ..silent() };
        fill_conf_state(&mut log, &snapshots);
        assert_eq!(conf_state(&buffer_at(11), &log)?.voters, [1, 2, 3]);
        Ok(())
    }
}

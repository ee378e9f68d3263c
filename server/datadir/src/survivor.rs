//! Reads a stopped member's identity, log position and commit index from its WAL.

use crate::DatadirError;
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_consensus::{
    Disk, OsDisk, Replay, WalError,
    internal::WalEntries,
    raftpb::{ConfChange, ConfChangeType, Entry, EntryType},
};
use oxetcd_fs::DataDir;
use oxetcd_machine::{ClusterId, MemberId};
use prost::Message;
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};

/// The state of a stopped member according to its WAL.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Its id.
    pub member_id: MemberId,
    /// Its cluster id.
    pub cluster_id: ClusterId,
    /// Its last term.
    pub term: u64,
    /// Its commit index.
    pub committed: u64,
    /// The entries after the newest snapshot record.
    pub entries: Vec<Entry>,
    /// Index of that record; earlier entries are already in the database.
    pub snapshot_index: u64,
    /// Term of that record.
    pub snapshot_term: u64,
    /// The voters according to that record and the later entries; empty if the record has no configuration.
    pub voters: Vec<MemberId>,
    /// When the log was last written.
    pub written: Option<SystemTime>,
}

impl Survivor {
    /// Reads the WAL in `wal_dir`, or else in `data_dir`, without modifying it.
    ///
    /// # Errors
    /// When the WAL is missing, locked or damaged.
    pub fn from_wal(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Self, DatadirError> {
        let wal_dir = DataDir::at(data_dir).wal(wal_dir);
        let written =
            written(&wal_dir).map_err(|source| DatadirError::ListWal { path: wal_dir.clone(), source })?;
        let replay =
            read_log(&wal_dir).map_err(|source| DatadirError::ReadWal { path: wal_dir.clone(), source })?;
        let metadata = Metadata::decode(replay.metadata.clone())
            .map_err(|source| DatadirError::WalMetadata { path: wal_dir, source })?;
        let conf_state = replay.start.conf_state.clone().unwrap_or_default();
        let voters = voters_after(&conf_state.voters, &replay.entries);
        Ok(Survivor {
            data_dir: data_dir.to_owned(),
            member_id: MemberId::new(metadata.node_id()),
            cluster_id: ClusterId::new(metadata.cluster_id()),
            term: replay.hard_state.term(),
            committed: replay.hard_state.commit().max(replay.start.index()),
            snapshot_index: replay.start.index(),
            snapshot_term: replay.start.term(),
            entries: replay.entries,
            voters,
            written,
        })
    }

    /// Term and index of the last entry. The log with the greater pair is more up to date.
    pub fn last(&self) -> (u64, u64) {
        let last = self.entries.last().map(|entry| (entry.term(), entry.index()));
        last.unwrap_or((self.snapshot_term, self.snapshot_index))
    }
}

/// Reads the WAL of a stopped member with all its entries. It refuses the damage that the member's own
/// startup refuses, so that no tool mistakes a damaged log for a shorter one.
pub(crate) fn read_log(wal_dir: &Path) -> Result<Replay, WalError> {
    let (replay, on_disk) = WalEntries::open(Arc::new(OsDisk), wal_dir)?;
    let first = replay.start.index().saturating_add(1);
    let entries = match on_disk.last_index() {
        Some(last) => on_disk.read(first..=last).collect::<Result<_, _>>()?,
        None => Vec::new(),
    };
    Ok(Replay { entries, ..replay })
}

/// The latest modification time of the segments in `dir`.
fn written(dir: &Path) -> io::Result<Option<SystemTime>> {
    let mut newest = None;
    for name in OsDisk.list(dir)?.into_iter().filter(|name| name.ends_with(".wal")) {
        newest = newest.max(std::fs::metadata(dir.join(&name))?.modified().ok());
    }
    Ok(newest)
}

/// The voters after the changes among `entries`.
fn voters_after(voters: &[u64], entries: &[Entry]) -> Vec<MemberId> {
    let mut voters: Vec<MemberId> = voters.iter().copied().map(MemberId::new).collect();
    for entry in entries.iter().filter(|entry| entry.r#type() == EntryType::EntryConfChange) {
        let Ok(change) = ConfChange::decode(entry.data.clone().unwrap_or_default()) else { continue };
        let id = MemberId::new(change.node_id());
        match change.r#type() {
            ConfChangeType::ConfChangeAddNode if !voters.contains(&id) => voters.push(id),
            ConfChangeType::ConfChangeRemoveNode => voters.retain(|voter| *voter != id),
            _ => {}
        }
    }
    voters
}

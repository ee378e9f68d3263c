//! What the log of a member that does not run says: who it is, how far it came, what it knew to be committed.

use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_consensus::{
    Disk, OsDisk, Wal,
    raftpb::{ConfChange, ConfChangeType, Entry, EntryType},
};
use prost::Message;
use std::{
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// A member as its log shows it.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// Its data dir.
    pub data_dir: PathBuf,
    /// Its id.
    pub member_id: u64,
    /// Its cluster's.
    pub cluster_id: u64,
    /// The last term that it took part in.
    pub term: u64,
    /// The index up to which it knew the log to be committed.
    pub committed: u64,
    /// Its entries behind the newest snapshot record.
    pub entries: Vec<Entry>,
    /// Index of that record: what is before it lies in the data.
    pub snapshot_index: u64,
    /// Term of that record.
    pub snapshot_term: u64,
    /// Members with a vote by that record and the entries behind it; empty when the record does not say.
    pub voters: Vec<u64>,
    /// When the log was last written.
    pub written: Option<SystemTime>,
}

impl Survivor {
    /// Reads the log below `data_dir`, or in `wal_dir` if it is elsewhere. Changes nothing.
    ///
    /// # Errors
    /// When there is no log, or it is in use or damaged; the text names it.
    pub fn read(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Self, String> {
        let wal_dir = wal_dir.map_or_else(|| data_dir.join("member/wal"), Path::to_owned);
        let named = |error: &dyn std::fmt::Display| format!("{}: {error}", wal_dir.display());
        let written = written(&wal_dir).map_err(|error| named(&error))?;
        let replay = Wal::read_newest(&OsDisk, &wal_dir).map_err(|error| named(&error))?;
        let about = Metadata::decode(replay.metadata.clone()).map_err(|error| named(&error))?;
        let conf_state = replay.start.conf_state.clone().unwrap_or_default();
        let voters = voters_after(&conf_state.voters, &replay.entries);
        Ok(Survivor {
            data_dir: data_dir.to_owned(),
            member_id: about.node_id(),
            cluster_id: about.cluster_id(),
            term: replay.hard_state.term(),
            committed: replay.hard_state.commit().max(replay.start.index()),
            snapshot_index: replay.start.index(),
            snapshot_term: replay.start.term(),
            entries: replay.entries,
            voters,
            written,
        })
    }

    /// Term and index of the last entry: the greater pair is the more complete log.
    pub fn last(&self) -> (u64, u64) {
        let last = self.entries.last().map(|entry| (entry.term(), entry.index()));
        last.unwrap_or((self.snapshot_term, self.snapshot_index))
    }
}

/// When a segment below `dir` was last changed.
fn written(dir: &Path) -> io::Result<Option<SystemTime>> {
    let mut newest = None;
    for name in OsDisk.list(dir)?.into_iter().filter(|name| name.ends_with(".wal")) {
        newest = newest.max(std::fs::metadata(dir.join(&name))?.modified().ok());
    }
    Ok(newest)
}

/// The voters after the changes among `entries`.
fn voters_after(voters: &[u64], entries: &[Entry]) -> Vec<u64> {
    let mut voters = voters.to_vec();
    for entry in entries.iter().filter(|entry| entry.r#type() == EntryType::EntryConfChange) {
        let Ok(change) = ConfChange::decode(entry.data.clone().unwrap_or_default()) else { continue };
        let id = change.node_id();
        match change.r#type() {
            ConfChangeType::ConfChangeAddNode if !voters.contains(&id) => voters.push(id),
            ConfChangeType::ConfChangeRemoveNode => voters.retain(|voter| *voter != id),
            _ => {}
        }
    }
    voters
}

//! Establishes the membership of a starting member, or of one that has received a snapshot; see [`oxetcd_datadir::members`].

use super::{BootOptions, install};
use crate::{DataError, FatalError};
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_config::{ClusterState, Config};
use oxetcd_consensus::{OsDisk, RestoredLog, Wal, raftpb::SnapshotMetadata, wal::WalEntries};
use oxetcd_datadir::{
    Database, EngineHome, Offline,
    members::{Established, Occasion, RaftFiles, establish},
};
use oxetcd_machine::{Member, Members, meta};
use oxetcd_storage::{Buffer, Table};
use prost::Message;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// How long a trial waits for an etcd that is just exiting.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// The settings of a start that concern the membership.
pub(crate) struct MemberStart {
    snap_dir: PathBuf,
    wal_dir: PathBuf,
    /// A joining member is not in the list until it has applied the entry that added it.
    may_be_joining: bool,
    is_forced: bool,
}

impl MemberStart {
    fn new(data_dir: &Path, wal_dir: Option<&Path>, may_be_joining: bool, is_forced: bool) -> Self {
        let wal_dir = wal_dir.map_or_else(|| data_dir.join("member/wal"), Path::to_owned);
        MemberStart { snap_dir: data_dir.join("member/snap"), wal_dir, may_be_joining, is_forced }
    }

    pub(super) fn of_boot(options: &BootOptions) -> Self {
        let may_be_joining = options.cluster.state != ClusterState::New;
        MemberStart::new(
            &options.data_dir,
            options.wal_dir.as_deref(),
            may_be_joining,
            options.force_new_cluster,
        )
    }

    pub(crate) fn of_config(config: &Config) -> Self {
        let may_be_joining =
            config.cluster.state != ClusterState::New || config.features.autopilot().is_some();
        let member = &config.member;
        MemberStart::new(
            &member.data_dir,
            member.wal_dir.as_deref(),
            may_be_joining,
            member.force_new_cluster,
        )
    }

    /// Establishes the membership of member `id` in `buffer`, without committing it.
    ///
    /// # Errors
    /// When the data is another cluster's, names no voter, or is left to etcd.
    pub(super) fn establish(
        &self,
        buffer: &Buffer,
        log: &RestoredLog,
        entries: &WalEntries,
        id: u64,
    ) -> Result<Established, FatalError> {
        let applied = meta::applied(buffer)?.index;
        // The stored list is checked before it is replaced, unless a restore has just left it: then it may be the old cluster's.
        if (applied, log.snapshot_term) != (log.snapshot_index, 1) {
            self.check_owner(buffer, id)?;
        }
        let files =
            RaftFiles { log, entries: Some(entries), snap_dir: &self.snap_dir, wal_dir: Some(&self.wal_dir) };
        let occasion = if self.is_forced { Occasion::ForcedStart(id) } else { Occasion::Start(id) };
        let established = establish(buffer, &files, occasion)?;
        self.check_owner(buffer, id)?;
        if applied > 0 && established.membership.raft.voters.is_empty() {
            return Err(DataError::NoVoters.into());
        }
        Ok(established)
    }

    /// Rejects an engine that holds another cluster's data.
    fn check_owner(&self, buffer: &Buffer, id: u64) -> Result<(), FatalError> {
        let members = Members::open(buffer)?;
        let is_known = members.get(id).is_some() || members.is_removed(id);
        if !is_known && !self.may_be_joining && !members.list().is_empty() {
            return Err(DataError::OtherCluster { id, wal_dir: self.wal_dir.clone() }.into());
        }
        Ok(())
    }

    /// Tries the takeover of a directory that etcd wrote last, with its files open only for reading, so that a refusal comes before
    /// the first write. Returns the members; none if there is nothing to take over.
    ///
    /// # Errors
    /// Only the refusal. The start itself reports any other failure, with its way out.
    pub(crate) fn try_takeover(&self) -> Result<Vec<Member>, FatalError> {
        let Some((buffer, log, entries, id)) = self.read_foreign() else { return Ok(Vec::new()) };
        buffer.begin().put(Table::Meta, meta::V2_STALE, "");
        match self.establish(&buffer, &log, &entries, id) {
            Ok(established) => Ok(established.membership.members.into_values().collect()),
            Err(refusal @ FatalError::Data(DataError::NotTakenOver(_))) => Err(refusal),
            Err(_) => Ok(Vec::new()),
        }
    }

    /// The database, the log and the member's id, if etcd wrote them last and the log continues the database.
    fn read_foreign(&self) -> Option<(Buffer, RestoredLog, WalEntries, u64)> {
        let file = install::go_path(&self.snap_dir);
        if !file.exists() || EngineHome::found_in(&self.snap_dir).is_some() || Database::is_ours(&file) {
            return None;
        }
        let buffer = Buffer::new(Offline::File(file).open_engine(LOCK_WAIT).ok()?);
        let (replay, entries) = Wal::read_indexed(Arc::new(OsDisk), &self.wal_dir).ok()?;
        let id = Metadata::decode(replay.metadata.clone()).ok()?.node_id();
        let log = RestoredLog::from(replay);
        let logged = log.snapshot_index..=entries.last_index().unwrap_or(log.snapshot_index);
        logged.contains(&meta::applied(&buffer).ok()?.index).then_some((buffer, log, entries, id))
    }
}

/// Establishes the membership in `buffer`, which holds the database of a leader's snapshot.
///
/// # Errors
/// When the database or the snapshot's file cannot be read.
pub(crate) fn establish_received(
    buffer: &Buffer,
    snap_dir: &Path,
    metadata: &SnapshotMetadata,
) -> Result<(), FatalError> {
    let log = RestoredLog {
        snapshot_index: metadata.index(),
        snapshot_term: metadata.term(),
        conf_state: metadata.conf_state.clone().unwrap_or_default(),
        ..RestoredLog::default()
    };
    log_warnings(&establish(
        buffer,
        &RaftFiles { log: &log, entries: None, snap_dir, wal_dir: None },
        Occasion::Snapshot,
    )?);
    Ok(())
}

pub(super) fn log_warnings(established: &Established) {
    established.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
}

//! Establishes the membership of a starting member, or of one that has received a snapshot; see [`oxetcd_datadir::members`].
//!
//! A *takeover* is a start on a data directory that etcd wrote last; see `docs/design/takeover.md`. It is first [tried](super::dry_run) on
//! read-only files, so that a refused directory stays as etcd left it.

use super::BootOptions;
use crate::{DataError, FatalError, log::raft::conf_change};
use oxetcd_config::{ClusterState, Config};
use oxetcd_consensus::{
    RestoredLog,
    raftpb::{EntryType, SnapshotMetadata},
    wal::WalEntries,
};
use oxetcd_datadir::members::{Established, Membership, Occasion, RaftFiles, establish};
use oxetcd_machine::{MemberChange, Members, meta};
use oxetcd_storage::Buffer;
use std::path::{Path, PathBuf};

/// The settings of a start that concern the membership.
pub(crate) struct MemberStart {
    pub(super) snap_dir: PathBuf,
    pub(super) wal_dir: PathBuf,
    /// Whether the member list may lack this member. A joining member is listed only once it has applied the entry that added it.
    may_be_joining: bool,
    /// `--force-new-cluster`.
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
            config.cluster.state != ClusterState::New || config.extensions().autopilot().is_some();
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
    /// When the data is another cluster's, names no voter, or cannot be taken over from etcd.
    pub(super) fn establish(
        &self,
        buffer: &Buffer,
        log: &RestoredLog,
        entries: &WalEntries,
        id: u64,
    ) -> Result<Established, FatalError> {
        let applied = meta::applied(buffer)?.index;
        // Check the stored member list before `establish` replaces it. After a restore, that list may be the old cluster's.
        if !is_freshly_restored(log, applied) {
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
        if applied > 0 && !follows_from_log(&established.membership, log, entries, applied, id)? {
            return Err(DataError::OtherCluster { id, wal_dir: self.wal_dir.clone() }.into());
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
}

/// Whether the log of member `id` can have led to the database's `membership` by the `applied` index.
///
/// A member keeps `--initial-cluster-state=existing` long after it has joined, so that flag alone must not
/// excuse a database that does not know it. The member would serve another cluster's data, and its start
/// check would ask that cluster's members. The log shows whether the member was still joining.
fn follows_from_log(
    membership: &Membership,
    log: &RestoredLog,
    entries: &WalEntries,
    applied: u64,
    id: u64,
) -> Result<bool, FatalError> {
    let is_known = |id: &u64| {
        membership.members.contains_key(id) || membership.removed.contains(id) || membership.raft.has(*id)
    };
    if is_known(&id) {
        return Ok(true);
    }
    let mut added = [&log.conf_state.voters[..], &log.conf_state.learners[..]].concat();
    for entry in entries.read(log.snapshot_index + 1..=applied) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange
            && let MemberChange::Add(member) = conf_change::decode(&entry)?.1
        {
            added.push(member.id);
        }
    }
    // The log also holds additions that were refused, so one known member suffices.
    Ok(!added.contains(&id) && (added.is_empty() || added.iter().any(is_known)))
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

/// Whether the data looks as a restore leaves it: with a snapshot in term 1, and no entry applied since.
fn is_freshly_restored(log: &RestoredLog, applied: u64) -> bool {
    log.snapshot_term == 1 && applied == log.snapshot_index
}

pub(super) fn log_warnings(established: &Established) {
    established.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
}

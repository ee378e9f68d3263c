//! Establishes the membership of a starting member, or of one that has received a snapshot.
//!
//! The members are recorded in the database, in the snapshot file and in the log, and etcd lets some of these
//! records go stale. [`oxetcd_datadir::members`] decides which to believe. This module then checks that the
//! database and the WAL belong to the same cluster, since an operator may have mixed up their files.
//!
//! A *takeover* is a startup on a data directory that etcd wrote last; see `docs/design/takeover.md`. It
//! begins with a [dry run](super::dry_run) on read-only files, so that a refused directory stays as etcd left
//! it.

use super::BootOptions;
use crate::{DataError, FatalError, raft_log::conf_change};
use oxetcd_config::{ClusterState, Config};
use oxetcd_consensus::{
    RestoredLog,
    internal::WalEntries,
    raftpb::{EntryType, SnapshotMetadata},
};
use oxetcd_datadir::members::{Established, Membership, Occasion, RaftFiles, establish, is_etcd_backup};
use oxetcd_fs::DataDir;
use oxetcd_machine::{MemberChange, MemberId, Members, meta};
use oxetcd_storage::Buffer;
use std::{
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

/// The settings of a start that concern the membership.
pub(crate) struct MemberStart {
    pub(super) snap_dir: PathBuf,
    pub(super) wal_dir: PathBuf,
    /// Whether the member list may lack this member. A joining member is listed only once it has applied the
    /// entry that added it.
    may_be_joining: bool,
    /// `--force-new-cluster`.
    is_forced: bool,
}

impl MemberStart {
    pub(super) fn of_boot(options: &BootOptions) -> Self {
        MemberStart {
            snap_dir: DataDir::at(&options.data_dir).snap(),
            wal_dir: DataDir::at(&options.data_dir).wal(options.wal_dir.as_deref()),
            may_be_joining: options.cluster.state != ClusterState::New,
            is_forced: options.force_new_cluster,
        }
    }

    pub(crate) fn of_config(config: &Config) -> Self {
        let member = &config.member;
        MemberStart {
            snap_dir: member.dir().snap(),
            wal_dir: member.wal_path(),
            may_be_joining: config.cluster.state != ClusterState::New || config.delegated.membership,
            is_forced: member.force_new_cluster,
        }
    }

    /// Establishes the membership of member `id` in `buffer`, without committing it. The changes reach the
    /// engine with the next commit. A crash before that leaves the same inputs, so the next startup repeats
    /// them. After an error the caller must drop the buffer uncommitted.
    ///
    /// # Errors
    /// When the data is another cluster's, names no voter, or cannot be taken over from etcd.
    pub(super) fn establish(
        &self,
        buffer: &Buffer,
        log: &RestoredLog,
        entries: &WalEntries,
        id: MemberId,
    ) -> Result<Established, FatalError> {
        let applied = meta::applied(buffer)?.index;
        // The stored member list is checked before `establish` replaces it, and the new list afterwards.
        // Freshly restored data are exempt from the first check, because they may still list the backup's
        // cluster.
        if !is_freshly_restored(log, applied) {
            self.check_owner(buffer, id)?;
        }
        let files =
            RaftFiles { log, entries: Some(entries), snap_dir: &self.snap_dir, wal_dir: Some(&self.wal_dir) };
        let occasion = if self.is_forced { Occasion::ForcedStart(id) } else { Occasion::Start(id) };
        let established = establish(buffer, &files, occasion)?;
        self.check_owner(buffer, id)?;
        // With nothing applied, the membership is still to come from the log, and an empty one is normal.
        if applied > 0 && established.membership.raft.voters.is_empty() {
            return Err(DataError::NoVoters.into());
        }
        if applied > 0 && !follows_from_log(&established.membership, log, entries, applied, id)? {
            return Err(DataError::OtherCluster { id, wal_dir: self.wal_dir.clone() }.into());
        }
        // A forced startup may have been killed before the engine committed its changes. The log has them.
        if !self.is_forced && is_etcd_backup(established.membership.members.values(), id) {
            let committed = log.hard_state.commit().min(entries.last_index().unwrap_or(applied));
            if !added_members(entries, applied + 1..=committed)?.contains(&id) {
                return Err(DataError::UnforcedBackup.into());
            }
        }
        Ok(established)
    }

    /// Rejects an engine that holds another cluster's data.
    fn check_owner(&self, buffer: &Buffer, id: MemberId) -> Result<(), FatalError> {
        let members = Members::open(buffer)?;
        let is_known = members.get(id).is_some() || members.is_removed(id);
        // A removed member still owns its data, and an empty list proves nothing. A member that may be
        // joining is checked against its log instead, by `follows_from_log`. So is a backup: its log adds no
        // member, whereas the log of an ordinary member adds others than the backup's placeholder.
        let listed = members.list();
        if !is_known && !self.may_be_joining && !listed.is_empty() && !is_etcd_backup(&listed, id) {
            return Err(DataError::OtherCluster { id, wal_dir: self.wal_dir.clone() }.into());
        }
        Ok(())
    }
}

/// The members that the log's entries at `indexes` add, including the additions that were refused.
fn added_members(entries: &WalEntries, indexes: RangeInclusive<u64>) -> Result<Vec<MemberId>, FatalError> {
    let mut added = Vec::new();
    for entry in entries.read(indexes) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange
            && let MemberChange::Add(member) = conf_change::decode(&entry)?.1
        {
            added.push(member.id);
        }
    }
    Ok(added)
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
    id: MemberId,
) -> Result<bool, FatalError> {
    let is_known = |id: &MemberId| {
        membership.members.contains_key(id) || membership.removed.contains(id) || membership.raft.has(*id)
    };
    if is_known(&id) {
        return Ok(true);
    }
    // The database does not know this member. That is right only if the log has not added it by `applied`
    // either, and the database knows a member that the log has added. A log that adds none proves nothing.
    let mut added = Vec::from_iter(
        log.conf_state.voters.iter().chain(&log.conf_state.learners).copied().map(MemberId::new),
    );
    added.extend(added_members(entries, log.snapshot_index + 1..=applied)?);
    // The log also holds additions that were refused, so one known member suffices.
    Ok(!added.contains(&id) && (added.is_empty() || added.iter().any(is_known)))
}

/// Establishes the membership in `buffer`, which holds the database of a leader's snapshot. It checks no
/// owner, because the transport accepts snapshots only from this member's cluster.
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
    for warning in &established.warnings {
        tracing::warn!("{warning}");
    }
}

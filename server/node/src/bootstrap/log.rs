//! Creates a member's WAL, or reopens it.
//!
//! The WAL's metadata holds the ids of the member and the cluster. The initial members of a new cluster each
//! write the same first entries without talking to each other: one membership change per initial member,
//! sorted by id. Raft takes entries with the same index and term to be equal, so that order must not vary. A
//! member that joins later starts with an empty WAL, and gets those entries from the leader.

use super::open::{BootOptions, Joining, make_dir};
use crate::{DataError, FatalError, MembershipError};
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_config::{ClusterState, Url};
use oxetcd_consensus::{Disk, RestoredLog, Wal, WalError, WalOptions, internal::WalEntries, node::bootstrap};
use oxetcd_machine::{ClusterId, Member, MemberId};
use prost::Message;
use std::{io::ErrorKind, path::Path, sync::Arc};

/// A member's open WAL, and what was read from it.
pub(super) struct Log {
    pub(super) member_id: MemberId,
    pub(super) cluster_id: ClusterId,
    pub(super) wal: Wal,
    /// The hard state and the snapshot. The entries may not fit into memory, and are read through `entries`
    /// instead.
    pub(super) restored: RestoredLog,
    pub(super) entries: WalEntries,
}

impl Log {
    /// The index at which the log ends: that of its snapshot if no entry follows it.
    pub(super) fn last_index(&self) -> u64 {
        self.entries.last_index().unwrap_or(self.restored.snapshot_index)
    }
}

/// The initial members, sorted by id, and this member's id.
fn configured_initial_members(options: &BootOptions) -> Result<(Vec<Member>, MemberId), FatalError> {
    let initial = options.cluster.members_for_bootstrap(&options.name)?;
    let member = |(name, urls): (String, Vec<Url>)| {
        let peer_urls: Vec<String> = urls.iter().map(ToString::to_string).collect();
        let id = oxetcd_datadir::member_id(&peer_urls, &options.cluster.token);
        Member { id, name, peer_urls, ..Member::default() }
    };
    let mut members: Vec<Member> = initial.into_iter().map(member).collect();
    members.sort_by_key(|member| member.id);
    let me = members.iter().find(|member| member.name == options.name);
    let me = me.ok_or_else(|| MembershipError::NotInInitialCluster { name: options.name.clone() })?.id;
    Ok((members, me))
}

/// Creates a WAL with this member's identity, and the initial members as its first entries. The caller has
/// checked that the engine has applied nothing. After a crash between the two writes, `reopen` adds the
/// entries.
pub(super) fn create(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    wal: WalOptions,
    options: &BootOptions,
) -> Result<Log, FatalError> {
    let (members, member_id, cluster_id) = match &options.joining {
        Some(joining) => (chosen_initial_members(joining), joining.member_id, joining.cluster_id),
        None => {
            let (members, me) = configured_initial_members(options)?;
            let cluster_id = cluster_id(&members);
            (members, me, cluster_id)
        }
    };
    let metadata = Metadata { node_id: Some(member_id.get()), cluster_id: Some(cluster_id.get()) };
    make_dir(dir)?;
    let mut wal = Wal::create(disk.clone(), dir, &metadata.encode_to_vec(), wal)
        .map_err(|source| DataError::CreateWal { dir: dir.to_owned(), source })?;
    let restored =
        if members.is_empty() { RestoredLog::default() } else { write_first_entries(&mut wal, &members)? };
    let entries = wal.entries();
    Ok(Log { member_id, cluster_id, wal, restored, entries })
}

/// The initial members that autopilot has chosen; none for a member that joins an existing cluster.
fn chosen_initial_members(joining: &Joining) -> Vec<Member> {
    if joining.is_initial_member { joining.members.clone() } else { Vec::new() }
}

fn cluster_id(members: &[Member]) -> ClusterId {
    let ids: Vec<MemberId> = members.iter().map(|member| member.id).collect();
    oxetcd_datadir::cluster_id(&ids)
}

/// Durably appends the entries that add the initial members.
fn write_first_entries(wal: &mut Wal, members: &[Member]) -> Result<RestoredLog, FatalError> {
    let context = |member: &Member| serde_json::to_vec(member).unwrap_or_default().into();
    let peers: Vec<_> = members.iter().map(|member| (member.id.get(), context(member))).collect();
    let first = bootstrap(&peers);
    wal.append(&first.entries, Some(&first.hard_state), true)?;
    Ok(RestoredLog { entries: Vec::new(), ..first })
}

/// Opens and locks an existing WAL. Writes the first entries again if an initial member was killed before it
/// had written them all.
pub(super) fn reopen(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    wal: WalOptions,
    options: &BootOptions,
) -> Result<Log, FatalError> {
    let (mut wal, replay) = Wal::open_newest(disk.clone(), dir, wal)
        .map_err(|error| open_error(error, dir, &options.data_dir))?;
    let entries = wal.entries();
    if replay.repaired {
        tracing::warn!(dir = %dir.display(), "repaired a torn tail of the write-ahead log");
    }
    let metadata = Metadata::decode(replay.metadata.clone())
        .map_err(|source| DataError::WalMetadata { dir: dir.to_owned(), source })?;
    // An initial member writes its hard state after its first entries, in the same write. Without a hard
    // state it may therefore have only some of the entries, and would count its quorum among too few voters.
    let is_unfinished = replay.hard_state.term() == 0 && replay.start.index() == 0;
    let mut restored = RestoredLog::from(replay);
    if is_unfinished
        && let Some(members) = initial_members_of(ClusterId::new(metadata.cluster_id()), options)?
    {
        // The append overwrites the log from index 1. That loses nothing, because a member stores a term
        // before it votes or acknowledges an entry.
        restored = write_first_entries(&mut wal, &members)?;
    }
    Ok(Log {
        member_id: MemberId::new(metadata.node_id()),
        cluster_id: ClusterId::new(metadata.cluster_id()),
        wal,
        restored,
        entries,
    })
}

/// Whether `dir` holds a WAL. A directory that cannot be listed is an error: taking it for empty would create
/// a new WAL, and forget this member's votes and entries.
pub(super) fn exists(disk: &dyn Disk, dir: &Path, data_dir: &Path) -> Result<bool, DataError> {
    match Wal::exists(disk, dir) {
        // A file in place of the directory holds no WAL. The check of the directories reports that mistake.
        Err(WalError::Io { source, .. }) if source.kind() == ErrorKind::NotADirectory => Ok(false),
        found => found.map_err(|error| open_error(error, dir, data_dir)),
    }
}

/// Classifies a failure to open the WAL in `dir`.
pub(super) fn open_error(error: WalError, dir: &Path, data_dir: &Path) -> DataError {
    match error {
        WalError::Locked(locked) => DataError::InUse { dir: data_dir.to_owned(), locked },
        source @ WalError::Io { .. } => DataError::OpenWal { dir: dir.to_owned(), source },
        source => DataError::WalDamaged { dir: dir.to_owned(), source },
    }
}

/// The initial members that the settings name, if they are those of the cluster `logged_cluster_id`.
///
/// The WAL of a joining member has no hard state either, until the leader reaches it, and must get no first
/// entries. A cluster's id is a hash of its initial members' ids, which tells the two cases apart.
fn initial_members_of(
    logged_cluster_id: ClusterId,
    options: &BootOptions,
) -> Result<Option<Vec<Member>>, FatalError> {
    let members = match &options.joining {
        Some(joining) => chosen_initial_members(joining),
        None if options.cluster.state == ClusterState::New => configured_initial_members(options)?.0,
        None => return Ok(None),
    };
    Ok((cluster_id(&members) == logged_cluster_id).then_some(members))
}

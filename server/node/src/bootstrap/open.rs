//! Opens a member's data directory at startup, or creates it.
//!
//! A member's state is its write-ahead log (WAL) and its storage engine. A new member writes its identity and
//! the initial members into a new WAL. A restarting member loads its state from the engine, and replays later
//! entries from the WAL.
//!
//! The bolt engine works *in place*, on etcd's file `member/snap/db`. Other engines keep their files in a
//! directory, called a *generation*; importing a database creates a new generation. A *volatile* engine has
//! no files, and is rebuilt from the WAL.
//!
//! [`boot`] works in this order:
//!
//! 1. It reopens the WAL, if there is one. The process that holds the WAL's lock owns the other files too.
//! 2. It opens the engine, and imports etcd's database if that is ahead.
//! 3. It creates a missing WAL, but only if the engine has applied nothing.
//! 4. It makes sure that the WAL continues the engine: `snapshot index <= applied index <= last index`.
//! 5. It establishes the membership, and builds the state machine and the raft node.
//! 6. It removes the files that the start has replaced. A failure before this step removes the new
//!    generations instead.
//! 7. After a forced start that may have lost writes, it bumps the revision, and begins again.

use super::{
    DiskTimes, HeldDir, MeteredDisk, StopExport, agreed_bump,
    force_new_cluster::{self, Forcing},
    forced_bump::ForcedData,
    install, leftovers,
    log::{Log, create, exists, reopen},
    markers,
    members::{self, MemberStart},
    restore_vote::{Restore, provisional_revision},
    rollback::Rollback,
};
use crate::{DataError, FatalError, advice::overrule};
use oxetcd_config::ClusterConfig;
use oxetcd_consensus::{
    Disk, Node, NodeConfig, OsDisk, SnapStore, Wal, WalOptions, internal::WalEntries, raftpb::HardState,
    replica::Start,
};
use oxetcd_datadir::{
    DatadirError, EngineDir, EngineOptions, Finding, Marker, checksum_file, index_cache::IndexCache,
    members::Established,
};
use oxetcd_fs::DataDir;
use oxetcd_hooks::Limit;
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{ClusterId, Failure, Machine, Member, MemberId, meta};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_storage::{Buffer, EngineFactory, Error, Size};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The settings for opening a data directory.
#[derive(Clone, Debug)]
pub(crate) struct BootOptions {
    /// The data directory.
    pub data_dir: PathBuf,
    /// The WAL directory, if it is not in the data directory.
    pub wal_dir: Option<PathBuf>,
    /// The member's name.
    pub name: String,
    /// The cluster's settings. The initial members are used only to write the first entries of a WAL.
    pub cluster: ClusterConfig,
    /// The existing cluster to join, when there is no data yet.
    pub joining: Option<Joining>,
    /// `--force-new-cluster`.
    pub force_new_cluster: bool,
    /// Whether the cluster has one initial member, which the other listed members join.
    pub bootstraps_alone: bool,
    /// Name of the storage engine.
    pub backend: String,
    /// A custom engine, which overrides `backend`.
    pub factory: Option<Arc<dyn EngineFactory>>,
    /// The engine's options.
    pub engine: EngineOptions,
    /// The lease settings.
    pub leases: LeaseConfig,
    /// The election timeout, in ticks.
    pub election_ticks: usize,
    /// `--pre-vote`.
    pub pre_vote: bool,
    /// Whether the log is synced to disk; off only for tests.
    pub fsync: bool,
    /// Defragment at startup if that frees this many megabytes; 0 for never.
    pub defrag_threshold_mb: u64,
    /// The time limit for exporting a database for the official etcd at shutdown; 0 disables the export.
    pub stop_export_timeout: Duration,
    /// Receives the disk latencies.
    pub metrics: Arc<Metrics>,
}

/// What a member learns of the cluster that it joins.
#[derive(Clone, Debug)]
pub struct Joining {
    /// The id that the cluster has given this member.
    pub member_id: MemberId,
    /// The cluster's id.
    pub cluster_id: ClusterId,
    /// All members, this one among them.
    pub members: Vec<Member>,
    /// Whether these members bootstrap the cluster. Otherwise the leader's log adds them.
    pub is_initial_member: bool,
}

/// A member ready to run.
pub(crate) struct Booted {
    pub(crate) member_id: MemberId,
    pub(crate) cluster_id: ClusterId,
    pub(crate) start: Start,
    /// Whether `--force-new-cluster` was given, and not ignored.
    pub(crate) is_forced: bool,
    /// Whether the log still begins with the snapshot of a restore.
    pub(crate) is_restored: bool,
    /// Peers to connect to before the log names them.
    pub(crate) remotes: Vec<Member>,
    pub(crate) node: Node,
    pub(crate) wal: OpenedWal,
    pub(crate) machine: Machine,
    pub(crate) index_cache: IndexCache,
    /// The engine's kind and location, and its current directory.
    pub(crate) home: EngineDir,
    pub(crate) engine_dir: Option<PathBuf>,
    pub(crate) stop_export: StopExport,
    /// A compaction that was interrupted.
    pub(crate) compaction: Option<Compaction>,
    pub(crate) snapshots: OpenedSnapshots,
}

/// The write-ahead log, with the entries that were read from it.
pub(crate) struct OpenedWal {
    pub(crate) writer: Wal,
    pub(crate) entries: WalEntries,
    /// The term, the vote and the commit index when it was opened.
    pub(crate) hard_state: HardState,
    pub(crate) dir: PathBuf,
}

/// The files of raft's snapshots.
pub(crate) struct OpenedSnapshots {
    pub(crate) store: SnapStore,
    /// The index of the newest snapshot in the log.
    pub(crate) index: u64,
    /// Whether etcd could not start from that snapshot.
    pub(crate) is_outdated: bool,
}

/// A store up to this size is read in about a second even from a slow disk, so no check is put off or left
/// out for its cost.
const SMALL_STORE_BYTES: u64 = 128 << 20;

/// Whether a store is so small that reading all of it costs little.
pub(crate) fn is_small_store(size: Size) -> bool {
    size.in_use_bytes <= Limit::SmallStoreBytes.cap(SMALL_STORE_BYTES)
}

/// The newest storage version that this release reads.
const NEWEST_STORAGE_VERSION: (u64, u64) = (3, 7);

/// The disks for the WAL and for snapshot files, whose latencies are measured separately.
fn disks(metrics: &Metrics) -> (Arc<dyn Disk>, Arc<dyn Disk>) {
    let disk = &metrics.disk;
    let log = DiskTimes::Wal { write: disk.wal_write.clone(), sync: disk.wal_fsync.clone() };
    let snapshots = DiskTimes::Snapshots { sync: disk.snap_fsync.clone() };
    let metered = |times| Arc::new(MeteredDisk::new(Arc::new(OsDisk), times));
    (metered(log), metered(snapshots))
}

/// Opens or creates the data directory.
///
/// # Errors
/// When it is in use, damaged, incomplete or another member's.
pub(crate) fn boot(
    options: &BootOptions,
    cache_limit_bytes: usize,
    forcing: &Forcing<'_>,
) -> Result<Booted, FatalError> {
    let booted = open(options, cache_limit_bytes, Some(forcing))?;
    let snap_dir = DataDir::at(&options.data_dir).snap();
    if !Marker::BumpPending.exists(&snap_dir) {
        return Ok(booted);
    }
    let provisional = provisional_revision(&snap_dir, &booted);
    if provisional.is_some() {
        checksum_file::remove(&snap_dir)
            .map_err(|source| DataError::CleanUp { dir: snap_dir.clone(), source })?;
    }
    let Booted { is_forced, member_id, node, wal, machine, compaction, snapshots, .. } = booted;
    let data = ForcedData { member_id, committed: node.commit(), machine, compaction, provisional };
    data.bump(wal.writer, wal.entries, &snapshots.store, options.cluster.max_learners)?;
    Marker::BumpPending.clear(&snap_dir).map_err(|source| DataError::CleanUp { dir: snap_dir, source })?;
    Ok(Booted { is_forced, ..open(options, cache_limit_bytes, None)? })
}

/// Bumps the data of a restored member to the `revision` that the members have agreed on, and opens them again.
///
/// # Errors
/// When the data directory cannot be written.
pub(crate) fn bump_as_agreed(
    booted: Booted,
    restore: Restore,
    revision: i64,
    options: &BootOptions,
    cache_limit_bytes: usize,
) -> Result<Booted, FatalError> {
    agreed_bump::run(booted, restore, revision)?;
    open(options, cache_limit_bytes, None)
}

/// Without `forcing`, neither `--force-new-cluster` nor a stored refusal is looked at.
fn open(
    options: &BootOptions,
    cache_limit_bytes: usize,
    forcing: Option<&Forcing<'_>>,
) -> Result<Booted, FatalError> {
    let (snap_dir, wal_dir) = prepare_dirs(options)?;
    let (disk, snap_disk) = disks(&options.metrics);
    let wal_options =
        WalOptions { fsync: options.fsync, keeps_entries_on_disk: true, ..WalOptions::default() };
    let has_wal = exists(&*disk, &wal_dir, &options.data_dir)?;
    let mut index_cache = IndexCache::of(&options.data_dir);
    let home = engine_dir(options, &snap_dir, cache_limit_bytes)?.with_index_cache(&index_cache);
    // Variables are dropped in reverse order. After a failure the engine must close before the rollback runs,
    // and the WAL must stay locked until then. So `log` is declared here, ahead of its value.
    let reopened = if has_wal { Some(reopen(&disk, &wal_dir, wal_options, options)?) } else { None };
    let mut log;
    let mut rollback = Rollback::new(&home);
    // The generations are listed before the engine is opened, so that a rollback can tell which ones are new.
    let generations = home.generations()?;
    let path = generations.last().cloned().unwrap_or_else(|| install::etcd_db_path(&snap_dir));
    let is_import = generations.is_empty() && !home.is_in_place() && path.exists();
    let state = install::open(&home, reopened.as_ref().map(|log| &log.restored))
        .map_err(|error| if is_import { not_imported(error, &path) } else { with_advice(error, &path) })?;
    // The engine is locked now, so no other process can own a generation that the rollback removes.
    rollback.arm(generations);
    let unreadable = |error| with_advice(error, &path);
    // Temporary files of an interrupted transfer or defragmentation are removed early, because startup may
    // need their space. But if the engine is empty, such a file may be the only copy of a lost database. It
    // then stays until the checks below have shown that the WAL can rebuild the data.
    let has_data = state.applied().is_ok_and(|applied| applied.index > 0);
    if has_data {
        leftovers::remove(&snap_dir)?;
    }
    // These checks come before a WAL is created. A new WAL would hide the loss of the old one from the next
    // startup.
    check_wal_is_not_lost(&state.buffer, has_wal, &wal_dir).map_err(unreadable)?;
    check_storage_version(&state.buffer).map_err(unreadable)?;
    log = reopened.map_or_else(|| create(&disk, &wal_dir, wal_options, options), Ok)?;
    let snapshots = SnapStore::new(snap_disk, &snap_dir);
    // The process may have died between recording a leader's snapshot in the WAL and installing its database.
    let state = install::catch_up(&home, state, &log.restored, &path)?;
    let applied = state.applied()?.index;
    check_wal_reaches_applied(log.last_index(), applied, &wal_dir)?;
    if !has_data {
        leftovers::remove(&snap_dir)?;
    }
    // A volatile engine may be empty at this point, but its records still exist if the WAL does. This also
    // lifts the refusal of a wiped member: before the server boots without a WAL, it has checked with its
    // peers that it may bootstrap or join.
    forget_missing(&snap_dir, applied > 0 || has_wal && home.is_volatile(), has_wal)?;
    let (established, machine, compaction) =
        load(state.buffer, &mut index_cache, &mut log, options).map_err(unreadable)?;
    if !home.is_volatile() {
        keep_checksum(&machine, &snap_dir, log.member_id)?;
    }
    defragment_if_worth_it(machine.buffer(), options.defrag_threshold_mb)?;
    // This runs at every startup, because it also enforces the stored refusals. It may rewrite the end of the
    // WAL, so it comes before the raft node reads the log.
    let membership = has_wal.then_some(established.membership);
    let is_forced = forcing.map_or(Ok(false), |forcing| {
        force_new_cluster::run(options, &mut log, applied, membership, !home.is_volatile(), forcing)
    })?;
    let snapshot_index = log.restored.snapshot_index;
    // A running cluster takes its snapshots in later terms, because its first election begins term 2.
    let is_restored = snapshot_index > 0 && log.restored.snapshot_term == 1;
    let hard_state = log.restored.hard_state;
    let node =
        Node::on_wal(&node_config(options, log.member_id, applied), log.restored, log.entries.clone())?;
    // The data have passed every check, so the files that they replace are no longer needed. A new generation
    // was synced when it was built, so a power cut cannot leave the member without either.
    rollback.commit(state.dir.as_deref());
    release_databases(&snapshots, &home, snapshot_index, applied);
    // An engine that works on etcd's database in place has nothing to export.
    let timeout = if home.is_in_place() { Duration::ZERO } else { options.stop_export_timeout };
    let stop_export = StopExport {
        disk,
        snap_dir: HeldDir::open(&snap_dir)?,
        wal_dir: wal_dir.clone(),
        wal_options,
        timeout,
        is_engine_volatile: home.is_volatile(),
        access: None,
    };
    Ok(Booted {
        member_id: log.member_id,
        cluster_id: log.cluster_id,
        start: start_kind(options, has_wal),
        is_forced,
        is_restored,
        remotes: options.joining.as_ref().map(|joining| joining.members.clone()).unwrap_or_default(),
        node,
        wal: OpenedWal { writer: log.wal, entries: log.entries, hard_state, dir: wal_dir },
        machine,
        index_cache,
        home,
        engine_dir: state.dir,
        stop_export,
        compaction,
        snapshots: OpenedSnapshots {
            store: snapshots,
            index: snapshot_index,
            is_outdated: established.is_snapshot_outdated,
        },
    })
}

/// The directories of the snapshots and of the WAL. Creates the former.
fn prepare_dirs(options: &BootOptions) -> Result<(PathBuf, PathBuf), FatalError> {
    let member_dir = DataDir::at(&options.data_dir).member();
    let snap_dir = member_dir.join(DataDir::SNAP);
    let wal_dir = DataDir::at(&options.data_dir).wal(options.wal_dir.as_deref());
    [&options.data_dir, &member_dir, &snap_dir].into_iter().try_for_each(|dir| make_dir(dir))?;
    Ok((snap_dir, wal_dir))
}

/// Removes the received databases that are installed. An installation syncs the engine, so a database at or
/// below `applied` is not needed after a crash either. A failure costs only disk space.
fn release_databases(snapshots: &SnapStore, home: &EngineDir, snapshot_index: u64, applied: u64) {
    // A volatile engine needs the snapshot's database again at the next start.
    let oldest_needed = if home.is_volatile() { snapshot_index } else { applied + 1 };
    if let Err(error) = snapshots.release_databases(oldest_needed) {
        tracing::warn!(%error, "cannot remove an installed database");
    }
}

/// Only the first startup of an initial member bootstraps a cluster. Any other member may have lost entries
/// that it acknowledged, so it listens for a leader before it votes.
fn start_kind(options: &BootOptions, has_wal: bool) -> Start {
    let is_initial_member = options.joining.as_ref().is_none_or(|joining| joining.is_initial_member);
    if is_initial_member && !has_wal { Start::Bootstrap } else { Start::Joining }
}

fn node_config(options: &BootOptions, member_id: MemberId, applied: u64) -> NodeConfig {
    NodeConfig {
        election_ticks: options.election_ticks,
        pre_vote: options.pre_vote,
        applied,
        ..NodeConfig::new(member_id.get())
    }
}

/// Establishes the membership, and builds the state machine on the engine's data.
fn load(
    buffer: Arc<Buffer>,
    index_cache: &mut IndexCache,
    log: &mut Log,
    options: &BootOptions,
) -> Result<(Established, Machine, Option<Compaction>), FatalError> {
    let snap_dir = DataDir::at(&options.data_dir).snap();
    let established =
        MemberStart::of_boot(options).establish(&buffer, &log.restored, &log.entries, log.member_id)?;
    members::log_warnings(&established);
    // Raft delivers only the entries after the applied index, so it needs the configuration as of that index.
    // The WAL's snapshot has an older one if the members have changed since.
    log.restored.conf_state = established.membership.raft.to_conf_state();
    let (machine, compaction) =
        Machine::open(buffer, options.leases, |buffer, leased| index_cache.open_store(buffer, leased))
            .map_err(|failure| with_cache_advice(failure, &snap_dir, log.member_id))?;
    Ok((established, machine, compaction))
}

/// Starts keeping the checksum of the records. A small store is verified at once, and a large one while it
/// serves.
fn keep_checksum(machine: &Machine, snap_dir: &Path, id: MemberId) -> Result<(), FatalError> {
    let is_large = !is_small_store(machine.buffer().size()?);
    checksum_file::keep(machine.store(), snap_dir)
        .and_then(|()| if is_large { Ok(()) } else { checksum_file::verify_at_open(machine.buffer()) })
        .map_err(|error| match error {
            Error::Corrupt(_) => DataError::Damaged { id, message: error.to_string() }.into(),
            error => error.into(),
        })
}

/// Removes the stored refusals that concern a database or a WAL that no longer exists. A *refusal* is a
/// marker file that keeps a member with lost or wrong data from starting; it must not outlive those data.
fn forget_missing(snap_dir: &Path, has_records: bool, has_wal: bool) -> Result<(), FatalError> {
    if !has_records {
        let cannot_clear = |source| DataError::CleanUp { dir: snap_dir.to_owned(), source };
        Finding::CacheMismatch.clear(snap_dir).map_err(cannot_clear)?;
        Finding::ChecksumMismatch.clear(snap_dir).map_err(cannot_clear)?;
    }
    markers::update(snap_dir, |stored| oxetcd_gate::boot::forget_missing(stored, has_records, has_wal))
}

/// Adds recovery instructions to `failure`, if the store did not open because of a mismatch with the index
/// cache.
fn with_cache_advice(failure: Failure, snap_dir: &Path, id: MemberId) -> FatalError {
    match failure {
        Failure::Store(error @ oxetcd_mvcc::Error::Corrupt(_)) if Finding::CacheMismatch.exists(snap_dir) => {
            let message = format!("{error}. {}", overrule(Finding::CacheMismatch, snap_dir));
            DataError::Damaged { id, message }.into()
        }
        failure => failure.into(),
    }
}

/// Wraps a failure to import etcd's database at `path` in an error that tells the operator how to recover.
fn not_imported(error: FatalError, path: &Path) -> FatalError {
    DataError::NotImported { path: path.to_owned(), source: Box::new(error) }.into()
}

/// Adds recovery instructions to `error`, if it is a failure to read the database at `path`.
fn with_advice(error: FatalError, path: &Path) -> FatalError {
    if is_unreadable_data(&error) {
        DataError::Load { path: path.to_owned(), source: Box::new(error) }.into()
    } else {
        error
    }
}

/// Whether `error` comes from reading the engine's data, rather than from a lock or a setting, for example.
fn is_unreadable_data(error: &FatalError) -> bool {
    match error {
        FatalError::Data(DataError::Files(DatadirError::OpenEngine { source, .. })) => {
            matches!(source, Error::Corrupt(_))
        }
        error => matches!(error, FatalError::Engine(_) | FatalError::Store(_) | FatalError::Machine(_)),
    }
}

fn engine_dir(
    options: &BootOptions,
    snap_dir: &Path,
    cache_limit_bytes: usize,
) -> Result<EngineDir, FatalError> {
    let home = match &options.factory {
        Some(factory) => EngineDir::for_factory(factory.clone(), snap_dir),
        None => EngineDir::for_engine(&options.backend, snap_dir, options.engine),
    }?;
    // Two engines are open while a snapshot is installed.
    let extra_files = oxetcd_transport::server::extra_engine_files() / 2;
    Ok(home.with_cache_limit(cache_limit_bytes).with_extra_files(extra_files))
}

/// Defragments before any request is served, if that frees at least `threshold_mb`.
fn defragment_if_worth_it(buffer: &Buffer, threshold_mb: u64) -> Result<(), FatalError> {
    if threshold_mb == 0 {
        return Ok(());
    }
    let size = buffer.engine().size()?;
    let total = size.total_bytes;
    let in_use = size.in_use_bytes;
    let free = total.saturating_sub(in_use);
    let threshold = threshold_mb.saturating_mul(1 << 20);
    if free < threshold {
        tracing::info!(total, in_use, free, threshold, "Skipping defragmentation");
        return Ok(());
    }
    tracing::info!(total, in_use, free, threshold, "defragmenting before the start");
    buffer.defragment().map_err(FatalError::from)
}

/// Refuses an engine that has applied entries but has no WAL. A new WAL would forget the member's votes and
/// later entries.
pub(super) fn check_wal_is_not_lost(
    buffer: &Buffer,
    has_wal: bool,
    wal_dir: &Path,
) -> Result<(), FatalError> {
    let applied = meta::applied(buffer)?.index;
    if !has_wal && applied > 0 {
        return Err(DataError::WalMissing { dir: wal_dir.to_owned() }.into());
    }
    Ok(())
}

/// Refuses data of a newer or unknown storage version, which this release would misread.
pub(super) fn check_storage_version(buffer: &Buffer) -> Result<(), FatalError> {
    let Some(version) = meta::storage_version(buffer)? else { return Ok(()) };
    match meta::version_parts(&version) {
        Some(parts) if parts <= NEWEST_STORAGE_VERSION => Ok(()),
        _ => Err(DataError::StorageVersion { version }.into()),
    }
}

/// Refuses a WAL that ends before the applied index. It may be a stale copy or another member's, while the
/// right WAL holds later writes. Starting from it would lose those writes silently.
pub(super) fn check_wal_reaches_applied(last: u64, applied: u64, wal_dir: &Path) -> Result<(), FatalError> {
    if last < applied {
        return Err(DataError::WalBehindEngine { dir: wal_dir.to_owned(), applied, last }.into());
    }
    Ok(())
}

pub(super) fn make_dir(dir: &Path) -> Result<(), FatalError> {
    oxetcd_fs::make_dir(dir).map_err(|source| DataError::CreateDir { dir: dir.to_owned(), source }.into())
}

//! Bootstraps a member from an existing data dir, or creates a new one.
//!
//! A member's state is its WAL and its engine. A new member writes its identity and the initial members into a new WAL.
//! A restarting one loads its state from the engine and replays later entries from the WAL.

use super::{
    DiskTimes, HeldDir, MeteredDisk, StopExport, force_new_cluster, install,
    log::{Log, create, reopen},
    members::{self, MemberStart},
    rollback::Rollback,
};
use crate::{DataError, FatalError};
use oxetcd_config::ClusterConfig;
use oxetcd_consensus::{
    Disk, Node, NodeConfig, OsDisk, SnapStore, Wal, WalOptions, replica::Start, wal::WalEntries,
};
use oxetcd_datadir::{
    DatadirError, EngineHome, EngineOptions, index_cache::IndexCache, members::Established,
};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, Member, meta};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_storage::{Buffer, EngineFactory, Error};
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The settings for opening a data directory.
#[derive(Clone, Debug)]
pub struct BootOptions {
    /// The data directory.
    pub data_dir: PathBuf,
    /// The WAL directory, if it is not in the data directory.
    pub wal_dir: Option<PathBuf>,
    /// The member's name.
    pub name: String,
    /// The initial cluster; used only when there is no data yet.
    pub cluster: ClusterConfig,
    /// The existing cluster to join, when there is no data yet.
    pub joining: Option<Joining>,
    /// `--force-new-cluster`.
    pub force_new_cluster: bool,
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
    /// The id that it was given.
    pub(crate) member_id: u64,
    /// The cluster's id.
    pub(crate) cluster_id: u64,
    /// All members, this one among them.
    pub(crate) members: Vec<Member>,
    /// Whether autopilot founds the cluster with these members. Otherwise they arrive with the leader's log.
    pub(crate) is_founder: bool,
}

/// A member ready to run.
pub struct Booted {
    pub(crate) member_id: u64,
    pub(crate) cluster_id: u64,
    pub(crate) start: Start,
    /// Peers to connect to before the log names them.
    pub(crate) remotes: Vec<Member>,
    pub(crate) node: Node,
    pub(crate) wal: Wal,
    pub(crate) entries: WalEntries,
    pub(crate) wal_dir: PathBuf,
    pub(crate) machine: Machine,
    pub(crate) index_cache: IndexCache,
    /// The engine's kind and location, and its current directory.
    pub(crate) home: EngineHome,
    pub(crate) engine_dir: Option<PathBuf>,
    pub(crate) stop_export: StopExport,
    /// A compaction that was interrupted.
    pub(crate) compaction: Option<Compaction>,
    pub(crate) snapshots: SnapStore,
    /// Index of the newest snapshot in the log.
    pub(crate) snapshot_index: u64,
    /// Whether etcd could not start from that snapshot.
    pub(crate) is_snapshot_outdated: bool,
}

/// The newest storage version that this program reads.
const LAYOUT: (u64, u64) = (3, 7);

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
pub(crate) fn boot(options: &BootOptions, cache_limit_bytes: usize) -> Result<Booted, FatalError> {
    let member_dir = options.data_dir.join("member");
    let snap_dir = member_dir.join("snap");
    let wal_dir = options.wal_dir.clone().unwrap_or_else(|| member_dir.join("wal"));
    [&options.data_dir, &member_dir, &snap_dir].into_iter().try_for_each(|dir| make_dir(dir))?;
    let (disk, snap_disk) = disks(&options.metrics);
    let wal_options = WalOptions { fsync: options.fsync, ..WalOptions::default() };
    let known = Wal::exists(&*disk, &wal_dir);
    let is_founder = options.joining.as_ref().is_none_or(|joining| joining.is_founder);
    let mut index_cache = IndexCache::of(&options.data_dir);
    let home =
        engine_home(options, &snap_dir)?.with_cache_limit(cache_limit_bytes).with_index_cache(&index_cache);
    // Open the WAL first: the process that holds its lock owns the other files too. It is dropped last.
    let reopened = if known { Some(reopen(&disk, &wal_dir, wal_options, options)?) } else { None };
    let mut log;
    let mut rollback = Rollback::new(&home);
    let found = home.generations()?;
    let is_import = found.is_empty() && !home.is_in_place() && install::go_path(&snap_dir).exists();
    let path = found.last().cloned().unwrap_or_else(|| install::go_path(&snap_dir));
    let state = install::open(&home, reopened.as_ref().map(|log| &log.restored))
        .map_err(|error| explain(error, &path, is_import))?;
    rollback.keep(found);
    let unreadable = |error| explain(error, &path, false);
    remove_interrupted(&snap_dir)?;
    check_layout(&state.buffer, known, &wal_dir).map_err(unreadable)?;
    log = match reopened {
        Some(log) => log,
        None => create(&disk, &wal_dir, wal_options, options)?,
    };
    let snapshots = SnapStore::new(snap_disk, &snap_dir);
    let state = install::catch_up(&home, state, &log.restored, &path)?;
    let applied = state.applied()?.index;
    check_together(log.last_index(), applied, &wal_dir)?;
    let (established, machine, compaction) =
        load(state.buffer, &mut index_cache, &mut log, options).map_err(unreadable)?;
    defragment_if_worth_it(machine.buffer(), options.defrag_threshold_mb)?;
    if known && options.force_new_cluster {
        let (membership, max_learners) = (established.membership, options.cluster.max_learners);
        force_new_cluster::rewrite(&mut log, applied, membership, max_learners)?;
    }
    let snapshot_index = log.restored.snapshot_index;
    let node =
        Node::on_wal(&node_config(options, log.member_id, applied), log.restored, log.entries.clone())?;
    rollback.commit(state.dir.as_deref());
    // A volatile engine needs the snapshot's database again at the next start.
    let needed = if home.is_volatile() { snapshot_index } else { applied + 1 };
    snapshots.release_databases(needed)?;
    let timeout = if home.is_in_place() { Duration::ZERO } else { options.stop_export_timeout };
    let (snap_dir, is_engine_volatile) = (HeldDir::open(&snap_dir)?, home.is_volatile());
    Ok(Booted {
        member_id: log.member_id,
        cluster_id: log.cluster_id,
        start: if known || !is_founder { Start::Joining } else { Start::Founding },
        remotes: options.joining.as_ref().map(|joining| joining.members.clone()).unwrap_or_default(),
        node,
        wal: log.wal,
        entries: log.entries,
        wal_dir: wal_dir.clone(),
        machine,
        index_cache,
        home,
        engine_dir: state.dir,
        stop_export: StopExport { disk, snap_dir, wal_dir, wal_options, timeout, is_engine_volatile },
        compaction,
        snapshots,
        snapshot_index,
        is_snapshot_outdated: established.is_snapshot_outdated,
    })
}

fn node_config(options: &BootOptions, member_id: u64, applied: u64) -> NodeConfig {
    NodeConfig {
        election_ticks: options.election_ticks,
        pre_vote: options.pre_vote,
        applied,
        ..NodeConfig::new(member_id)
    }
}

/// Establishes the membership, and builds the state machine on the engine's data.
fn load(
    buffer: Arc<Buffer>,
    index_cache: &mut IndexCache,
    log: &mut Log,
    options: &BootOptions,
) -> Result<(Established, Machine, Option<Compaction>), FatalError> {
    let established =
        MemberStart::of_boot(options).establish(&buffer, &log.restored, &log.entries, log.member_id)?;
    members::log_warnings(&established);
    log.restored.conf_state = established.membership.raft.to_conf_state();
    let (machine, compaction) =
        Machine::open_with(buffer, options.leases, |buffer, leased| index_cache.open_store(buffer, leased))?;
    Ok((established, machine, compaction))
}

/// Adds the way out to a failed import of the database at `path`, or to a failed read of it.
fn explain(error: FatalError, path: &Path, is_import: bool) -> FatalError {
    let is_read = match &error {
        FatalError::Data(DataError::Files(DatadirError::OpenEngine { source, .. })) => {
            matches!(source, Error::Corrupt(_))
        }
        error => matches!(error, FatalError::Engine(_) | FatalError::Store(_) | FatalError::Machine(_)),
    };
    match path.to_owned() {
        path if is_import => DataError::NotImported { path, source: Box::new(error) }.into(),
        path if is_read => DataError::Load { path, source: Box::new(error) }.into(),
        _ => error,
    }
}

fn engine_home(options: &BootOptions, snap_dir: &Path) -> Result<EngineHome, FatalError> {
    match &options.factory {
        Some(factory) => EngineHome::for_factory(factory.clone(), snap_dir),
        None => EngineHome::for_engine(&options.backend, snap_dir, options.engine),
    }
    .map_err(FatalError::from)
}

/// Removes temporary files of an interrupted snapshot transfer or defragmentation. Call it only once the engine is open:
/// until it is locked, etcdutl may be writing there.
fn remove_interrupted(snap_dir: &Path) -> Result<(), FatalError> {
    let failed = |source| DataError::CleanUp { dir: snap_dir.to_owned(), source };
    for entry in fs::read_dir(snap_dir).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let (name, path) = (entry.file_name().to_string_lossy().into_owned(), entry.path());
        if !entry.file_type().map_err(failed)?.is_file() {
            continue;
        }
        let has_numbers = |prefix, count| {
            let numbers = name
                .strip_prefix(prefix)
                .map(|rest| rest.split('-').map(str::parse::<u64>).collect::<Result<Vec<_>, _>>());
            matches!(numbers, Some(Ok(numbers)) if numbers.len() == count)
        };
        let is_ours = name == "tmp-db" || name.starts_with("db.tmp.received-");
        // The names of etcd's defragmentations, and of the snapshots that earlier releases received.
        let is_shared = has_numbers("db.tmp.", 1) || has_numbers("tmp", 2);
        if is_ours || (is_shared && !oxetcd_datadir::is_foreign(&path)) {
            fs::remove_file(path).map_err(failed)?;
        } else if has_numbers("tmp", 1) || has_numbers("tmp-db.", 1) {
            let bytes = entry.metadata().map_or(0, |file| file.len());
            tracing::warn!(path = %path.display(), bytes, "kept a file that may be left over from an interrupted transfer; delete it unless it is yours");
        }
    }
    Ok(())
}

/// Defragments before any request is served, if that frees at least `threshold_mb`.
fn defragment_if_worth_it(buffer: &Buffer, threshold_mb: u64) -> Result<(), FatalError> {
    if threshold_mb == 0 {
        return Ok(());
    }
    let size = buffer.engine().size()?;
    let (total, in_use) = (size.total_bytes, size.in_use_bytes);
    let free = total.saturating_sub(in_use);
    let threshold = threshold_mb.saturating_mul(1 << 20);
    if free < threshold {
        tracing::info!(total, in_use, free, threshold, "Skipping defragmentation");
        return Ok(());
    }
    tracing::info!(total, in_use, free, threshold, "defragmenting before the start");
    buffer.defragment().map_err(FatalError::from)
}

/// Refuses data that this program would misread.
fn check_layout(buffer: &Buffer, known: bool, wal_dir: &Path) -> Result<(), FatalError> {
    let applied = meta::applied(buffer)?.index;
    if !known && applied > 0 {
        return Err(DataError::WalMissing { dir: wal_dir.to_owned() }.into());
    }
    let Some(version) = meta::storage_version(buffer)? else { return Ok(()) };
    match meta::version_parts(&version) {
        Some(parts) if parts <= LAYOUT => Ok(()),
        _ => Err(DataError::StorageVersion { version }.into()),
    }
}

/// An engine and a log that were put together from different members would lose writes silently.
/// A log that has lost its end cannot be told from a stale copy, whose original holds later writes.
fn check_together(last: u64, applied: u64, wal_dir: &Path) -> Result<(), FatalError> {
    if last < applied {
        return Err(DataError::WalBehindEngine { dir: wal_dir.to_owned(), applied, last }.into());
    }
    Ok(())
}

pub(super) fn make_dir(dir: &Path) -> Result<(), FatalError> {
    oxetcd_datadir::make_dir(dir)
        .map_err(|source| DataError::CreateDir { dir: dir.to_owned(), source }.into())
}

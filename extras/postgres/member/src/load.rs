//! Loads a member's state from an external database.
//!
//! Such a member has no files of its own. The database holds a shared log, and shared records that the leader
//! updates from the log in *flushes*. If the database loses commits, as in a failover to a lagging replica,
//! the member that notices *halts* the cluster: it stores a mark that keeps all members from serving until an
//! operator accepts the loss with `--force-new-cluster`.
//!
//! Startup refuses a halted cluster, opens the records as of their last flush, and scans the log after that
//! flush for membership changes, to find this member's id. The replica applies those entries later. See
//! `docs/design/datastore-log.md` and `docs/design/datastore-records.md`.

use crate::{
    DatastoreConfig, DatastoreError, bump,
    log::{Inbox, Mailbox, Membership, RecordingFlag, reader_id},
    retry::{RETRY_DELAY, retry},
};
use oxetcd_config::{ClusterState, Config};
use oxetcd_datadir::Marker;
use oxetcd_datastore::{Batch, Entry, Evidence, LogStore, Severity, Stop, StoreError};
use oxetcd_fs::make_dir;
use oxetcd_machine::{ClusterId, Machine, MemberId, meta::Applied};
use oxetcd_mvcc::Compaction;
use oxetcd_node::{
    FatalError, MembershipError, MemoryBudget,
    joining::{earlier_data, has_log, lease_config},
};
use oxetcd_postgres::{Contents, Database, Settings};
use oxetcd_storage::Buffer;
use oxetcd_storage_cached::{CachedEngine, Error as EngineError, Options, RecordStore};
use std::{mem::DropGuard, panic::resume_unwind, path::Path, sync::Arc, thread};

/// How many empty reads of the log are blamed on a stale server, before the rows count as trimmed.
const MAX_EMPTY_READS: u32 = 40;
/// What a member says of a database that k3s has used.
const KINE_KEYS: &str = "the database holds keys in kine's table, which the cluster would not see. Migrate them as \
                         described under \"From kine\" in docs/postgres.md";

/// A member whose state is loaded as of the last flush.
pub(crate) struct Loaded {
    pub(crate) member_id: MemberId,
    pub(crate) cluster_id: ClusterId,
    pub(crate) machine: Machine,
    pub(crate) compaction: Option<Compaction>,
    pub(crate) engine: Arc<CachedEngine>,
    pub(crate) store: Arc<dyn LogStore>,
    pub(crate) mailbox: Mailbox,
    pub(crate) inbox: Inbox,
}

struct Connected {
    cluster_id: ClusterId,
    /// Two sets of connections to the log, because each belongs to the runtime that first uses it.
    logs: [Arc<dyn LogStore>; 2],
    records: Arc<dyn RecordStore>,
}

/// Connects, and loads the state. Waits while the database is unreachable.
pub(crate) async fn load(datastore: &DatastoreConfig, config: &Config) -> Result<Loaded, FatalError> {
    let leases = lease_config(config);
    let Connected { cluster_id, logs: [log, store], records } = connect(datastore, config).await?;
    // This call only reads the halt, because empty evidence halts nothing. Unlike a plain read, it reports a
    // halt only after committing it again, so a halt that exists only on a replaced primary does not count.
    let halted = retry(|| log.halt_if_behind(Evidence::default(), String::new())).await?;
    bump::force(config, &*log, halt_to_lift(config, halted)?).await?;
    let (mailbox, inbox) = Mailbox::new();
    let urls = config.cluster.sorted_peer_urls();
    let engine = open_engine(datastore, config, &records, &mailbox).await?;
    // Ends the engine's waits if the start fails or is cancelled.
    let guard = DropGuard::new(&engine, |engine| engine.close());
    let [log, store] =
        [log, store].map(|log| Arc::new(RecordingFlag { log, engine: engine.clone() }) as Arc<dyn LogStore>);
    let buffer = Arc::new(Buffer::new(engine.clone()));
    let (machine, compaction) =
        tokio::task::spawn_blocking(move || Machine::open(buffer, leases, oxetcd_mvcc::Store::open))
            .await??;
    let membership = newest_members(&*log, &machine).await?;
    DropGuard::dismiss(guard);
    let member_id = membership.id_for(&urls, cluster_id);
    tracing::info!(
        "local-member-id" = format!("{member_id:x}"),
        "cluster-id" = format!("{cluster_id:x}"),
        revision = machine.store().revision(),
        "loaded the state from the database"
    );
    Ok(Loaded { member_id, cluster_id, machine, compaction, engine, store, mailbox, inbox })
}

/// Returns the reason of a halt that `--force-new-cluster` lifts. Any other halt is an error.
fn halt_to_lift(config: &Config, halted: Option<String>) -> Result<Option<String>, DatastoreError> {
    match halted {
        Some(reason) if !(config.member.force_new_cluster && DatastoreError::is_lifted_by_flag(&reason)) => {
            Err(DatastoreError::Halted(reason))
        }
        halted => Ok(halted),
    }
}

/// Opens the engine on the records. Waits while a shard is unreachable, or a commit in doubt holds its locks.
async fn open_engine(
    datastore: &DatastoreConfig,
    config: &Config,
    records: &Arc<dyn RecordStore>,
    mailbox: &Mailbox,
) -> Result<Arc<CachedEngine>, FatalError> {
    loop {
        let mut options = Options::new(reader_id(&config.cluster.sorted_peer_urls()));
        options.cache_bytes = datastore.cache_capacity(config).try_into().unwrap_or(usize::MAX);
        options.backlog_bytes = options.backlog_bytes.min(MemoryBudget::of(config).write_buffer_bytes());
        options.reader_timeout = datastore.member_timeout;
        options.is_forced = config.member.force_new_cluster;
        let failures = mailbox.clone();
        let records = records.clone();
        options.on_fatal = Box::new(move |error| failures.fail(DatastoreError::from(error).into()));
        // Each attempt retries for some seconds.
        match tokio::task::spawn_blocking(move || CachedEngine::open(records, options)).await? {
            Err(EngineError::Store(error)) if error.severity == Severity::Transient => {
                tracing::warn!(%error, "waiting for the database");
            }
            opened => return Ok(opened.map_err(DatastoreError::from)?),
        }
    }
}

/// The members at the end of the log. This member may have been added or removed since the last flush.
async fn newest_members(log: &dyn LogStore, machine: &Machine) -> Result<Membership, FatalError> {
    let mut membership = Membership::of(machine.members());
    let applied = machine.applied()?;
    let mut index = applied.index;
    let mut end = retry(|| log.head()).await?.last.index;
    let mut empty_reads = 0;
    // A log that ends before `index` enters the loop too, and is checked for a rollback.
    while index != end {
        let batches = retry(|| log.read(index, end)).await?;
        if batches.is_empty() && empty_reads < MAX_EMPTY_READS {
            // The records, the head and the rows may have come from different servers, one of which is stale.
            halt_if_rolled_back(log, applied).await?;
            log.reconnect();
            tokio::time::sleep(RETRY_DELAY).await;
            end = retry(|| log.head()).await?.last.index;
            empty_reads += 1;
            continue;
        }
        // A gap means that the entries after the last flush were deleted, so the records cannot be brought up
        // to date.
        let has_next_entry = batches.first().is_some_and(|first| first.previous.index <= index);
        if !has_next_entry {
            return Err(DatastoreError::from(Stop::Trimmed(index)).into());
        }
        for batch in batches {
            apply_changes_after(index, &batch, &mut membership)?;
            index = batch.last.index;
        }
    }
    Ok(membership)
}

/// Halts the cluster if the log ends before the entry that the records have `applied`. Fails if the cluster
/// is halted.
async fn halt_if_rolled_back(log: &dyn LogStore, applied: Applied) -> Result<(), FatalError> {
    let mut evidence = Evidence::default();
    evidence.index = applied.index;
    let reason = Stop::RolledBack { index: applied.index, term: applied.term }.to_string();
    match retry(|| log.halt_if_behind(evidence, reason.clone())).await? {
        Some(reason) => Err(DatastoreError::Halted(reason).into()),
        None => Ok(()),
    }
}

/// Applies the membership changes of `batch` that follow the index `after`. A flush may have ended within the
/// batch.
fn apply_changes_after(after: u64, batch: &Batch, membership: &mut Membership) -> Result<(), FatalError> {
    let entries = batch.entries().map_err(|_| DatastoreError::from(Stop::Damaged(batch.last.index)))?;
    for (index, entry) in (batch.previous.index + 1..).zip(entries) {
        if index > after
            && let Entry::Change(data) = entry
        {
            membership.decide(index, data)?;
        }
    }
    Ok(())
}

fn settings(datastore: &DatastoreConfig) -> Result<Settings, DatastoreError> {
    let url = datastore.endpoint.as_ref().map_or("", |endpoint| endpoint.expose());
    let settings = Settings::parse(url, datastore.password_file.as_deref());
    Ok(settings.map_err(|error| StoreError::new(Severity::Refused, error))?)
}

/// Checks the URL and, if `is_online`, the connection, the privileges and the schema, without writing. Returns
/// warnings about the database's settings.
///
/// # Errors
/// When the URL is invalid, or the database is unreachable or would refuse a member.
pub fn check(
    datastore: &DatastoreConfig,
    config: &Config,
    is_online: bool,
) -> Result<Vec<&'static str>, FatalError> {
    let settings = settings(datastore)?;
    if !is_online {
        return Ok(Vec::new());
    }
    let inspect = || {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?
            .block_on(inspect(config, settings))
    };
    // On a thread of its own, because the caller may be inside a runtime.
    thread::scope(|scope| {
        thread::Builder::new()
            .spawn_scoped(scope, inspect)?
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
    })
}

async fn inspect(config: &Config, settings: Settings) -> Result<Vec<&'static str>, FatalError> {
    let must_exist = config.cluster.state == ClusterState::Existing;
    let mut found = Database::inspect(&settings, must_exist).await.map_err(DatastoreError::from)?;
    refuse_empty_beside_data(config, &settings).await?;
    if halt_to_lift(config, found.halted)?.is_some() {
        found.warnings.push("the cluster is halted, and --force-new-cluster accepts the loss of data");
    }
    match found.missing_bytes {
        0 => Ok(found.warnings),
        bytes => Err(DatastoreError::from(EngineError::MissingRecords { bytes }).into()),
    }
}

/// Fails if this start would create a cluster although there were [earlier data](earlier_data).
async fn refuse_empty_beside_data(config: &Config, settings: &Settings) -> Result<(), FatalError> {
    let contents = || retry(|| Database::contents(settings));
    let evidence = match contents().await? {
        Contents::Cluster => None,
        Contents::KineKeys => (!config.member.force_new_cluster).then(|| KINE_KEYS.to_owned()),
        Contents::Nothing => earlier_data::find(config).await,
    };
    match evidence {
        // Another member may have created the cluster meanwhile, and archived its first writes.
        Some(evidence) if contents().await? != Contents::Cluster => {
            Err(MembershipError::EmptyBesideData(evidence).into())
        }
        _ => Ok(()),
    }
}

async fn connect(datastore: &DatastoreConfig, config: &Config) -> Result<Connected, FatalError> {
    let settings = settings(datastore)?;
    let database = match config.cluster.state {
        ClusterState::New => {
            refuse_empty_beside_data(config, &settings).await?;
            retry(|| Database::open(&settings)).await?
        }
        ClusterState::Existing => retry(|| Database::open_existing(&settings)).await?,
    };
    note_datastore(config, &settings.to_string());
    Ok(Connected {
        cluster_id: ClusterId::new(database.cluster_id()),
        logs: [database.log(), database.log()],
        records: database.records(),
    })
}

/// Notes in the data directory that this member serves from `datastore`. Such a member needs no directory, so
/// the default one is not created, and a failure is no error.
fn note_datastore(config: &Config, datastore: &str) {
    let dir = &config.member.data_dir;
    if dir.exists() || dir != Path::new(&format!("{}.etcd", config.member.name)) {
        let made = make_dir(dir).and_then(|()| make_dir(&config.member.dir().member()));
        let _ = made.and_then(|()| Marker::OnDatastore.store(&config.member.dir().snap(), datastore));
    }
}

/// Refuses a data directory whose raft data would be ignored on an external database.
///
/// # Errors
/// If it has such data.
pub fn check_no_raft_data(config: &Config) -> Result<(), FatalError> {
    let dir = config.member.dir();
    let has_files = dir.snap().read_dir().is_ok_and(|mut files| files.next().is_some());
    if has_files || has_log(config) { Err(DatastoreError::RaftData(dir.member()).into()) } else { Ok(()) }
}

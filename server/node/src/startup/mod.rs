//! Assembles a member: its shared state, its log and its workers.

#[cfg(test)]
pub(crate) mod tests;
mod with_datastore;
mod with_raft;

pub(crate) use with_datastore::run_on_datastore;
pub(crate) use with_raft::run;

use crate::{
    FatalError,
    authn::Logins,
    bootstrap::{BootOptions, HeldDir, StopExport},
    coordination::corruption::CorruptionCheck,
    leader::Leadership,
    log::{
        Committed, Log, Sink,
        raft::{Inbox, MemberHost},
    },
    overload::{Admission, MemoryBudget},
    peer::{Dialer, PeerClient},
    shared::{Candidacy, Clock, Hashing, Pilot, Redirection, RequestIds, RequestLimits, Shared, Shutdown},
    tasks::{self, Tasks},
    workers::{
        ApplyLoop, AutoCompact, AutoDisarm, CommitLimits, CommitLoop, CompactLoop, Install, LeaseLoop,
        StoreHistory, Watching, check_self, sample, watch_database, watch_disk, watch_leader,
    },
};
use arc_swap::ArcSwap;
use crossbeam_channel::Sender;
use oxetcd_config::Config;
use oxetcd_datadir::{EngineOptions, index_cache::IndexCache};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_peer::PeerHost;
use oxetcd_storage::Size;
use parking_lot::Mutex;
use std::{
    sync::{Arc, atomic::Ordering},
    thread::JoinHandle,
    time::Duration,
};

/// A member whose loops run, and which serves no clients yet.
pub struct Running {
    /// The shared state.
    pub shared: Arc<Shared>,
    /// The loops, which end after [`Shared::stop_loops`].
    pub threads: Vec<JoinHandle<()>>,
    /// The watch hub.
    pub watching: Watching,
    /// Writes etcd's database at a clean stop.
    pub stop_export: StopExport,
}

/// The boot options that follow from the configuration.
pub fn boot_options(config: &Config, metrics: &Arc<Metrics>) -> BootOptions {
    BootOptions {
        data_dir: config.member.data_dir.clone(),
        wal_dir: config.member.wal_dir.clone(),
        name: config.member.name.clone(),
        cluster: config.cluster.clone(),
        joining: None,
        force_new_cluster: config.member.force_new_cluster,
        backend: config.member.backend.clone(),
        factory: None,
        engine: EngineOptions { max_bytes: None },
        leases: lease_config(config),
        election_ticks: config.raft.election_ticks(),
        pre_vote: config.raft.pre_vote,
        fsync: !config.storage.unsafe_no_fsync,
        defrag_threshold_mb: config.storage.bootstrap_defrag_threshold_mb,
        stop_export_timeout: config.extensions().stop_export_timeout(),
        metrics: metrics.clone(),
    }
}

pub(crate) fn lease_config(config: &Config) -> LeaseConfig {
    let min_ttl_s = (config.raft.election_ms * 3 / 2).div_ceil(1000) as i64;
    LeaseConfig { min_ttl_s, ..LeaseConfig::default() }
}

/// Wraps the transport's host, so that a log other than raft can receive the peers' messages.
type WrapHost = Box<dyn FnOnce(MemberHost) -> Arc<dyn PeerHost>>;

/// The components of a member.
struct Parts {
    member_id: u64,
    cluster_id: u64,
    machine: Machine,
    /// A compaction that was interrupted.
    compaction: Option<Compaction>,
    index_cache: Option<IndexCache>,
    log: Arc<dyn Log>,
    /// Receives the raft messages of peers. With another log it is closed.
    peer_inbox: Inbox,
    peer_host: WrapHost,
    install: Install,
    snap_dir: Option<HeldDir>,
    gate: Option<Arc<crate::log::raft::PeerGate>>,
    /// See [`Shared::alone_at`].
    alone_at: Option<u64>,
    metrics: Arc<Metrics>,
    dialer: Dialer,
}

/// Builds the shared state, and returns it with the installer, which belongs to the apply loop.
fn share(
    config: &Config,
    parts: Parts,
    apply_queue: Sender<Option<Committed>>,
) -> Result<(Arc<Shared>, Install), FatalError> {
    let Parts { member_id, cluster_id, machine, log, install, snap_dir, metrics, dialer, .. } = parts;
    let applied = machine.applied()?.index;
    let compacted = machine.store().compacted();
    let logins = Logins::from_config(config)?;
    logins.replaced(machine.auth().revision());
    let archiver = crate::workers::archiving::open(config, &metrics, &machine)?;
    let memory = MemoryBudget::of(config);
    machine.store().set_part_bytes(memory.part_bytes());
    let shutdown = Shutdown::default();
    let shared = Arc::new_cyclic(|weak| Shared {
        peers: with_raft::transport(
            config,
            (member_id, cluster_id),
            weak,
            (parts.peer_inbox, parts.peer_host),
            memory,
            &metrics,
            &dialer,
        ),
        gate: parts.gate,
        alone_at: parts.alone_at,
        member_id,
        cluster_id,
        clock: Clock::start(),
        ids: RequestIds::new(member_id),
        limits: limits(config, &*log),
        log,
        apply_queue,
        waiters: Default::default(),
        applied_waits: Default::default(),
        position: Default::default(),
        leadership: Leadership::new(config.raft.election_timeout()),
        candidacy: Candidacy::new(config),
        redirection: Redirection::new(config.raft.election_timeout()),
        term_poll: Default::default(),
        peer_client: PeerClient::on_this_runtime(dialer.clone()),
        tasks: Tasks::new(shutdown.clone(), metrics.server.monitor_panics.clone()),
        shutdown,
        logins,
        archiver,
        autopilot: Pilot::new(config),
        hashing: Hashing::new(config),
        hub: Default::default(),
        lessor: Default::default(),
        checkpoints_leases: config.features.lease_checkpoints(),
        admission: Arc::new(Admission::new(memory, &metrics)),
        downgrade_saved: Default::default(),
        metrics,
        size: Mutex::new(Size::default()),
        is_size_stale: Default::default(),
        committing: Default::default(),
        held_back: Default::default(),
        has_defragmented: Default::default(),
        snapshot_readers: Default::default(),
        defragmenting: Mutex::default(),
        snap_dir,
        compacted: tokio::sync::watch::Sender::new(compacted),
        machine: ArcSwap::from_pointee(machine),
    });
    set_initial_metrics(&shared, config);
    shared.position.applied.store(applied, Ordering::Release);
    shared.applied_waits.reached(applied);
    shared.sync_peers();
    Ok((shared, install))
}

/// A member whose loops run.
pub(crate) struct Started {
    pub(crate) shared: Arc<Shared>,
    pub(crate) threads: Vec<JoinHandle<()>>,
    pub(crate) watching: Watching,
}

/// Starts the workers. `prepare_log` returns the name and the loop of the log's thread; the other threads end after that one.
fn start<L: FnOnce() + Send + 'static>(
    config: &Config,
    mut parts: Parts,
    prepare_log: impl FnOnce(&Arc<Shared>) -> (&'static str, L),
) -> Result<Started, FatalError> {
    let (apply_queue, committed) = crossbeam_channel::unbounded();
    let compaction = parts.compaction.take();
    let index_cache = parts.index_cache.take();
    let (shared, install) = share(config, parts, apply_queue)?;
    let watching = Watching::start(&shared.tasks, Arc::new(history(&shared)))?;
    let limits = CommitLimits { interval: config.storage.batch_interval, ops: config.storage.batch_limit };
    let (commits, commit) = CommitLoop::start(shared.clone(), limits)?;
    let (compactions, compact) = CompactLoop::start(&shared, config, index_cache)?;
    if let Some(compaction) = compaction {
        compactions.run(&shared.machine.load(), compaction);
    }
    let hub = watching.hub().clone();
    hub.set_memory_limit(shared.admission.memory.events_bytes());
    shared.hub.get_or_init(|| Arc::downgrade(&hub));
    sample(&shared, &hub);
    let notified = shared.progress().applied;
    let apply = ApplyLoop { shared: shared.clone(), committed, commits, compactions, install, hub, notified };
    let apply = apply.start()?;
    let (name, run_log) = prepare_log(&shared);
    // Also after a panic, or without a thread: the member could not stop otherwise.
    let closing = scopeguard::guard(shared.clone(), |shared| shared.close());
    let log = shared.tasks.essential_thread(name, move || {
        let _closing = closing;
        run_log();
    })?;
    spawn_tasks(config, &shared);
    Ok(Started { shared, threads: vec![log, apply, commit, compact], watching })
}

fn history(shared: &Arc<Shared>) -> StoreHistory {
    let (reader, stopper) = (shared.clone(), shared.clone());
    StoreHistory {
        machine: Box::new(move || reader.machine.load_full()),
        fail: Box::new(move |error| stopper.check_read(&error)),
    }
}

/// Spawns the background tasks.
fn spawn_tasks(config: &Config, shared: &Arc<Shared>) {
    let tasks = &shared.tasks;
    tasks.essential("lease-expiry", LeaseLoop { shared: shared.clone() }.run());
    tasks.essential("timeouts", watch_leader(shared.clone()));
    tasks.essential("logins", maintain_logins(shared.clone()));
    let (admission, hub) = (shared.admission.clone(), shared.hub.get().cloned().unwrap_or_default());
    tasks.essential("memory-admission", async move { admission.close_stalled(hub).await });
    if let Some(compact) = AutoCompact::new(shared.clone(), config.storage.auto_compaction) {
        tasks.essential("auto-compaction", compact.run());
    }
    spawn_monitors(config, shared);
}

fn spawn_monitors(config: &Config, shared: &Arc<Shared>) {
    // Where members share their records, the log makes a leader that cannot store them step down.
    let may_hand_over = config.features.enabled("SlowDiskHandover") && shared.has_own_records();
    shared.monitor("hung-database", move |shared| watch_database(shared, may_hand_over));
    if shared.log.has_own_disk() {
        let own = config.clone();
        shared.monitor("slow-disk", move |shared| watch_disk(shared, own.clone()));
        let may_redirect = config.features.enabled("RedirectClients");
        shared.monitor("redirection", move |shared| check_self(shared, may_redirect));
    }
    shared.monitor("autopilot", crate::autopilot::run);
    let interval = config.storage.corrupt_check_time;
    let compacted_interval =
        config.features.enabled("CompactHashCheck").then_some(config.storage.compact_hash_check_time);
    shared.monitor("corruption-check", move |member| {
        CorruptionCheck { member, interval, compacted_interval }.run()
    });
    if let Some(thresholds) = config.extensions().auto_defrag().filter(|_| shared.has_own_records()) {
        shared.monitor("auto-defrag", move |shared| crate::space::auto_defrag::monitor(shared, thresholds));
    }
    if let Some(quota_bytes) = config.storage.quota_bytes {
        crate::space::quota::warn_if_beyond_disk(shared, quota_bytes);
        shared.monitor("quota", move |shared| crate::space::quota::monitor(shared, quota_bytes));
        if config.storage.auto_disarm_nospace {
            shared.monitor("auto-disarm", move |member| AutoDisarm { member, quota_bytes }.run());
        }
    }
}

/// Expires tokens and reloads JWT keys. Never returns.
async fn maintain_logins(shared: Arc<Shared>) {
    let mut timer = tokio::time::interval(Duration::from_secs(1));
    timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    loop {
        timer.tick().await;
        let member = shared.clone();
        tasks::blocking(move || member.logins.tidy(member.clock.now_ms(), &member.metrics.queues)).await;
    }
}

fn limits(config: &Config, log: &dyn Log) -> RequestLimits {
    RequestLimits {
        max_request_bytes: config.limits.max_request_bytes,
        max_txn_ops: config.limits.max_txn_ops,
        request_timeout: config.raft.request_timeout(),
        strict_reconfig_check: config.cluster.strict_reconfig_check && log.has_quorum_rule(),
        quota_bytes: config.storage.quota_bytes,
        watch_progress_interval_ms: config.limits.watch_progress_interval.as_millis() as u64,
        warn_apply: config.limits.warning_apply,
        warn_request: config.limits.warning_unary_request,
    }
}

/// Takes the first measurements, and sets the metrics that never change.
fn set_initial_metrics(shared: &Shared, config: &Config) {
    shared.meter(&shared.machine.load());
    shared.measure();
    shared.update_role();
    shared.check_membership();
    let server = &shared.metrics.server;
    server.identify(shared.member_id, oxetcd_config::VERSION);
    shared.metrics.queues.identify_engine(shared.machine.load().buffer().engine().name());
    server.quota_bytes.set(config.storage.quota_bytes.map_or(-1, |bytes| bytes as i64));
    for (gate, on) in config.features.list() {
        server.set_feature(gate.name, gate.stage.name(), on);
    }
}

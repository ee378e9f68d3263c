//! Assembles a member: its components, its log and its workers.

mod components;
#[cfg(test)]
pub(crate) mod tests;
mod with_raft;

pub(crate) use components::Components;
pub(crate) use with_raft::run;

use crate::{
    FatalError, LogLink, OpenedLog, PeerLink,
    authn::Logins,
    bootstrap::{BootOptions, HeldDir},
    clock::Clock,
    database::Database,
    extra::Extra,
    integrity::check_periodically,
    log::{ClusterRules, Log, Sink},
    peer::Dialer,
    raft_log::PeerGate,
    space::{auto_defrag, quota},
    tasks::{self, monitor},
    workers::{
        ApplyLoop, AutoCompact, AutoDisarm, CommitLoop, CompactLoop, Install, LeadershipTransfer, LeaseLoop,
        StoreHistory, Watching, check_self, sample, watch_database, watch_leader,
    },
};
use oxetcd_config::{ClusterState, Config};
use oxetcd_datadir::{EngineOptions, index_cache::IndexCache};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{ClusterId, Machine, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_peer::PeerHost;
use std::{mem::DropGuard, sync::Arc, thread::JoinHandle, time::Duration};

/// The boot options that follow from the configuration.
pub(crate) fn boot_options(config: &Config, metrics: &Arc<Metrics>) -> BootOptions {
    let mut cluster = config.cluster.clone();
    if config.delegated.membership {
        // Only the extra bootstraps the cluster, never `--initial-cluster`.
        cluster.state = ClusterState::Existing;
    }
    BootOptions {
        bootstraps_alone: config.delegated.bootstraps_alone,
        data_dir: config.member.data_dir.clone(),
        wal_dir: config.member.wal_dir.clone(),
        name: config.member.name.clone(),
        cluster,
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
        stop_export_timeout: config.storage.stop_export_timeout,
        metrics: metrics.clone(),
    }
}

/// The settings of leases that follow from the configuration.
pub fn lease_config(config: &Config) -> LeaseConfig {
    let min_ttl_s = (config.raft.election_ms * 3 / 2).div_ceil(1000) as i64;
    LeaseConfig { min_ttl_s, ..LeaseConfig::default() }
}

/// Creates the receiver of the peers' messages.
type MakePeerHost = Box<dyn FnOnce(PeerLink) -> Arc<dyn PeerHost> + Send>;

/// Creates the extras of a member.
pub(crate) type PlugIn<'a> =
    Box<dyn FnOnce(&Arc<Components>) -> Result<Vec<Arc<dyn Extra>>, FatalError> + 'a>;

/// A log and the state that it has loaded.
struct Parts {
    member_id: MemberId,
    cluster_id: ClusterId,
    machine: Machine,
    /// A compaction that was interrupted.
    compaction: Option<Compaction>,
    log: Arc<dyn Log>,
    rules: ClusterRules,
    peer_host: MakePeerHost,
    raft: RaftParts,
    metrics: Arc<Metrics>,
    dialer: Dialer,
}

/// What only a member with raft and files of its own has.
#[derive(Default)]
struct RaftParts {
    snap_dir: Option<HeldDir>,
    index_cache: Option<IndexCache>,
    install: Option<Install>,
    gate: Option<Arc<PeerGate>>,
    /// After a forced start, the index of the entry that removes the last other member.
    alone_at: Option<u64>,
}

/// A member whose loops run.
pub(crate) struct Started {
    pub(crate) member: Arc<Components>,
    pub(crate) extras: Arc<[Arc<dyn Extra>]>,
    pub(crate) threads: Vec<JoinHandle<()>>,
    pub(crate) watching: Watching,
}

/// Starts the loops of a member on a log other than raft.
pub(crate) fn run_on(
    config: &Config,
    opened: OpenedLog,
    metrics: Arc<Metrics>,
    dialer: Dialer,
    plug_in: PlugIn<'_>,
) -> Result<Started, FatalError> {
    let OpenedLog { member_id, cluster_id, machine, compaction, rules, log, peer_host, run } = opened;
    let raft = RaftParts::default();
    let parts =
        Parts { member_id, cluster_id, machine, compaction, log, rules, peer_host, raft, metrics, dialer };
    start(config, parts, plug_in, |member| {
        let link = LogLink {
            sink: member.sink.clone(),
            peers: member.cluster.transport().clone(),
            metrics: member.metrics.clone(),
            client: member.log.clone(),
        };
        ("log", move || run(link))
    })
}

/// Starts the workers. `prepare_log` returns the name and the loop of the log's thread; the other threads end
/// after that one.
fn start<L: FnOnce() + Send + 'static>(
    config: &Config,
    mut parts: Parts,
    plug_in: PlugIn<'_>,
    prepare_log: impl FnOnce(&Components) -> (&'static str, L),
) -> Result<Started, FatalError> {
    let (apply_queue, committed) = crossbeam_channel::unbounded();
    let compaction = parts.compaction.take();
    let index_cache = parts.raft.index_cache.take();
    let install = parts.raft.install.take();
    // Settings that can be wrong are checked before the transport dials any peer.
    let logins = Logins::from_config(config)?;
    let clock = Clock::start();
    let mut member = Components::assemble(config, parts, logins, clock, apply_queue)?;
    let watching = Watching::start(&member.tasks, Arc::new(history(&member.database)))?;
    let hub = watching.hub().clone();
    hub.set_memory_limit(member.admission.memory.events_bytes());
    member.hub = Arc::downgrade(&hub);
    let member = Arc::new(member);
    let Components { database, log, admission, sink, tasks, metrics, .. } = &*member;
    let extras: Arc<[_]> = plug_in(&member).inspect_err(|_| tasks.shutdown().stop())?.into();
    let (commits, commit) = CommitLoop::start(database.clone(), log.clone(), sink.clone(), tasks, config)?;
    let (compactions, compact) =
        CompactLoop::start(database, member.integrity.clone(), tasks, metrics.clone(), config, index_cache)?;
    match compaction {
        Some(interrupted) => compactions.run(&database.machine(), interrupted),
        None => database.note_compacted(database.machine().store().compacted()),
    }
    sample(metrics, database, log, admission, &hub);
    // The stored limits are in force before the first request.
    member.sharing.refresh();
    let apply = ApplyLoop {
        database: database.clone(),
        log: log.clone(),
        cluster: member.cluster.clone(),
        logins: member.authorizer.logins().clone(),
        sharing: member.sharing.clone(),
        extras: extras.clone(),
        metrics: metrics.clone(),
        clock,
        write_buffer_bytes: admission.memory.write_buffer_bytes(),
        committed,
        commits,
        compactions,
        install,
        hub,
        notified: log.applied(),
    };
    let apply = apply.start(tasks)?;
    let (name, run_log) = prepare_log(&member);
    // Also after a panic, or without a thread: the member could not stop otherwise.
    let closing = DropGuard::new(sink.clone(), |sink| sink.close());
    let log = tasks.essential_thread(name, move || {
        let _closing = closing;
        run_log();
    })?;
    spawn_tasks(&member, clock);
    spawn_monitors(config, &member);
    Ok(Started { member, extras, threads: vec![log, apply, commit, compact], watching })
}

fn history(database: &Arc<Database>) -> StoreHistory {
    let reader = database.clone();
    let stopper = database.clone();
    StoreHistory {
        machine: Box::new(move || reader.owned_machine()),
        fail: Box::new(move |error| stopper.check_read(&error)),
    }
}

/// Spawns the background tasks whose panic stops the member.
fn spawn_tasks(member: &Components, clock: Clock) {
    let Components { database, log, cluster, tasks, metrics, .. } = member;
    let leases = LeaseLoop { leases: member.leases.clone(), log: log.clone(), metrics: metrics.clone() };
    tasks.essential("lease-expiry", leases.run());
    tasks.essential("timeouts", watch_leader(log.clone(), cluster.clone(), metrics.clone()));
    tasks.essential("logins", maintain_logins(member.authorizer.logins().clone(), clock, metrics.clone()));
    tasks.essential("limits", member.sharing.clone().follow_limits());
    let admission = member.admission.clone();
    let hub = member.hub.clone();
    tasks.essential("memory-admission", async move { admission.close_stalled(hub).await });
    tasks.essential("auto-compaction", AutoCompact::follow_policy(database.clone(), log.clone()));
}

fn spawn_monitors(config: &Config, member: &Components) {
    let Components { database, log, cluster, tasks, .. } = member;
    let transfer = leadership_transfer(member);
    // Where members share their records, the log makes a leader that cannot store them step down.
    let may_transfer = config.features.enabled("SlowDiskHandover") && database.has_own_records();
    let location = match &config.delegated.log {
        Some(external) => format!("--{}", external.flag),
        None => config.member.dir().snap().display().to_string(),
    };
    monitor!(
        tasks,
        "hung-database",
        [database, log, transfer, location],
        watch_database(&database, &log, &transfer, may_transfer, &location)
    );
    let health = &member.health;
    monitor!(tasks, "replicas", [health], health.survey_learners());
    let Components { sharing, hub, .. } = member;
    monitor!(tasks, "offenders", [sharing, hub], sharing.name_offenders(hub));
    let integrity = &member.integrity;
    let interval = config.storage.corrupt_check_time;
    let compacted_interval =
        config.features.enabled("CompactHashCheck").then_some(config.storage.compact_hash_check_time);
    monitor!(
        tasks,
        "corruption-check",
        [integrity],
        check_periodically(&integrity, interval, compacted_interval)
    );
    if database.has_own_records() {
        monitor!(tasks, "auto-defrag", [database, cluster], auto_defrag::monitor(&database, &cluster));
    }
    quota::warn_if_beyond_disk(database);
    monitor!(tasks, "quota", [database, log], quota::monitor(&database, &log));
    monitor!(tasks, "auto-disarm", [database, log], AutoDisarm { database, log }.run());
}

/// Spawns the monitors of a member that writes its own copy of the log, and whose disk can therefore be slow
/// or hang. Its log must report [`Event::Progress`](crate::log::Event::Progress).
fn spawn_disk_monitors(config: &Config, member: &Components) {
    let Components { log, cluster, health, tasks, metrics, .. } = member;
    let transfer = leadership_transfer(member);
    monitor!(tasks, "slow-disk", [transfer, config], transfer.watch_disk(config));
    let may_redirect = config.features.enabled("RedirectClients");
    monitor!(
        tasks,
        "redirection",
        [log, cluster, health, metrics],
        check_self(&log, &cluster, &health, &metrics, may_redirect)
    );
}

fn leadership_transfer(member: &Components) -> LeadershipTransfer {
    LeadershipTransfer {
        log: member.log.clone(),
        cluster: member.cluster.clone(),
        health: member.health.clone(),
        metrics: member.metrics.clone(),
    }
}

/// Expires tokens and reloads JWT keys. Never returns.
async fn maintain_logins(logins: Arc<Logins>, clock: Clock, metrics: Arc<Metrics>) {
    let mut timer = tokio::time::interval(Duration::from_secs(1));
    timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    loop {
        timer.tick().await;
        let logins = logins.clone();
        let metrics = metrics.clone();
        tasks::blocking(move || logins.tidy(clock.now_ms(), &metrics.queues)).await;
    }
}

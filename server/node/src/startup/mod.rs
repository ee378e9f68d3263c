//! Assembles a member: its components, its log and its workers.

mod components;
#[cfg(test)]
pub(crate) mod tests;
mod with_datastore;
mod with_raft;

pub(crate) use components::Components;
pub(crate) use with_datastore::run_on_datastore;
pub(crate) use with_raft::run;

use crate::{
    FatalError,
    authn::Logins,
    bootstrap::{BootOptions, HeldDir},
    clock::Clock,
    database::Database,
    integrity::check_periodically,
    log::{ClusterRules, Log, Sink},
    peer::Dialer,
    raft_log::{Inbox, MemberHost, PeerGate},
    space::{auto_defrag, quota},
    tasks::{self, monitor},
    workers::{
        ApplyLoop, AutoCompact, AutoDisarm, CommitLoop, CompactLoop, Install, LeadershipTransfer, LeaseLoop,
        StoreHistory, Watching,
        archiving::{self, Archive},
        check_self, sample, watch_database, watch_leader,
    },
};
use oxetcd_config::Config;
use oxetcd_datadir::{EngineOptions, index_cache::IndexCache};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use oxetcd_mvcc::Compaction;
use oxetcd_peer::PeerHost;
use std::{sync::Arc, thread::JoinHandle, time::Duration};

/// The boot options that follow from the configuration.
pub(crate) fn boot_options(config: &Config, metrics: &Arc<Metrics>) -> BootOptions {
    BootOptions {
        bootstraps_alone: config.autopilot.as_ref().is_some_and(|autopilot| autopilot.founders.len() == 1),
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
        stop_export_timeout: config.storage.stop_export_timeout,
        metrics: metrics.clone(),
    }
}

pub(crate) fn lease_config(config: &Config) -> LeaseConfig {
    let min_ttl_s = (config.raft.election_ms * 3 / 2).div_ceil(1000) as i64;
    LeaseConfig { min_ttl_s, ..LeaseConfig::default() }
}

/// Wraps the transport's host, so that a log other than raft can receive the peers' messages.
type WrapHost = Box<dyn FnOnce(MemberHost) -> Arc<dyn PeerHost>>;

/// What differs between a member with raft and a member on an external database.
struct Parts {
    member_id: u64,
    cluster_id: u64,
    machine: Machine,
    /// A compaction that was interrupted.
    compaction: Option<Compaction>,
    index_cache: Option<IndexCache>,
    log: Arc<dyn Log>,
    rules: ClusterRules,
    /// Receives the raft messages of peers. With another log it is closed.
    peer_inbox: Inbox,
    peer_host: WrapHost,
    snap_dir: Option<HeldDir>,
    gate: Option<Arc<PeerGate>>,
    /// After a forced start, the index of the entry that removes the last other member.
    alone_at: Option<u64>,
    metrics: Arc<Metrics>,
    dialer: Dialer,
}

/// A member whose loops run.
pub(crate) struct Started {
    pub(crate) member: Arc<Components>,
    pub(crate) archive: Option<Archive>,
    pub(crate) threads: Vec<JoinHandle<()>>,
    pub(crate) watching: Watching,
}

/// Starts the workers. `prepare_log` returns the name and the loop of the log's thread; the other threads end
/// after that one.
fn start<L: FnOnce() + Send + 'static>(
    config: &Config,
    mut parts: Parts,
    install: Install,
    prepare_log: impl FnOnce(&Components) -> (&'static str, L),
) -> Result<Started, FatalError> {
    let (apply_queue, committed) = crossbeam_channel::unbounded();
    let compaction = parts.compaction.take();
    let index_cache = parts.index_cache.take();
    // Settings that can be wrong are checked before the transport dials any peer.
    let logins = Logins::from_config(config)?;
    let archive = archiving::open(config, &parts.metrics, &parts.machine)?;
    let clock = Clock::start();
    let mut member = Components::assemble(config, parts, logins, clock, apply_queue)?;
    let watching = Watching::start(&member.tasks, Arc::new(history(&member.database)))?;
    let hub = watching.hub().clone();
    hub.set_memory_limit(member.admission.memory.events_bytes());
    member.hub = Arc::downgrade(&hub);
    let member = Arc::new(member);
    let Components { database, log, admission, sink, tasks, metrics, .. } = &*member;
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
        archiver: archive.as_ref().map(|archive| archive.archiver.clone()),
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
    let closing = scopeguard::guard(sink.clone(), |sink| sink.close());
    let log = tasks.essential_thread(name, move || {
        let _closing = closing;
        run_log();
    })?;
    spawn_tasks(config, &member, clock);
    spawn_monitors(config, &member);
    Ok(Started { member, archive, threads: vec![log, apply, commit, compact], watching })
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
fn spawn_tasks(config: &Config, member: &Components, clock: Clock) {
    let Components { database, log, cluster, tasks, metrics, .. } = member;
    let leases = LeaseLoop { leases: member.leases.clone(), log: log.clone(), metrics: metrics.clone() };
    tasks.essential("lease-expiry", leases.run());
    tasks.essential("timeouts", watch_leader(log.clone(), cluster.clone(), metrics.clone()));
    tasks.essential("logins", maintain_logins(member.authorizer.logins().clone(), clock, metrics.clone()));
    tasks.essential("limits", member.sharing.clone().follow_limits());
    let admission = member.admission.clone();
    let hub = member.hub.clone();
    tasks.essential("memory-admission", async move { admission.close_stalled(hub).await });
    if let Some(compact) = AutoCompact::new(database.clone(), log.clone(), config.storage.auto_compaction) {
        tasks.essential("auto-compaction", compact.run());
    }
}

fn spawn_monitors(config: &Config, member: &Components) {
    let Components { database, log, cluster, tasks, .. } = member;
    let transfer = leadership_transfer(member);
    // Where members share their records, the log makes a leader that cannot store them step down.
    let may_transfer = config.features.enabled("SlowDiskHandover") && database.has_own_records();
    monitor!(
        tasks,
        "hung-database",
        [database, log, transfer],
        watch_database(&database, &log, &transfer, may_transfer)
    );
    if let Some(autopilot) = &member.autopilot {
        monitor!(tasks, "autopilot", [autopilot], autopilot.run());
    }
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
    if let Some(thresholds) = config.auto_defrag.filter(|_| database.has_own_records()) {
        monitor!(
            tasks,
            "auto-defrag",
            [database, cluster],
            auto_defrag::monitor(&database, &cluster, thresholds)
        );
    }
    if let Some(quota_bytes) = config.storage.quota_bytes {
        quota::warn_if_beyond_disk(database, quota_bytes);
        monitor!(tasks, "quota", [database, log], quota::monitor(&database, &log, quota_bytes));
        if config.storage.auto_disarm_nospace {
            monitor!(tasks, "auto-disarm", [database, log], AutoDisarm { database, log, quota_bytes }.run());
        }
    }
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
        has_autopilot: member.autopilot.is_some(),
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

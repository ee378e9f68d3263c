//! Assembles a member whose log is raft.

use super::{MakePeerHost, Parts, PlugIn, RaftParts, Started, lease_config, spawn_disk_monitors, start};
use crate::{
    FatalError,
    bootstrap::{Booted, StopExport, markers},
    coordination::data_loss::listen_if_alone,
    integrity::admit_peers,
    log::ClusterRules,
    log_client::LogClient,
    overload::MemoryBudget,
    peer::Dialer,
    protocol::snapshots::Snapshots,
    raft_log::{
        BacklogLimit, Inbox, MemberHost, PeerGate, PurgeStatus, RaftLog, RaftLoop, ReadsUpTo, Snapshotter,
        WalSpace,
    },
    workers::{Install, SnapshotInstall},
};
use oxetcd_config::Config;
use oxetcd_consensus::{
    Node, Replica,
    replica::{ReplicaConfig, Start},
};
use oxetcd_datadir::OldExport;
use oxetcd_gate::Refusal;
use oxetcd_metrics::Metrics;
use parking_lot::Mutex;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    time::Duration,
};

/// Starts the loops of a booted member. Also returns what writes etcd's database at a clean stop.
pub(crate) fn run(
    config: &Config,
    mut booted: Booted,
    metrics: Arc<Metrics>,
    dialer: Dialer,
    plug_in: PlugIn<'_>,
) -> Result<(Started, StopExport), FatalError> {
    let old_export = OldExport::find(&booted.home, &**booted.machine.buffer().engine())?;
    booted.stop_export.access = old_export.as_ref().map(OldExport::access);
    let (inbox, inputs) = Inbox::new();
    let snap_dir = booted.stop_export.snap_dir.clone();
    let stored = markers::read(snap_dir.path());
    let (gate, senders) = PeerGate::new(config, inbox.clone(), stored.refusal_of_data(), booted.is_restored);
    let peer_host = peer_host(config, inbox.clone(), gate.clone());
    listen_if_alone(config, &mut booted)?;
    let schedule = Snapshots {
        index: booted.snapshots.index,
        interval: config.raft.snapshot_count,
        is_outdated: booted.snapshots.is_outdated,
        is_engine_volatile: booted.home.is_volatile(),
    };
    let snapshots = Arc::new(booted.snapshots.store);
    let snapshot_wanted = Arc::new(AtomicBool::new(false));
    let logged_bytes = Arc::new(AtomicU64::new(booted.wal.entries.bytes_after(booted.snapshots.index)));
    let snapshotter = Snapshotter {
        store: snapshots.clone(),
        snapshots: Mutex::new(schedule),
        is_wanted: snapshot_wanted.clone(),
        logged_bytes: logged_bytes.clone(),
        database_purge: PurgeStatus::new("snap.db"),
        metrics: metrics.clone(),
    };
    let mut installer = SnapshotInstall {
        home: booted.home,
        dir: booted.engine_dir,
        leases: lease_config(config),
        part_bytes: MemoryBudget::of(config).part_bytes(),
    };
    let install: Install =
        Box::new(move |database, cluster, snapshot| installer.restore(database, cluster, snapshot));
    let parts = Parts {
        member_id: booted.member_id,
        cluster_id: booted.cluster_id,
        machine: booted.machine,
        compaction: booted.compaction,
        log: Arc::new(RaftLog { inbox, snapshotter }),
        rules: ClusterRules { has_quorum: true, admits_etcd: true },
        peer_host,
        raft: RaftParts {
            snap_dir: Some(snap_dir),
            index_cache: Some(booted.index_cache),
            install: Some(install),
            gate: Some(gate.clone()),
            alone_at: booted.is_forced.then(|| booted.node.commit()),
        },
        metrics,
        dialer,
    };
    let started = start(config, parts, plug_in, |member| {
        // This is the last moment before entries are applied, so a start that was refused earlier leaves `db`
        // for etcd.
        if let Some(export) = old_export
            && member.database.check_files().is_ok()
        {
            export.remove();
        }
        // A joining member's log does not name its peers yet.
        for remote in &booted.remotes {
            member.cluster.transport().add(remote.id.get(), &remote.peer_urls);
        }
        admit_peers(&member.integrity, gate.clone(), booted.node.commit(), senders);
        let raft = RaftLoop {
            replica: replica(config, booted.node, booted.start, &member.log, member.admission.memory),
            wal: booted.wal.writer,
            snapshots,
            peers: member.cluster.transport().clone(),
            gate,
            has_met_unlisted_peer: stored.has(Refusal::UnlistedPeer),
            inbox: inputs,
            sink: member.sink.clone(),
            client: member.log.clone(),
            snapshot_wanted,
            metrics: member.metrics.clone(),
            logged_bytes,
            snapshot_purge: PurgeStatus::new("snap"),
            space: WalSpace::new(booted.wal.dir, booted.wal.entries, config.raft.max_wals as usize),
            max_snapshots: config.raft.max_snapshots as usize,
            max_learners: config.cluster.max_learners,
        };
        ("raft", move || raft.run())
    })?;
    spawn_disk_monitors(config, &started.member);
    Ok((started, booted.stop_export))
}

pub(super) fn peer_host(config: &Config, inbox: Inbox, gate: Arc<PeerGate>) -> MakePeerHost {
    let snap_dir = config.member.dir().snap();
    let backlog = BacklogLimit::new(MemoryBudget::of(config).follower_backlog_bytes());
    Box::new(|member| Arc::new(MemberHost { member, inbox, gate, snap_dir, backlog }))
}

fn replica(
    config: &Config,
    node: Node,
    start: Start,
    log: &LogClient,
    memory: MemoryBudget,
) -> Replica<ReadsUpTo> {
    let raft = &config.raft;
    let config = ReplicaConfig {
        tick: Duration::from_millis(raft.heartbeat_ms),
        start,
        early_election: raft.initial_election_tick_advance.then(|| raft.election_ticks()),
        read_timeout: raft.request_timeout(),
        first_read_id: log.next_id(),
        catchup_entries: raft.snapshot_catchup_entries,
    };
    Replica::new(node, config).with_log_limit(memory.log_bytes())
}

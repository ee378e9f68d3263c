//! Assembles a member whose log is raft.

use super::{Parts, Running, Started, WrapHost, lease_config, start};
use crate::{
    FatalError,
    bootstrap::{Booted, markers},
    coordination::{corruption::admit_peers, data_loss::listen_if_alone},
    log::raft::{
        BacklogLimit, Inbox, MemberHost, PeerGate, PurgeStatus, RaftLog, RaftLoop, ReadsUpTo, Snapshotter,
        WalSpace,
    },
    overload::MemoryBudget,
    peer::Dialer,
    protocol::snapshots::Snapshots,
    shared::Shared,
    workers::SnapshotInstall,
};
use oxetcd_config::Config;
use oxetcd_consensus::{
    Node, Replica,
    replica::{ReplicaConfig, Start},
};
use oxetcd_datadir::OldExport;
use oxetcd_gate::Refusal;
use oxetcd_metrics::Metrics;
use oxetcd_peer::{PeerConfig, Peers};
use parking_lot::Mutex;
use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64},
    },
    time::Duration,
};

/// Starts the loops of a booted member.
pub(crate) fn run(
    config: &Config,
    mut booted: Booted,
    metrics: Arc<Metrics>,
    dialer: Dialer,
) -> Result<Running, FatalError> {
    let old_export = OldExport::find(&booted.home, &**booted.machine.buffer().engine())?;
    booted.stop_export.access = old_export.as_ref().map(OldExport::access);
    let (inbox, inputs) = Inbox::new();
    let snap_dir = booted.stop_export.snap_dir.clone();
    let stored = markers::read(snap_dir.path());
    let (gate, senders) = PeerGate::new(config, inbox.clone(), stored.refusal_of_data());
    let host_gate = Some(gate.clone());
    listen_if_alone(config, &mut booted)?;
    let schedule = snapshot_schedule(config, &booted);
    let (snapshots, snapshot_wanted) = (Arc::new(booted.snapshots), Arc::new(AtomicBool::new(false)));
    let logged_bytes = Arc::new(AtomicU64::new(booted.entries.bytes_after(booted.snapshot_index)));
    let snapshotter = Snapshotter {
        store: snapshots.clone(),
        snapshots: Mutex::new(schedule),
        is_wanted: snapshot_wanted.clone(),
        logged_bytes: logged_bytes.clone(),
        database_purge: PurgeStatus::new("snap.db"),
        metrics: metrics.clone(),
    };
    let mut install =
        SnapshotInstall { home: booted.home, dir: booted.engine_dir, leases: lease_config(config) };
    let parts = Parts {
        member_id: booted.member_id,
        cluster_id: booted.cluster_id,
        machine: booted.machine,
        compaction: booted.compaction,
        index_cache: Some(booted.index_cache),
        log: Arc::new(RaftLog { inbox: inbox.clone(), snapshotter }),
        peer_inbox: inbox,
        peer_host: Box::new(|host| Arc::new(MemberHost { gate: host_gate, ..host })),
        install: Box::new(move |shared, snapshot| install.restore(shared, snapshot)),
        snap_dir: Some(snap_dir),
        gate: Some(gate.clone()),
        alone_at: booted.is_forced.then(|| booted.node.commit()),
        metrics,
        dialer,
    };
    let Started { shared, threads, watching } = start(config, parts, |shared| {
        // This is the last moment before entries are applied, so a start that was refused earlier leaves `db` for etcd.
        if let Some(export) = old_export.filter(|_| shared.check_files().is_ok()) {
            export.remove();
        }
        // A joining member's log does not name its peers yet.
        booted.remotes.iter().for_each(|member| shared.peers.add(member.id, &member.peer_urls));
        admit_peers(shared, gate.clone(), booted.node.commit(), senders);
        let raft = RaftLoop {
            replica: replica(config, booted.node, booted.start, shared),
            wal: booted.wal,
            snapshots,
            peers: shared.peers.clone(),
            gate,
            has_met_unlisted_peer: stored.has(Refusal::UnlistedPeer),
            inbox: inputs,
            sink: shared.clone(),
            snapshot_wanted,
            metrics: shared.metrics.clone(),
            logged_bytes,
            snapshot_purge: PurgeStatus::new("snap"),
            space: WalSpace::new(booted.wal_dir, booted.entries, config.raft.max_wals as usize),
            max_snapshots: config.raft.max_snapshots as usize,
            max_learners: config.cluster.max_learners,
        };
        ("raft", move || raft.run())
    })?;
    Ok(Running { shared, threads, watching, stop_export: booted.stop_export })
}

fn snapshot_schedule(config: &Config, booted: &Booted) -> Snapshots {
    Snapshots {
        index: booted.snapshot_index,
        interval: config.raft.snapshot_count,
        is_outdated: booted.is_snapshot_outdated,
        is_engine_volatile: booted.home.is_volatile(),
    }
}

/// The peer transport, with no peers added yet.
pub(super) fn transport(
    config: &Config,
    (id, cluster_id): (u64, u64),
    shared: &Weak<Shared>,
    (inbox, wrap_host): (Inbox, WrapHost),
    memory: MemoryBudget,
    metrics: &Arc<Metrics>,
    dialer: &Dialer,
) -> Peers {
    let urls = config.cluster.advertise_peer.iter().map(ToString::to_string).collect();
    let snap_dir = config.member.data_dir.join("member").join("snap");
    let backlog = BacklogLimit::new(memory.follower_backlog_bytes());
    let host = MemberHost {
        sink: Weak::<Shared>::clone(shared),
        inbox,
        gate: None,
        id,
        snap_dir,
        metrics: metrics.clone(),
        backlog,
    };
    let mut options = PeerConfig::new(id, cluster_id, urls, oxetcd_config::VERSION);
    options.dial_timeout = Duration::from_secs(1) + config.raft.election_timeout();
    options.read_timeout = config.raft.read_timeout;
    options.write_timeout = config.raft.write_timeout;
    options.connector = Arc::new(dialer.clone());
    Peers::new(options, wrap_host(host), tokio::runtime::Handle::current())
}

fn replica(config: &Config, node: Node, start: Start, shared: &Shared) -> Replica<ReadsUpTo> {
    let raft = &config.raft;
    let config = ReplicaConfig {
        tick: Duration::from_millis(raft.heartbeat_ms),
        start,
        early_election: raft.initial_election_tick_advance.then(|| raft.election_ticks()),
        read_timeout: raft.request_timeout(),
        first_read_id: shared.ids.next(),
        catchup_entries: raft.snapshot_catchup_entries,
    };
    Replica::new(node, config).with_log_limit(shared.admission.memory.log_bytes())
}

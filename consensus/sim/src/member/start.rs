//! Starting and crashing a member.

use super::{Clock, Env, HostState, Member, Process, RaftThread, TIMEOUT_MS};
use crate::counts::Seen;
use crate::machine::{Check, Machine};
use crate::plan::{Plan, Release, TICK_MS};
use crate::random::Random;
use bytes::Bytes;
use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::internal::WalEntries;
use oxetcd_consensus::node::bootstrap;
use oxetcd_consensus::raftpb::ConfState;
use oxetcd_consensus::replica::{ReplicaConfig, Start};
use oxetcd_consensus::{Disk, Node, NodeConfig, Replica, RestoredLog, SnapStore, Wal, WalOptions};
use std::{path::Path, sync::Arc, time::Duration};

const WAL_DIR: &str = "/data/wal";
const SNAP_DIR: &str = "/data/snap";

/// Factories for a member's parts.
pub(crate) struct Factories {
    pub(crate) machine: Box<dyn Fn() -> Box<dyn Machine>>,
    pub(crate) prepare: Box<Prepare>,
    /// What the machine puts before each of the user's commands. Reports leave it out.
    pub(crate) command_prefix: &'static [u8],
}

type Prepare = dyn Fn(&mut Replica<u64>);

fn options(plan: &Plan) -> WalOptions {
    WalOptions { segment_bytes: plan.segment_bytes, fsync: true, keeps_entries_on_disk: true }
}

/// The log of an initial member, or the empty one of a member that joins.
fn first_log(id: u64, plan: &Plan) -> RestoredLog {
    let initial_members: Vec<_> =
        (1..=plan.initial_members).map(|id| (id, Bytes::from_static(b"founder"))).collect();
    if id <= plan.initial_members { bootstrap(&initial_members) } else { RestoredLog::default() }
}

impl Member {
    pub(crate) fn new(id: u64, plan: &Plan) -> Check<Member> {
        let disk = MemDisk::new();
        let log = first_log(id, plan);
        disk.create_dir(Path::new(SNAP_DIR))?;
        disk.sync_dir(Path::new("/"))?;
        disk.sync_dir(Path::new("/data"))?;
        let mut wal = Wal::create(Arc::new(disk.clone()), Path::new(WAL_DIR), b"member", options(plan))?;
        wal.append(&log.entries, Some(&log.hard_state), true)?;
        wal.close()?;
        Ok(Member {
            id,
            disk,
            survivor: None,
            process: None,
            incarnation: 0,
            clock: Clock { tick_time: TICK_MS, since: (0, 0) },
            paused_until: 0,
            disk_hangs_until: 0,
            disk_may_fail: false,
        })
    }

    /// Starts the member from its disk.
    pub(crate) fn start(&mut self, factories: &Factories, env: &mut Env<'_>) -> Check {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let (wal, replay) = Wal::open_newest(disk.clone(), Path::new(WAL_DIR), options(env.plan))?;
        let entries = wal.entries();
        if replay.repaired {
            env.oracle.counts.see(Seen::TornLog);
        }
        let snaps = SnapStore::new(disk, Path::new(SNAP_DIR));
        let start = replay.start.clone();
        let (mut machine, mut applied) = self.survivor.take().unwrap_or_else(|| ((factories.machine)(), 0));
        if applied < start.index() {
            machine.restore(snaps.load(start.term(), start.index())?.data.unwrap_or_default())?;
            applied = start.index();
        }
        let conf_state = match env.oracle.members_at(applied) {
            Some((members, _)) => members,
            None if self.id <= env.plan.initial_members => first_log(self.id, env.plan).conf_state,
            None => ConfState { voters: (1..=applied).collect(), ..Default::default() },
        };
        let mut replica = self.replica(RestoredLog { conf_state, ..replay.into() }, entries, applied, env)?;
        env.oracle.starts(replica.node())?;
        (factories.prepare)(&mut replica);
        self.incarnation += 1;
        self.clock.since = (env.now, 0);
        let release = env.random.pick(env.plan.releases).unwrap_or(Release::Current);
        let process = self.process.insert(Process {
            logged_index: replica.node().status().last_index,
            replica,
            machine,
            inbox: Default::default(),
            refusals: Vec::new(),
            tick_at: 0,
            wake_at: 0,
            host: HostState {
                applied,
                release,
                declaring: Default::default(),
                removed_since: None,
                waiting: Default::default(),
            },
            raft: RaftThread::Working,
            queue: Default::default(),
            wal,
            snaps,
            reads: Vec::new(),
            local_reads: false,
            leads_in: None,
            snapshot_wanted: false,
            snapshot_index: start.index(),
            is_sync_scheduled: false,
            is_apply_scheduled: false,
        });
        process.reach((applied, env.oracle.term_at(applied)), None, env)
    }

    fn replica(
        &self,
        log: RestoredLog,
        entries: WalEntries,
        applied: u64,
        env: &mut Env<'_>,
    ) -> Check<Replica<u64>> {
        let plan = env.plan;
        let node = NodeConfig {
            election_ticks: plan.election_ticks,
            heartbeat_ticks: plan.heartbeat_ticks,
            pre_vote: plan.pre_vote,
            max_message_bytes: plan.max_message_bytes,
            max_inflight: plan.max_inflight,
            max_apply_bytes: plan.max_apply_bytes,
            applied,
            election_seed: Some(env.random.number()),
            ..NodeConfig::new(self.id)
        };
        let config = ReplicaConfig {
            tick: Duration::from_millis(TICK_MS),
            start: if self.incarnation == 0 && self.id <= plan.initial_members {
                Start::Bootstrap
            } else {
                Start::Joining
            },
            early_election: env.random.chance(700).then_some(plan.election_ticks),
            read_timeout: Duration::from_millis(TIMEOUT_MS),
            first_read_id: self.id << 48 | self.incarnation << 32,
            catchup_entries: plan.kept_entries,
        };
        let mut replica = Replica::new(Node::on_wal(&node, log, entries)?, config);
        replica.set_wal_limit(plan.log_disk_bytes);
        Ok(replica.with_log_limit(plan.log_memory_bytes))
    }

    /// Simulates a power cut, or a process crash: the next process then reads the page cache, even where a
    /// sync has failed.
    pub(crate) fn crash(&mut self, random: &mut Random) -> Check {
        let Some(mut machine) = self.process.take().map(|process| process.machine) else { return Ok(()) };
        let power_cut = random.chance(700);
        if power_cut {
            self.disk.crash(random.number());
        } else {
            self.disk.heal();
        }
        self.disk_may_fail = false;
        self.survivor = machine.recover(power_cut, random)?.map(|applied| (machine, applied));
        Ok(())
    }
}

//! Starting and crashing a member.

use super::{Around, Clock, Member, Process, RaftThread, TIMEOUT, View};
use crate::counts::Seen;
use crate::machine::{Check, Machine};
use crate::plan::{Plan, Release, TICK};
use crate::random::Random;
use bytes::Bytes;
use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::node::bootstrap;
use oxetcd_consensus::raftpb::ConfState;
use oxetcd_consensus::replica::{ReplicaConfig, Start};
use oxetcd_consensus::wal::WalEntries;
use oxetcd_consensus::{Disk, Node, NodeConfig, Replica, RestoredLog, SnapStore, Wal, WalOptions};
use std::{path::Path, sync::Arc, time::Duration};

const WAL_DIR: &str = "/data/wal";
const SNAP_DIR: &str = "/data/snap";

/// Factories for a member's parts.
pub(crate) struct Build {
    pub(crate) machine: Box<dyn Fn() -> Box<dyn Machine>>,
    pub(crate) prepare: Box<Prepare>,
    /// What the machine puts before each of the user's commands. Reports leave it out.
    pub(crate) command_prefix: &'static [u8],
}

type Prepare = dyn Fn(&mut Replica<u64>);

fn options(plan: &Plan) -> WalOptions {
    WalOptions { segment_bytes: plan.segment_bytes, fsync: true }
}

/// The log of a founder, or the empty one of a member that joins.
fn first_log(id: u64, plan: &Plan) -> RestoredLog {
    let founders: Vec<_> = (1..=plan.founders).map(|id| (id, Bytes::from_static(b"founder"))).collect();
    if id <= plan.founders { bootstrap(&founders) } else { RestoredLog::default() }
}

impl Member {
    pub(crate) fn new(id: u64, plan: &Plan) -> Check<Member> {
        let (disk, log) = (MemDisk::new(), first_log(id, plan));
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
            life: 0,
            clock: Clock { tick_time: TICK, since: (0, 0) },
            busy_until: 0,
            disk_hangs_until: 0,
            disk_may_fail: false,
        })
    }

    /// Starts the member from its disk.
    pub(crate) fn start(&mut self, build: &Build, around: &mut Around<'_>) -> Check {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let (wal, replay, entries) =
            Wal::open_indexed(disk.clone(), Path::new(WAL_DIR), options(around.plan))?;
        if replay.repaired {
            around.oracle.counts.see(Seen::TornLog);
        }
        let (snaps, start) = (SnapStore::new(disk, Path::new(SNAP_DIR)), replay.start.clone());
        let (mut machine, mut applied) = self.survivor.take().unwrap_or_else(|| ((build.machine)(), 0));
        if applied < start.index() {
            machine.restore(snaps.load(start.term(), start.index())?.data.unwrap_or_default())?;
            applied = start.index();
        }
        let conf_state = match around.oracle.members_at(applied) {
            Some((members, _)) => members,
            None if self.id <= around.plan.founders => first_log(self.id, around.plan).conf_state,
            None => ConfState { voters: (1..=applied).collect(), ..Default::default() },
        };
        let mut replica =
            self.replica(RestoredLog { conf_state, ..replay.into() }, entries, applied, around)?;
        around.oracle.starts(replica.node())?;
        (build.prepare)(&mut replica);
        self.life += 1;
        self.clock.since = (around.now, 0);
        let release = around.random.pick(around.plan.releases).unwrap_or(Release::Current);
        let process = self.process.insert(Process {
            logged_index: replica.node().status().last_index,
            replica,
            machine,
            inbox: Default::default(),
            refusals: Vec::new(),
            tick_at: 0,
            wake_at: 0,
            view: View {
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
            sync_coming: false,
            apply_coming: false,
        });
        process.reach((applied, around.oracle.term_at(applied)), None, around)
    }

    fn replica(
        &self,
        log: RestoredLog,
        entries: WalEntries,
        applied: u64,
        around: &mut Around<'_>,
    ) -> Check<Replica<u64>> {
        let plan = around.plan;
        let node = NodeConfig {
            election_ticks: plan.election_ticks,
            heartbeat_ticks: plan.heartbeat_ticks,
            pre_vote: plan.pre_vote,
            max_message_bytes: plan.max_message_bytes,
            max_inflight: plan.max_inflight,
            max_apply_bytes: plan.max_apply_bytes,
            applied,
            election_seed: Some(around.random.number()),
            ..NodeConfig::new(self.id)
        };
        let config = ReplicaConfig {
            tick: Duration::from_millis(TICK),
            start: if self.life == 0 && self.id <= plan.founders { Start::Founding } else { Start::Joining },
            early_election: around.random.chance(700).then_some(plan.election_ticks),
            read_timeout: Duration::from_millis(TIMEOUT),
            first_read_id: self.id << 48 | self.life << 32,
            catchup_entries: plan.kept_entries,
        };
        let mut replica = Replica::new(Node::on_wal(&node, log, entries)?, config);
        replica.set_wal_limit(plan.log_disk_bytes);
        Ok(replica.with_log_limit(plan.log_memory_bytes))
    }

    /// Simulates a power cut, or a process crash: the next process then reads the page cache, even where a sync has
    /// failed.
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

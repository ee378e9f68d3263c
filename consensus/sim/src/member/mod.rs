//! One member. The server's threads run here in turn: [`raft`] hosts the replica, [`apply`] feeds the
//! machine.

mod apply;
mod raft;
mod start;

use crate::machine::Machine;
use crate::oracle::Oracle;
use crate::plan::{Plan, Release, TICK_MS};
use crate::random::Random;
use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, Message, Snapshot};
use oxetcd_consensus::replica::{Host, Input};
use oxetcd_consensus::{Replica, SnapStore, Wal};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub(crate) use start::Factories;

/// The client's request timeout.
const TIMEOUT_MS: u64 = 70 * TICK_MS;
/// One in this many proposals is withdrawn at any tick that finds it unsent. Few would last until their
/// timeout.
const EARLY_WITHDRAWALS: u64 = 8;

/// A membership change of the member `id`.
pub(crate) fn conf_change(kind: ConfChangeType, id: u64) -> ConfChange {
    ConfChange { r#type: Some(kind.into()), node_id: Some(id), ..Default::default() }
}

/// The environment of a member.
pub(crate) struct Env<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) random: &'a mut Random,
    pub(crate) oracle: &'a mut Oracle,
    pub(crate) outbox: &'a mut Vec<Message>,
    pub(crate) last_id: &'a mut u64,
    pub(crate) now: u64,
    /// The member's own clock.
    pub(crate) clock: u64,
    /// Syncs take no time.
    pub(crate) fast_disk: bool,
    /// The faults are over, and no new work begins, so that members can catch up.
    pub(crate) healed: bool,
}

/// A member, up or down.
pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) disk: MemDisk,
    /// While it is down: the machine that has survived, and its applied index.
    survivor: Option<(Box<dyn Machine>, u64)>,
    pub(crate) process: Option<Process>,
    /// The number of starts.
    pub(crate) incarnation: u64,
    pub(crate) clock: Clock,
    /// The end of the current pause.
    pub(crate) paused_until: u64,
    pub(crate) disk_hangs_until: u64,
    /// A disk fault was injected, so a disk error is not a violation.
    pub(crate) disk_may_fail: bool,
}

/// A clock for which a tick lasts `tick_time`.
pub(crate) struct Clock {
    /// The true milliseconds in which this clock advances by `TICK_MS`.
    pub(crate) tick_time: u64,
    /// The true time of the last change of rate, and the clock's reading then.
    since: (u64, u64),
}

impl Clock {
    /// The clock's reading at the true time `now`.
    pub(crate) fn at(&self, now: u64) -> u64 {
        self.since.1 + (now - self.since.0) * TICK_MS / self.tick_time
    }

    pub(crate) fn set_rate(&mut self, now: u64, tick_time: u64) {
        *self = Clock { since: (now, self.at(now)), tick_time };
    }
}

/// The volatile state of a running member.
pub(crate) struct Process {
    pub(crate) replica: Replica<u64>,
    pub(crate) machine: Box<dyn Machine>,
    pub(crate) inbox: VecDeque<Input<u64>>,
    /// The peers that have refused a connection since the last round.
    pub(crate) refusals: Vec<u64>,
    /// The times of the scheduled tick, and of the last wake-up that was scheduled before a tick.
    pub(crate) tick_at: u64,
    pub(crate) wake_at: u64,
    pub(crate) host: HostState,
    pub(crate) raft: RaftThread,
    pub(crate) queue: VecDeque<Committed>,
    wal: Wal,
    snaps: SnapStore,
    /// Reads with the index that they wait for.
    reads: Vec<(u64, u64)>,
    local_reads: bool,
    leads_in: Option<u64>,
    snapshot_wanted: bool,
    /// Index of the last snapshot made here or received.
    snapshot_index: u64,
    /// The index of the last entry written.
    logged_index: u64,
    /// Whether a sync event, or an apply event, is scheduled.
    pub(crate) is_sync_scheduled: bool,
    pub(crate) is_apply_scheduled: bool,
}

/// The state of the thread that hosts the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RaftThread {
    Idle,
    Working,
    Syncing,
    AwaitingApplied(u64),
}

/// An item in the apply queue.
pub(crate) enum Committed {
    Entry(Entry),
    Change(Entry, Option<ConfChange>, ConfState),
    Snapshot(Box<Snapshot>),
}

/// The member's state as the replica sees it.
pub(crate) struct HostState {
    pub(crate) applied: u64,
    pub(crate) release: Release,
    /// The peers that declared fast failover when they were last heard.
    pub(crate) declaring: BTreeSet<u64>,
    /// When this process learned that its member was removed.
    pub(crate) removed_since: Option<u64>,
    /// Open requests by id.
    pub(crate) waiting: BTreeMap<u64, PendingRequest>,
}

pub(crate) struct PendingRequest {
    /// The newest write that was known when the request began.
    floor: u64,
    began: u64,
    /// Whether it is a proposal of which no attempt can commit so far.
    is_unsent: Cell<bool>,
}

impl Host<u64> for HostState {
    fn applied(&self) -> u64 {
        self.applied
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.waiting.contains_key(&id)
    }

    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        let mut withdrawn = Vec::new();
        for id in ids {
            match self.waiting.get(&id) {
                Some(waiting) => waiting.is_unsent.set(false),
                None => withdrawn.push(id),
            }
        }
        withdrawn
    }

    fn mark_unsent(&self, id: u64) {
        if let Some(waiting) = self.waiting.get(&id) {
            waiting.is_unsent.set(true);
        }
    }

    fn repeats_appended(&self) -> bool {
        self.release == Release::Current
    }

    fn is_abandoned(&self, read: &u64) -> bool {
        !self.is_awaited(*read)
    }

    fn declares_failover(&self, peer: u64) -> bool {
        self.release == Release::Current && self.declaring.contains(&peer)
    }

    fn is_connected(&self, _: u64) -> bool {
        true
    }

    fn is_removed(&self) -> bool {
        self.removed_since.is_some()
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.is_awaited(id)
    }
}

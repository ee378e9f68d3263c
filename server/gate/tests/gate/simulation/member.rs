//! Starts a member as the server does, and hosts its replica.

use super::{
    oracle::Compared,
    store::{Command, Disk, Store},
    world::{ELECTION, REQUEST_TIMEOUT, TICK, World},
};
use oxetcd_consensus::{
    Node, NodeConfig, Replica, RestoredLog,
    node::bootstrap,
    raftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, Snapshot, SnapshotMetadata},
    replica::{self, Input, ReplicaConfig, Work},
};
use oxetcd_gate::{
    Gate, Refusal, Sample, Settings,
    boot::{self, ForceFlag, Listening, Memory, Start},
};
use parking_lot::Mutex;
use prost::Message as _;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// A running member.
pub(super) struct Process {
    pub(super) life: u64,
    pub(super) gate: Arc<Gate>,
    pub(super) replica: Replica<u64>,
    /// What has passed the gate.
    delivered: Arc<Mutex<Vec<Message>>>,
    pub(super) inbox: Vec<Input<u64>>,
    /// The hashes of this run's compactions, by revision.
    pub(super) cached: BTreeMap<i64, Sample>,
    /// The linearizable reads that have their index, and the proposals that were applied.
    pub(super) reads: BTreeMap<u64, u64>,
    pub(super) applied: BTreeSet<u64>,
    pub(super) serves: bool,
    /// For the checker: the last comparison with each peer, and when each was last this member's leader.
    pub(super) comparisons: BTreeMap<u64, Compared>,
    leaders: BTreeMap<u64, Duration>,
}

impl Process {
    pub(super) fn followed_other_at(&self, leader: u64) -> Duration {
        self.leaders
            .iter()
            .filter(|(id, _)| ![0, leader].contains(id))
            .map(|(_, at)| *at)
            .max()
            .unwrap_or_default()
    }
}

struct View(u64);

impl replica::Host<u64> for View {
    fn applied(&self) -> u64 {
        self.0
    }
    fn is_awaited(&self, _: u64) -> bool {
        true
    }
    fn is_abandoned(&self, _: &u64) -> bool {
        false
    }
    fn is_connected(&self, _: u64) -> bool {
        true
    }
    fn is_removed(&self) -> bool {
        false
    }

    fn declares_failover(&self, _peer: u64) -> bool {
        false
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.is_awaited(id)
    }

    fn mark_sent(&self, _ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        Vec::new()
    }

    fn mark_unsent(&self, _id: u64) {}

    fn repeats_appended(&self) -> bool {
        false
    }
}

fn last_index(log: &RestoredLog) -> u64 {
    log.snapshot_index + log.entries.len() as u64
}

/// Rewrites `log` as `--force-new-cluster` does for member `id`.
fn leave_only(id: u64, store: &Store, log: &mut RestoredLog) {
    log.entries.retain(|entry| entry.index() <= store.applied.0);
    let promotion = store.learners.contains(&id).then(|| change(ConfChangeType::ConfChangeAddNode, id));
    let others = store.members.keys().filter(|other| **other != id);
    let removals = others.map(|other| change(ConfChangeType::ConfChangeRemoveNode, *other));
    for change in promotion.into_iter().chain(removals) {
        log.entries.push(Entry {
            r#type: Some(EntryType::EntryConfChange.into()),
            term: log.hard_state.term,
            index: Some(last_index(log) + 1),
            data: Some(change.encode_to_vec().into()),
        });
    }
    log.hard_state.commit = Some(last_index(log));
}

pub(super) fn change(kind: ConfChangeType, id: u64) -> ConfChange {
    ConfChange { id: Some(id), node_id: Some(id), r#type: Some(kind.into()), ..ConfChange::default() }
}

impl World {
    /// What those of `peers` that answer remember of member `id`.
    fn memory(&self, id: u64, peers: &[u64]) -> Memory {
        let peers: Vec<_> = peers.iter().filter(|peer| **peer != id).collect();
        let answers: Vec<_> = peers.iter().filter(|peer| self.answers(id, ***peer)).collect();
        if answers.iter().any(|peer| self.store(***peer).members.get(&id) == Some(&true)) {
            return Memory::HasServed;
        }
        if answers.is_empty() && !peers.is_empty() { Memory::Silence } else { Memory::NeverServed }
    }

    /// The first log of member `id`, unless it is refused.
    fn first_log(&mut self, id: u64) -> Option<RestoredLog> {
        if !self.founders.contains(&id) {
            let is_listed = self
                .ids()
                .into_iter()
                .any(|peer| self.answers(id, peer) && self.store(peer).members.contains_key(&id));
            return (is_listed && self.memory(id, &self.ids()) == Memory::NeverServed)
                .then(RestoredLog::default);
        }
        let memory = self.memory(id, &self.founders);
        self.record(format_args!("{id} has no log, and asks its peers about its id: {memory:?}"));
        if !boot::may_found(&self.disk(id).stored, memory) {
            self.disk(id).stored.refusals.insert(Refusal::Wiped, None);
            self.refuses(id, Refusal::Wiped);
            return None;
        }
        self.check_bootstrap(id, memory);
        Some(bootstrap(&self.founders.iter().map(|id| (*id, Default::default())).collect::<Vec<_>>()))
    }

    /// The node of member `id`, unless its start is refused.
    fn boot(&mut self, id: u64) -> Option<Node> {
        let has_log = self.disk(id).log.is_some();
        let mut log = self.disk(id).log.clone().or_else(|| self.first_log(id))?;
        let election_seed = Some(self.random.number());
        let memory = self.memory(id, &self.ids());
        let is_forced = std::mem::take(&mut self.machine(id).is_forced);
        let flag =
            is_forced.then_some(ForceFlag { address: "here", is_as_listed: true, has_pending_change: false });
        let Disk { log: on_disk, store, stored, .. } = self.disk(id);
        *on_disk = Some(log.clone());
        boot::forget_missing(stored, store.applied.0 > 0, has_log);
        let term_at = |index| log.entries.iter().find(|entry| entry.index() == index).map(Entry::term);
        let snapshot_index = log.snapshot_index;
        let last_index = last_index(&log);
        let facts =
            boot::Log { id, snapshot_index, last_index, term_at: &term_at, members: &store.members() };
        boot::forget_replaced(stored, &facts);
        let start = boot::decide(stored, &facts, flag, || unreachable!());
        boot::note_start(stored, flag, start);
        if start == Start::Forced {
            leave_only(id, store, &mut log);
            *on_disk = Some(log.clone());
        } else if start != Start::Ordinary
            || has_log && boot::is_fresh(log.hard_state.term()) && memory == Memory::HasServed
        {
            return None;
        }
        if store.applied.0 > 0 {
            log.conf_state = store.conf_state();
        }
        let config = NodeConfig { applied: store.applied.0, election_seed, ..NodeConfig::new(id) };
        let mut node = Node::new(&config, log).unwrap();
        boot::listen_if_alone(
            stored,
            &mut node,
            snapshot_index,
            Listening { ticks: Some(3), election_ticks: 10 },
        );
        Some(node)
    }

    pub(super) fn start(&mut self, id: u64) -> Option<Process> {
        let is_bootstrapping = self.disk(id).log.is_none() && self.founders.contains(&id);
        if self.machine(id).is_forced {
            self.machine(id).replays_until = self.now + 3 * TICK;
        }
        let node = self.boot(id)?;
        let life = self.next_id();
        let config = ReplicaConfig {
            tick: TICK,
            start: if is_bootstrapping { replica::Start::Bootstrap } else { replica::Start::Joining },
            early_election: Some(10),
            read_timeout: REQUEST_TIMEOUT,
            first_read_id: life << 24,
            catchup_entries: 2,
        };
        let settings = Settings {
            is_enabled: true,
            is_requested: false,
            election_timeout: ELECTION,
            request_timeout: REQUEST_TIMEOUT,
        };
        let delivered = Arc::new(Mutex::new(Vec::new()));
        let sink = delivered.clone();
        let refusal = self.disk(id).stored.refusal_of_data();
        Some(Process {
            life,
            gate: Arc::new(Gate::new(settings, refusal, Box::new(move |message| sink.lock().push(message)))),
            replica: Replica::new(node, config),
            delivered,
            inbox: Vec::new(),
            cached: BTreeMap::new(),
            reads: BTreeMap::new(),
            applied: BTreeSet::new(),
            serves: false,
            comparisons: BTreeMap::new(),
            leaders: BTreeMap::new(),
        })
    }

    /// Runs a round of the replica, which has run for `now`. Returns whether it has halted.
    pub(super) fn work(&mut self, id: u64, process: &mut Process, now: Duration) -> bool {
        let delivered = std::mem::take(&mut *process.delivered.lock());
        for message in &delivered {
            self.record(format_args!("{id} passes messages from {} to raft", message.from()));
        }
        process.inbox.extend(delivered.into_iter().map(|message| Input::Step(Box::new(message))));
        let strangers = self.ids().into_iter().filter(|peer| {
            self.answers(id, *peer)
                && self.store(*peer).members.contains_key(&id)
                && !self.store(id).members.contains_key(peer)
                && !self.store(id).removed.contains(peer)
        });
        let mut result = strangers.into_iter().try_for_each(|peer| process.replica.dialed_by(peer));
        for input in std::mem::take(&mut process.inbox) {
            result = result.and_then(|()| process.replica.input(input, now, &View(self.store(id).applied.0)));
        }
        while result.is_ok() {
            match process.replica.work(now, &View(self.store(id).applied.0)) {
                Ok(Some(work)) => self.carry_out(id, process, work),
                Ok(None) => break,
                Err(error) => result = Err(error),
            }
        }
        process.leaders.insert(process.replica.node().status().leader, self.now);
        if result.is_ok() && process.replica.node().takes_proposals() {
            self.disk(id).stored.refusals.remove(&Refusal::UnlistedPeer);
        }
        if let Some((refusal, subject)) = Refusal::of_halted(process.replica.node()) {
            self.disk(id).stored.refusals.entry(refusal).or_insert(subject);
            self.refuses(id, refusal);
        }
        result.is_err()
    }

    fn carry_out(&mut self, id: u64, process: &mut Process, work: Work<u64>) {
        match work {
            Work::Send(messages) if process.gate.refusal().is_none() => {
                for message in messages {
                    self.send(id, message);
                }
            }
            Work::Append { entries, hard_state, .. } => {
                let log = self.disk(id).log.as_mut().unwrap();
                log.hard_state = hard_state.unwrap_or(log.hard_state);
                let first = entries.first().map_or(u64::MAX, Entry::index);
                log.entries.retain(|entry| entry.index() < first);
                log.entries.extend(entries);
            }
            Work::SaveSnapshot(snapshot) => {
                let store = self.snapshots[&u64::decode(snapshot.data()).unwrap()].clone();
                self.check_snapshot(id, process, &store);
                let disk = self.disk(id);
                disk.store = store;
                disk.log.as_mut().unwrap().entries.clear();
                disk.release_log();
                process.cached.clear();
            }
            Work::Apply(entries) => {
                for entry in &entries {
                    self.apply(id, process, entry);
                }
            }
            Work::ChangeMembers(entry) => {
                let change = ConfChange::decode(entry.data()).unwrap();
                process.replica.change_members(&change).unwrap();
                let store = &mut self.disk(id).store;
                store.change_members(&change);
                store.applied = (entry.index(), entry.term());
            }
            Work::OfferSnapshot => {
                let key = self.next_id();
                let store = self.store(id).clone();
                let index = Some(store.applied.0);
                let term = Some(store.applied.1);
                let metadata = Some(SnapshotMetadata { conf_state: Some(store.conf_state()), index, term });
                self.snapshots.insert(key, store);
                let snapshot = Snapshot { data: Some(key.encode_to_vec().into()), metadata };
                process.inbox.push(Input::OfferSnapshot(Box::new(snapshot)));
            }
            Work::ServeReads { index, reads } => {
                process.reads.extend(reads.into_iter().map(|read| (read, index)))
            }
            _ => {}
        }
    }

    fn apply(&mut self, id: u64, process: &mut Process, entry: &Entry) {
        self.disk(id).store.applied = (entry.index(), entry.term());
        let key = u64::decode(entry.data()).unwrap();
        self.note_entry(id, entry.index(), (entry.term(), key));
        let Some(&command) = self.commands.get(&key) else { return };
        process.applied.insert(key);
        if matches!(command, Command::Put) {
            self.check_put(id, process, key);
        }
        let store = &mut self.disk(id).store;
        match command {
            Command::Put => store.records.push(key),
            Command::Compact(revision) if revision > store.compacted && revision <= store.revision() => {
                process.cached.insert(revision, store.hash(revision).unwrap());
                store.compacted = revision;
            }
            Command::Publish(member) => {
                store.members.entry(member).and_modify(|has_served| *has_served = true);
            }
            Command::Alarm => store.has_alarm = true,
            Command::Compact(_) | Command::Other => {}
        }
    }
}

//! The members, their network and their supervisor, in steps of simulated time.

use super::{
    host::SimHost,
    member::Process,
    oracle::Oracle,
    store::{Command, Disk, Store},
};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_consensus::{
    raftpb::{Message, MessageType},
    replica::Input,
};
use oxetcd_gate::Stop;
use oxetcd_sim::Random;
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use std::{
    collections::BTreeMap,
    fmt::Arguments,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

pub(super) const STEP: Duration = Duration::from_millis(20);
pub(super) const TICK: Duration = Duration::from_millis(100);
pub(super) const ELECTION: Duration = Duration::from_secs(1);
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);

#[derive(Default)]
pub(super) struct Machine {
    pub(super) disk: Disk,
    pub(super) process: Option<Process>,
    started_at: Duration,
    /// When the supervisor starts the member, if it is down then.
    pub(super) start_at: Option<Duration>,
    pub(super) cut_until: Duration,
    /// The members that it cannot reach, although others can.
    pub(super) cut_from: Vec<u64>,
    pub(super) frozen_until: Duration,
    /// Until then the member receives messages, but has not applied the entries that it started with.
    pub(super) replays_until: Duration,
    /// Whether its next start has `--force-new-cluster`.
    pub(super) is_forced: bool,
}

impl Machine {
    fn runs(&self, now: Duration) -> bool {
        self.frozen_until.max(self.replays_until) <= now
    }
}

pub(super) struct World {
    pub(super) now: Duration,
    pub(super) random: Random,
    pub(super) machines: BTreeMap<u64, Machine>,
    /// The members of `--initial-cluster` with `--initial-cluster-state=new`.
    pub(super) founders: Vec<u64>,
    /// Whether the store is too large to be hashed before it serves.
    pub(super) is_large: bool,
    pub(super) commands: BTreeMap<u64, Command>,
    pub(super) snapshots: BTreeMap<u64, Store>,
    pub(super) oracle: Oracle,
    /// The events of the current command, while a script of `tests/traces` runs.
    pub(super) journal: Option<Vec<String>>,
    in_flight: Vec<Message>,
    last_id: u64,
}

impl World {
    pub(super) fn ids(&self) -> Vec<u64> {
        self.machines.keys().copied().collect()
    }

    pub(super) fn machine(&mut self, id: u64) -> &mut Machine {
        self.machines.get_mut(&id).unwrap()
    }

    pub(super) fn disk(&mut self, id: u64) -> &mut Disk {
        &mut self.machine(id).disk
    }

    pub(super) fn store(&self, id: u64) -> &Store {
        &self.machines[&id].disk.store
    }

    pub(super) fn process(&mut self, id: u64) -> Option<&mut Process> {
        self.machine(id).process.as_mut()
    }

    pub(super) fn serves(&self, id: u64) -> bool {
        self.machines[&id].process.as_ref().is_some_and(|process| process.serves)
    }

    /// Adds `event` to the journal, if one is kept.
    pub(super) fn record(&mut self, event: Arguments<'_>) {
        if let Some(journal) = &mut self.journal {
            journal.push(event.to_string());
        }
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn delay(&mut self) -> Duration {
        STEP * self.random.below(2) as u32
    }

    fn are_linked(&self, one: u64, other: u64) -> bool {
        [(one, other), (other, one)].iter().all(|(id, peer)| {
            let machine = &self.machines[id];
            machine.cut_until <= self.now && !machine.cut_from.contains(peer)
        })
    }

    /// Whether `peer` answers a request of member `id` now.
    pub(super) fn answers(&self, id: u64, peer: u64) -> bool {
        let machine = &self.machines[&peer];
        peer != id
            && machine.process.is_some()
            && machine.frozen_until <= self.now
            && self.are_linked(id, peer)
    }

    pub(super) fn propose(&mut self, id: u64, command: Command) -> u64 {
        let key = self.next_id();
        self.commands.insert(key, command);
        if let Some(process) = self.process(id) {
            process.inbox.push(Input::Propose { id: key, data: key.encode_to_vec().into(), term: None });
        }
        key
    }

    pub(super) fn send(&mut self, id: u64, message: Message) {
        self.check_sender(id);
        self.in_flight.push(message);
    }

    /// Ends the process of member `id`. Its supervisor starts it again after up to `most_ms`.
    pub(super) fn kill(&mut self, id: u64, most_ms: u64) {
        let start_at = Some(self.now + Duration::from_millis(self.random.between(100, most_ms)));
        let machine = self.machine(id);
        (machine.process, machine.start_at, machine.frozen_until) = (None, start_at, Duration::ZERO);
    }
}

struct Task {
    id: u64,
    life: u64,
    future: BoxFuture<'static, Result<(), Stop>>,
}

/// A world, and the tasks of its members, which lock it while they run.
pub(super) struct Cluster {
    world: Arc<Mutex<World>>,
    tasks: Vec<Task>,
}

impl Cluster {
    pub(super) fn new(seed: u64, size: u64, founders: u64, is_large: bool) -> Cluster {
        let world = World {
            now: Duration::ZERO,
            random: Random::new(seed),
            machines: (1..=size).map(|id| (id, Machine::default())).collect(),
            founders: (1..=founders).collect(),
            is_large,
            commands: BTreeMap::new(),
            snapshots: BTreeMap::new(),
            oracle: Oracle::default(),
            journal: None,
            in_flight: Vec::new(),
            last_id: 0,
        };
        Cluster { world: Arc::new(Mutex::new(world)), tasks: Vec::new() }
    }

    pub(super) fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock()
    }

    pub(super) fn step(&mut self) {
        let shared = self.world.clone();
        {
            let world = &mut *shared.lock();
            world.now += STEP;
            self.deliver(world);
            for id in world.ids() {
                self.run_member(world, id);
            }
        }
        self.tasks.retain_mut(|Task { id, life, future }| {
            {
                let world = &mut *shared.lock();
                if world.process(*id).is_none_or(|process| process.life != *life) {
                    return false;
                } else if !world.machines[id].runs(world.now) {
                    return true;
                }
            }
            let Poll::Ready(result) = future.poll_unpin(&mut Context::from_waker(Waker::noop())) else {
                return true;
            };
            if let Err(stop) = result {
                shared.lock().exits(*id, &format!("{stop:?}"));
            }
            false
        });
    }

    fn spawn<F>(&mut self, id: u64, process: &Process, task: impl FnOnce(SimHost) -> F)
    where
        F: Future<Output = Result<(), Stop>> + Send + 'static,
    {
        let host = SimHost { world: self.world.clone(), id, gate: process.gate.clone() };
        self.tasks.push(Task { id, life: process.life, future: task(host).boxed() });
    }

    fn deliver(&mut self, world: &mut World) {
        for message in std::mem::take(&mut world.in_flight) {
            let from = message.from();
            let to = message.to();
            let now = world.now;
            let arrives = world.answers(from, to) && !world.store(to).removed.contains(&from);
            if message.r#type() == MessageType::MsgSnap
                && let Some(sender) = world.process(from)
            {
                sender.inbox.push(Input::SnapshotSent { id: to, arrived: arrives });
            }
            let kind = message.r#type();
            let is_listed = world.store(to).members.contains_key(&from);
            if let Some(process) = world.process(to).filter(|_| arrives)
                && let Some(sender) = process.gate.receive(message, now, &|_| is_listed)
            {
                self.spawn(to, process, |host| host.admit(sender));
                world.record(format_args!("{to} holds {kind:?} from {from}, and compares"));
            }
        }
    }

    fn run_member(&mut self, world: &mut World, id: u64) {
        let now = world.now;
        if world.process(id).is_none() && world.machine(id).start_at.is_some_and(|at| at <= now) {
            let Some(process) = world.start(id) else { return world.exits(id, "refused before raft runs") };
            world.trace(format_args!("{id} starts"));
            world.record(format_args!("{id} starts"));
            self.spawn(id, &process, SimHost::open);
            self.spawn(id, &process, SimHost::join);
            let machine = world.machine(id);
            (machine.process, machine.started_at) = (Some(process), now);
        }
        let machine = world.machine(id);
        let uptime = now - machine.started_at;
        let runs = machine.runs(now);
        let Some(mut process) = machine.process.take_if(|_| runs) else { return };
        if world.work(id, &mut process, uptime) {
            return world.exits(id, "halted");
        }
        world.machine(id).process = Some(process);
    }
}

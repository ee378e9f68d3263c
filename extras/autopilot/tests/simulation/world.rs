//! The hosts, the network between them, and the clock.

use crate::{
    member::{Log, Member},
    neighbour::Neighbour,
    oracle::Oracle,
    rounds::Survey,
};
use oxetcd_autopilot::{DEFAULT_TOKEN, Files, Identity, Joiner, Limits, PeerFinder, Record};
use oxetcd_consensus::{raftpb::Message, replica::Input};
use oxetcd_sim::{Random, mix};
use std::{collections::BTreeMap, fmt::Debug, time::Duration};

pub(crate) type Check = Result<(), String>;

const STEP_MS: u64 = 100;
/// How long the cluster may take to become whole, and how long it must then stay calm.
const RECOVERY_MS: u64 = 240_000;
const CALM_MS: u64 = 15_000;

/// A rule that is taken out, by hiding from the core what it needs to apply it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Sabotage {
    SilenceIsEmpty,
    DamagedIsEmpty,
    InitialMembersAgree,
    ReuseId,
    SetAsideAtOnce,
    AllAreHealthy,
    TokensAgree,
    MissingTokenIsOwn,
    SeedNamesAgree,
    DialersAreSeeds,
    DialsAreIgnored,
    DialsLast,
    TokenOutranksId,
    DeadVotersStay,
    ThreeAreEnough,
    ReadyAtOnce,
    LearnersAlwaysFit,
}

/// What a run's faults may destroy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Losses {
    /// No data is lost; silent voters are removed instead.
    None,
    Minority,
    AllButOneInitialMember,
}

#[derive(Default)]
pub(crate) struct Disk {
    pub(crate) record: Record,
    pub(crate) log: Option<Log>,
    pub(crate) is_damaged: bool,
    pub(crate) copies: usize,
}

pub(crate) enum Process {
    Down { until_ms: u64 },
    Waiting(Box<PendingMember>),
    Running(Box<Member>),
    Removed,
}

pub(crate) struct PendingMember {
    pub(crate) joiner: Joiner,
    pub(crate) peer_finder: PeerFinder,
    pub(crate) began_ms: u64,
    /// When each URL's member last dialed this process.
    pub(crate) dialed_at_ms: BTreeMap<String, u64>,
}

pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) url: String,
    pub(crate) token: &'static str,
    pub(crate) priority: i64,
    pub(crate) sync_ms: u64,
    pub(crate) disk: Disk,
    pub(crate) process: Process,
    pub(crate) survey: Survey,
    /// Hosts of different sides do not reach each other.
    pub(crate) side: u64,
    pub(crate) stalled_until_ms: u64,
    /// The id under which it last ran.
    pub(crate) ran: u64,
}

impl Host {
    pub(crate) fn new(at: usize, token: &'static str, starts_at_ms: u64) -> Host {
        Host {
            name: format!("m{at}"),
            url: format!("http://m{at}"),
            token,
            priority: 0,
            sync_ms: 5,
            disk: Disk::default(),
            process: Process::Down { until_ms: starts_at_ms },
            survey: Survey::default(),
            side: 0,
            stalled_until_ms: 0,
            ran: 0,
        }
    }
}

pub(crate) struct World {
    pub(crate) random: Random,
    pub(crate) now_ms: u64,
    pub(crate) hosts: Vec<Host>,
    pub(crate) founders: usize,
    /// `--initial-cluster`: names by URL.
    pub(crate) seeds: BTreeMap<String, Option<String>>,
    pub(crate) token: &'static str,
    pub(crate) neighbour: Neighbour,
    pub(crate) losses: Losses,
    pub(crate) limits: Limits,
    pub(crate) is_healed: bool,
    /// Whether a joiner has asked the operator for a token, because its own cluster does not list it.
    pub(crate) needs_token: bool,
    pub(crate) wipes: usize,
    /// The host that has just taken a seat, at which a fault is aimed.
    pub(crate) newest: Option<usize>,
    pub(crate) oracle: Oracle,
    pub(crate) sabotage: Option<Sabotage>,
    /// The latest decisions with their hosts, while a script of `tests/traces` runs.
    pub(crate) journal: Option<Vec<(usize, String)>>,
    in_flight: Vec<(u64, usize, Message)>,
    is_traced: bool,
}

impl World {
    pub(crate) fn new(seed: u64, sabotage: Option<Sabotage>) -> World {
        let mut random = Random::new(seed);
        let founders = random.pick(&[1, 2, 3, 3, 3, 3, 5]).unwrap();
        let size = founders + random.pick(&[0, 0, 1, 2]).unwrap();
        let losses = [Losses::None, Losses::Minority, Losses::Minority, Losses::AllButOneInitialMember];
        let losses = random.pick(&losses).unwrap();
        let has_priorities = random.chance(300);
        let spread_ms = random.pick(&[1, 3000, 10_000]).unwrap();
        let token = random.pick(&[DEFAULT_TOKEN, "ours"]).unwrap();
        let host = |at: usize| Host {
            priority: if has_priorities { random.below(3) as i64 - 1 } else { 0 },
            ..Host::new(at, token, random.below(spread_ms * if at < founders { 1 } else { 4 }))
        };
        let hosts: Vec<Host> = (0..size).map(host).collect();
        let seeds =
            hosts[..founders].iter().map(|host| (host.url.clone(), Some(host.name.clone()))).collect();
        let remove_after = (losses == Losses::None).then_some(Duration::from_secs(4));
        World {
            limits: Limits { max_learners: random.between(1, 2) as usize, remove_after, founders },
            neighbour: Neighbour::new(&mut random),
            seeds,
            token,
            is_traced: std::env::var_os("SIM_TRACE").is_some(),
            oracle: Oracle::default(),
            journal: None,
            in_flight: Vec::new(),
            is_healed: false,
            needs_token: false,
            now_ms: 0,
            wipes: 0,
            newest: None,
            random,
            hosts,
            founders,
            losses,
            sabotage,
        }
    }

    /// Three initial members that start at `starts_at_ms`, and meet no faults.
    pub(crate) fn of_three(token: &'static str, starts_at_ms: u64) -> World {
        let mut world = World::new(1, None);
        world.hosts = (0..3).map(|at| Host::new(at, token, starts_at_ms)).collect();
        world.seeds = world.hosts.iter().map(|host| (host.url.clone(), Some(host.name.clone()))).collect();
        world.founders = 3;
        world.token = token;
        world.losses = Losses::Minority;
        world.limits = Limits { max_learners: 1, remove_after: None, founders: 3 };
        world.is_healed = true;
        world
    }

    /// Replaces the default token on all hosts, if a joiner has asked for that.
    pub(crate) fn give_token_if_asked(&mut self) {
        if !std::mem::take(&mut self.needs_token) {
            return;
        }
        self.token = "ours";
        for host in self.hosts.iter_mut().filter(|host| host.token == DEFAULT_TOKEN) {
            host.token = self.token;
            // A joiner reads its token when it starts.
            if matches!(host.process, Process::Waiting(_)) {
                host.process = Process::Down { until_ms: 0 };
            }
        }
    }

    pub(crate) fn run(&mut self) -> Check {
        // Frequent faults hit the bootstrap, and rare ones the changes after it.
        let (permille, until_ms) = self.random.pick(&[(400, 20_000), (100, 40_000), (30, 80_000)]).unwrap();
        while self.now_ms < until_ms {
            if self.random.chance(permille) {
                let at = self.random.below(self.hosts.len() as u64);
                self.fault(at as usize);
            }
            if let Some(at) = self.newest.take_if(|_| self.random.chance(250)) {
                self.fault(at);
            }
            self.step()?;
        }
        self.heal();
        self.settle()?;
        if self.losses == Losses::AllButOneInitialMember { Ok(()) } else { self.do_routine_job() }
    }

    /// Runs until the cluster is whole, and has been calm for a while.
    pub(crate) fn settle(&mut self) -> Check {
        let began_ms = self.now_ms;
        let mut calm_since_ms = self.now_ms;
        while self.now_ms < calm_since_ms + CALM_MS {
            let actions = self.oracle.actions;
            self.give_token_if_asked();
            self.step()?;
            let state =
                if self.losses == Losses::AllButOneInitialMember { Ok(()) } else { self.check_whole() };
            if state.is_err() || actions != self.oracle.actions {
                calm_since_ms = self.now_ms;
            }
            if calm_since_ms > began_ms + RECOVERY_MS {
                return state.and(Err("autopilot never rests".to_owned()));
            }
        }
        Ok(())
    }

    pub(crate) fn trace(&self, at: usize, event: impl FnOnce() -> String) {
        if self.is_traced {
            eprintln!("{:>7} m{at} {}", self.now_ms, event());
        }
    }

    /// Adds a decision of host `at` to the journal, if one is kept.
    pub(crate) fn record(&mut self, at: usize, decision: &dyn Debug) {
        if let Some(journal) = &mut self.journal {
            journal.push((at, format!("{decision:?}")));
        }
    }

    pub(crate) fn member(&self, at: usize) -> Option<&Member> {
        if let Process::Running(member) = &self.hosts[at].process { Some(member) } else { None }
    }

    pub(crate) fn reaches(&self, from: usize, to: usize) -> bool {
        self.hosts[from].side == self.hosts[to].side
    }

    /// Whether the transport joins two members: one of them must know where the other is.
    pub(crate) fn is_connected(&self, one: usize, other: usize) -> bool {
        let Some((a, b)) = self.member(one).zip(self.member(other)) else { return false };
        let dials = a.dials(b.id, &self.hosts[other].url) || b.dials(a.id, &self.hosts[one].url);
        dials && a.state.cluster_id == b.state.cluster_id && self.reaches(one, other)
    }

    pub(crate) fn host_of(&self, id: u64) -> Option<usize> {
        (0..self.hosts.len()).find(|at| self.member(*at).is_some_and(|member| member.id == id))
    }

    pub(crate) fn step(&mut self) -> Check {
        self.now_ms += STEP_MS;
        let (due, later) =
            std::mem::take(&mut self.in_flight).into_iter().partition(|sent| sent.0 <= self.now_ms);
        self.in_flight = later;
        for (_, from, message) in due {
            self.deliver(from, message);
        }
        for at in 0..self.hosts.len() {
            match self.hosts[at].process {
                _ if self.hosts[at].stalled_until_ms > self.now_ms => continue,
                Process::Down { until_ms } if until_ms <= self.now_ms => self.start(at)?,
                Process::Down { .. } | Process::Removed => continue,
                Process::Waiting(_) => {}
                Process::Running(_) => self.run_member(at)?,
            }
            self.continue_round(at)?;
        }
        Ok(())
    }

    fn deliver(&mut self, from: usize, message: Message) {
        let Some(to) = self.host_of(message.to()).filter(|to| self.is_connected(from, *to)) else { return };
        if let Process::Running(member) = &mut self.hosts[to].process
            && !member.state.removed.contains(&message.from())
        {
            member.inbox.push(Input::Step(Box::new(message)));
        }
    }

    fn run_member(&mut self, at: usize) -> Check {
        // A peer refuses the connection of a removed member.
        let id = self.member(at).unwrap().id;
        let knows = |other| self.member(other).is_some_and(|its| its.state.removed.contains(&id));
        let is_removed = (0..self.hosts.len()).any(|other| self.reaches(at, other) && knows(other));
        let host = &mut self.hosts[at];
        let writes = self.random.chance(100);
        let Process::Running(member) = &mut host.process else { return Ok(()) };
        host.ran = id;
        self.oracle.ran_at_ms.insert(id, self.now_ms);
        for message in member.run(self.now_ms, host.disk.log.as_mut().unwrap(), writes, &mut self.oracle)? {
            if self.is_healed || !self.random.chance(10) {
                let delay_ms = host.sync_ms / 2 + self.random.below(110);
                self.in_flight.push((self.now_ms + delay_ms, at, message));
            }
        }
        let record = &mut host.disk.record;
        record.has_applied &= !member.has_joined;
        if is_removed && record.has_applied {
            record.condemn("replaced".to_owned(), true);
            host.process = Process::Down { until_ms: 0 };
        } else if is_removed {
            host.process = Process::Removed;
            self.trace(at, || "is removed".to_owned());
        }
        Ok(())
    }

    fn start(&mut self, at: usize) -> Check {
        let founders = self.hosts[..self.founders].iter().map(|host| host.name.clone()).collect();
        let host = &mut self.hosts[at];
        let mut fresh_id = self.random.number() | 1;
        let disk = &mut host.disk;
        host.survey = Survey::default();
        if disk.record.may_open(disk.log.is_some()) {
            if !disk.is_damaged {
                return self.open(at);
            }
            disk.record.condemn("damaged".to_owned(), false);
        }
        let mut files = Files { has_data: disk.log.is_some(), copies: disk.copies, free_bytes: u64::MAX };
        match self.sabotage {
            Some(Sabotage::DamagedIsEmpty) => (files, disk.record) = (Files::default(), Record::default()),
            Some(Sabotage::ReuseId) if host.ran != 0 && !files.has_data => fresh_id = host.ran,
            _ => {}
        }
        let identity = Identity {
            name: host.name.clone(),
            peer_urls: vec![host.url.clone()],
            token: host.token.to_owned(),
            founders,
            cluster_id_of,
        };
        let peer_finder = PeerFinder::new(identity.clone());
        let joiner = Joiner::new(identity, disk.record.clone(), files, fresh_id);
        disk.record = joiner.record.clone();
        host.process = Process::Waiting(Box::new(PendingMember {
            joiner,
            peer_finder,
            began_ms: self.now_ms,
            dialed_at_ms: BTreeMap::new(),
        }));
        self.trace(at, || "waits".to_owned());
        Ok(())
    }

    fn open(&mut self, at: usize) -> Check {
        let seat = self.hosts[at].disk.record.seat.take();
        let host = &mut self.hosts[at];
        let seed = self.random.number();
        let log = host.disk.log.get_or_insert_with(|| Log::new(seat.as_ref().unwrap()));
        let remotes = seat.map(|seat| seat.members).unwrap_or_default();
        let member = Member::start(log, remotes, self.now_ms, seed);
        host.disk.record =
            host.disk.record.reopened(log.id, log.cluster_id, &[&log.members[..], &member.remotes].concat());
        host.process = Process::Running(Box::new(member));
        self.trace(at, || format!("runs as {:x}", self.hosts[at].disk.record.id));
        Ok(())
    }
}

fn cluster_id_of(ids: &[u64]) -> u64 {
    ids.iter().fold(0, |sum, id| sum ^ mix(0, *id))
}

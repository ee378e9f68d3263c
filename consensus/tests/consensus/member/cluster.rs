//! Members on simulated time and a simulated network.

use std::collections::{BTreeMap, BTreeSet};
use std::{io::ErrorKind::StorageFull, sync::Arc, time::Duration};

use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::node::Role;
use oxetcd_consensus::raftpb::Message;
use oxetcd_consensus::{ChangeError, Member, MemberConfig, MemberError, Reply, RequestId, WalError};

use super::{Journal, config};

/// Steps in a second.
pub(super) const SECOND: u32 = 20;

/// Gets a message and the current step. Returns the step of its arrival, or `None` to lose it.
type Network = Box<dyn FnMut(&mut Message, u32) -> Option<u32>>;
pub(super) type Change = fn(&mut Member<Journal>, u64) -> RequestId;

pub(super) struct Process {
    pub(super) member: Member<Journal>,
    pub(super) replies: BTreeMap<RequestId, Reply<u8>>,
    started: u32,
}

pub(super) struct Cluster {
    pub(super) config: MemberConfig,
    pub(super) disks: BTreeMap<u64, MemDisk>,
    pub(super) up: BTreeMap<u64, Process>,
    /// The members whose turn has failed with [`MemberError::Removed`].
    pub(super) removed: BTreeSet<u64>,
    pub(super) cut_off: Option<u64>,
    pub(super) network: Network,
    in_flight: BTreeMap<u32, Vec<Message>>,
    now: u32,
}

impl Cluster {
    pub(super) fn unstarted(size: u64) -> Cluster {
        Cluster {
            config: config(1, size),
            disks: BTreeMap::new(),
            up: BTreeMap::new(),
            removed: BTreeSet::new(),
            cut_off: None,
            network: Box::new(|_, now| Some(now)),
            in_flight: BTreeMap::new(),
            now: 0,
        }
    }

    pub(super) fn of(size: u64) -> Cluster {
        let mut cluster = Cluster::unstarted(size);
        for id in 1..=size {
            cluster.start(id);
        }
        cluster
    }

    /// Starts a member, after a power cut if it has run.
    pub(super) fn start(&mut self, id: u64) {
        self.start_with(id, Vec::new());
    }

    pub(super) fn start_with(&mut self, id: u64, state: Vec<u8>) {
        let seed = self.seed(id);
        self.disks.entry(id).or_default().crash(seed);
        self.open(id, state);
    }

    fn seed(&self, id: u64) -> u64 {
        id << 32 | u64::from(self.now)
    }

    /// Starts a member whose disk has kept even its unsynced writes.
    pub(super) fn open(&mut self, id: u64, state: Vec<u8>) {
        let seed = self.seed(id);
        let disk = &self.disks[&id];
        self.up.remove(&id);
        self.removed.remove(&id);
        let mut config = self.config.clone();
        config.id = id;
        config.election_seed = Some(seed);
        let open = if config.members.contains(&id) { Member::open_on } else { Member::join_on };
        let member = open(Arc::new(disk.clone()), "/var/data", config, Journal(state)).unwrap();
        self.up.insert(id, Process { member, replies: BTreeMap::new(), started: self.now });
    }

    pub(super) fn restart_all(&mut self) {
        self.in_flight.clear();
        for id in Vec::from_iter(self.up.keys().copied()) {
            self.start(id);
        }
    }

    pub(super) fn heal(&mut self) {
        self.cut_off = None;
        self.network = Box::new(|_, now| Some(now));
    }

    pub(super) fn member(&mut self, id: u64) -> &mut Member<Journal> {
        &mut self.up.get_mut(&id).unwrap().member
    }

    pub(super) fn step(&mut self) {
        self.now += 1;
        let mut sent = Vec::new();
        let mut failed = Vec::new();
        for (id, process) in &mut self.up {
            match process
                .member
                .turn(Duration::from_secs(1) * (self.now - process.started) / SECOND, &mut sent)
            {
                Ok(replies) => process.replies.extend(replies),
                Err(MemberError::Removed) => _ = self.removed.insert(*id),
                // Only a test makes a disk full.
                Err(MemberError::Wal(WalError::Io { source, .. })) if source.kind() == StorageFull => {
                    failed.push(*id)
                }
                Err(error) => panic!("member {id}: {error}"),
            }
        }
        self.up.retain(|id, _| !failed.contains(id));
        sent.retain(|message| self.cut_off.is_none_or(|id| id != message.from() && id != message.to()));
        for mut message in sent {
            if let Some(arrival) = (self.network)(&mut message, self.now) {
                self.in_flight.entry(arrival).or_default().push(message);
            }
        }
        for message in self.in_flight.remove(&self.now).unwrap_or_default() {
            if let Some(process) = self.up.get_mut(&message.to()) {
                process.member.step(message);
            }
        }
    }

    #[track_caller]
    pub(super) fn until<T>(&mut self, mut found: impl FnMut(&mut Cluster) -> Option<T>) -> T {
        let step = |_| {
            self.step();
            found(self)
        };
        (0..120 * SECOND).find_map(step).expect("it happens within two minutes")
    }

    pub(super) fn leader(&mut self) -> u64 {
        self.until(|cluster| {
            cluster
                .up
                .iter()
                .find_map(|(id, process)| (process.member.status().role == Role::Leader).then_some(*id))
        })
    }

    pub(super) fn reply(&mut self, at: u64, request: RequestId) -> Reply<u8> {
        self.until(|cluster| cluster.up.get_mut(&at)?.replies.remove(&request))
    }

    pub(super) fn write(&mut self, at: u64, number: u8) -> Reply<u8> {
        let request = self.member(at).propose([number]).unwrap();
        self.reply(at, request)
    }

    #[track_caller]
    pub(super) fn write_all(&mut self, at: u64, numbers: std::ops::Range<u8>) {
        // A command that is forwarded to a dead leader is lost.
        assert!(self.read(at).is_some());
        for number in numbers {
            assert_eq!(self.write(at, number), Reply::Applied(number));
        }
    }

    pub(super) fn read(&mut self, at: u64) -> Option<Vec<u8>> {
        let request = self.member(at).read();
        (self.reply(at, request) == Reply::Readable).then(|| self.member(at).state().0.clone())
    }

    pub(super) fn change(&mut self, at: u64, change: Change, id: u64) -> Result<(), ChangeError> {
        let request = change(self.member(at), id);
        let (answered, result) = self.until(|cluster| cluster.member(at).take_change_results().pop());
        assert_eq!(answered, request);
        assert!(!self.up[&at].replies.contains_key(&request));
        result
    }

    pub(super) fn add_voter(&mut self, at: u64, id: u64) {
        self.start_with(id, vec![255]);
        self.change(at, Member::add_learner, id).unwrap();
        self.change(at, Member::promote, id).unwrap();
    }

    pub(super) fn await_removal(&mut self, id: u64) {
        self.until(|cluster| cluster.removed.contains(&id).then_some(()));
        self.up.remove(&id);
    }
}

//! `Member` on disks that fail and lose power, and on a network that loses messages.

use std::{io, path::Path, sync::Arc, time::Duration};

use oxetcd_consensus::disk::{Fault, MemDisk};
use oxetcd_consensus::raftpb::{Message, MessageType};
use oxetcd_consensus::{Disk, Member, MemberConfig, MemberError, Replicated, Reply, RequestId, WalError};

/// The first byte of each command; 0 for an empty one.
#[derive(Default)]
struct Journal(Vec<u8>);

impl Replicated for Journal {
    type Output = u8;

    fn apply(&mut self, command: &[u8]) -> io::Result<u8> {
        let first = command.first().copied().unwrap_or(0);
        self.0.push(first);
        Ok(first)
    }

    fn snapshot(&self) -> io::Result<Vec<u8>> {
        Ok(self.0.clone())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        self.0 = snapshot.to_vec();
        Ok(())
    }
}

fn config(id: u64, size: u64) -> MemberConfig {
    let mut config = MemberConfig::new(id, 1..=size);
    config.snapshot_entries = 5;
    config.wal.segment_bytes = 2048;
    config.election_seed = Some(id);
    config
}

fn open(disk: &MemDisk, config: MemberConfig) -> Result<Member<Journal>, MemberError> {
    Member::open_on(Arc::new(disk.clone()), "/var/data", config, Journal::default())
}

fn write(member: &mut Member<Journal>, number: u8) -> Result<(), MemberError> {
    let id = member.propose(vec![number; usize::from(number.min(1)) * 300])?;
    let replies = member.turn(Duration::ZERO, &mut ()).inspect_err(|_| {
        assert!(matches!(member.turn(Duration::ZERO, &mut ()), Err(MemberError::Stopped)));
    })?;
    assert_eq!(replies, [(id, Reply::Applied(number))]);
    Ok(())
}

#[test]
fn a_crash_at_any_disk_operation_loses_and_repeats_nothing() {
    let run = |disk: &MemDisk| {
        let Ok(mut member) = open(disk, config(1, 1)) else { return 0 };
        (0..20).take_while(|number| write(&mut member, *number).is_ok()).count()
    };
    let healthy = MemDisk::new();
    assert_eq!(run(&healthy), 20);
    for (skip, seed) in (0..healthy.changes()).flat_map(|skip| (0..5).map(move |seed| (skip, seed))) {
        let disk = MemDisk::new();
        disk.fail_after(skip, Fault::Error(io::ErrorKind::Other));
        let acknowledged = run(&disk);
        if seed > 0 {
            disk.crash(skip * 5 + seed);
        }
        let mut member = open(&disk, config(1, 1)).unwrap_or_else(|error| panic!("{skip} {seed}: {error}"));
        let found = member.state().0.len();
        assert!((acknowledged..=acknowledged + 1).contains(&found), "{skip} {seed}");
        write(&mut member, found as u8).unwrap();
        disk.crash(seed);
        assert_eq!(open(&disk, config(1, 1)).unwrap().state().0, Vec::from_iter(0..=found as u8));
    }
}

#[test]
fn reopening_replaces_the_initial_state() {
    let disk = MemDisk::new();
    write(&mut open(&disk, config(1, 1)).unwrap(), 7).unwrap();
    let member = Member::open_on(Arc::new(disk), "/var/data", config(1, 1), Journal(vec![7])).unwrap();
    assert_eq!(member.state().0, [7]);
}

#[test]
fn old_files_are_removed_by_count_and_by_size() {
    for limits in [(5, usize::MAX), (u64::MAX, 1500)] {
        let (disk, mut config) = (MemDisk::new(), config(1, 1));
        (config.snapshot_entries, config.snapshot_bytes) = limits;
        let mut member = open(&disk, config).unwrap();
        (0..200).for_each(|number| write(&mut member, number).unwrap());
        assert!(disk.list(Path::new("/var/data/wal")).unwrap().len() <= 4);
        assert_eq!(disk.list(Path::new("/var/data/snap")).unwrap().len(), 1);
    }
}

#[test]
fn the_largest_command_is_read_back() {
    let disk = MemDisk::new();
    let mut member = open(&disk, config(1, 1)).unwrap();
    assert!(matches!(member.propose(vec![1; (8 << 20) + 1]), Err(MemberError::TooLarge(_))));
    member.propose(vec![2; 8 << 20]).unwrap();
    member.turn(Duration::ZERO, &mut ()).unwrap();
    drop(member);
    assert_eq!(open(&disk, config(1, 1)).unwrap().state().0, [2]);
}

#[test]
fn wrong_settings_and_incomplete_directories_are_refused() {
    let disk = MemDisk::new();
    assert!(matches!(open(&disk, config(4, 3)), Err(MemberError::InvalidConfig(_))));
    let member = open(&disk, config(1, 3)).unwrap();
    assert!(matches!(open(&disk, config(1, 3)), Err(MemberError::Wal(WalError::Locked(_)))));
    drop(member);
    for other in [config(2, 3), config(1, 1)] {
        assert!(matches!(open(&disk, other), Err(MemberError::WrongDirectory { .. })));
    }
    disk.corrupt(Path::new("/var/data/snap/0000000000000001-0000000000000001.snap"), Vec::clear);
    assert!(matches!(open(&disk, config(1, 3)), Err(MemberError::Snapshot(_))));
    disk.remove_dir(Path::new("/var/data/wal")).unwrap();
    assert!(matches!(open(&disk, config(1, 3)), Err(MemberError::MissingLog(_))));
}

struct Cluster {
    disks: [MemDisk; 3],
    members: Vec<Member<Journal>>,
    cut_off: Option<u64>,
    snapshots_to_lose: usize,
}

impl Cluster {
    /// Cuts the power of all disks, and starts a member on each.
    fn start(disks: [MemDisk; 3]) -> Cluster {
        disks.iter().for_each(|disk| disk.crash(1));
        let members = (1..).zip(&disks).map(|(id, disk)| open(disk, config(id, 3)).unwrap()).collect();
        Cluster { disks, members, cut_off: None, snapshots_to_lose: 0 }
    }

    /// Runs until the request of the member at position `asked` has a reply.
    fn reply(&mut self, asked: usize, request: RequestId) -> Reply<u8> {
        for _ in 0..100 {
            let mut sent = Vec::new();
            let turn = |member: &mut Member<_>| member.turn(member.deadline(), &mut sent).unwrap();
            let mut replies: Vec<_> = self.members.iter_mut().map(turn).collect();
            sent.into_iter().for_each(|message| self.deliver(message));
            if let Some((id, reply)) = replies[asked].pop() {
                assert_eq!(id, request);
                return reply;
            }
        }
        panic!("no reply, not even a timeout");
    }

    fn deliver(&mut self, message: Message) {
        if self.cut_off.is_some_and(|id| id == message.from() || id == message.to()) {
            return;
        }
        if message.r#type() == MessageType::MsgSnap && self.snapshots_to_lose > 0 {
            self.snapshots_to_lose -= 1;
        } else {
            self.members[message.to() as usize - 1].step(message);
        }
    }

    fn write(&mut self, at: usize, number: u8) -> Reply<u8> {
        let request = self.members[at].propose([number]).unwrap();
        self.reply(at, request)
    }

    fn read(&mut self, at: usize) -> Option<Vec<u8>> {
        let request = self.members[at].read();
        (self.reply(at, request) == Reply::Readable).then(|| self.members[at].state().0.clone())
    }
}

#[test]
fn a_follower_catches_up_although_a_snapshot_is_lost() {
    for restarts in [false, true] {
        let mut cluster = Cluster { cut_off: Some(3), ..Cluster::start(Default::default()) };
        for number in 0..30 {
            assert_eq!(cluster.write(usize::from(number % 2), number), Reply::Applied(number));
        }
        assert_eq!(cluster.write(2, 99), Reply::TimedOut);
        assert_eq!(cluster.read(2), None);
        if restarts {
            cluster = Cluster::start(cluster.disks);
        }
        cluster = Cluster { cut_off: None, snapshots_to_lose: 1, ..cluster };
        assert_eq!((0..3).find_map(|_| cluster.read(2)), Some(Vec::from_iter(0..30)));
        assert_eq!(cluster.snapshots_to_lose, 0);
        assert_eq!(Cluster::start(cluster.disks).read(2), Some(Vec::from_iter(0..30)));
    }
}

#[test]
fn an_entry_from_before_a_restart_completes_no_request() {
    let mut disks: [MemDisk; 3] = Default::default();
    for number in 0..6 {
        let mut cluster = Cluster::start(disks);
        assert_eq!(cluster.write(0, number), Reply::Applied(number));
        disks = cluster.disks;
    }
}

//! `Member` on disks that fail and lose power, and on a network that loses messages.

mod chaos;
mod cluster;
mod initial_state;
mod membership;
mod replacement;
mod restarts;
mod transfers;
mod upgrade;

use std::{cell::Cell, io, path::Path, sync::Arc, time::Duration};

use cluster::Cluster;
use oxetcd_consensus::disk::{Fault, MemDisk};
use oxetcd_consensus::{Disk, Member, MemberConfig, MemberError, Replicated, Reply, WalError};

thread_local! {
    /// How often this test's journals have been saved, and restored.
    static SNAPSHOTS: Cell<u32> = const { Cell::new(0) };
    static RESTORES: Cell<u32> = const { Cell::new(0) };
}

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
        SNAPSHOTS.set(SNAPSHOTS.get() + 1);
        Ok(self.0.clone())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        RESTORES.set(RESTORES.get() + 1);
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
        let disk = MemDisk::new();
        let mut config = config(1, 1);
        (config.snapshot_entries, config.snapshot_bytes) = limits;
        let mut member = open(&disk, config).unwrap();
        for number in 0..200 {
            write(&mut member, number).unwrap();
        }
        assert!(disk.list(Path::new("/var/data/wal")).unwrap().len() <= 4);
        assert_eq!(disk.list(Path::new("/var/data/snap")).unwrap().len(), 1);
    }
}

#[test]
fn a_file_that_cannot_be_purged_does_not_stop_the_member() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(oxetcd_consensus::OsDisk);
    let mut member = Member::open_on(disk, dir.path(), config(1, 1), Journal::default()).unwrap();
    let first = dir.path().join("snap/0000000000000001-0000000000000001.snap");
    // A directory cannot be removed as a file, not even by root.
    let obstacle = dir.path().join("snap/0000000000000000-0000000000000001.snap");
    std::fs::create_dir(&obstacle).unwrap();
    assert!(first.exists());
    for number in 0..12 {
        write(&mut member, number).unwrap();
    }
    assert!(!first.exists());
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
    for wrong in [config(1, 3), config(0, 3), config(4, 0)] {
        let joined = Member::join_on(Arc::new(disk.clone()), "/var/data", wrong, Journal::default());
        assert!(matches!(joined, Err(MemberError::InvalidConfig(_))));
    }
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

#[test]
fn an_entry_from_before_a_restart_completes_no_request() {
    let mut cluster = Cluster::of(3);
    for number in 0..6 {
        assert_eq!(cluster.write(1, number), Reply::Applied(number));
        cluster.restart_all();
    }
}

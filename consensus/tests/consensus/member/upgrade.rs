//! Directories and peers of format 1.
//!
//! `format1/` has the directories of three members that release 97d80f56 wrote, with these tests' settings
//! and the commands 0 to 11. The last commands are only in the logs.

use std::{fs, path::Path};

use oxetcd_consensus::disk::{MemDisk, Open};
use oxetcd_consensus::{ChangeError, Disk, Member, MemberError};

use super::{cluster::Cluster, config, open};

fn stored_disk(id: u64) -> MemDisk {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/consensus/member/format1/{id}"));
    let disk = MemDisk::new();
    for directory in ["wal", "snap"] {
        let dir = Path::new("/var/data").join(directory);
        disk.create_dir(&dir).unwrap();
        for file in fs::read_dir(stored.join(directory)).unwrap().map(Result::unwrap) {
            let mut copy = disk.open(&dir.join(file.file_name()), Open::Create).unwrap();
            copy.write_at(&fs::read(file.path()).unwrap(), 0).unwrap();
            copy.sync_data().unwrap();
        }
        for dir in dir.ancestors() {
            disk.sync_dir(dir).unwrap();
        }
    }
    disk
}

fn upgraded() -> Cluster {
    let mut cluster = Cluster::unstarted(3);
    for id in 1..=3 {
        cluster.disks.insert(id, stored_disk(id));
        cluster.start_with(id, vec![99]);
    }
    cluster
}

/// Makes a member's messages look like those of that release, and checks that it gets no snapshot or entry of
/// format 2.
fn pose_as_earlier(cluster: &mut Cluster, id: u64) {
    cluster.network = Box::new(move |message, now| {
        if message.from() == id {
            message.vote = None;
        } else if message.to() == id {
            assert!(message.snapshot.iter().all(|snapshot| snapshot.data().starts_with(&[0, 1, 2])));
            let mut logged = message.entries.iter().filter(|entry| entry.index() > 0);
            assert!(logged.all(|entry| [0, 17].contains(&entry.data().len())));
        }
        Some(now)
    });
}

#[test]
fn directories_of_format_1_open_whole_and_keep_it_until_the_membership_changes() {
    let mut cluster = upgraded();
    for id in 1..=3 {
        assert_eq!(cluster.read(id), Some(Vec::from_iter(0..12)));
    }
    let disk = cluster.disks[&2].clone();
    let snapshots =
        || ["snap", "snap2"].map(|name| disk.list(&Path::new("/var/data").join(name)).unwrap().len());
    cluster.write_all(2, 12..20);
    assert_eq!(snapshots(), [1, 0]);
    cluster.add_voter(2, 4);
    cluster.change(2, Member::remove, 1).unwrap();
    cluster.await_removal(1);
    cluster.write_all(2, 20..30);
    assert_eq!(snapshots(), [0, 1]);
    cluster.restart_all();
    for id in 2..=4 {
        assert_eq!(cluster.read(id), Some(Vec::from_iter(0..30)));
    }
    drop(cluster);
    disk.remove_dir(Path::new("/var/data/wal")).unwrap();
    assert!(matches!(open(&disk, config(2, 3)), Err(MemberError::MissingLog(_))));
}

#[test]
fn the_membership_is_fixed_until_all_members_are_upgraded() {
    for earlier in 1..=3 {
        let mut cluster = upgraded();
        pose_as_earlier(&mut cluster, earlier);
        let asked = earlier % 3 + 1;
        assert_eq!(cluster.change(asked, Member::add_learner, 4), Err(ChangeError::EarlierRelease));
        cluster.cut_off = Some(earlier);
        cluster.write_all(asked, 12..30);
        cluster.cut_off = None;
        assert_eq!(cluster.read(earlier), Some(Vec::from_iter(0..30)));
        cluster.heal();
        cluster.add_voter(asked, 4);
    }
}

#[test]
fn an_earlier_release_that_has_missed_a_change_gets_no_snapshot() {
    let mut cluster = upgraded();
    cluster.cut_off = Some(3);
    cluster.add_voter(1, 4);
    cluster.write_all(1, 12..30);
    cluster.heal();
    pose_as_earlier(&mut cluster, 3);
    assert_eq!(cluster.read(3), None);
    cluster.heal();
    assert_eq!(cluster.read(3), Some(Vec::from_iter(0..30)));
}

#[test]
fn initial_members_beside_an_earlier_release_log_no_initial_state() {
    for earlier in 1..=3 {
        let mut cluster = Cluster::of(3);
        pose_as_earlier(&mut cluster, earlier);
        for id in 1..=3 {
            assert_eq!(cluster.read(id), Some(Vec::new()));
        }
    }
}

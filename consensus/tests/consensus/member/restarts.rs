//! Handing over before a stop, and starting without creating a directory.

use std::{io, path::Path, sync::Arc};

use oxetcd_consensus::disk::{Fault, MemDisk, Open};
use oxetcd_consensus::raftpb::MessageType;
use oxetcd_consensus::{ChangeError, Disk, Member, MemberError, Reply};

use super::cluster::{Cluster, SECOND};
use super::{Journal, config, open};

fn reopen(disk: &MemDisk, id: u64) -> Result<Member<Journal>, MemberError> {
    Member::reopen_on(Arc::new(disk.clone()), "/var/data", config(id, 1), Journal(vec![99]))
}

fn hand_over(cluster: &mut Cluster, at: u64) -> Result<(), ChangeError> {
    cluster.change(at, |member, _| member.hand_over(), at)
}

#[test]
fn reopening_needs_the_members_directory() {
    let mut cluster = Cluster::of(1);
    cluster.write_all(1, 0..3);
    cluster.add_voter(1, 2);
    cluster.up.clear();
    for id in [1, 2] {
        let empty = MemDisk::new();
        assert!(matches!(reopen(&empty, id), Err(MemberError::NotFound(_))));
        assert_eq!(empty.changes(), 0);
        assert_eq!(reopen(&cluster.disks[&id], id).unwrap().state().0, [0, 1, 2]);
    }
}

#[test]
fn reopening_completes_no_interrupted_creation() {
    for skip in 0.. {
        let disk = MemDisk::new();
        disk.fail_after(skip, Fault::Error(io::ErrorKind::Other));
        if open(&disk, config(1, 1)).is_ok() {
            break;
        }
        match reopen(&disk, 1) {
            Ok(member) => assert!(member.state().0.is_empty()),
            Err(error) => assert!(matches!(error, MemberError::NotFound(_)), "{error}"),
        }
    }
}

#[test]
fn reopening_removes_only_unfinished_snapshot_files() {
    let disk = MemDisk::new();
    drop(open(&disk, config(1, 1)).unwrap());
    let dir = Path::new("/var/data/snap");
    disk.open(&dir.join("notes.snap.tmp"), Open::Create).unwrap();
    let kept = disk.list(dir).unwrap();
    disk.open(&dir.join(format!("{:016x}-{:016x}.snap.tmp", 1, 7)), Open::Create).unwrap();
    reopen(&disk, 1).unwrap();
    assert_eq!(disk.list(dir).unwrap(), kept);
}

#[test]
fn a_leadership_transfer_avoids_a_dead_voter_and_loses_no_command() {
    for offset in 0..4 {
        let mut cluster = Cluster::of(5);
        cluster.write_all(1, 0..1);
        let leader = cluster.leader();
        cluster.up.remove(&((leader + offset) % 5 + 1));
        let client = *cluster.up.keys().find(|id| **id != leader).unwrap();
        let handover = cluster.member(leader).hand_over();
        let mut requests = Vec::new();
        let result = cluster.until(|cluster| {
            requests.push(cluster.member(client).propose([7]).unwrap());
            cluster.member(leader).take_change_results().pop()
        });
        assert_eq!(result, (handover, Ok(())));
        assert!(requests.len() < SECOND as usize, "it took an election timeout");
        let term = cluster.up.remove(&leader).unwrap().member.status().term;
        for request in requests {
            assert_eq!(cluster.reply(client, request), Reply::Applied(7));
        }
        assert_eq!(cluster.member(client).status().term, term);
    }
}

#[test]
fn a_leadership_transfer_without_a_successor_fails_and_can_be_repeated() {
    let mut cluster = Cluster::of(1);
    assert_eq!(hand_over(&mut cluster, 1), Err(ChangeError::NoSuccessor));
    cluster.add_voter(1, 2);
    assert_eq!(hand_over(&mut cluster, 2), Ok(()), "a follower");
    cluster.network =
        Box::new(|message, now| (message.r#type() != MessageType::MsgTimeoutNow).then_some(now));
    assert_eq!(hand_over(&mut cluster, 1), Err(ChangeError::NoSuccessor));
    cluster.write_all(1, 0..1);
    cluster.heal();
    assert_eq!(hand_over(&mut cluster, 1), Ok(()));
    assert_eq!(cluster.leader(), 2);
}

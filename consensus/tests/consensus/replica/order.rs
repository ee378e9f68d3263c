//! What waits for a sync, and what does not.

use super::support::*;
use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::raftpb::{EntryType, Message, MessageType};
use oxetcd_consensus::replica::{Input, Start, Work};
use oxetcd_consensus::{NodeConfig, SnapStore, Wal, WalOptions};
use std::{error::Error, path::Path, sync::Arc};

fn order(work: &[Work<u64>]) -> Vec<&'static str> {
    let name = |work: &Work<u64>| match work {
        Work::Send(_) => Some("send"),
        Work::Append { sync: true, .. } => Some("sync"),
        Work::Apply(_) => Some("apply"),
        Work::ChangeMembers(_) => Some("change"),
        _ => None,
    };
    work.iter().filter_map(name).collect()
}

#[test]
fn a_committed_entry_does_not_wait_for_the_next_sync() {
    let acknowledgement = Message { index: Some(1), ..message(MessageType::MsgAppResp, 1, 2) };
    let work = Member::leader().round([Input::Step(Box::new(acknowledgement)), propose("next")]);
    assert_eq!(order(&work), ["send", "apply", "sync"]);
}

#[test]
fn an_entry_is_acknowledged_and_applied_only_after_its_own_sync() {
    let mut member = Member::follower();
    member.receive(append(LEADER, &[(1, "a")], 0));
    let work = member.receive(append(LEADER, &[(1, "a"), (1, "b")], 2));
    assert_eq!(order(&work), ["apply", "sync", "send", "apply"]);
}

#[test]
fn a_committed_membership_change_waits_for_the_append() {
    let with_change = |mut append: Message| {
        append.entries[0].set_type(EntryType::EntryConfChange);
        append
    };
    let mut member = Member::follower();
    member.receive(with_change(append(LEADER, &[(1, "")], 0)));
    let work = member.receive(with_change(append(LEADER, &[(1, ""), (1, "b")], 1)));
    assert_eq!(order(&work), ["sync", "send", "change"]);
}

#[test]
fn a_vote_survives_a_power_cut_once_it_is_sent() {
    let options = || WalOptions { segment_bytes: 4096, ..WalOptions::default() };
    let dir = Path::new("/wal");
    for seed in 0..20 {
        let disk = Arc::new(MemDisk::new());
        let mut wal = Wal::create(disk.clone(), dir, b"member", options()).unwrap();
        let snapshots = SnapStore::new(disk.clone(), Path::new("/snap"));
        let work =
            Member::start(Start::Bootstrap, NodeConfig::new(ME)).receive(message(MessageType::MsgVote, 1, 2));
        for work in work.iter().take_while(|work| !matches!(work, Work::Send(_))) {
            work.persist::<Box<dyn Error>>(&mut wal, &snapshots).unwrap();
        }
        disk.crash(seed);
        drop(wal);
        let state = Wal::open_newest(disk, dir, options()).unwrap().1.hard_state;
        assert_eq!((state.term(), state.vote()), (2, 1));
    }
}

//! Ways to restart a driver: each gives the right state or an error.

use std::{io, path::Path, sync::Arc};

use oxetcd_consensus::disk::MemDisk;
use oxetcd_consensus::driver::MemoryLog;
use oxetcd_consensus::node::bootstrap;
use oxetcd_consensus::raftpb::{
    ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType, Snapshot, SnapshotMetadata,
};
use oxetcd_consensus::{Driver, LogStore, Node, NodeConfig, RestoredLog, StateMachine, Wal, WalOptions};
use prost::Message as _;

use super::support::*;

#[derive(Default)]
struct Recorder {
    applied: u64,
    given: Vec<u64>,
    rejected: Option<u64>,
    /// The index from which the machine no longer knows whether it has rejected a change.
    forgets_verdicts_from: Option<u64>,
}

impl StateMachine for Recorder {
    fn apply(&mut self, entries: Vec<Entry>) -> io::Result<()> {
        self.given.extend(entries.iter().map(Entry::index));
        self.applied = entries.last().unwrap().index();
        Ok(())
    }

    fn restore(&mut self, snapshot: &Snapshot) -> io::Result<()> {
        self.applied = snapshot.metadata.as_ref().unwrap().index();
        Ok(())
    }

    fn applied(&self) -> u64 {
        self.applied
    }

    fn rejected(&self, index: u64) -> Option<bool> {
        self.forgets_verdicts_from.is_none_or(|first| index < first).then_some(self.rejected == Some(index))
    }
}

fn at(applied: u64) -> Recorder {
    Recorder { applied, ..Recorder::default() }
}

fn change(index: u64, kind: ConfChangeType, id: u64) -> Entry {
    let change = ConfChange { r#type: Some(kind.into()), node_id: Some(id), ..ConfChange::default() };
    let data = Some(change.encode_to_vec().into());
    Entry { r#type: Some(EntryType::EntryConfChange.into()), data, ..entry(1, index) }
}

/// A log of five entries as a WAL returns it, with a snapshot record before the third. Raft refuses the third
/// entry, which removes the only voter.
fn log(snapshot_index: u64) -> RestoredLog {
    let entries = [
        change(1, ConfChangeType::ConfChangeAddNode, 1),
        entry(1, 2),
        change(3, ConfChangeType::ConfChangeRemoveNode, 1),
        change(4, ConfChangeType::ConfChangeAddLearnerNode, 2),
        entry(1, 5),
    ];
    RestoredLog {
        hard_state: state(1, 3),
        entries: entries[snapshot_index as usize..].to_vec(),
        snapshot_index,
        snapshot_term: snapshot_index.min(1),
        conf_state: voters(if snapshot_index == 0 { &[] } else { &[1] }),
    }
}

fn start(log: RestoredLog, applied: u64) -> Driver<MemoryLog> {
    let node = Node::new(&NodeConfig { applied, ..NodeConfig::new(1) }, log.clone()).unwrap();
    Driver { node, log: MemoryLog::new(log) }
}

fn run(driver: &mut Driver<impl LogStore>, machine: &mut Recorder) -> io::Result<()> {
    (0..50).try_for_each(|_| {
        driver.node.tick();
        driver.turn(&mut (), machine).map(drop)
    })
}

#[test]
fn every_combination_of_indexes_resumes_or_fails() {
    for snapshot in [0, 2] {
        for (stated, applied) in (0..=5).flat_map(|stated| (0..=7).map(move |applied| (stated, applied))) {
            let mut driver = start(log(snapshot), stated);
            let mut machine = at(applied);
            let outcome = run(&mut driver, &mut machine);
            let knows_members = if snapshot == 0 { stated == 0 } else { stated < 4 };
            let fits = knows_members && (snapshot..=5).contains(&applied);
            assert_eq!(outcome.is_ok(), fits, "{snapshot} {stated} {applied}: {outcome:?}");
            if fits {
                assert_eq!(machine.given, Vec::from_iter(applied.max(stated) + 1..=6));
                assert_eq!((driver.node.status().leader, driver.node.conf_state().learners), (1, vec![2]));
            } else {
                assert!(machine.given.is_empty());
            }
        }
    }
}

#[test]
fn restart_fails_if_state_machine_is_behind_applied_index() {
    let mut log = log(2);
    log.conf_state.learners = vec![2];
    run(&mut start(log.clone(), 5), &mut at(5)).unwrap();
    run(&mut start(log, 5), &mut at(4)).unwrap_err();
    run(&mut start(bootstrap(&[(1, bytes(""))]), 1), &mut at(0)).unwrap();
}

#[test]
fn a_rejected_change_stays_rejected() {
    for stated in [0, 5] {
        let mut driver = start(log(2), stated);
        run(&mut driver, &mut Recorder { rejected: Some(4), ..at(5) }).unwrap();
        assert_eq!(driver.node.conf_state(), voters(&[1]));
    }
}

#[test]
fn stored_membership_is_used_if_conf_change_results_are_unknown() {
    let mut driver = start(log(2), 5);
    run(&mut driver, &mut Recorder { forgets_verdicts_from: Some(0), ..at(5) }).unwrap();
    assert_eq!(driver.node.conf_state(), voters(&[1]));
}

#[test]
fn an_unknown_result_does_not_hide_an_earlier_missing_change() {
    let mut log = log(2);
    *log.entries.last_mut().unwrap() = change(5, ConfChangeType::ConfChangeAddLearnerNode, 3);
    let mut machine = Recorder { forgets_verdicts_from: Some(5), ..at(5) };
    let error = run(&mut start(log, 5), &mut machine).unwrap_err();
    assert!(error.to_string().contains("lacks the change at 4"), "{error}");
}

#[test]
fn a_follower_with_a_short_log_takes_only_a_snapshot() {
    let metadata = SnapshotMetadata { conf_state: Some(voters(&[1, 2])), index: Some(9), term: Some(2) };
    let snapshot = Some(Snapshot { data: None, metadata: Some(metadata) });
    let append = Message { index: Some(2), log_term: Some(1), ..message(MessageType::MsgApp, 2, 2) };
    for (message, resumes) in [
        (Message { snapshot, ..message(MessageType::MsgSnap, 2, 2) }, true),
        (Message { entries: vec![entry(2, 3)], ..append }, false),
        (Message { commit: Some(9), ..message(MessageType::MsgHeartbeat, 2, 2) }, false),
    ] {
        let mut driver = start(bootstrap(&[(1, bytes("")), (2, bytes(""))]), 0);
        run(&mut driver, &mut at(9)).unwrap();
        _ = driver.node.step(message);
        assert_eq!(run(&mut driver, &mut at(9)).is_ok(), resumes);
    }
}

#[test]
fn a_second_bootstrap_does_not_overwrite_the_wal() {
    let options = WalOptions { segment_bytes: 4096, ..WalOptions::default() };
    let mut wal = Wal::create(Arc::new(MemDisk::new()), Path::new("/wal"), b"", options).unwrap();
    wal.append(&log(0).entries, Some(&log(0).hard_state), true).unwrap();
    let node = Node::new(&NodeConfig::new(1), bootstrap(&[(1, bytes(""))])).unwrap();
    let error = run(&mut Driver { node, log: wal }, &mut at(0)).unwrap_err();
    assert!(error.to_string().contains("committed entry 2"), "{error}");
}

#[test]
fn a_sole_voter_that_meets_another_leader_stops_leading_and_fails_its_turn() {
    let mut driver = start(bootstrap(&[(1, bytes(""))]), 0);
    let mut machine = at(0);
    run(&mut driver, &mut machine).unwrap();
    assert_eq!(driver.node.status().leader, 1);
    driver.node.step(message(MessageType::MsgHeartbeat, 2, 3)).unwrap_err();
    assert_eq!(driver.node.status().leader, 0);
    assert!(driver.node.propose(vec![bytes("a")]).is_err() && driver.node.read_index(1).is_err());
    let error = run(&mut driver, &mut machine).unwrap_err();
    assert!(error.to_string().contains("the cluster has member 2"), "{error}");
}

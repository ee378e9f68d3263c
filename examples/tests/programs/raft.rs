//! Raft alone: a cluster that changes its members, and the suites for logs and state machines.

use crate::Outcome;
use oxetcd_consensus::{
    Node, OsDisk, RestoredLog, Wal, WalOptions,
    driver::{MemoryLog, contract},
    raftpb::{ConfChange, ConfChangeType},
};
use oxetcd_examples::raft_cluster::{Cluster, Journal, Replica};
use std::sync::Arc;

/// Enough for several elections. The runs repeat exactly.
const TICKS: usize = 200;

fn node(cluster: &mut Cluster, id: u64) -> &mut Node {
    &mut cluster.0.get_mut(&id).unwrap().driver.node
}

fn change(cluster: &mut Cluster, kind: ConfChangeType, id: u64) -> Outcome {
    let change = ConfChange { r#type: Some(kind.into()), node_id: Some(id), ..ConfChange::default() };
    node(cluster, 3).propose_conf_change(&change)?;
    Ok(cluster.run(TICKS)?)
}

#[test]
fn a_cluster_of_three_replaces_a_member() -> Outcome {
    let mut cluster = Cluster::new(&[1, 2, 3])?;
    cluster.run(TICKS)?;
    node(&mut cluster, 1).propose(vec!["before ".into()])?;
    cluster.0.insert(4, Replica::new(4, RestoredLog::default())?);
    change(&mut cluster, ConfChangeType::ConfChangeAddNode, 4)?;
    change(&mut cluster, ConfChangeType::ConfChangeRemoveNode, 1)?;

    // 3 and 4 are a majority only if both changes were carried out.
    cluster.0.retain(|&id, _| id >= 3);
    cluster.run(TICKS)?;
    node(&mut cluster, 4).propose(vec!["after".into()])?;
    cluster.run(TICKS)?;
    for replica in cluster.0.values() {
        assert_eq!(replica.journal.text, b"before after");
    }
    Ok(())
}

#[test]
fn last_voter_cannot_be_removed() -> Outcome {
    let mut cluster = Cluster::new(&[3])?;
    cluster.run(TICKS)?;
    change(&mut cluster, ConfChangeType::ConfChangeRemoveNode, 3)?;
    node(&mut cluster, 3).propose(vec!["still here".into()])?;
    cluster.run(TICKS)?;
    assert_eq!(cluster.0[&3].journal.text, b"still here");
    Ok(())
}

#[test]
fn the_journal_keeps_the_contract() {
    contract::state_machine(Journal::default, &["a".into(), "b".into()], |journal| {
        journal.text.clone().into()
    });
}

#[test]
#[should_panic = "a restored machine goes on like the others"]
fn suite_catches_lossy_snapshot() {
    let lossy = |journal: &mut Journal| match journal.text.len() {
        ..2 => "".into(),
        _ => journal.text.clone().into(),
    };
    contract::state_machine(Journal::default, &["a".into(), "b".into()], lossy);
}

#[test]
fn the_write_ahead_log_keeps_the_contract() -> Outcome {
    let dir = tempfile::tempdir()?;
    let options = WalOptions::default();
    let path = dir.path().join("wal");
    contract::log_store(Wal::create(Arc::new(OsDisk), &path, b"", options)?, |log| {
        drop(log);
        let (log, replay) = Wal::open_newest(Arc::new(OsDisk), &path, options).unwrap();
        (log, replay.into())
    });
    Ok(())
}

#[test]
#[should_panic = "a synced append survives: the hard state"]
fn suite_catches_lost_vote() {
    contract::log_store(MemoryLog::default(), |mut log| {
        let mut found = log.crash();
        found.hard_state.vote = None;
        (log, found)
    });
}

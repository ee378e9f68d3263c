//! A `--force-new-cluster` that stays in a member's settings.

use super::{assert_refused, grow, grown};
use crate::cluster::{
    forgotten::WAY_OUT,
    harness::{
        ask,
        cluster::{Cluster, program, require_ours},
        recovery::NO_RECONFIG_CHECK,
        verdict::ask_until,
    },
};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, PutRequest};
use oxetcd_consensus::{OsDisk, Wal, WalOptions, raftpb::Entry};
use oxetcd_testkit::{free_address, http::http};
use prost::Message;
use std::{fs, path::Path, sync::Arc};

const FLAG: &str = "--force-new-cluster";

/// Restarts the first member, and counts the members that it lists.
async fn members_after_restart(cluster: &mut Cluster) -> usize {
    cluster.stop_each(&[0]).await;
    cluster.restart(0).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::members(&url, true)).await.len()
}

/// Leaves a put in a stopped member's log as a crash does, before the commit index is stored. Returns its
/// index.
fn log_put_without_commit(data_dir: &Path, key: &'static str, value: &'static str) -> u64 {
    let wal_dir = data_dir.join("member/wal");
    let (mut wal, replay) = Wal::open_newest(Arc::new(OsDisk), &wal_dir, WalOptions::default()).unwrap();
    let index = replay.entries.last().map_or(replay.start.index(), |entry| entry.index()) + 1;
    let put = PutRequest { key: key.into(), value: value.into(), ..Default::default() };
    let request = InternalRaftRequest { id: 1, put: Some(put), ..Default::default() };
    let data = Some(request.encode_to_vec().into());
    let entry = Entry { index: Some(index), term: replay.hard_state.term, data, ..Entry::default() };
    wal.append(&[entry], None, true).unwrap();
    index
}

/// A cluster that has grown to three since its first member was forced.
async fn recovered() -> Cluster {
    let mut cluster = Cluster::start_with(&program(), 1, &[NO_RECONFIG_CHECK]).await;
    cluster.member(0).flags.push(FLAG.to_owned());
    assert_eq!(members_after_restart(&mut cluster).await, 1);
    grow(&mut cluster).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forgotten_force_flag_is_ignored_while_the_cluster_has_a_quorum() {
    if !require_ours() {
        return;
    }
    let mut cluster = recovered().await;
    for _ in 0..2 {
        // The others are still electing when it asks.
        cluster.move_leader(0).await;
        cluster.kill(0);
        assert_eq!(members_after_restart(&mut cluster).await, 3);
        assert!(cluster.member(0).log().contains("ignored --force-new-cluster"));
    }
    assert_eq!(cluster.running_urls().len(), 3);
    // The other one lacks a leader only because this member restarts.
    cluster.kill(2);
    assert_eq!(members_after_restart(&mut cluster).await, 3);
    cluster.stop_each(&[0, 1, 2]).await;
    assert_eq!(members_after_restart(&mut cluster).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_start_without_the_force_flag_makes_its_next_use_a_first_one() {
    let mut cluster = recovered().await;
    cluster.member(0).flags.pop();
    assert_eq!(members_after_restart(&mut cluster).await, 3);
    cluster.member(0).flags.push(FLAG.to_owned());
    assert_eq!(members_after_restart(&mut cluster).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forgotten_force_flag_lifts_no_refusal() {
    if !require_ours() {
        return;
    }
    let mut cluster = grown(&[NO_RECONFIG_CHECK]).await;
    cluster.wipe(0);
    cluster.member(0).flags.push(FLAG.to_owned());
    assert_refused(&mut cluster, 0, WAY_OUT).await;
    for index in [1, 2] {
        cluster.kill(index);
    }
    assert_refused(&mut cluster, 0, WAY_OUT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_copy_does_not_join_the_original_cluster() {
    if !require_ours() {
        return;
    }
    let mut cluster = recovered().await;
    cluster.stop_each(&[0]).await;
    let copy = cluster.copy_of(0).await;
    cluster.member(copy).flags.push(FLAG.to_owned());
    let words = "has another name or other URLs than at its last start";
    assert_refused(&mut cluster, copy, words).await;
    // A supervisor repeats that start until the others are silent.
    for index in [1, 2] {
        cluster.kill(index);
    }
    assert_refused(&mut cluster, copy, words).await;
    fs::remove_file(cluster.member(copy).data_dir().join("member/forced-new-cluster")).unwrap();
    cluster.restart(copy).await;
    let url = cluster.member(copy).url();
    assert_eq!(ask_until(|| ask::members(&url, true)).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_voter_whose_disk_hangs_makes_no_quorum_against_the_force_flag() {
    if !require_ours() {
        return;
    }
    let mut cluster = recovered().await;
    let control = free_address();
    cluster.stop_each(&[1]).await;
    cluster.member(1).env.push(("GOFAIL_HTTP", control.to_string()));
    cluster.restart(1).await;
    cluster.kill(2);
    http(&control.to_string(), "PUT", "/walBeforeSync", r#"sleep("1h")"#);
    let url = cluster.member(0).url();
    assert!(ask::put(&url, "key", "value").await.is_err());
    cluster.kill(0);
    assert_eq!(members_after_restart(&mut cluster).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_start_keeps_entries_beyond_the_stored_commit_index_only_for_a_sole_voter() {
    if !require_ours() {
        return;
    }
    for (size, expected) in [(1, "new"), (2, "old")] {
        let mut cluster = Cluster::start(size).await;
        let all = cluster.indices();
        cluster.put_everywhere("key", "old").await;
        cluster.stop_each(&all).await;
        let dir = cluster.member(0).data_dir();
        let index = log_put_without_commit(&dir, "key", "new");
        let survivor = oxetcd_datadir::Survivor::from_wal(&dir, None).unwrap();
        assert_eq!(survivor.committed == index, size == 1, "`etcdutl recover` predicts the same");
        cluster.force_new(0).await;
        cluster.assert_everywhere("key", Some(expected)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_copy_does_not_connect_to_the_original_cluster() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "value").await;
    cluster.stop_each(&[0]).await;
    let copy = cluster.copy_of(0).await;
    cluster.member(copy).flags.push(FLAG.to_owned());
    cluster.restart(copy).await;
    let url = cluster.member(copy).url();
    ask_until(|| ask::put(&url, "key", "copy")).await;
    let log = cluster.member(copy).log();
    assert!(!log.contains("peer added"), "{log}");
}

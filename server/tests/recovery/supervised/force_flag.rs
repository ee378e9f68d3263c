//! A `--force-new-cluster` that stays in a member's settings.

use super::{assert_refused, grow, grown};
use crate::{
    harness::{
        ask,
        cluster::{Cluster, program, require_ours},
        recovery::NO_RECONFIG_CHECK,
        verdict::ask_until,
    },
    recovery::lost_entries::WAY_OUT,
};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, PutRequest};
use oxetcd_consensus::{
    OsDisk, Wal, WalOptions,
    raftpb::{ConfChange, ConfChangeType, Entry, EntryType},
};
use oxetcd_testkit::{free_address, http::http, poll};
use prost::Message;
use std::{fs, path::Path, sync::Arc, time::Duration};

const FLAG: &str = "--force-new-cluster";

/// Restarts the first member, and counts the members that it lists.
async fn members_after_restart(cluster: &mut Cluster) -> usize {
    cluster.stop_each(&[0]).await;
    cluster.restart(0).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::members(&url, true)).await.len()
}

/// Leaves an entry in a stopped member's log as a crash does, before the commit index is stored.
fn log_without_commit(data_dir: &Path, kind: EntryType, data: Vec<u8>) {
    let wal_dir = data_dir.join("member/wal");
    let (mut wal, replay) = Wal::open_newest(Arc::new(OsDisk), &wal_dir, WalOptions::default()).unwrap();
    let index = replay.entries.last().map_or(replay.start.index(), |entry| entry.index()) + 1;
    let entry = Entry {
        r#type: Some(kind.into()),
        index: Some(index),
        term: replay.hard_state.term,
        data: Some(data.into()),
    };
    wal.append(&[entry], None, true).unwrap();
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
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forgotten_force_flag_evicts_nobody_after_a_power_cut() {
    if !require_ours() {
        return;
    }
    let mut cluster = recovered().await;
    cluster.stop_each(&[0]).await;
    let url = cluster.member(1).url();
    ask_until(|| ask::put(&url, "key", "acknowledged")).await;
    cluster.kill(1);
    cluster.kill(2);
    cluster.member(0).launch();
    let advice = "forced-new-cluster and start again";
    let is_advised = poll::until_async(Duration::from_secs(60), Duration::from_millis(100), async || {
        cluster.member(0).log().contains(advice)
    });
    assert!(is_advised.await, "{}", cluster.member(0).log());
    cluster.start_together(&[1, 2]).await;
    cluster.member(0).ready_or_ended().await.unwrap();
    cluster.assert_everywhere("key", Some("acknowledged")).await;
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
    cluster.move_leader(0).await;
    cluster.remove(2).await;
    let control = free_address();
    cluster.stop_each(&[1]).await;
    cluster.member(1).env.push(("GOFAIL_HTTP", control.to_string()));
    cluster.restart(1).await;
    http(&control.to_string(), "PUT", "/walBeforeSync", r#"sleep("1h")"#);
    let url = cluster.member(0).url();
    assert!(ask::put(&url, "key", "value").await.is_err());
    cluster.kill(0);
    assert_eq!(members_after_restart(&mut cluster).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_start_keeps_requests_but_no_membership_changes_beyond_the_commit_index() {
    if !require_ours() {
        return;
    }
    for size in [1, 2] {
        let mut cluster = Cluster::start(size).await;
        let all = cluster.indices();
        cluster.put_everywhere("key", "old").await;
        cluster.stop_each(&all).await;
        let dir = cluster.member(0).data_dir();
        let own_id = oxetcd_datadir::Survivor::from_wal(&dir, None).unwrap().member_id.get();
        let removal = ConfChange {
            r#type: Some(ConfChangeType::ConfChangeRemoveNode.into()),
            node_id: Some(own_id),
            ..Default::default()
        };
        log_without_commit(&dir, EntryType::EntryConfChange, removal.encode_to_vec());
        let put = Some(PutRequest::new("key", "new"));
        log_without_commit(
            &dir,
            EntryType::EntryNormal,
            InternalRaftRequest { id: 1, put, ..Default::default() }.encode_to_vec(),
        );
        cluster.force_new(0).await;
        cluster.assert_everywhere("key", Some("new")).await;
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

//! A forced start that stops halfway still bumps the revision in the end, and never bumps that of a member
//! which stays in its cluster.

use super::assert_refused;
use crate::harness::{
    ask,
    cluster::{Cluster, require_ours},
    network::Index,
    verdict::ask_until,
};
use std::{fs, os::unix::fs::symlink};

const MARKER: &str = "member/bump-pending";

async fn revision(cluster: &mut Cluster, index: Index) -> i64 {
    let url = cluster.member(index).url();
    ask_until(|| ask::get(&url, "key")).await.header.unwrap().revision
}

/// Once the log has only one voter, nothing but the marker shows that the member may lack writes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_start_that_cannot_store_its_marker_bumps_at_the_next_attempt() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "kept").await;
    cluster.kill(0);
    cluster.put_everywhere("key", "lost").await;
    let seen = revision(&mut cluster, 1).await;
    for index in [1, 2] {
        cluster.discard(index);
    }

    // No file can be created through this link.
    let marker = cluster.member(0).data_dir().join(MARKER);
    symlink("missing/file", &marker).unwrap();
    cluster.member(0).flags.push("--force-new-cluster".to_owned());
    assert_refused(&mut cluster, 0, "No such file").await;
    fs::remove_file(marker).unwrap();
    cluster.restart(0).await;
    cluster.assert_everywhere("key", Some("kept")).await;
    assert!(revision(&mut cluster, 0).await > seen);
}

/// The process has died between storing the marker and rewriting the log, and the operator has removed the flag.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_marker_without_a_rewritten_log_bumps_nothing() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "value").await;
    cluster.kill(0);
    let marker = cluster.member(0).data_dir().join(MARKER);
    fs::write(&marker, "").unwrap();
    cluster.restart(0).await;
    assert_eq!(revision(&mut cluster, 0).await, revision(&mut cluster, 1).await);
    assert!(!marker.exists(), "a later forced start would find the marker");
}

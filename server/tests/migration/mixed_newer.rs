//! The v2 API in a cluster that has, or had, members of etcd 3.6 or later.
//!
//! Such a member keeps no v2 tree, and would crash on the first v2 entry. `cargo xtask mixed --official FOLDER
//! --only newer` runs these tests with such a release. They do not apply to older releases.

use crate::{
    harness::{
        cluster::{Cluster, program},
        member::SNAPSHOTS_RECEIVED,
        v2,
    },
    migration::mixed::official,
    v2::{indexes::assert_swap_succeeds_everywhere, replication::answered},
};
use std::process::Command;

const SIZE: usize = 3;
/// Frequent snapshots, with few log entries kept after each.
const FLAGS: [&str; 4] = ["--snapshot-count", "20", "--snapshot-catchup-entries", "5"];

/// Major and minor version of the official program.
fn version() -> (u64, u64) {
    let said = Command::new(official()).arg("--version").output().expect("the official etcd can be started");
    let said = String::from_utf8_lossy(&said.stdout).into_owned();
    let version = said.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    let mut parts = version.unwrap_or_default().split('.').map(|part| part.parse().unwrap_or(0));
    (parts.next().unwrap_or(0), parts.next().unwrap_or(0))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd, 3.6 or later: cargo xtask mixed --official FOLDER --only newer"]
async fn newer_etcd_members_are_excluded_while_v2_data_exists_external() {
    if version() < (3, 6) {
        return oxetcd_testkit::not_applicable("this release is older than 3.6");
    }
    let mut cluster = Cluster::start_with(&program(), SIZE, &FLAGS).await;
    let ours = cluster.indices();
    let urls = cluster.running_urls();
    assert_eq!(answered(&urls[0], "PUT", "/v2/keys/d/a?value=1").await.status, 201);

    // The newer member gets no entries, so it neither crashes nor serves.
    cluster.flags_of_new_members(&[]);
    let newer = cluster.admit(&official(), false).await;
    let leader = cluster.leader_among(&ours).await;
    cluster.member(leader).logs("cannot read this cluster's v2 entries", 1).await;
    cluster.member(newer).logs("incompatib", 1).await;
    let mut load = cluster.load();
    for (at, url) in urls.iter().enumerate() {
        assert_eq!(answered(url, "PUT", &format!("/v2/keys/d/{at}?value=1")).await.status, 201);
        load.more(20).await;
    }
    assert!(cluster.member(newer).is_running(), "it has come upon something that it cannot read");
    assert!(!cluster.member(newer).log().contains("ready to serve client requests"));

    // Once the v2 data is deleted, the newer member catches up by a snapshot.
    assert_eq!(answered(&urls[0], "DELETE", "/v2/keys/d?recursive=true").await.status, 200);
    load.more(100).await;
    cluster.member(newer).ready().await;

    // Now v2 writes are refused until the newer member is removed.
    let refused = v2::ask(&urls[0], "PUT", "/v2/keys/d/b?value=1").await.expect("an answer");
    assert_eq!(refused.status, 500, "{}", refused.body);
    assert!(refused.body.contains("which cannot read v2 entries"), "{}", refused.body);
    cluster.remove(newer).await;
    assert_eq!(answered(&urls[0], "PUT", "/v2/keys/d/c?value=1").await.status, 201);
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd, 3.6 or later: cargo xtask mixed --official FOLDER --only newer"]
async fn v2_indexes_agree_after_a_migration_and_a_snapshot_from_etcd_external() {
    if version() < (3, 6) {
        return oxetcd_testkit::not_applicable("this release is older than 3.6");
    }
    let mut cluster = Cluster::start_with(&official(), SIZE, &FLAGS).await;
    for index in cluster.indices() {
        cluster.member(index).terminate().await;
        let leader = cluster.leader_among(&cluster.others(&[index])).await;
        cluster.write_until_log_is_trimmed(leader).await;
        cluster.member(index).program = program();
        cluster.member(index).flags.push("--enable-v2".to_owned());
        cluster.restart(index).await;
        if index == 0 {
            assert!(cluster.member(index).metric(SNAPSHOTS_RECEIVED, "") > 0.0, "etcd sent no snapshot");
        }
        // From now on etcd invents other indexes for its snapshots than this member has counted.
        cluster.member(index).terminate().await;
        cluster.restart(index).await;
        if index == 0 {
            cluster.move_leader(SIZE - 1).await;
        }
    }
    assert_swap_succeeds_everywhere(&mut cluster).await;
}

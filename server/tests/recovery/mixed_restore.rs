//! Restores of a cluster in which some members run etcd. All members get the same data, or an alarm follows.

use super::revisions::{restore_with_odd_member, revision};
use crate::harness::{ask, cluster::Cluster, recovery::BUMP, verdict::ask_until};
use oxetcd_api::etcdserverpb::AlarmType;
use std::path::PathBuf;

fn official() -> PathBuf {
    PathBuf::from(std::env::var_os("OXETCD_CURRENT").expect("a directory of binaries")).join("etcd")
}

/// Three running members, of which the last is restored by etcd's tool and runs etcd from then on.
async fn restored_beside_etcd(options: &[&str]) -> Cluster {
    let mut cluster = Cluster::start(3).await;
    cluster.member(2).program = official();
    restore_with_odd_member(&mut cluster, options, &[]).await;
    cluster.restart(2).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd: cargo xtask mixed"]
async fn a_late_official_member_gets_the_bumped_data_external() {
    let mut cluster = restored_beside_etcd(&[]).await;
    cluster.put_everywhere("key", "new").await;
    assert_eq!(revision(&mut cluster, 2).await, revision(&mut cluster, 0).await);
    cluster.assert_equal_hashes().await;
    assert_eq!(ask::alarms(&cluster.member(0).url()).await, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd: cargo xtask mixed"]
async fn an_official_member_without_the_explicit_bump_raises_the_alarm_external() {
    let mut cluster = restored_beside_etcd(&BUMP).await;
    assert_alarm_for_last_member(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd: cargo xtask mixed"]
async fn an_official_member_of_an_earlier_restore_raises_the_alarm_external() {
    let mut cluster = restored_beside_etcd(&[]).await;
    cluster.put_everywhere("key", "lost").await;
    let earlier_term = term(&mut cluster).await;
    cluster.kill(2);

    // The second restore has the same cluster id, and misses the member that is down.
    let file = cluster.backup(0).await;
    let initial = cluster.initial_cluster();
    for index in [0, 1] {
        let member = cluster.member(index);
        member.kill();
        std::fs::remove_dir_all(member.data_dir()).unwrap();
        member.restore(&file, &initial, &[]);
    }
    cluster.start_together(&[0, 1]).await;
    for _ in 0..30 {
        cluster.put_everywhere("key", "new").await;
    }
    // Raft takes the old log for a prefix of the new one, unless an election has needed a second attempt.
    if term(&mut cluster).await == earlier_term {
        cluster.restart(2).await;
        assert_alarm_for_last_member(&mut cluster).await;
    }
}

async fn term(cluster: &mut Cluster) -> u64 {
    let url = cluster.member(0).url();
    ask_until(|| ask::get(&url, "key")).await.header.unwrap().raft_term
}

async fn assert_alarm_for_last_member(cluster: &mut Cluster) {
    let url = cluster.member(0).url();
    let alarm = ask_until(|| async {
        ask::alarms(&url).await.pop().ok_or_else(|| tonic::Status::unknown("no alarm"))
    });
    let alarm = alarm.await;
    assert_eq!((alarm.alarm(), alarm.member_id), (AlarmType::Corrupt, cluster.id(2).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd: cargo xtask mixed"]
async fn a_quorum_that_needs_etcd_keeps_the_provisional_bump_external() {
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "saved").await;
    let saved = revision(&mut cluster, 0).await;
    let file = cluster.backup(0).await;
    cluster.restore(&file, &[0, 1, 2], &[]);
    cluster.member(1).program = official();
    cluster.start_together(&[0, 1]).await;
    cluster.restart(2).await;
    cluster.put_everywhere("key", "new").await;
    for index in cluster.indices() {
        assert_eq!(revision(&mut cluster, index).await, saved + 1_000_000_001);
    }
    assert_eq!(ask::alarms(&cluster.member(0).url()).await, []);
}

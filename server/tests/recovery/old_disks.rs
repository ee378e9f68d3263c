//! Disks rolled back to different moments: the member that kept more history than the majority must not
//! serve.

use crate::harness::{
    ask,
    cluster::{Cluster, copy_dir, program, require_ours},
    network::{Fault, Index},
    recovery::NO_RECONFIG_CHECK,
    verdict::ask_until,
};
use std::fs;

const MAJORITY: [Index; 2] = [0, 1];
pub(crate) const AHEAD: Index = 2;

/// Leaves the majority running without ten writes that the stopped third member has. Its term is not above
/// theirs.
pub(crate) async fn rolled_back(mut cluster: Cluster) -> Cluster {
    cluster.put_everywhere("shared", "value").await;
    let all = cluster.indices();
    for index in &all {
        cluster.kill(*index);
    }
    let dirs = MAJORITY.map(|index| cluster.member(index).data_dir());
    for dir in &dirs {
        copy_dir(dir, &dir.with_extension("old"));
    }
    cluster.start_together(&all).await;
    for number in 0..10 {
        cluster.put_everywhere(&format!("lost{number}"), "value").await;
    }
    let its_term = term(&mut cluster, AHEAD).await;
    for index in &MAJORITY {
        cluster.kill(*index);
    }
    cluster.member(AHEAD).terminate().await;
    for dir in &dirs {
        fs::remove_dir_all(dir).expect("removed");
        fs::rename(dir.with_extension("old"), dir).expect("renamed");
    }
    cluster.start_together(&MAJORITY).await;
    while term(&mut cluster, 0).await < its_term {
        let follower = 1 - cluster.leader().await;
        cluster.move_leader(follower).await;
    }
    cluster
}

pub(crate) async fn term(cluster: &mut Cluster, index: Index) -> u64 {
    let url = cluster.member(index).url();
    ask_until(|| ask::status(&url)).await.raft_term
}

pub(crate) async fn assert_refused(cluster: &mut Cluster) {
    assert!(!cluster.member(AHEAD).end().await.success());
    let log = cluster.member(AHEAD).log();
    assert!(log.contains("found data inconsistency with peers") && !log.contains("ready to serve"), "{log}");
    cluster.put_everywhere("afterwards", "value").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_ahead_of_the_majority_is_refused_with_or_without_hashes() {
    if !require_ours() {
        return;
    }
    let mut cluster = rolled_back(Cluster::start_with(&program(), 3, &[NO_RECONFIG_CHECK]).await).await;
    for (enabled, marker) in [(false, "refused.conflicting-log"), (true, "refused.diverged")] {
        cluster.member(AHEAD).flags = vec![format!("--feature-gates=InitialCorruptCheck={enabled}")];
        cluster.member(AHEAD).launch();
        assert_refused(&mut cluster).await;
        // Each check must find it by itself.
        fs::remove_file(cluster.member(AHEAD).data_dir().join("member/snap").join(marker)).unwrap();
    }
    cluster.replace_as_advised(AHEAD).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn corruption_check_without_peers_is_repeated_before_serving() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "value").await;
    cluster.member(AHEAD).terminate().await;
    // Only a hash shows this: the log is intact.
    crate::recovery::corruption::damage(&cluster.member(AHEAD).data_dir());
    cluster.isolate(AHEAD, Fault::Refused);
    cluster.member(AHEAD).launch();
    cluster.member(AHEAD).logs("initial corruption checking passed", 1).await;
    cluster.heal();
    assert_refused(&mut cluster).await;
}

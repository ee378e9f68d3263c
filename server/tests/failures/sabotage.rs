//! The server runs the replica that the simulator runs: a fault built into it shows here as it does there.

use crate::harness::{
    ask,
    cluster::{Cluster, is_ours},
    network::Fault,
};

/// Whether a follower that is cut off serves a value that the others have replaced.
async fn serves_a_stale_read(sabotage: &str) -> bool {
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    cluster.kill(follower);
    cluster.member(follower).env = vec![("OXETCD_SABOTAGE", sabotage.to_owned())];
    cluster.restart(follower).await;
    let url = cluster.member(follower).url();
    ask::put(&url, "key", "old").await.unwrap();
    cluster.isolate(follower, Fault::Refused);
    let leader = cluster.leader_among(&cluster.others(&[follower])).await;
    ask::put(&cluster.member(leader).url(), "key", "new").await.unwrap();
    ask::get(&url, "key").await.is_ok_and(|found| found.kvs[0].value == "old")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_replica_that_reads_without_its_leader_is_caught() {
    assert!(!serves_a_stale_read("").await);
    assert_eq!(serves_a_stale_read("ReadWithoutLeader").await, is_ours());
}

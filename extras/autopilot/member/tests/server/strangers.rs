//! Another cluster at reused or mistyped addresses.

use super::data::member_dir;
use crate::harness::cluster::{Cluster, require_ours};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn founders_do_not_join_a_foreign_cluster_on_reused_addresses() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(3, &[]).await;
    let [old, reused, new] = [0, 1, 2].map(|index| cluster.member(index).peer_url());
    for index in [0, 1] {
        cluster.member(index).initial.0 = format!("m0={old},m1={reused}");
        cluster.member(index).launch();
    }
    cluster.member(0).ready().await;
    cluster.member(1).ready().await;
    cluster.member(0).logs("with the default --initial-cluster-token", 1).await;
    cluster.wipe(1);

    // The old cluster still dials its dead member, whose name and address a founder of the new one has.
    cluster.member(1).initial.0 = format!("m1={reused},m2={new}");
    cluster.member(1).launch();
    cluster.member(1).waits_because(&format!("the member at {old} may or may not belong")).await;

    cluster.member(2).initial.0 = format!("m1={old},m2={new}");
    cluster.member(2).launch();
    cluster.member(2).waits_because(&format!("{old} does not answer as m1")).await;

    for index in [1, 2] {
        cluster.kill(index);
        assert!(!member_dir(&mut cluster, index).join("wal").exists(), "m{index} has a log");
        cluster.member(index).flags.push("--initial-cluster-token=new".to_owned());
        cluster.member(index).launch();
    }
    cluster.member(2).waits_because(&format!("{old} has another --initial-cluster-token")).await;

    cluster.kill(2);
    cluster.member(2).initial.0 = format!("m1={reused},m2={new}");
    cluster.member(2).launch();
    for index in [1, 2] {
        cluster.member(index).logs("autopilot acted", 1).await;
        assert_eq!(cluster.member(index).actions()[0].0, "found");
    }
}

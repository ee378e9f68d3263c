//! Autopilot beside official members. `cargo xtask mixed` runs this, like [`crate::migration::mixed`].

use crate::{
    harness::{autopilot::OWN_TOKEN, cluster::Cluster, timers},
    migration::mixed::official,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn official_members_follow_what_autopilot_does_external() {
    const OURS: usize = 2;
    let mut cluster = Cluster::planned_on_autopilot(3, &[OWN_TOKEN]).await;
    cluster.set_timers(timers::REAL);
    for index in cluster.others(&[OURS]) {
        cluster.member(index).program = official();
        cluster.member(index).flags.clear();
    }
    // The official members found the cluster, and ours takes the id that they have derived for it.
    cluster.launch_stopped();
    cluster.whole().await;
    let mut load = cluster.load();

    cluster.move_leader(0).await;
    let newcomer = cluster.launch_newcomer().await;
    cluster.member(newcomer).waits_because("etcdctl member add m3 --learner").await;
    let first = cluster.lead_until(OURS, "promote").await;
    assert_eq!(cluster.whole().await[&newcomer], first);
    load.more(100).await;

    cluster.wipe(newcomer);
    cluster.launch_stopped();
    assert_ne!(cluster.lead_until(OURS, "promote").await, first);
    cluster.whole().await;

    // An official member leads with the member list that autopilot has made.
    cluster.move_leader(0).await;
    load.more(100).await;
    cluster.verify(load).await;
}

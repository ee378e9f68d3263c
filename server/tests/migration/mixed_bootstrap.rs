//! New clusters of official members and ours. Until the last initial member has started, the cluster version
//! is absent or provisional.

use crate::harness::{
    ask,
    cluster::{Cluster, program},
};
use futures::future::join_all;
use std::path::{Path, PathBuf};

/// Starts the `programs` in order. With `is_late`, the last one starts when the others have acknowledged a
/// write.
async fn bootstrap(programs: [&Path; 3], is_late: bool) {
    let mut cluster = Cluster::planned(programs.len()).await;
    eprintln!("initial members: {programs:?}, late: {is_late}");
    let indices = cluster.indices();
    for (index, program) in indices.iter().zip(programs) {
        if is_late && *index == indices[2] {
            cluster.member(indices[0]).ready().await;
            cluster.member(indices[1]).ready().await;
            ask::put(&cluster.member(indices[0]).url(), "early", "early").await.expect("a quorum");
        }
        cluster.member(*index).program = program.to_owned();
        cluster.member(*index).launch();
    }
    for index in &indices {
        cluster.member(*index).ready().await;
    }
    for index in &indices {
        let member = &*cluster.member(*index);
        let is_decided = || !["not_decided", "3.0.0"].contains(&&*member.cluster_version());
        let decided = member.process().wait_until_async(|| is_decided().then_some(())).await;
        decided.expect("the provisional version is raised");
    }
    // Every member replays what the others have written.
    cluster.crash_and_restart_all().await;
    let mut load = cluster.load();
    load.more(20).await;
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs official releases: cargo xtask mixed --only bootstrap"]
async fn initial_members_start_in_every_order_external() {
    let directories = std::env::var_os("OXETCD_INITIAL_RELEASES")
        .expect("OXETCD_INITIAL_RELEASES lists the releases' directories");
    let releases: Vec<PathBuf> =
        std::env::split_paths(&directories).map(|directory| directory.join("etcd")).collect();
    // Bit n says that the nth initial member is ours. The short form has one late member of each kind.
    let orders: Vec<(u8, bool)> = match std::env::var_os("OXETCD_ALL_ORDERS") {
        Some(_) => (1..7).flat_map(|order| [(order, false), (order, true)]).collect(),
        None => vec![(0b100, true), (0b011, true)],
    };
    let ours = program();
    for official in &releases {
        let programs = |order: u8| [1, 2, 4].map(|bit| if order & bit == 0 { &**official } else { &*ours });
        join_all(orders.iter().map(|(order, is_late)| bootstrap(programs(*order), *is_late))).await;
    }
}

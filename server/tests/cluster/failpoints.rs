//! A member crashes at each step of taking over a leader's snapshot, and recovers.

use crate::harness::{
    ask,
    cluster::{Cluster, is_ours, program},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_anywhere_in_a_snapshots_installation_loses_nothing() {
    if !is_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 3, &["--snapshot-catchup-entries=5"]).await;
    let load = cluster.paced_load(std::time::Duration::from_millis(50));
    for point in
        oxetcd_failpoints::NAMES.iter().filter(|name| name.contains("Snap") || name.contains("WALRelease"))
    {
        let leader = cluster.leader().await;
        let (follower, url) = (cluster.others(&[leader])[0], cluster.member(leader).url());
        cluster.kill(follower);
        // A leader trims its log in memory every 256 entries.
        let far_enough = ask::status(&url).await.unwrap().raft_applied_index + 600;
        while ask::status(&url).await.unwrap().raft_applied_index < far_enough {
            let client = ask::maintenance(&url).await.unwrap();
            // Listing alarms takes an entry, and changes no key.
            let entry =
                async |_| client.clone().alarm(oxetcd_api::etcdserverpb::AlarmRequest::default()).await;
            futures::future::join_all((0..100).map(entry)).await;
        }
        let member = cluster.member(follower);
        member.env = vec![("GOFAIL_FAILPOINTS", format!("{point}=panic"))];
        member.launch();
        assert_eq!(member.end().await.code(), Some(2), "{point}");
        assert!(member.log().contains(&format!("failpoint panic: {point}")));
        member.env.clear();
        cluster.restart(follower).await;
    }
    cluster.verify(load).await;
}

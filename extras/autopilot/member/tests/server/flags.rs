//! Mistakes in autopilot's flags.

use crate::harness::cluster::{Cluster, require_ours};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_flags_fail_before_any_write() {
    if !require_ours() {
        return;
    }
    let unused = oxetcd_testkit::free_address();
    let discovery = format!("--autopilot --discovery-token=t --discovery-endpoints={unused}");
    let database = format!("--autopilot --leader-priority=1 --datastore-endpoint=postgres://{unused}/etcd");
    let mistakes = [
        ("--leader-priority=1", "--leader-priority has no effect without --autopilot"),
        ("--autopilot-founders=m0", "--autopilot-founders has no effect without --autopilot"),
        ("--autopilot-remove-after=1m", "--autopilot-remove-after has no effect without --autopilot"),
        ("--autopilot --autopilot-remove-after=10ms", "must be 0 or at least 1s"),
        ("--autopilot --autopilot-remove-after=-1m", "must be 0 or at least 1s"),
        (&discovery, "not by --discovery-endpoints"),
        (&database, "members on a database need no autopilot"),
    ];
    let mut cluster = Cluster::planned(1).await;
    let member = cluster.member(0);
    member.initial.0.clear();
    for (flags, words) in mistakes {
        member.flags = flags.split(' ').map(str::to_owned).collect();
        member.launch();
        assert!(member.ready_or_ended().await.is_err_and(|status| !status.success()), "{flags}");
        assert!(member.log().contains(words), "{flags}");
        assert!(!member.data_dir().exists(), "{flags}");
    }
    // An unknown backend must fail at once, not after the member has joined as a learner.
    member.flags = ["--autopilot", "--backend=unknown"].map(str::to_owned).to_vec();
    member.initial.0 = format!("other=http://{unused}");
    member.launch();
    assert!(!member.end().await.success() && member.log().contains("unknown storage backend"));
}

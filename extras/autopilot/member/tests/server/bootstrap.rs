//! When a cluster is bootstrapped, and when it is not.

use super::data::member_dir;
use crate::harness::{
    autopilot::OWN_TOKEN,
    cluster::{Cluster, copy_dir, require_ours},
    recovery::etcdutl,
};
use oxetcd_dns::testing::NameServer;
use std::{collections::BTreeSet, fs};

/// The first two initial members give this reason, and have no log.
async fn assert_not_bootstrapped(cluster: &mut Cluster, reason: &str) {
    for index in [0, 1] {
        cluster.member(index).waits_because(reason).await;
        assert!(!member_dir(cluster, index).join("wal").exists(), "m{index} has a log");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_cluster_is_bootstrapped_only_when_every_initial_member_is_empty_and_willing() {
    const SILENT: &str = "a new one needs all initial members: start m2,";
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(3, &[]).await;
    for index in [0, 1] {
        cluster.member(index).launch();
    }
    assert_not_bootstrapped(&mut cluster, SILENT).await;
    assert!(cluster.member(0).metric("oxetcd_autopilot_waiting", "") > 0.0);

    for file in ["snap/db", "set-aside-1/snap/db"] {
        let path = member_dir(&mut cluster, 2).join(file);
        fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        fs::write(&path, "data").expect("written");
        cluster.member(2).launch();
        assert_not_bootstrapped(&mut cluster, "m2 holds or has held data").await;
        assert_eq!(fs::read(&path).expect("in place"), b"data");
        cluster.wipe(2);
        assert_not_bootstrapped(&mut cluster, SILENT).await;
    }

    cluster.member(2).initial.1 = "existing";
    cluster.member(2).launch();
    cluster.member(2).waits_because("this member only joins one").await;
    assert_not_bootstrapped(&mut cluster, "m2 differs in").await;
    cluster.kill(2);

    cluster.member(2).initial.1 = "new";
    cluster.member(2).launch();
    for (index, id) in cluster.whole().await {
        cluster.member(index).logs("autopilot acted", 1).await;
        assert_eq!(cluster.member(index).actions()[0], ("found".to_owned(), id));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_sole_initial_member_grows_by_dns_and_rejoins_after_a_wipe() {
    if !require_ours() {
        return;
    }
    let flags = [OWN_TOKEN, "--discovery-srv=example.org", "--autopilot-founders=m0"];
    let mut cluster = Cluster::planned_on_autopilot(3, &flags).await;
    let port = |url: String| url.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
    let record =
        |index| ("_etcd-server._tcp.example.org", "127.0.0.1.", port(cluster.member(index).peer_url()));
    let names = NameServer::start([0, 1, 2].map(record));
    for index in cluster.indices() {
        cluster.member(index).initial.0.clear();
        cluster.member(index).env.push(("OXETCD_NAME_SERVER", names.address().to_string()));
    }
    cluster.member(1).launch();
    cluster.member(1).waits_because("this member only joins one").await;
    cluster.launch_stopped();
    let before = cluster.whole().await;
    cluster.put_everywhere("key", "value").await;

    cluster.wipe(0);
    cluster.launch_stopped();
    assert_ne!(cluster.whole().await[&0], before[&0]);
    cluster.assert_everywhere("key", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn restores_start_no_second_cluster() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    cluster.put_everywhere("key", "value").await;
    let backup = cluster.backup(0).await;

    // Restore one member while the old cluster still runs.
    cluster.wipe(0);
    let file = backup.to_string_lossy();
    let initial = cluster.initial_cluster();
    let member = cluster.member(0);
    let url = format!("--initial-advertise-peer-urls={}", member.peer_url());
    // With the default bump, it would wait for a majority of restored members.
    etcdutl(
        &member.program,
        &[
            "snapshot",
            "restore",
            &file,
            "--name=m0",
            "--initial-cluster",
            &initial,
            &url,
            "--bump-revision=0",
        ],
        &member.data_dir(),
    );
    cluster.member(0).launch();
    assert!(!cluster.member(0).end().await.success());
    assert!(cluster.member(0).log().contains("stop the old one first"));

    // Only the restored member has data, and it runs without autopilot. The empty members must not outvote
    // it.
    cluster.member(0).flags.clear();
    for index in [1, 2] {
        cluster.wipe(index);
    }
    cluster.launch_stopped();
    cluster.whole().await;
    cluster.assert_everywhere("key", Some("value")).await;
    assert!([1, 2].into_iter().all(|index| cluster.member(index).actions()[0].0 == "join"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn clones_of_a_waiting_initial_member_get_ids_of_their_own() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(3, &[]).await;
    cluster.member(0).launch();
    cluster.member(0).waits_because("needs all initial members").await;
    let image = cluster.member(0).data_dir();
    for index in [1, 2] {
        copy_dir(&image, &cluster.member(index).data_dir());
    }
    cluster.launch_stopped();
    assert_eq!(BTreeSet::from_iter(cluster.whole().await.into_values()).len(), 3);
}

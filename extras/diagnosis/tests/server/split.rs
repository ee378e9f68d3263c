//! Members that disagree, and members that wait for a quorum.

use super::{Doctor, shell};
use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    network::Fault,
    verdict::ask_until,
};
use oxetcd_testkit::free_address;
use std::fs;

/// The two sides are not connected, their logs differ in length, and the forced member lists no other.
const EFFECTS_OF_SPLIT: [&str; 3] = ["broken-link", "member-behind", "endpoint"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forced_member_beside_the_majority() {
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "old").await;
    cluster.member(0).terminate().await;
    cluster.isolate(0, Fault::Refused);
    cluster.member(0).flags.push("--force-new-cluster".into());
    cluster.restart(0).await;
    // The forced member is found through the list of the others.
    let doctor = Doctor::at(&cluster.member(1).url()).ignoring(&EFFECTS_OF_SPLIT);
    let report = doctor.awaiting("snapshot save side-3").finds(&["split-brain"]).await;
    report.assert_shows("split-brain", "critical", "member lists");
    assert_eq!(report.0[0]["check"], "split-brain");
    assert!(report.0[1..].iter().all(|other| other["remedy"].to_string().contains("None until")));
    report.paste("split-brain").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn reports_split_brain_with_auth_enabled() {
    let mut cluster = Cluster::start_with(&program(), 3, &["--bcrypt-cost=4"]).await;
    let url = cluster.member(0).url();
    for (command, done) in [
        ("user add root:secret", "user get root"),
        ("user grant-role root root", "user get root | grep Roles:.root"),
        ("auth enable", "--user root:secret auth status | grep true"),
    ] {
        shell(&format!("export ETCDCTL_ENDPOINTS={url}; etcdctl {command} || etcdctl {done}")).await;
    }
    cluster.member(0).terminate().await;
    cluster.isolate(0, Fault::Refused);
    cluster.member(0).flags.push("--force-new-cluster".into());
    cluster.member(0).launch();
    let doctor = Doctor::at(&cluster.member(1).url()).with(&["--user=root:secret"]);
    let doctor = doctor.ignoring(&EFFECTS_OF_SPLIT);
    doctor.awaiting("snapshot save side-3").finds(&["split-brain"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn separate_clusters_with_one_id() {
    let mut cluster = Cluster::planned(2).await;
    let peer_url = cluster.member(0).peer_url();
    let client_url = cluster.member(0).url();
    for index in [0, 1] {
        let member = cluster.member(index);
        member.initial.0 = format!("same={peer_url}");
        member.flags.push("--name=same".into());
        member.flags.push(format!("--initial-advertise-peer-urls={peer_url}"));
        member.flags.push(format!("--advertise-client-urls={client_url}"));
        cluster.restart(index).await;
    }
    let doctor = Doctor::at(&cluster.running_urls().join(","));
    doctor.finds(&["split-brain"]).await.assert_shows(
        "split-brain",
        "critical",
        "processes behind one member id",
    );
    Doctor::at(&format!("{client_url},{}", client_url.replace("127.0.0.1", "localhost"))).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_that_were_restored_from_different_backups() {
    if !require_ours() {
        return;
    }
    let flags = ["--feature-gates=InitialCorruptCheck=false"];
    let mut cluster = Cluster::start_with(&program(), 2, &flags).await;
    let files = tempfile::tempdir().unwrap();
    let older = files.path().join("older.db");
    let kept = files.path().join("kept");
    cluster.put_everywhere("key", "old").await;
    ask::save(&cluster.member(0).url(), &older).await;
    cluster.put_everywhere("key", "new").await;
    let newer = cluster.backup(0).await;
    let dir = cluster.member(0).data_dir();
    cluster.restore(&newer, &[0, 1], &[]);
    fs::rename(&dir, &kept).unwrap();
    fs::create_dir(&dir).unwrap();
    cluster.restore(&older, &[0, 1], &[]);
    fs::remove_dir_all(&dir).unwrap();
    fs::rename(&kept, &dir).unwrap();
    cluster.start_together(&[0, 1]).await;
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "other", "v")).await;
    let report = Doctor::at(&url).finds(&["split-brain", "even-voters"]).await;
    report.assert_shows("split-brain", "critical", "have different revisions");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_restarted_member_waits_for_its_quorum() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    for index in 0..3 {
        cluster.kill(index);
    }
    let metrics = format!("http://{}", free_address());
    cluster.member(0).flags.push(format!("--listen-metrics-urls={metrics}"));
    cluster.member(0).launch();
    let silent = cluster.member(0).url();
    let closed = cluster.member(1).url();
    let report = Doctor::at(&format!("{silent},{closed}")).finds(&["not-serving", "endpoint"]).await;
    report.assert_shows("not-serving", "critical", &format!("{silent}: the port accepts connections"));
    report.assert_shows("endpoint", "unknown", &format!("{closed}: connection refused"));
    assert!(report.lines("not-serving", "remedy").contains("--listen-metrics-urls"));
    // The metrics URL serves neither the member list nor the status.
    let doctor = Doctor::at(&format!("{silent},{metrics}")).ignoring(&["member-list", "status"]);
    doctor.finds(&["not-serving", "no-leader"]).await;
}

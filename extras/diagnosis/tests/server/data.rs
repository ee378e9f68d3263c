//! Findings about the stored data.

use super::{Doctor, restart_with, shell};
use crate::{
    harness::{
        ask,
        cluster::{Cluster, program, require_ours},
        member::LIMIT,
        verdict::ask_until,
    },
    recovery::corruption::damage,
};
use oxetcd_testkit::poll;
use std::{fs, path::Path, time::Duration};
use tempfile::TempDir;

/// Overwrites a key with 3 MB of history, and sets the quota so that `metric` is this `share` of it.
async fn fill(cluster: &mut Cluster, metric: &str, share: f64) {
    let url = cluster.member(0).url();
    let value = "v".repeat(100_000);
    restart_with(cluster, 0, &["--quota-backend-bytes=1000000000"]).await;
    for _ in 0..30 {
        ask_until(|| ask::put(&url, "key", &value)).await;
    }
    // A clean stop commits everything.
    cluster.member(0).terminate().await;
    cluster.restart(0).await;
    let quota = cluster.member(0).metric(metric, "") / share;
    restart_with(cluster, 0, &[&format!("--quota-backend-bytes={quota:.0}")]).await;
}

/// `metric` is what `program` counts against its quota.
pub(super) async fn the_quota_fills(program: &Path, metric: &str) {
    let mut cluster = Cluster::start_with(program, 1, &[]).await;
    let url = cluster.member(0).url();
    let doctor = Doctor::at(&url);
    fill(&mut cluster, metric, 0.7).await;
    doctor.finds(&["never-compacted"]).await.paste("never-compacted").await;
    doctor.after(&["never-compacted"]).finds(&[]).await;

    fill(&mut cluster, metric, 0.97).await;
    let report = doctor.finds(&["quota"]).await;
    report.assert_shows("quota", "critical", "m0 uses ");
    assert_eq!(report.lines("quota", "remedy").contains(" defrag "), !metric.contains("in_use"));
    let remedy = report.lines("quota", "remedy");
    let files = TempDir::new().expect("a folder");
    let directory = files.path().display();
    shell(&format!("cd '{directory}'\n{remedy}")).await;
    doctor.after(&["quota"]).finds(&[]).await;
    let saved = fs::read_dir(files.path()).expect("listed").flatten().next().expect("a snapshot").path();
    let history = fs::read(&saved).expect("read");
    shell(&format!("cd '{directory}'; set +e\n{remedy}true")).await;
    assert!(fs::read(&saved).expect("read") == history, "a second paste has replaced the history");

    let value = "v".repeat(100_000);
    let is_full = async || {
        ask::put(&url, "key", &value).await.is_err_and(|error| error.message().contains("space exceeded"))
    };
    assert!(poll::until_async(LIMIT, Duration::ZERO, is_full).await, "the quota does not fill");
    let report = doctor.after(&["quota"]).finds(&["alarm-nospace"]).await;
    report.assert_shows("alarm-nospace", "critical", "alarm NOSPACE for m0");
    report.paste("alarm-nospace").await;
    doctor.after(&["alarm-nospace", "quota"]).finds(&[]).await;
    assert_eq!(ask_until(|| ask::get(&url, "key")).await.kvs[0].value, value);
    ask_until(|| ask::put(&url, "key", "fits again")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn history_fills_the_quota() {
    if require_ours() {
        the_quota_fills(&program(), "etcd_mvcc_db_total_size_in_use_in_bytes").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_corrupt_member() {
    if !require_ours() {
        return;
    }
    let flags = ["--corrupt-check-time=1s", "--feature-gates=InitialCorruptCheck=false"];
    let mut cluster = Cluster::start_with(&program(), 3, &flags).await;
    cluster.put_everywhere("key", "value").await;
    cluster.member(2).terminate().await;
    damage(&cluster.member(2).data_dir());
    cluster.restart(2).await;
    let doctor = Doctor::at(&cluster.member(0).url());
    let report = doctor.finds(&["alarm-corrupt"]).await;
    report.assert_shows("alarm-corrupt", "critical", "alarm CORRUPT for m2");
    report.paste("alarm-corrupt").await;
    report.decide("alarm-corrupt", "member remove").await;
    cluster.member(2).end().await;
    report.decide("alarm-corrupt", "alarm disarm").await;
    doctor.after(&["alarm-corrupt"]).finds(&["even-voters"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_archive_that_cannot_be_written() {
    if !require_ours() {
        return;
    }
    let dir = TempDir::new().unwrap();
    let store = dir.path().join("store");
    fs::write(&store, "not a folder").unwrap();
    let flags = [&format!("--archive-url=file://{}", store.display()), "--archive-interval=100ms"];
    let mut cluster = Cluster::start_with(&program(), 1, &flags).await;
    cluster.put_everywhere("key", "value").await;
    let doctor = Doctor::at(&cluster.member(0).url()).with(&["--archive-age=1s"]);
    let report = doctor.finds(&["stale-archive"]).await;
    fs::remove_file(&store).unwrap();
    fs::create_dir_all(&store).unwrap();
    report.paste("stale-archive").await;
    doctor.after(&["stale-archive"]).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_empty_cluster_beside_a_full_archive() {
    if !require_ours() {
        return;
    }
    let store = TempDir::new().unwrap();
    let flags = [&format!("--archive-url=file://{}", store.path().display()), "--archive-interval=100ms"];
    let mut cluster = Cluster::start_with(&program(), 1, &flags).await;
    let url = cluster.member(0).url();
    let doctor = Doctor::at(&url);
    for _ in 0..3 {
        ask_until(|| ask::put(&url, "key", "value")).await;
    }
    let revision = ask_until(|| ask::get(&url, "key")).await.kvs[0].mod_revision;
    let member = cluster.member(0);
    let is_listed = async || member.metric("oxetcd_archive_highest_revision", "") as i64 == revision;
    assert!(poll::until_async(LIMIT, Duration::from_millis(50), is_listed).await);
    doctor.finds(&[]).await;

    cluster.wipe(0);
    cluster.force_new(0).await;
    let report = doctor.finds(&["archive-ahead"]).await;
    report.assert_shows(
        "archive-ahead",
        "warning",
        &format!("revision 1, and the archive reaches {revision}"),
    );
    report.assert_shows("archive-ahead", "warning", "m0 has 0 keys");
    // Clients that write to the empty cluster do not hide the loss.
    ask_until(|| ask::put(&url, "key", "new")).await;
    doctor.finds(&["archive-ahead"]).await;

    let fresh = TempDir::new().unwrap();
    restart_with(&mut cluster, 0, &[&format!("--archive-url=file://{}", fresh.path().display())]).await;
    doctor.finds(&[]).await;
}

//! `doctor --move`, and the way back.

use super::{Doctor, shell};
use crate::{
    harness::{
        ask,
        cluster::{Cluster, program, require_ours},
        verdict::ask_until,
    },
    migration::mixed::official,
    recovery::corruption::damage,
    v2::{
        indexes::{assert_swap_succeeds_everywhere, restart_with_record},
        replication::answered,
    },
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn different_values_and_a_closed_way_back() {
    if !require_ours() {
        return;
    }
    let mut cluster =
        Cluster::start_with(&program(), 2, &["--feature-gates=InitialCorruptCheck=false"]).await;
    cluster.put_everywhere("key", "value").await;
    let url = cluster.member(0).url();
    // These are true of any new or restarted cluster for a moment.
    let doctor = Doctor::at(&url).with(&["--move"]).after(&["cluster-version", "version", "hashes", "users"]);
    doctor.awaiting("rollback to etcd is possible").finds(&[]).await;
    answered(&url, "PUT", "/v2/keys/a?value=1").await;
    cluster.member(1).terminate().await;
    damage(&cluster.member(1).data_dir());
    cluster.restart(1).await;
    let report = doctor.awaiting("rollback to etcd is not possible").finds(&["hash-mismatch"]).await;
    report.assert_shows("hash-mismatch", "critical", "m1 has hash");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn different_v2_indexes_are_found_and_a_restore_repairs_them() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(2).await;
    let url = cluster.member(0).url();
    answered(&url, "PUT", "/v2/keys/a?value=1").await;
    answered(&cluster.member(1).url(), "GET", "/v2/keys/a?quorum=true").await;
    restart_with_record(&mut cluster, 1, "v2/h", br#"{"index":100}"#).await;
    let doctor = Doctor::at(&url).ignoring(&["even-voters"]);
    let report = doctor.finds(&["v2-mismatch"]).await;
    report.assert_shows("v2-mismatch", "critical", "m1 has v2 index 101");
    let file = cluster.backup(0).await;
    cluster.restore(&file, &[0, 1], &[]);
    cluster.start_together(&[0, 1]).await;
    assert_swap_succeeds_everywhere(&mut cluster).await;
    doctor.finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn mixed_members_with_older_permission_rules_are_reported_external() {
    let mut cluster = Cluster::start_with(&official(), 2, &["--bcrypt-cost=4"]).await;
    let url = cluster.member(0).url();
    if ask_until(|| ask::status(&url)).await.version != "3.5.1" {
        return oxetcd_testkit::not_applicable("this release is not 3.5.1");
    }
    cluster.member(1).terminate().await;
    cluster.member(1).program = program();
    cluster.restart(1).await;
    let etcdctl = format!("etcdctl --endpoints {url} --user root:secret");
    shell(&format!("{etcdctl} user get root || {etcdctl} user add root:secret; {etcdctl} auth enable")).await;
    cluster.member(1).logs("a peer checks fewer permissions", 1).await;
    let doctor = Doctor::at(&url).with(&["--move", "--user=root:secret"]);
    let report = doctor
        .after(&["cluster-version", "version", "hashes", "users", "v2-users"])
        .finds(&["stricter-permissions"])
        .await;
    report.assert_shows("stricter-permissions", "warning", "m0 runs etcd 3.5.1");
}

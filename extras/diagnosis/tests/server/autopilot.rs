//! An autopilot that could not replace a member.

use super::{Doctor, restart_with, shell};
use crate::harness::cluster::{Cluster, require_ours};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn each_obstacle_is_reported_until_it_is_removed() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(1, &["--bcrypt-cost=4"]).await;
    cluster.launch_stopped();
    cluster.whole().await;
    let url = cluster.member(0).url();
    let etcdctl = async |command: &str| shell(&format!("ETCDCTL_ENDPOINTS={url} etcdctl {command}")).await;
    let doctor = Doctor::at(&url);
    doctor.finds(&[]).await;

    etcdctl("user add root:secret").await;
    etcdctl("auth enable").await;
    let report = doctor.with(&["--user=root:secret"]).finds(&["autopilot-blocked"]).await;
    report.assert_shows("autopilot-blocked", "warning", "m0 authenticates its clients, but not its peers");
    etcdctl("--user=root:secret auth disable").await;
    doctor.after(&["autopilot-blocked"]).finds(&[]).await;

    restart_with(&mut cluster, 0, &["--max-learners=0"]).await;
    let report = doctor.finds(&["autopilot-blocked"]).await;
    report.assert_shows("autopilot-blocked", "warning", "m0 has reached --max-learners");
}

//! What clients, probes and `doctor` see of learners.

use crate::harness::{
    ask,
    autopilot::{OWN_TOKEN, until},
    cluster::{Cluster, program, require_ours},
    network::Index,
    tls::Pki,
    verdict::ask_until,
};

/// Returns a voter, and a learner that waits an hour to replace a silent one.
async fn with_waiting_learner(flags: &[&str]) -> (Cluster, Index, Index) {
    let mut cluster =
        Cluster::on_autopilot(&[&[OWN_TOKEN, "--autopilot-remove-after=1h"], flags].concat()).await;
    let voter = cluster.leader().await;
    cluster.kill(cluster.others(&[voter])[0]);
    let learner = cluster.launch_newcomer().await;
    cluster.member(learner).logs(oxetcd_testkit::READY, 1).await;
    (cluster, voter, learner)
}

/// The learner serves no gRPC, and `doctor` still examines it.
async fn assert_only_examined(cluster: &mut Cluster, voter: Index, learner: Index, flags: &[String]) {
    let refused = ask::status(&cluster.member(learner).url()).await;
    assert!(refused.is_err(), "{refused:?}");
    let mut doctor = tokio::process::Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
    doctor.args(["doctor", "--learner-age=1ms", "--endpoints", &cluster.member(voter).url()]).args(flags);
    until(async || {
        let report =
            String::from_utf8_lossy(&doctor.output().await.expect("etcdctl starts").stdout).into_owned();
        let is_examined = report.contains("m3 has caught up") && !report.contains("m3 at ");
        if is_examined { Ok(()) } else { Err(report) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_learner_serves_only_probes_until_it_is_promoted() {
    if !require_ours() {
        return;
    }
    let (mut cluster, voter, learner) = with_waiting_learner(&[]).await;
    assert_only_examined(&mut cluster, voter, learner, &["--sample-time=1s".to_owned()]).await;
    let member = cluster.member(learner);
    assert!(member.get("/livez").starts_with("HTTP/1.1 200"));
    assert!(member.get("/readyz").contains("[-]non_learner failed"));
    assert!(member.get("/v3/kv/range").contains("takes clients once autopilot has promoted it"));
    cluster.launch_stopped();
    cluster.whole().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn doctor_examines_waiting_learner_over_tls() {
    if !require_ours() {
        return;
    }
    let pki = Pki::shared();
    let flags = pki.flags();
    let (mut cluster, voter, learner) =
        with_waiting_learner(&flags.iter().map(String::as_str).collect::<Vec<_>>()).await;
    assert_only_examined(&mut cluster, voter, learner, &pki.etcdctl_flags()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_no_autopilot_promotes_serves_clients() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(1).await;
    cluster.flags_of_new_members(&["--autopilot"]);
    let learner = cluster.register(&program(), true).await;
    cluster.member(learner).launch();
    let url = cluster.member(learner).url();
    assert!(until(async || ask::status(&url).await.map_err(|error| error.to_string())).await.is_learner);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leader_warns_when_permanent_learner_fills_max_learners() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(1, &[]).await;
    cluster.launch_stopped();
    cluster.whole().await;
    assert!(!cluster.member(0).log().contains("could not replace a member"));
    cluster.flags_of_new_members(&[]);
    cluster.add_learner(&program()).await;
    cluster.member(0).logs("could not replace a member: --max-learners", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_replica_joins_by_itself_serves_and_is_never_promoted() {
    if !require_ours() {
        return;
    }
    let flags = [OWN_TOKEN, "--max-learners=2"];
    let mut cluster = Cluster::on_autopilot(&flags).await;
    cluster.flags_of_new_members(
        &[&flags[..], &["--autopilot", "--replica", "--initial-cluster-state=existing"]].concat(),
    );
    let replica = cluster.launch_newcomer().await;
    let url = cluster.member(replica).url();
    ask_until(|| ask::put(&url, "key", "value")).await;

    // Each of two leaders promotes a learner that has joined later, so it has passed over the replica.
    cluster.flags_of_new_members(&[&flags[..], &["--autopilot"]].concat());
    for leader in [0, 1] {
        cluster.move_leader(leader).await;
        let newcomer = cluster.launch_newcomer().await;
        let url = cluster.member(newcomer).url();
        ask_until(|| ask::put(&url, "key", "value")).await;
    }
    ask_until(|| ask::get(&url, "key")).await;
    assert!(ask::status(&url).await.unwrap().is_learner);
    until(async || {
        let readiness = cluster.member(replica).get("/readyz");
        if readiness.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(readiness) }
    })
    .await;
}

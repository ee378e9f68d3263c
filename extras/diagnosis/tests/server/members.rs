//! Findings about the membership.

use super::{Doctor, NOISE, data};
use crate::{
    harness::{
        ask,
        cluster::{Cluster, program},
        member::LIMIT,
        network::Fault,
        verdict::ask_until,
    },
    migration::mixed::official,
};
use std::time::Instant;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_new_cluster_is_healthy_and_nothing_is_logged() {
    // The disk of a busy machine may truly be slow.
    let mut cluster = Cluster::start_alone_with(3, &["--unsafe-no-fsync"]).await;
    let url = cluster.member(0).url();
    let doctor = Doctor::at(&url).minding(&NOISE);
    // Members serve before all their links are up. From then on, only a starved machine may cause a finding.
    doctor.finds(&[]).await;
    let doctor = doctor.with(&["--command-timeout=60s"]);
    for _ in 0..5 {
        let report = doctor.report().await;
        assert!(report.checks().all(|check| NOISE.contains(&check)), "a false alarm: {:#?}", report.0);
    }
    let index = async || ask_until(|| ask::status(&url)).await.raft_index;
    // A new cluster logs entries of its own for a while.
    let end = Instant::now() + LIMIT;
    loop {
        let before = index().await;
        let output = doctor.run().await;
        if output.status.success() && index().await == before {
            assert_eq!(
                (&output.stdout[..], &output.stderr[..]),
                (&b"OK: no findings (3 members)\n"[..], &[][..])
            );
            return;
        }
        if !output.status.success() {
            let text = String::from_utf8_lossy(&output.stdout);
            let headline = text.strip_prefix("WARNING: ").and_then(|rest| rest.split_once(" ("));
            let is_noise =
                headline.is_some_and(|(checks, _)| checks.split(", ").all(|check| NOISE.contains(&check)));
            assert!(is_noise, "a false alarm: {output:?}");
        }
        assert!(Instant::now() < end, "{output:?}");
    }
}

async fn members_stop(cluster: &mut Cluster) {
    let doctor = Doctor::at(&cluster.member(0).url());
    cluster.kill(2);
    let report = doctor.finds(&["fragile-quorum", "member-down"]).await;
    report.assert_shows("member-down", "warning", "m2 (");
    report.assert_shows("fragile-quorum", "critical", "2 of 3 voters");
    assert!(report.lines("member-down", "remedy").starts_with("# Read the log of m2"));
    report.paste("member-down").await;
    let members = ask::members(&cluster.member(0).url(), false).await.unwrap();
    assert_eq!(members.len(), 3, "pasting a remedy removes no member");
    cluster.kill(1);
    let report = doctor.finds(&["no-leader", "member-down"]).await;
    report.assert_shows("no-leader", "critical", "m0");
    assert!(!report.lines("member-down", "remedy").contains("member remove"), "it needs a quorum");
    cluster.start_together(&[1, 2]).await;
    doctor.finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn stopped_members_and_a_lost_quorum() {
    members_stop(&mut Cluster::start(3).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_frozen_member_and_one_that_is_cut_off() {
    let mut cluster = Cluster::start(3).await;
    let doctor = Doctor::at(&format!("{},{}", cluster.member(2).url(), cluster.member(0).url()));
    cluster.member(2).pause();
    let report = doctor.finds(&["fragile-quorum", "member-down"]).await;
    report.assert_shows("member-down", "warning", "no response within --command-timeout");
    cluster.isolate(2, Fault::Refused);
    cluster.member(2).resume();
    // It begins to redirect after three election timeouts, which may be before the first report.
    let report = doctor.awaiting("redirects its clients").finds(&["fragile-quorum", "no-leader"]).await;
    assert_eq!(
        report.lines("no-leader", "evidence"),
        "m2 had no leader in both samples; it redirects its clients\n"
    );
    assert!(
        !report.lines("no-leader", "remedy").contains("once with --force-new-cluster"),
        "the others have a quorum"
    );
    assert!(report.0.iter().any(|finding| finding["summary"].to_string().contains("The others have one")));
    cluster.heal();
    doctor.finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn two_followers_that_cannot_reach_each_other() {
    let mut cluster = Cluster::start(3).await;
    let doctor = Doctor::at(&cluster.member(0).url());
    cluster.move_leader(0).await;
    cluster.network.split(&[1], &[2], Fault::Refused);
    // On a starved machine one of the two may lead by now, which leaves the other without a leader.
    let report = doctor.ignoring(&["no-leader", "fragile-quorum"]).finds(&["broken-link"]).await;
    report.assert_shows("broken-link", "warning", "m1 is not connected to m2");
    cluster.heal();
    doctor.finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn no_change_of_members_is_advised_without_a_quorum() {
    let mut cluster = Cluster::start_with_short_timers(2, &[]).await;
    let doctor = Doctor::at(&cluster.member(0).url());
    doctor.finds(&["even-voters"]).await;
    cluster.kill(1);
    doctor.after(&["even-voters"]).finds(&["no-leader", "member-down"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_missing_voter_is_replaced_by_the_learner() {
    let mut cluster = Cluster::start_with_short_timers(2, &[]).await;
    let doctor = Doctor::at(&cluster.member(0).url());
    let learner = cluster.register(&program(), true).await;
    cluster.restart(learner).await;
    let report = doctor.finds(&["even-voters"]).await;
    let remedy = report.lines("even-voters", "remedy");
    assert!(!remedy.contains("member remove") && !remedy.contains("member add"), "{remedy}");
    report.decide("even-voters", "member promote").await;
    doctor.after(&["even-voters"]).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn reports_unstarted_learner_forgotten_learner_and_even_voters() {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    let doctor = Doctor::at(&cluster.member(0).url());
    let learner = cluster.register(&program(), true).await;
    doctor.finds(&["member-down"]).await.assert_shows("member-down", "warning", "has never started");
    cluster.restart(learner).await;
    doctor.with(&["--learner-age=1h"]).finds(&[]).await;
    let doctor = doctor.with(&["--learner-age=1s"]);
    doctor.finds(&["forgotten-learner"]).await.decide("forgotten-learner", "member promote").await;
    let report = doctor.after(&["forgotten-learner"]).finds(&["even-voters"]).await;
    report.decide("even-voters", "member remove").await;
    let survivor = usize::from(report.lines("even-voters", "remedy").contains("such as m0"));
    Doctor::at(&cluster.member(survivor).url()).after(&["even-voters"]).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_replica_is_healthy_but_must_leave_a_learner_slot() {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    let replica = cluster.add_replica().await;
    // The replica's endpoint alone is enough.
    let doctor = Doctor::at(&cluster.member(replica).url()).with(&["--learner-age=1ms"]);
    let report = doctor.finds(&["no-learner-slot"]).await;
    report.assert_shows(
        "no-learner-slot",
        "warning",
        "--max-learners is 1, and these members stay learners: m1",
    );
    for index in cluster.indices() {
        cluster.member(index).terminate().await;
        cluster.member(index).flags.push("--max-learners=2".to_owned());
        cluster.restart(index).await;
    }
    doctor.finds(&[]).await;
    ask::add_root(&cluster.member(0).url(), "secret").await;
    super::shell(&format!("etcdctl --endpoints={} auth enable", cluster.member(0).url())).await;
    doctor.with(&["--user=root:secret"]).finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn endpoints_of_two_clusters() {
    let mut cluster = Cluster::planned(2).await;
    for index in [0, 1] {
        let member = cluster.member(index);
        member.initial.0 = format!("{}={}", member.name, member.peer_url());
    }
    cluster.start_together(&[0, 1]).await;
    let one = cluster.member(0).url();
    let other = cluster.member(1).url();
    let report = Doctor::at(&format!("{one},{other}")).finds(&["mixed-clusters"]).await;
    report.assert_shows("mixed-clusters", "critical", &other);
    report.paste("mixed-clusters").await;
    Doctor::at(&one).finds(&[]).await;
}

#[cfg(feature = "postgres")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_on_a_database_do_not_vote() {
    let Some(database) = crate::postgres::members::any_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 2, &[]).await;
    let doctor = Doctor::at(&cluster.member(0).url());
    doctor.finds(&[]).await;
    cluster.kill(1);
    doctor.finds(&["member-down"]).await.decide("member-down", "member remove").await;
    doctor.finds(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn official_members_and_mixed_versions_external() {
    data::the_quota_fills(&official(), "etcd_mvcc_db_total_size_in_bytes").await;
    let mut cluster = Cluster::start_with(&official(), 3, &[]).await;
    members_stop(&mut cluster).await;
    let url = cluster.member(0).url();
    // Unlike a stopped member, a paused one keeps its peer connections.
    cluster.member(2).pause();
    Doctor::at(&url).finds(&["fragile-quorum", "member-down"]).await;
    cluster.member(2).resume();
    cluster.member(2).ready().await;
    let is_older = ask_until(|| ask::status(&url)).await.version != oxetcd_config::VERSION;
    for (program, found) in [(program(), &["mixed-versions"][..usize::from(is_older)]), (official(), &[])] {
        cluster.member(2).terminate().await;
        cluster.member(2).program = program;
        cluster.restart(2).await;
        Doctor::at(&url).after(&["mixed-versions"]).finds(found).await;
    }
}

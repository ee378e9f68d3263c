//! Which member leads, and when it acts.

use crate::harness::{
    ask,
    autopilot::{OWN_TOKEN, until},
    cluster::{Cluster, program, require_ours},
    failpoints::Failpoints,
    network::Index,
    timers,
};
use oxetcd_testkit::{free_address, http::http, poll};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leader_with_slow_disk_steps_down_despite_priority() {
    const SLOW: Index = 2;
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(3, &["--election-timeout=4000"]).await;
    cluster.set_timers(timers::REAL);
    for index in cluster.indices() {
        cluster.member(index).flags.push(format!("--leader-priority={index}"));
    }
    let failpoints = free_address().to_string();
    cluster.member(SLOW).env = vec![("GOFAIL_HTTP", failpoints.clone())];
    cluster.launch_stopped();
    let ids = cluster.whole().await;
    let load = cluster.paced_load(Duration::from_millis(50));

    // By its priority. A leader that was moved by hand would stay.
    let leads = async || cluster.leader().await == SLOW;
    assert!(poll::until_async(Duration::from_secs(120), Duration::from_millis(50), leads).await);
    assert_eq!(http(&failpoints, "PUT", "/walBeforeSync", r#"sleep("400ms")"#).status, 204);
    let member = cluster.member(SLOW);
    member.logs(r#""action":"slow_disk""#, 1).await;
    assert_eq!(member.metric("oxetcd_autopilot_actions_total", "slow_disk"), 1.0);
    let log = member.log();
    let wal_dir = member.data_dir().join("member/wal").display().to_string();
    assert!(log.lines().any(|line| line.contains("slow_disk") && line.contains(&wal_dir)));

    // The highest priority has the slow disk, so the second highest is chosen.
    assert_eq!(cluster.lead_until(0, "priority").await, ids[&1]);
    http(&failpoints, "DELETE", "/walBeforeSync", "");
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_arbiter_leads_only_until_a_server_has_caught_up() {
    const ARBITER: Index = 2;
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(3, &[]).await;
    cluster.set_timers(timers::REAL);
    let arbiter = cluster.member(ARBITER);
    arbiter.flags.push("--leader-priority=-1".to_owned());
    arbiter.env.push(("GOFAIL_FAILPOINTS", r#"walBeforeSync=sleep("30ms")"#.to_owned()));
    cluster.launch_stopped();
    let ids = cluster.whole().await;
    cluster.move_leader(0).await;
    let mut load = cluster.paced_load(Duration::from_millis(50));

    // Server 1 misses writes, so after the loss of server 0 only the arbiter can win the election.
    cluster.kill(1);
    load.more(50).await;
    until(async || {
        ask::put(&cluster.member(0).url(), "missed", "kept").await.map_err(|error| error.to_string())
    })
    .await;
    cluster.kill(0);
    let earlier = cluster.member(ARBITER).actions().len();
    cluster.restart(1).await;

    let transfer = ("priority".to_owned(), ids[&1]);
    until(async || {
        let actions = cluster.member(ARBITER).actions();
        if actions[earlier..].contains(&transfer) { Ok(()) } else { Err(format!("{actions:?}")) }
    })
    .await;
    load.more(50).await;
    cluster.restart(0).await;
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_decision_on_an_outdated_member_list_is_dropped() {
    const DECIDED: &str = "beforeAutopilotAction";
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(1, &[OWN_TOKEN, "--max-learners=3"]).await;
    let failpoints = Failpoints::new();
    cluster.member(0).env = vec![("GOFAIL_HTTP", failpoints.address.clone())];
    cluster.launch_stopped();
    cluster.whole().await;
    failpoints.pause(DECIDED);
    let gone = cluster.launch_newcomer().await;
    failpoints.reached(DECIDED).await;

    // Only the stopped decision could still add this joiner.
    cluster.kill(gone);
    let gone_url = cluster.member(gone).peer_url();
    cluster.register(&program(), true).await;
    failpoints.resume(DECIDED);
    cluster.launch_newcomer().await;
    // The first action was the bootstrap.
    cluster.member(0).logs("autopilot acted", 2).await;
    let members = ask::members(&cluster.member(0).url(), false).await.unwrap();
    assert!(members.iter().all(|member| !member.peer_ur_ls.contains(&gone_url)), "{members:?}");
}

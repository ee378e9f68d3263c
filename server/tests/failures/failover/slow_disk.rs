//! Slow disks: a leader transfers its leadership, and renewals do not wait for them.

use super::{NO_TIMEOUTS, SYNC, answered, leader_and_term, roles, start, start_controlled, until};
use crate::harness::{ask, cluster::Cluster, failpoints::Failpoints, network::Index, verdict::ask_until};
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest};
use oxetcd_grpc::etcdserverpb::lease_client::LeaseClient;
use oxetcd_testkit::http::http;
use std::iter::repeat_n;

const HANDOVER: &str = "transferring the leadership because of a slow disk";
/// These take at least nine seconds on a slow disk, and a hand-over is due after six.
const PUTS: usize = 18;

fn slow_down(control: &Failpoints) {
    assert_eq!(http(&control.address, "PUT", &format!("/{SYNC}"), "sleep(500)").status, 204);
}

/// Slows down the leader's disk, and writes until another member leads.
async fn depose(cluster: &mut Cluster, controls: &[Failpoints]) -> Index {
    let slow = cluster.leader().await;
    let url = cluster.member(slow).url();
    slow_down(&controls[slow]);
    let has_moved = async || {
        ask::put(&url, "key", "").await.unwrap();
        cluster.leader().await != slow
    };
    until("the leader transfers its leadership", has_moved).await;
    cluster.member(slow).logs(HANDOVER, 1).await;
    slow
}

async fn assert_leader_stays(cluster: &mut Cluster) {
    let leader = cluster.leader().await;
    let member = cluster.member(leader);
    let url = member.url();
    let before = leader_and_term(member).await;
    for _ in 0..PUTS {
        ask_until(|| ask::put(&url, "key", "")).await;
    }
    assert_eq!(leader_and_term(member).await, before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn each_slow_leader_hands_over_but_not_to_its_predecessor() {
    let (mut cluster, controls) = start_controlled(&[NO_TIMEOUTS]).await;
    let first = depose(&mut cluster, &controls).await;
    controls[first].resume(SYNC);
    depose(&mut cluster, &controls).await;
    assert_ne!(cluster.leader().await, first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_that_was_moved_by_hand_stays_even_without_its_predecessor() {
    let (mut cluster, controls) = start_controlled(&[NO_TIMEOUTS]).await;
    let [former, chosen, _] = roles(&mut cluster).await;
    cluster.move_leader(chosen).await;
    cluster.kill(former);
    slow_down(&controls[chosen]);
    let member = cluster.member(chosen);
    let says_why = async || {
        ask::put(&member.url(), "key", "").await.unwrap();
        member.log().contains("keeping the leadership despite a slow disk")
    };
    until("a hand-over is due", says_why).await;
    assert_eq!(cluster.leader().await, chosen);

    // The transfer at its stop does not pass for another `move-leader`.
    controls[chosen].resume(SYNC);
    cluster.restart(former).await;
    cluster.member(chosen).terminate().await;
    depose(&mut cluster, &controls).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_slow_leader_stays_if_the_other_disks_are_slow_or_hang() {
    let controls = [(); 3].map(|()| Failpoints::new());
    let mut cluster = start(&[NO_TIMEOUTS], |member| {
        let control = &controls[member.index];
        member.env.push(("GOFAIL_HTTP", control.address.clone()));
        // The proxy admits only members.
        member.bypass_proxy();
    })
    .await;
    let [leader, slow, hung] = roles(&mut cluster).await;
    let url = cluster.member(leader).url();
    let address = cluster.member(hung).peer_url().replace("http://", "");
    let is_measured = async || {
        ask::put(&url, "key", "").await.unwrap();
        !http(&address, "POST", "/members/report", "").body.contains(r#""sync_ms":null"#)
    };
    until("the disk that will hang has an estimate", is_measured).await;
    controls[hung].pause(SYNC);
    slow_down(&controls[slow]);
    slow_down(&controls[leader]);
    assert_leader_stays(&mut cluster).await;
    assert!(!cluster.member(leader).log().contains(HANDOVER));
    controls[hung].resume(SYNC);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn without_its_gate_a_slow_leader_stays() {
    let (mut cluster, controls) =
        start_controlled(&[NO_TIMEOUTS, "--feature-gates=SlowDiskHandover=false"]).await;
    slow_down(&controls[cluster.leader().await]);
    assert_leader_stays(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn renewals_wait_for_no_sync() {
    const RENEWALS: usize = 200;
    let (mut cluster, controls) = start_controlled(&[NO_TIMEOUTS]).await;
    let [_, follower, _] = roles(&mut cluster).await;
    let url = cluster.member(follower).url();
    let mut leases = LeaseClient::new(ask::connect(&url).await.unwrap());
    let id = answered(leases.lease_grant(LeaseGrantRequest::new(600))).await.unwrap().get_ref().id;
    cluster.put_everywhere("granted", "").await;
    for control in &controls {
        control.pause(SYNC);
    }
    tokio::spawn(async move { ask::put(&url, "key", "").await });
    for control in &controls {
        control.reached(SYNC).await;
    }
    let requests = tokio_stream::iter(repeat_n(LeaseKeepAliveRequest { id }, RENEWALS));
    let mut responses = answered(leases.lease_keep_alive(requests)).await.unwrap().into_inner();
    for _ in 0..RENEWALS {
        assert_eq!(answered(responses.message()).await.unwrap().unwrap().ttl, 600);
    }
    for control in &controls {
        control.resume(SYNC);
    }
}

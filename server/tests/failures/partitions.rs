//! Networks that fail, both ways and one way.
//!
//! Clients can still reach every member, so an isolated member must not serve stale data.

use crate::harness::{
    ask,
    cluster::{Cluster, require_ours},
    load::Load,
    network::Fault,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{Compare, RangeRequest, TxnRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::time::Duration;

/// Calls that a majority must answer while the network is cut, and all of them afterwards.
const MEANWHILE: u64 = 150;
const AFTERWARDS: u64 = 100;

async fn start(size: usize) -> (Cluster, Load) {
    let cluster = Cluster::start(size).await;
    let mut load = cluster.load();
    load.more(AFTERWARDS).await;
    (cluster, load)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_that_is_cut_off_is_replaced() {
    let (mut cluster, mut load) = start(3).await;
    for fault in [Fault::Silent, Fault::Refused] {
        let leader = cluster.leader().await;
        cluster.isolate(leader, fault);
        let others = cluster.others(&[leader]);
        cluster.leader_among(&others).await;
        load.more(MEANWHILE).await;
        cluster.heal();
        load.more(AFTERWARDS).await;
    }
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leader_that_cannot_send_is_replaced() {
    let (mut cluster, mut load) = start(3).await;
    let leader = cluster.leader().await;
    let others = cluster.others(&[leader]);
    for other in &others {
        cluster.network.cut_one_way(leader, *other, Fault::Silent);
    }
    cluster.leader_among(&others).await;
    load.more(MEANWHILE).await;
    cluster.heal();
    load.more(AFTERWARDS).await;
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leader_that_cannot_receive_steps_down() {
    let (mut cluster, mut load) = start(3).await;
    let leader = cluster.leader().await;
    let others = cluster.others(&[leader]);
    for other in &others {
        cluster.network.cut_one_way(*other, leader, Fault::Silent);
    }
    cluster.leader_among(&others).await;
    load.more(MEANWHILE).await;
    cluster.heal();
    load.more(AFTERWARDS).await;
    cluster.verify(load).await;
}

/// The leader and one follower are disconnected, but both reach the third member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_follower_without_its_leader_does_not_stop_the_others() {
    let (mut cluster, mut load) = start(3).await;
    for one_way in [false, true] {
        let leader = cluster.leader().await;
        let follower = cluster.others(&[leader])[0];
        cluster.network.cut_one_way(leader, follower, Fault::Silent);
        if !one_way {
            cluster.network.cut_one_way(follower, leader, Fault::Silent);
        }
        load.more(MEANWHILE).await;
        cluster.heal();
        load.more(AFTERWARDS).await;
    }
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn five_members_survive_leader_in_minority() {
    let (mut cluster, mut load) = start(5).await;
    for fault in [Fault::Refused, Fault::Silent] {
        let leader = cluster.leader().await;
        let few = [leader, cluster.others(&[leader])[0]];
        let many = cluster.others(&few);
        cluster.network.split(&few, &many, fault);
        cluster.leader_among(&many).await;
        load.more(MEANWHILE).await;
        cluster.heal();
        load.more(AFTERWARDS).await;
    }
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_member_serves_compares_only_with_serializable_range() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("owner", "first").await;
    cluster.isolate(2, Fault::Refused);
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "owner", "second")).await;
    let mut stale = KvClient::new(ask::connect(&cluster.member(2).url()).await.unwrap());
    let check = TxnRequest::when([Compare::value_eq("owner", "first")]);
    let asked_for = check.clone().and_then(RangeRequest { serializable: true, ..RangeRequest::key("owner") });
    assert!(ask::within(ask::ANSWER_LIMIT, stale.txn(asked_for)).await.unwrap().succeeded);
    assert!(ask::within(Duration::from_secs(1), stale.txn(check.clone())).await.is_err());
    cluster.heal();
    let answer =
        ask_until(|| async { ask::within(ask::ANSWER_LIMIT, stale.clone().txn(check.clone())).await });
    assert!(!answer.await.succeeded);
}

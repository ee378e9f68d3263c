//! Calls that a follower has forwarded to a leader that it then cannot reach, and that is replaced; and that
//! leader's own.

use super::{NO_TIMEOUTS, answered, leader_and_term, roles, start, until};
use crate::harness::{
    ask,
    cluster::{Cluster, program},
    network::{Fault, Index},
};
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, MemberPromoteRequest, PutRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use tokio::task::JoinHandle;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn repeatable_calls_start_again_at_the_successor() {
    let mut cluster = start(&[NO_TIMEOUTS], |_| {}).await;
    let [leader, follower, successor] = roles(&mut cluster).await;
    let url = cluster.member(follower).url();
    let channel = ask::connect(&url).await.unwrap();
    let mut leases = LeaseClient::new(channel.clone());
    let mut members = ask::cluster(&url).await.unwrap();
    let id = answered(leases.lease_grant(LeaseGrantRequest::new(600))).await.unwrap().into_inner().id;
    // Only a leader decides on a promotion, so its refusal shows as much as a success, and needs no fourth
    // member.
    let voter = MemberPromoteRequest { id: cluster.id(follower).await };

    cluster.network.cut_one_way(follower, leader, Fault::Silent);
    let query = LeaseTimeToLiveRequest { id, keys: false };
    let renewal = tokio::spawn(ask::renew(channel, id));
    let query = tokio::spawn(async move { leases.lease_time_to_live(query).await });
    let promotion = tokio::spawn(async move { members.member_promote(voter).await });
    for method in ["LeaseKeepAlive", "LeaseTimeToLive", "MemberPromote"] {
        let has_arrived = async || cluster.member(follower).metric("grpc_server_started_total", method) > 0.0;
        until("the call arrives", has_arrived).await;
    }
    assert!(!renewal.is_finished() && !query.is_finished() && !promotion.is_finished());
    cluster.move_leader(successor).await;

    let refusal = answered(promotion).await.unwrap().unwrap_err();
    assert_eq!(refusal.message(), "etcdserver: can only promote a learner member");
    assert_eq!(answered(renewal).await.unwrap().unwrap(), 600);
    assert_eq!(answered(query).await.unwrap().unwrap().into_inner().granted_ttl, 600);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn promotion_succeeds_although_its_response_is_lost() {
    let mut cluster = start(&[NO_TIMEOUTS], |_| {}).await;
    let [leader, follower, successor] = roles(&mut cluster).await;
    let learner = cluster.add_learner(&program()).await;
    let id = cluster.id(learner).await;
    let [url, successor_url] = [follower, successor].map(|index| cluster.member(index).url());
    let is_learner = async |url: &str| {
        ask::members(url, true).await.unwrap().iter().any(|member| member.id == id && member.is_learner)
    };
    // In a longer log, a late acknowledgement does not make the learner count as lagging.
    for _ in 0..50 {
        ask::put(&url, "key", "value").await.unwrap();
    }
    let index = ask::status(&url).await.unwrap().raft_index;
    let learner_url = cluster.member(learner).url();
    until("the learner catches up", async || ask::status(&learner_url).await.unwrap().raft_index >= index)
        .await;
    assert!(is_learner(&url).await);

    cluster.network.cut_one_way(leader, follower, Fault::Silent);
    let mut members = ask::cluster(&url).await.unwrap();
    let promotion = tokio::spawn(async move { members.member_promote(MemberPromoteRequest { id }).await });
    until("the promotion commits", async || !is_learner(&successor_url).await).await;
    assert!(!promotion.is_finished());
    cluster.move_leader(successor).await;

    let members = answered(promotion).await.unwrap().unwrap().into_inner().members;
    assert_eq!(members.iter().filter(|member| !member.is_learner).count(), 4);
}

/// The first attempt arrives in the end, when its addressee follows the successor or leads in a later term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_write_is_proposed_again_and_applied_once() {
    let mut cluster = start(&[NO_TIMEOUTS], |_| {}).await;
    let [leader, follower, successor] = roles(&mut cluster).await;
    for (key, leader_at_arrival) in [("follows", successor), ("leads again", leader)] {
        cluster.network.cut_one_way(follower, leader, Fault::Silent);
        let put = start_put(&mut cluster, follower, key).await;
        cluster.move_leader(successor).await;
        let revision = answered(put).await.unwrap();
        cluster.move_leader(leader_at_arrival).await;
        cluster.heal();
        assert_applied_once(&mut cluster, follower, key, revision).await;
        // The follower's next write takes the same stream as the first attempt, which must then have arrived.
        cluster.move_leader(leader).await;
        assert_applied_once(&mut cluster, follower, key, revision).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn write_that_committed_unnoticed_is_not_proposed_again() {
    let mut cluster = start(&[NO_TIMEOUTS], |_| {}).await;
    let [leader, follower, successor] = roles(&mut cluster).await;
    cluster.network.cut_one_way(leader, follower, Fault::Silent);
    let put = start_put(&mut cluster, follower, "key").await;
    let url = cluster.member(leader).url();
    until("the put commits", async || ask::get(&url, "key").await.is_ok_and(|found| found.count == 1)).await;
    cluster.move_leader(successor).await;
    let revision = answered(put).await.unwrap();
    assert_applied_once(&mut cluster, follower, "key", revision).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn write_at_a_deposed_leader_is_proposed_again_and_applied_once() {
    let mut cluster = start(&[NO_TIMEOUTS], |_| {}).await;
    let [leader, followers @ ..] = roles(&mut cluster).await;
    let old_id = cluster.id(leader).await;
    cluster.member(leader).refuse_dials(true).await;
    cluster.isolate(leader, Fault::Refused);
    for index in followers {
        let member = &*cluster.member(index);
        until("a successor leads", async || ![0, old_id].contains(&leader_and_term(member).await.0)).await;
    }
    let put = start_put(&mut cluster, leader, "key").await;
    cluster.heal();
    cluster.member(leader).refuse_dials(false).await;
    let revision = answered(put).await.unwrap();
    assert_applied_once(&mut cluster, leader, "key", revision).await;
}

/// Starts a put that cannot complete yet, and waits until it is proposed. The task returns its revision.
async fn start_put(cluster: &mut Cluster, at: Index, key: &'static str) -> JoinHandle<i64> {
    let member = &*cluster.member(at);
    let mut keys = KvClient::new(ask::connect(&member.url()).await.unwrap());
    let put = tokio::spawn(async move {
        keys.put(PutRequest::new(key, "")).await.unwrap().into_inner().header.unwrap().revision
    });
    until("the put is proposed", async || member.metric("etcd_server_proposals_pending", "") > 0.0).await;
    put
}

/// Checks `key` after a further write, which follows whatever this member has proposed before.
async fn assert_applied_once(cluster: &mut Cluster, at: Index, key: &str, revision: i64) {
    let url = cluster.member(at).url();
    ask::put(&url, "later", "").await.unwrap();
    let record = ask::get(&url, key).await.unwrap().kvs.remove(0);
    assert_eq!((record.version, record.mod_revision), (1, revision), "{key}");
}

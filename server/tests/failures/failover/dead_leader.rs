//! Followers notice by their sockets that the leader's process has died.

use super::{NO_TIMEOUTS, PEER_LOST, POLL, answered, leader_and_term, roles, start, until};
use crate::harness::{ask, member::Member};
use oxetcd_api::etcdserverpb::{PutRequest, StatusRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::poll;
use std::time::Duration;
use tonic::{Request, Status};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_leader_is_replaced_before_the_election_timeout() {
    let mut cluster = start(&[NO_TIMEOUTS], Member::bypass_proxy).await;
    let [leader, follower, _] = roles(&mut cluster).await;
    let url = cluster.member(follower).url();
    let mut keys = KvClient::new(ask::connect(&url).await.unwrap());
    cluster.kill(leader);
    answered(keys.put(PutRequest::new("key", ""))).await.unwrap();
    assert_eq!(ask::get(&url, "key").await.unwrap().kvs[0].version, 1);
}

/// Without a pre-vote, a follower that is wrong about the leader would depose it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn without_pre_vote_followers_wait_for_the_election_timeout() {
    /// Ten heartbeats and redials. A slow machine only makes the test weaker.
    const WATCHED: Duration = Duration::from_secs(1);
    let mut cluster = start(&[NO_TIMEOUTS, "--pre-vote=false"], Member::bypass_proxy).await;
    let [leader, follower, _] = roles(&mut cluster).await;
    let before = leader_and_term(cluster.member(follower)).await;
    cluster.kill(leader);
    let follower = &*cluster.member(follower);
    follower.logs(PEER_LOST, 1).await;
    let has_changed = poll::until_async(WATCHED, POLL, async || leader_and_term(follower).await != before);
    assert!(!has_changed.await, "the follower has given up its leader");
}

async fn call_requiring_leader(member: &Member) -> Result<(), Status> {
    let mut request = Request::new(StatusRequest {});
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    answered(ask::maintenance(&member.url()).await?.status(request)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_require_a_leader_are_admitted_during_an_early_election() {
    let mut cluster = start(&[NO_TIMEOUTS], Member::bypass_proxy).await;
    let [leader, follower, other] = roles(&mut cluster).await;
    cluster.kill(other);
    cluster.kill(leader);
    let follower = &*cluster.member(follower);
    until("the leader is forgotten", async || leader_and_term(follower).await.0 == 0).await;
    call_requiring_leader(follower).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn calls_that_require_a_leader_are_refused_when_none_is_elected() {
    let mut cluster = start(&[], Member::bypass_proxy).await;
    cluster.kill(1);
    cluster.kill(2);
    let member = &*cluster.member(0);
    let is_refusal = |status: Status| status.message() == "etcdserver: no leader";
    until("the call is refused", async || call_requiring_leader(member).await.is_err_and(is_refusal)).await;
}

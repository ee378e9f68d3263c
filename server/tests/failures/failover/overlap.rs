//! Requests that overlap do not wait for each other. Failure points at the leader hold one of them.

use super::{NO_TIMEOUTS, answered, roles, start, until};
use crate::{
    failures::cluster_failpoints::hits,
    harness::{ask, cluster::Cluster},
};
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest};
use oxetcd_grpc::etcdserverpb::lease_client::LeaseClient;
use oxetcd_testkit::{free_address, http::http};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

/// Also returns the address that controls the leader's failure points.
async fn start_with_failpoints() -> (Cluster, String) {
    let controls = [(); 3].map(|()| free_address().to_string());
    let mut cluster = start(&[NO_TIMEOUTS], |member| {
        let control = &controls[member.index];
        member.env.push(("GOFAIL_HTTP", control.clone()));
    })
    .await;
    let control = controls[cluster.leader().await].clone();
    (cluster, control)
}

/// Sets a failure point, and resets its count of hits.
fn set(control: &str, point: &str, term: &str) {
    http(control, "PUT", &format!("/{point}"), term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn committed_write_does_not_wait_for_the_next_sync() {
    let (mut cluster, control) = start_with_failpoints().await;
    let [leader, ..] = roles(&mut cluster).await;
    let leader = &*cluster.member(leader);
    let start_put = || {
        let url = leader.url();
        tokio::spawn(async move { ask::put(&url, "key", "").await })
    };
    let finished_syncs = || hits(&control, "walAfterSync");
    // An attempt shows nothing if the second put or the followers' acknowledgements miss the first sync. The
    // next is slower.
    let mut sync_ms = 150;
    let attempt = async || {
        sync_ms = (2 * sync_ms).min(2400);
        set(&control, "walBeforeSync", &format!("sleep({sync_ms})"));
        set(&control, "walAfterSync", "off");
        let first = start_put();
        until("the first sync begins", async || hits(&control, "walBeforeSync") > 0).await;
        let second = start_put();
        let both_wait = || leader.metric("etcd_server_proposals_pending", "") >= 2.0;
        until("the second put is proposed", async || both_wait() || finished_syncs() > 0).await;
        let has_overlapped = finished_syncs() == 0;
        first.await.unwrap().unwrap();
        let syncs_before_response = finished_syncs();
        second.await.unwrap().unwrap();
        has_overlapped && syncs_before_response == 1
    };
    until("the first of two puts is answered after one sync", attempt).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renewals_of_one_stream_are_concurrent_and_answered_in_order() {
    const POINT: &str = "beforeServeHTTPLeaseRenew";
    const UNKNOWN: i64 = 9;
    let (mut cluster, control) = start_with_failpoints().await;
    let [leader, follower, successor] = roles(&mut cluster).await;
    let mut leases = LeaseClient::new(ask::connect(&cluster.member(follower).url()).await.unwrap());
    for id in 1..=3 {
        answered(leases.lease_grant(LeaseGrantRequest { id, ttl: 600 + id })).await.unwrap();
    }
    let (requests, sent) = mpsc::unbounded_channel();
    let stream =
        tokio::spawn(async move { leases.lease_keep_alive(UnboundedReceiverStream::new(sent)).await });
    set(&control, POINT, r#"sleep("1h")"#);
    requests.send(LeaseKeepAliveRequest { id: 1 }).unwrap();
    until("the first renewal hangs", async || hits(&control, POINT) > 0).await;
    set(&control, POINT, "off");
    for id in [3, UNKNOWN, 2] {
        requests.send(LeaseKeepAliveRequest { id }).unwrap();
    }
    // The end of the requests must not cancel those in flight.
    drop(requests);
    let are_renewed = async || cluster.member(leader).metric("etcd_debugging_lease_renewed_total", "") == 2.0;
    until("the later leases are renewed", are_renewed).await;

    // The first renewal starts again there.
    cluster.move_leader(successor).await;
    let mut stream = answered(stream).await.unwrap().unwrap().into_inner();
    let mut responses = Vec::new();
    while let Some(response) = answered(stream.message()).await.unwrap() {
        responses.push((response.id, response.ttl));
    }
    assert_eq!(responses, [(1, 601), (3, 603), (UNKNOWN, 0), (2, 602)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn forwarded_lease_calls_wait_for_a_slow_leader() {
    let (mut cluster, control) = start_with_failpoints().await;
    let [_, follower, _] = roles(&mut cluster).await;
    let channel = ask::connect(&cluster.member(follower).url()).await.unwrap();
    let mut leases = LeaseClient::new(channel.clone());
    let id = answered(leases.lease_grant(LeaseGrantRequest::new(600))).await.unwrap().into_inner().id;
    set(&control, "beforeCheckpointInLeaseRenew", "sleep(1500)");
    set(&control, "beforeLookupWhenLeaseTimeToLive", "sleep(1500)");
    let query = leases.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false });
    let (renewal, query) = tokio::join!(answered(ask::renew(channel, id)), answered(query));
    assert_eq!((renewal.unwrap(), query.unwrap().get_ref().granted_ttl), (600, 600));
}

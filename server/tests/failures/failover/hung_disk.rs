//! Calls time out at a member whose disk hangs, and a write is repeatable only if it is never applied.

use super::{SYNC, answered, start_controlled, until};
use crate::harness::{ask, cluster::Cluster, failpoints::Failpoints, verdict::ask_until};
use oxetcd_api::{
    etcdserverpb::{PutRequest, RangeRequest},
    v3lockpb::LockRequest,
};
use oxetcd_grpc::{etcdserverpb::kv_client::KvClient, v3lockpb::lock_client::LockClient};
use tonic::{
    Code, Request, Status,
    transport::{Channel, Endpoint},
};

const TIMED_OUT: &str = "etcdserver: request timed out";

/// Starts a sole member whose next sync hangs.
async fn sole_member() -> (Cluster, Failpoints) {
    let failpoints = Failpoints::new();
    let mut cluster = Cluster::planned(1).await;
    cluster.member(0).env.push(("GOFAIL_HTTP", failpoints.address.clone()));
    cluster.start_together(&[0]).await;
    cluster.version_is_decided().await;
    cluster.put_everywhere("started", "").await;
    failpoints.pause(SYNC);
    (cluster, failpoints)
}

/// A request with the header of etcd's client libraries.
fn versioned<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("client-api-version", "3.7".parse().unwrap());
    request
}

async fn failing_put(channel: Channel, request: Request<PutRequest>) -> Status {
    answered(KvClient::new(channel).put(request)).await.unwrap_err()
}

/// The version of `key` once the member has worked off its queue; 0 if there is no such key.
pub(super) async fn final_version(url: &str, key: &str) -> i64 {
    ask_until(|| ask::put(url, "later", "")).await;
    ask_until(|| ask::get(url, key)).await.kvs.first().map_or(0, |record| record.version)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn only_an_unsent_write_of_clientv3_gets_a_repeatable_error() {
    let (mut cluster, failpoints) = sole_member().await;
    let url = cluster.member(0).url();
    let go = Endpoint::from_shared(url.clone()).unwrap().user_agent("grpc-go/1.70.0").unwrap().connect_lazy();
    let appended = tokio::spawn(failing_put(go.clone(), versioned(PutRequest::new("appended", ""))));
    failpoints.reached(SYNC).await;
    let put = || PutRequest::new("unsent", "");
    let mut locks = LockClient::new(go.clone());
    let (clientv3, plain_go, other_library, lock) = tokio::join!(
        failing_put(go.clone(), versioned(put())),
        failing_put(go.clone(), Request::new(put())),
        failing_put(ask::connect(&url).await.unwrap(), versioned(put())),
        answered(locks.lock(versioned(LockRequest { name: "lock".into(), lease: 0 }))),
    );
    assert_eq!(
        (clientv3.code(), clientv3.message()),
        (Code::Unavailable, "there is no connection available")
    );
    for status in [appended.await.unwrap(), plain_go, other_library, lock.unwrap_err()] {
        assert_eq!(status.message(), TIMED_OUT);
    }
    assert_eq!(cluster.member(0).metric("oxetcd_redirecting_clients", ""), 0.0, "it is the sole voter");
    failpoints.resume(SYNC);
    assert_eq!(final_version(&url, "appended").await, 1);
    assert_eq!(final_version(&url, "unsent").await, 0);
    cluster.member(0).logs("slow fdatasync", 1).await;
}

/// The puts exceed one round of the raft loop, so some are taken when the stall is over.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_writes_are_dropped_when_their_clients_leave() {
    const PUTS: u32 = 6;
    let (mut cluster, failpoints) = sole_member().await;
    let member = &*cluster.member(0);
    let url = member.url();
    let keys = KvClient::new(ask::connect(&url).await.unwrap());
    let start_put = |key: &'static str| {
        let mut keys = keys.clone();
        tokio::spawn(async move { keys.put(PutRequest::new(key, vec![1; 1 << 20])).await })
    };
    let count = |name| member.metric(name, r#"grpc_method="Put""#);
    let total = count("grpc_server_msg_received_total") + f64::from(1 + PUTS);
    let mut puts = vec![start_put("appended")];
    failpoints.reached(SYNC).await;
    puts.extend((0..PUTS).map(|_| start_put("queued")));
    until("the puts arrive", async || count("grpc_server_msg_received_total") == total).await;
    for put in &puts {
        put.abort();
    }
    until("the puts end", async || count("grpc_server_handled_total") == total).await;
    failpoints.resume(SYNC);
    assert_eq!(final_version(&url, "queued").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn linearizable_read_times_out_while_the_disk_hangs() {
    let (mut cluster, controls) = start_controlled(&["--feature-gates=RedirectClients=false"]).await;
    let [healthy, sick, _] = super::roles(&mut cluster).await;
    let [healthy_url, degraded_url] = [healthy, sick].map(|index| cluster.member(index).url());
    controls[sick].pause(SYNC);
    ask_until(|| ask::put(&healthy_url, "key", "")).await;
    controls[sick].reached(SYNC).await;
    let mut keys = KvClient::new(ask::connect(&degraded_url).await.unwrap());
    let status = answered(keys.range(RangeRequest::key("key"))).await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, TIMED_OUT));
    assert_eq!(cluster.member(sick).metric("oxetcd_redirecting_clients", ""), 0.0, "the gate is off");
    controls[sick].resume(SYNC);
    assert_eq!(ask_until(|| ask::get(&degraded_url, "key")).await.count, 1);
}

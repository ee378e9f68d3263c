//! Watchers on a member that installs a snapshot get every event, or a compaction error. Revoked tokens stay
//! revoked.

use crate::harness::{
    ask,
    cluster::{Cluster, require_ours},
    member::LIMIT,
    network::{Fault, Index},
    verdict::ask_until,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthUserChangePasswordRequest, CompactionRequest, PutRequest, RangeRequest,
    WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient, watch_client::WatchClient};
use tonic::{Request, Streaming};

const FLAGS: [&str; 4] = ["--snapshot-count", "50", "--snapshot-catchup-entries", "5"];
/// The number of events that a watcher misses while its member is isolated.
const MISSED: i64 = 300;
const RECEIVED: &str = "etcd_network_snapshot_receive_success";

async fn watch(url: &str) -> Streaming<WatchResponse> {
    let create = WatchCreateRequest { key: Bytes::from_static(b"k"), ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::StreamExt::chain(tokio_stream::once(request), tokio_stream::pending());
    let mut client = WatchClient::new(ask::connect(url).await.expect("the member serves"));
    let mut answers = client.watch(requests).await.expect("a watch").into_inner();
    assert!(answer(&mut answers).await.created);
    answers
}

async fn answer(answers: &mut Streaming<WatchResponse>) -> WatchResponse {
    let next = tokio::time::timeout(LIMIT, answers.message()).await.expect("an answer in time");
    next.expect("the stream holds").expect("the stream goes on")
}

/// Writes one key again and again. Returns the last revision.
async fn write(url: &str) -> i64 {
    let mut kv = KvClient::new(ask::connect(url).await.expect("the leader serves"));
    let mut revision = 0;
    for number in 0..MISSED {
        let put = PutRequest { key: "k".into(), value: number.to_string().into(), ..Default::default() };
        let done = kv.put(put).await.expect("written").into_inner();
        revision = done.header.expect("every answer has a header").revision;
    }
    revision
}

/// Isolates `follower`, writes at the leader, compacts if `compact`, and reconnects the follower. Returns the
/// last revision.
async fn miss(cluster: &mut Cluster, follower: Index, leader: Index, compact: bool) -> i64 {
    let leader_url = cluster.member(leader).url();
    let before = cluster.member(follower).metric(RECEIVED, "");
    // Break the connections: a silent link would deliver its buffered entries later.
    cluster.isolate(follower, Fault::Refused);
    cluster.write_until_log_is_trimmed(leader).await;
    let last = write(&leader_url).await;
    if compact {
        let request = CompactionRequest { revision: last - 1, physical: true };
        let mut kv = KvClient::new(ask::connect(&leader_url).await.expect("the leader serves"));
        kv.compact(request).await.expect("compacted");
    }
    cluster.heal();
    let url = cluster.member(follower).url();
    // A linearizable read waits until the follower has caught up.
    ask_until(|| ask::get(&url, "k")).await;
    assert!(cluster.member(follower).metric(RECEIVED, "") > before, "it caught up without a snapshot");
    last
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn watchers_resume_after_snapshot_or_report_compaction() {
    let mut cluster = Cluster::start_steady(3, &FLAGS).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let leader_url = cluster.member(leader).url();
    let url = cluster.member(follower).url();
    ask::put(&leader_url, "k", "first").await.expect("written");
    // Make the follower apply the first put before the watch starts.
    ask::get(&url, "k").await.expect("read");
    let mut watcher = watch(&url).await;

    let last = miss(&mut cluster, follower, leader, false).await;
    let mut seen = Vec::new();
    while seen.last().is_none_or(|revision| *revision < last) {
        let events = answer(&mut watcher).await.events;
        seen.extend(events.into_iter().filter_map(|event| event.kv).map(|kv| kv.mod_revision));
    }
    assert_eq!(seen, (last - MISSED + 1..=last).collect::<Vec<_>>());

    let last = miss(&mut cluster, follower, leader, true).await;
    let end = answer(&mut watcher).await;
    assert!(end.canceled && end.events.is_empty(), "{end:?}");
    assert_eq!(end.compact_revision, last - 1);

    // Later writes reach new watchers, and all members have the same hash.
    let mut watcher = watch(&url).await;
    ask::put(&leader_url, "k", "last").await.expect("written");
    let events = answer(&mut watcher).await.events;
    assert_eq!(events.len(), 1);
    cluster.assert_equal_hashes().await;
}

fn with_token<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().expect("a token is text"));
    request
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_token_that_was_revoked_within_a_snapshot_is_refused() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &[&FLAGS[..], &["--bcrypt-cost=4"]].concat()).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let [leader_url, url] = [leader, follower].map(|index| cluster.member(index).url());
    let mut auth = AuthClient::new(ask::connect(&leader_url).await.unwrap());
    ask::add_root(&leader_url, "old").await;
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    let old = ask_until(|| ask::log_in_as_root(&url, "old")).await;

    cluster.isolate(follower, Fault::Refused);
    let change =
        AuthUserChangePasswordRequest { name: "root".into(), password: "new".into(), ..Default::default() };
    auth.user_change_password(with_token(&old, change)).await.unwrap();
    let new = ask_until(|| ask::log_in_as_root(&leader_url, "new")).await;
    let mut kv = KvClient::new(ask::connect(&leader_url).await.unwrap());
    let write = async || _ = kv.put(with_token(&new, PutRequest::new("k", ""))).await.unwrap();
    cluster.repeat_until_log_is_trimmed(leader, write).await;
    cluster.heal();
    let new = ask_until(|| ask::log_in_as_root(&url, "new")).await;
    assert!(cluster.member(follower).metric(RECEIVED, "") > 0.0, "it caught up without a snapshot");

    let mut kv = KvClient::new(ask::connect(&url).await.unwrap());
    kv.range(with_token(&new, RangeRequest::key("k"))).await.unwrap();
    let refusal = kv.range(with_token(&old, RangeRequest::key("k"))).await.unwrap_err();
    assert_eq!(refusal.message(), "etcdserver: invalid auth token");
}

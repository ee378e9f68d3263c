//! A member that redirects ends a watch stream only if etcd's Go client would resume it unharmed.

use super::{
    SYNC, answered,
    redirected::{Caller, assert_redirected, until_redirecting},
    roles, start_controlled, until,
};
use crate::api::proxies::proxy_at;
use crate::harness::{
    ask,
    cluster::{Cluster, program},
    failpoints::Failpoints,
    member::Member,
    network::Fault,
    verdict::ask_until,
};
use futures::FutureExt;
use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
};
use oxetcd_api::mvccpb::Event;
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, watch_client::WatchClient};
use std::time::Duration;
use tokio_stream::StreamExt;
use tonic::Streaming;

type Stream = Streaming<WatchResponse>;

async fn next(stream: &mut Stream) -> WatchResponse {
    answered(stream.message()).await.unwrap().unwrap()
}

async fn assert_moves(mut stream: Stream) {
    assert_redirected(answered(stream.message()).await);
}

/// Waits until `member` has had time to end the streams that it can: it has ended two later ones, one after
/// the other.
async fn until_streams_were_considered(member: &Member) {
    until_redirecting(member, true).await;
    let channel = Caller::retrying(member).await;
    for _ in 0..2 {
        // The watcher is refused, which leaves the stream empty.
        let refused = WatchCreateRequest { start_revision: -1, ..Default::default() };
        if let Ok(stream) = channel.watch_with(refused).await {
            assert_moves(stream).await;
        }
    }
}

/// The next response of each stream, which watches `key`, must be the event of a new put.
async fn assert_stayed(writer: &Caller, key: &'static str, streams: impl IntoIterator<Item = Stream>) {
    ask_until(|| writer.clone().put(key)).await;
    for mut stream in streams {
        assert_eq!(next(&mut stream).await.events.len(), 1);
    }
}

/// Lets the disk of a follower hang. `writer` is a client of the leader.
async fn hang(control: &Failpoints, writer: &Caller) {
    control.pause(SYNC);
    ask_until(|| writer.clone().put("unwatched")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_isolated_member_ends_only_the_streams_that_resume_exactly() {
    let (mut cluster, _) = start_controlled(&[]).await;
    let [_, sick, _] = roles(&mut cluster).await;
    let plain = Caller::plain(cluster.member(sick)).await;
    let caller = Caller::clientv3(cluster.member(sick)).await;
    let of_key = |key: &'static str| WatchCreateRequest { key: key.into(), ..Default::default() };
    let notified_of = |key| WatchCreateRequest { progress_notify: true, ..of_key(key) };

    let compacted = caller.watch("idle").await.unwrap();
    let mut compacted_but_notified = caller.watch_with(notified_of("idle")).await.unwrap();
    let mut active = caller.watch("busy").await.unwrap();
    plain.clone().put("busy").await.unwrap();
    let revision = next(&mut active).await.header.unwrap().revision;
    let url = cluster.member(sick).url();
    ask_until(|| ask::compact(&url)).await;
    let idle = caller.watch("idle").await.unwrap();
    let repeating = caller.watch("busy").await.unwrap();
    let not_retrying = plain.watch("idle").await.unwrap();

    cluster.isolate(sick, Fault::Silent);
    let progress = next(&mut compacted_but_notified).await;
    assert_eq!((progress.header.unwrap().revision, progress.events.len()), (revision, 0));
    for stream in [compacted_but_notified, active, idle] {
        assert_moves(stream).await;
    }
    let history = WatchCreateRequest { start_revision: revision, ..of_key("busy") };
    let mut late = ask_until(|| caller.watch_with(history.clone())).await;
    assert_eq!(next(&mut late).await.events.len(), 1, "a new watcher gets the stored history");
    assert_moves(late).await;
    until_streams_were_considered(cluster.member(sick)).await;

    cluster.heal();
    until_redirecting(cluster.member(sick), false).await;
    assert_stayed(&plain, "idle", [compacted, not_retrying]).await;
    assert_stayed(&plain, "busy", [repeating]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_stream_that_requires_a_leader_moves_only_if_all_members_have_one() {
    let (mut cluster, controls) = start_controlled(&[]).await;
    let [leader, sick, other] = roles(&mut cluster).await;
    let writer = Caller::plain(cluster.member(leader)).await;
    let caller = Caller::clientv3(cluster.member(sick)).await;
    let strict = caller.with("hasleader", "true");
    let stream = strict.watch("key").await.unwrap();
    hang(&controls[sick], &writer).await;
    assert_moves(stream).await;

    // The others keep running, but cannot form a quorum.
    cluster.network.split(&[leader], &[other], Fault::Refused);
    for index in [leader, other] {
        let is_leaderless = async || cluster.member(index).metric("etcd_server_has_leader", "") == 0.0;
        until("the member has no leader", is_leaderless).await;
    }
    until_streams_were_considered(cluster.member(sick)).await;
    let from_the_start = WatchCreateRequest { key: "key".into(), start_revision: 1, ..Default::default() };
    let mut staying = ask_until(|| strict.watch_with(from_the_start.clone())).await;
    assert_moves(ask_until(|| caller.watch_with(from_the_start.clone())).await).await;
    until_streams_were_considered(cluster.member(sick)).await;
    assert!(staying.message().now_or_never().is_none(), "the stream has ended");

    cluster.heal();
    assert_moves(staying).await;
    controls[sick].resume(SYNC);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn no_stream_moves_while_its_client_could_meet_a_learner() {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    cluster.add_learner(&program()).await;
    let leader = cluster.leader().await;
    let sick = (leader + 1) % 3;
    let plain = Caller::plain(cluster.member(sick)).await;
    // The member has then applied what the learner published.
    ask_until(|| plain.clone().put("unwatched")).await;
    let stream = Caller::clientv3(cluster.member(sick)).await.watch("key").await.unwrap();
    cluster.isolate(sick, Fault::Silent);
    until_streams_were_considered(cluster.member(sick)).await;
    cluster.heal();
    assert_stayed(&plain, "key", [stream]).await;
}

/// What a member logs when a learner has become a replica, or has ceased to be one.
const DECLARED: &str = "a learner has declared its role";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_replica_that_is_cut_off_redirects_calls_and_watches() {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    let replica = cluster.add_replica().await;
    let caller = Caller::clientv3(cluster.member(replica)).await;
    let stream = caller.watch("key").await.unwrap();
    cluster.isolate(replica, Fault::Silent);
    assert_moves(stream).await;
    assert_redirected(caller.clone().put("key").await);
    assert!(cluster.member(replica).get("/health").contains("RAFT NO LEADER"));
    Caller::plain(cluster.member(0)).await.put("key").await.unwrap();

    cluster.heal();
    until_redirecting(cluster.member(replica), false).await;
    ask_until(|| caller.clone().put("key")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn streams_move_beside_a_replica_until_it_restarts_as_a_plain_learner() {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    let replica = cluster.add_replica().await;
    let sick = (cluster.leader().await + 1) % 3;
    let caller = Caller::clientv3(cluster.member(sick)).await;
    cluster.member(sick).logs(DECLARED, 1).await;
    let stream = caller.watch("key").await.unwrap();
    cluster.isolate(sick, Fault::Silent);
    assert_moves(stream).await;
    cluster.heal();
    until_redirecting(cluster.member(sick), false).await;

    cluster.member(replica).terminate().await;
    cluster.member(replica).flags.retain(|flag| flag != "--replica");
    cluster.restart(replica).await;
    cluster.member(sick).logs(DECLARED, 2).await;
    let stream = caller.watch("key").await.unwrap();
    cluster.isolate(sick, Fault::Silent);
    until_streams_were_considered(cluster.member(sick)).await;
    cluster.heal();
    assert_stayed(&Caller::plain(cluster.member(sick)).await, "key", [stream]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_dead_replica_keeps_no_stream_that_requires_a_leader_from_moving() {
    let (mut cluster, controls) = start_controlled(&[]).await;
    let [leader, sick, _] = roles(&mut cluster).await;
    let replica = cluster.add_replica().await;
    cluster.member(sick).logs(DECLARED, 1).await;
    let writer = Caller::plain(cluster.member(leader)).await;
    let strict = Caller::clientv3(cluster.member(sick)).await.with("hasleader", "true");
    let stream = strict.watch("key").await.unwrap();
    cluster.kill(replica);
    hang(&controls[sick], &writer).await;
    assert_moves(stream).await;
    controls[sick].resume(SYNC);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_stream_with_an_outdated_token_moves_only_if_that_is_no_jwt() {
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/access/keys");
    let jwt = format!("--auth-token=jwt,priv-key={keys}/es256.pem,sign-method=ES256,ttl=1h");
    for (flag, moves) in [("--auth-token-ttl=2", true), (&jwt, false)] {
        let (mut cluster, _) = start_controlled(&["--bcrypt-cost=4", flag]).await;
        let [_, sick, _] = roles(&mut cluster).await;
        let url = cluster.member(sick).url();
        let caller = Caller::clientv3(cluster.member(sick)).await;
        let log_in = async || caller.with("token", &ask_until(|| ask::log_in_as_root(&url, "secret")).await);
        ask::add_root(&url, "secret").await;
        let mut auth = AuthClient::new(caller.0.clone());
        auth.auth_enable(AuthEnableRequest {}).await.unwrap();
        let root = log_in().await;
        let stream = root.watch("key").await.unwrap();
        // A simple token expires before the member redirects. A JWT is outdated by any change of roles.
        if !moves {
            auth.role_add(root.request(AuthRoleAddRequest { name: "another".into() })).await.unwrap();
        }

        cluster.isolate(sick, Fault::Silent);
        if moves {
            assert_moves(stream).await;
        } else {
            until_streams_were_considered(cluster.member(sick)).await;
            cluster.heal();
            assert_stayed(&log_in().await, "key", [stream]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_watcher_without_history_opens_at_a_sick_member_only_if_its_client_insists() {
    let (mut cluster, _) = start_controlled(&[]).await;
    let [_, sick, _] = roles(&mut cluster).await;
    cluster.isolate(sick, Fault::Silent);
    until_redirecting(cluster.member(sick), true).await;
    for start_revision in [0, 1000] {
        let caller = Caller::clientv3(cluster.member(sick)).await;
        let create = WatchCreateRequest { key: "key".into(), start_revision, ..Default::default() };
        for _ in 0..4 {
            assert_redirected(caller.watch_with(create.clone()).await);
        }
        ask_until(|| caller.watch_with(create.clone())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_stream_moves_although_its_client_keeps_creating_watchers() {
    let (mut cluster, _) = start_controlled(&[]).await;
    let [_, sick, _] = roles(&mut cluster).await;
    let caller = Caller::clientv3(cluster.member(sick)).await;
    let create = WatchCreateRequest { key: "key".into(), start_revision: 1, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = futures::stream::repeat(request).throttle(Duration::from_millis(50));
    let mut stream =
        WatchClient::new(caller.0.clone()).watch(caller.request(requests)).await.unwrap().into_inner();
    cluster.isolate(sick, Fault::Silent);
    let end = async {
        while stream.message().await?.is_some() {}
        Ok(())
    };
    assert_redirected(answered(end).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_watcher_from_now_gets_nothing_older_through_a_proxy() {
    let (mut cluster, _) = start_controlled(&[]).await;
    let [healthy, sick, _] = roles(&mut cluster).await;
    let writer = Caller::plain(cluster.member(healthy)).await;
    let proxy = proxy_at(&cluster.running_urls().join(","), &[]);
    let caller = Caller(ask::connect(&format!("http://{}", proxy.address)).await.unwrap(), Vec::new());
    cluster.isolate(sick, Fault::Silent);
    until_redirecting(cluster.member(sick), true).await;
    // The proxy takes the members in turn. The first watcher founds a group, and the later ones join it.
    let mut streams = Vec::new();
    for _ in 0..6 {
        ask_until(|| writer.clone().put("key")).await;
        let mut stream = caller.watch("key").await.unwrap();
        let url = cluster.member(healthy).url();
        let before = ask_until(|| ask::get(&url, "key")).await.kvs[0].mod_revision;
        ask_until(|| writer.clone().put("key")).await;
        // The put at `before` may have been on its way to the member that the proxy has asked.
        let mut revisions = Vec::new();
        while revisions.last().is_none_or(|last| *last <= before) {
            revisions.extend(next(&mut stream).await.events.iter().map(Event::revision));
        }
        assert!(revisions[0] >= before, "{revisions:?} precede the watch");
        streams.push(stream);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn events_have_the_current_term() {
    let (mut cluster, _) = start_controlled(&[]).await;
    let [leader, successor, _] = roles(&mut cluster).await;
    let caller = Caller::plain(cluster.member(leader)).await;
    let mut stream = caller.watch("key").await.unwrap();
    cluster.move_leader(successor).await;
    let url = cluster.member(leader).url();
    let term = ask_until(|| ask::get(&url, "key")).await.header.unwrap().raft_term;
    ask_until(|| caller.clone().put("key")).await;
    assert!(next(&mut stream).await.header.unwrap().raft_term >= term);
}

//! Learners with `--replica`, which serve clients as followers do.
//!
//! `failures::failover::redirected_watches` tests how they redirect clients. Autopilot and doctor test them too.

use crate::{
    api::grpc_health,
    harness::{
        ask::{self, ANSWER_LIMIT},
        cluster::{Cluster, LONG_ELECTION_TIMEOUT, program},
        load::Load,
        network::{Fault, Index},
        v2,
        verdict::ask_until,
    },
    migration::mixed::official,
};
use etcd_client::{Client, ConnectOptions, LockOptions, PutOptions};
use oxetcd_api::etcdserverpb::{
    MemberPromoteRequest, WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::watch_client::WatchClient;
use oxetcd_testkit::{beside, http::http};
use std::{error::Error, time::Duration};
use tokio::{process::Command, sync::watch, time::timeout};
use tokio_stream::StreamExt;
use tonic::{Code, Streaming};

type Outcome = Result<(), Box<dyn Error>>;

const CALLS: u64 = 50;

async fn next(stream: &mut Streaming<WatchResponse>) -> WatchResponse {
    timeout(ANSWER_LIMIT, stream.message())
        .await
        .expect("a response comes")
        .unwrap()
        .expect("the stream is open")
}

/// Opens one stream with `count` watchers of `key`, and waits until they are created.
async fn watchers(url: &str, key: &'static str, count: usize) -> Streaming<WatchResponse> {
    let create = WatchCreateRequest { key: key.into(), ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::iter(vec![request; count]).chain(tokio_stream::pending());
    let mut client = WatchClient::new(ask::connect(url).await.unwrap());
    let mut stream = client.watch(requests).await.unwrap().into_inner();
    for _ in 0..count {
        let response = next(&mut stream).await;
        assert!(response.created && !response.canceled, "{response:?}");
    }
    stream
}

/// Makes one call of each kind of the v3 API at the replica, and enables authentication.
async fn assert_serves_v3(cluster: &mut Cluster, replica: Index) -> Outcome {
    let url = cluster.member(replica).url();
    let mut client = Client::connect([&url], None).await?;
    let mut stream = watchers(&url, "key", 1).await;
    let lease = client.lease_grant(600, None).await?.id();
    client.put("key", "value", Some(PutOptions::new().with_lease(lease))).await?;
    assert_eq!(next(&mut stream).await.events.len(), 1);
    assert_eq!(client.get("key", None).await?.kvs()[0].value(), b"value");
    assert_eq!(ask::renew(ask::connect(&url).await?, lease).await?, 600);
    assert_eq!(client.lease_time_to_live(lease, None).await?.granted_ttl(), 600);
    let lock = client.lock("lock", Some(LockOptions::new().with_lease(lease))).await?;
    client.unlock(lock.key()).await?;
    client.campaign("election", "chair", lease).await?;
    assert_eq!(client.leader("election").await?.kv().map(|kv| kv.value()), Some(&b"chair"[..]));
    let gateway = http(url.trim_start_matches("http://"), "POST", "/v3/kv/range", r#"{"key": "a2V5"}"#);
    assert!(gateway.body.contains(r#""count":"1""#), "{}", gateway.body);
    client.lease_revoke(lease).await?;
    assert_eq!(client.get("key", None).await?.count(), 0);

    for path in ["/health", "/readyz"] {
        let response = cluster.member(replica).get(path);
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
    assert_eq!(grpc_health::check(&ask::connect(&url).await?, "").await?, grpc_health::SERVING);
    let mut etcdctl = Command::new(beside("oxetcd-cli", "etcdctl"));
    let health = etcdctl.args(["endpoint", "health", "--cluster", "--endpoints", &url]).output().await?;
    assert!(health.status.success(), "{health:?}");
    assert!(client.status().await?.is_learner());
    assert_eq!(client.member_list().await?.members().iter().filter(|member| member.is_learner()).count(), 1);

    client.role_add("root").await?;
    ask::add_root(&url, "secret").await;
    client.auth_enable().await?;
    assert!(client.put("key", "anonymous", None).await.is_err());
    let mut root = Client::connect([&url], Some(ConnectOptions::new().with_user("root", "secret"))).await?;
    root.put("key", "root", None).await?;
    Ok(())
}

/// Asks the member `through` to promote the replica, which it must refuse.
async fn assert_not_promoted(cluster: &mut Cluster, replica: Index, through: Index) -> Outcome {
    let id = cluster.id(replica).await;
    let mut client = ask::cluster(&cluster.member(through).url()).await?;
    let refusal = client.member_promote(MemberPromoteRequest { id }).await.unwrap_err();
    assert_eq!(refusal.code(), Code::FailedPrecondition);
    assert!(refusal.message().contains("restart it without --replica"), "{refusal}");
    Ok(())
}

/// Checks the history of clients at all members, while the replica and then the leader are cut off.
async fn assert_linearizable(mut cluster: Cluster) {
    let replica = cluster.add_replica().await;
    // Clients leave a member after a failed call. Every second endpoint is the replica's, so they soon return.
    let url = cluster.member(replica).url();
    let voters = cluster.others(&[replica]);
    let urls = voters.iter().flat_map(|voter| [url.clone(), cluster.member(*voter).url()]).collect();
    let (_sender, endpoints) = watch::channel(urls);
    let mut load = Load::start(&endpoints, Duration::from_millis(2), "register");
    load.more(CALLS).await;
    for index in [replica, cluster.leader().await] {
        cluster.isolate(index, Fault::Silent);
        cluster.leader_among(&cluster.others(&[index])).await;
        load.more(3 * CALLS).await;
        cluster.heal();
        ask_until(|| ask::get(&url, "any")).await;
        load.more(CALLS).await;
    }
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_serves_every_kind_of_call() -> Outcome {
    let flags = [LONG_ELECTION_TIMEOUT, "--enable-v2", "--bcrypt-cost=4"];
    let mut cluster = Cluster::start_with_short_timers(1, &flags).await;
    let replica = cluster.add_replica().await;
    let url = cluster.member(replica).url();
    assert_eq!(v2::ask(&url, "PUT", "/v2/keys/key?value=stored").await?.status, 201);
    assert!(v2::ask(&url, "GET", "/v2/keys/key?quorum=true").await?.body.contains("stored"));
    assert_serves_v3(&mut cluster, replica).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn a_replica_serves_every_kind_of_call_under_an_official_leader_external() -> Outcome {
    let mut cluster = Cluster::start_with(&official(), 1, &[LONG_ELECTION_TIMEOUT, "--bcrypt-cost=4"]).await;
    let replica = cluster.add_replica().await;
    assert_not_promoted(&mut cluster, replica, replica).await?;
    assert_serves_v3(&mut cluster, replica).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn clients_of_a_replica_see_a_linearizable_history() {
    assert_linearizable(Cluster::start_with_short_timers(3, &[]).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the official etcd: cargo xtask mixed"]
async fn clients_of_a_replica_see_a_linearizable_history_under_official_leaders_external() {
    assert_linearizable(Cluster::start_with(&official(), 3, &[]).await).await;
}

/// A member without peers reads locally, which would miss a write that the replica has applied first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_sole_voter_and_its_replica_see_each_others_writes() {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    let replica = cluster.add_replica().await;
    let mut load = cluster.load();
    load.more(6 * CALLS).await;
    cluster.kill(0);
    cluster.restart(0).await;
    load.more(CALLS).await;
    cluster.member(replica).pause();
    load.more(CALLS).await;
    cluster.member(replica).resume();
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_watch_and_writes_at_a_replica_outlast_the_leader() {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    let replica = cluster.add_replica().await;
    let url = cluster.member(replica).url();
    let mut stream = watchers(&url, "key", 1).await;
    let (_sender, endpoints) = watch::channel(vec![url.clone()]);
    let mut load = Load::start(&endpoints, Duration::from_millis(2), "register");
    load.more(CALLS).await;

    let leader = cluster.leader().await;
    cluster.kill(leader);
    // The write is not retried: the replica holds it, or repeats it, until there is a new leader.
    ask::put(&url, "key", "value").await.unwrap();
    assert_eq!(next(&mut stream).await.events.len(), 1);
    load.more(CALLS).await;
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn ten_thousand_watchers_at_a_replica_add_no_work_to_the_leader() {
    const WATCHERS: usize = 10_000;
    let flags = [LONG_ELECTION_TIMEOUT, "--heartbeat-interval=1000"];
    let mut cluster = Cluster::start_with_short_timers(1, &flags).await;
    let replica = cluster.add_replica().await;
    let url = cluster.member(replica).url();
    let mut traffic_bytes = Vec::new();
    for count in [0, WATCHERS] {
        let leader = cluster.member(0);
        let peer_bytes = || {
            leader.metric("etcd_network_peer_sent_bytes_total", "")
                + leader.metric("etcd_network_peer_received_bytes_total", "")
        };
        let before = peer_bytes();
        let mut stream = watchers(&url, "key", count).await;
        for _ in 0..3 {
            ask::put(&leader.url(), "key", "value").await.unwrap();
            for _ in 0..count {
                assert_eq!(next(&mut stream).await.events.len(), 1);
            }
        }
        ask::get(&url, "key").await.unwrap();
        traffic_bytes.push(peer_bytes() - before);
        assert_eq!(leader.metric("etcd_debugging_mvcc_watcher_total", ""), 0.0);
        assert_eq!(cluster.member(replica).metric("etcd_debugging_mvcc_watcher_total", ""), count as f64);
    }
    // Only the number of heartbeats differs. They amount to far less than a byte for each watcher.
    let [without, with] = traffic_bytes[..] else { unreachable!("there were two runs") };
    eprintln!("the leader's peer traffic: {without} bytes without the watchers, {with} bytes with them");
    assert!(without > 0.0 && with - without < WATCHERS as f64 / 2.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_replica_is_promoted_only_after_a_restart_without_the_setting() -> Outcome {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    let replica = cluster.add_replica().await;
    for through in [0, replica] {
        assert_not_promoted(&mut cluster, replica, through).await?;
    }
    cluster.member(replica).terminate().await;
    assert_not_promoted(&mut cluster, replica, 0).await?;

    cluster.member(replica).flags.retain(|flag| flag != "--replica");
    cluster.restart(replica).await;
    let refusal = ask::put(&cluster.member(replica).url(), "key", "value").await.unwrap_err();
    assert_eq!(refusal.message(), "etcdserver: rpc not supported for learner");
    cluster.promote(replica).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_bootstraps_no_cluster_and_a_voter_ignores_the_setting() -> Outcome {
    let mut cluster = Cluster::planned_with(&program(), 1).await;
    let member = cluster.member(0);
    member.flags.push("--replica".to_owned());
    member.launch();
    assert!(!member.end().await.success());
    assert!(member.log().contains("--replica cannot bootstrap a cluster"));
    // The other initial members would wait for it.
    if cfg!(feature = "autopilot") {
        member.flags.push("--autopilot".to_owned());
        member.launch();
        assert!(!member.end().await.success());
        member.flags.pop();
    }

    member.flags.pop();
    cluster.restart(0).await;
    cluster.member(0).terminate().await;
    cluster.member(0).flags.push("--replica".to_owned());
    cluster.restart(0).await;
    cluster.member(0).logs("--replica has no effect, because this member is a voter", 1).await;
    Ok(ask::put(&cluster.member(0).url(), "key", "value").await?)
}

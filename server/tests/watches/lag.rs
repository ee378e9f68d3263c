//! Watchers with `prev_kv` on a disk that is slower than the writers.
//!
//! The disk's clock counts writes instead of time, so the outcomes do not depend on the machine's speed.
#![cfg(target_os = "linux")]

use crate::{
    limits::{
        memory::PATIENCE,
        small_reads::{Cold, launch, launch_with},
    },
    support::wait_until,
};
use futures::{FutureExt, StreamExt, future::join_all, stream};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest, StatusRequest, TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{
    kv_client::KvClient, lease_client::LeaseClient, maintenance_client::MaintenanceClient,
    watch_client::WatchClient,
};
use oxetcd_server::Member;
use oxetcd_testkit::{Scrape, free_address};
use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};
use tokio::time::timeout;
use tonic::{Streaming, transport::Channel};

const PODS: usize = 4000;
const DELAYED: &str = r#"oxetcd_held_back_total{client="127.0.0.1",reason="watch_lag"}"#;

fn key(pod: usize) -> String {
    format!("pod/{pod:04}")
}

/// Writes `puts`, and moves them from the write buffer to the engine. Returns their last revision.
async fn store(kv: &mut KvClient<Channel>, puts: Vec<PutRequest>) -> i64 {
    let mut revision = 0;
    for some in puts.chunks(100) {
        let txn = some.iter().cloned().fold(TxnRequest::default(), TxnRequest::and_then);
        revision = kv.txn(txn).await.unwrap().into_inner().revision();
    }
    kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    revision
}

/// Watches all pods, over a connection that buffers little.
async fn watch(member: &Member, start_revision: i64) -> Streaming<WatchResponse> {
    let endpoint = Channel::from_shared(format!("http://{}", member.addresses().client[0])).unwrap();
    let channel = endpoint.initial_stream_window_size(64 << 10).connect().await.unwrap();
    let create = WatchCreateRequest { prev_kv: true, start_revision, ..WatchCreateRequest::prefix("pod/") };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut responses = WatchClient::new(channel).watch(stream::iter([request])).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    responses
}

async fn next(responses: &mut Streaming<WatchResponse>) -> WatchResponse {
    timeout(PATIENCE, responses.message()).await.unwrap().unwrap().unwrap()
}

/// Checks that `response` has the updates of the pods from `first` on, and returns their number.
fn check(response: &WatchResponse, first: usize) -> usize {
    for (pod, event) in (first..).zip(&response.events) {
        let previous = event.prev_kv.as_ref().unwrap();
        assert!(previous.key == key(pod) && previous.value == "slow", "{previous:?} is not pod {pod}");
    }
    response.events.len()
}

/// Reads a key, and grants, renews and revokes a lease.
async fn read_and_use_a_lease(channel: &Channel) {
    KvClient::new(channel.clone()).range(RangeRequest::key("absent")).await.unwrap();
    let mut leases = LeaseClient::new(channel.clone());
    let id = leases.lease_grant(LeaseGrantRequest::new(3600)).await.unwrap().into_inner().id;
    let renewals = leases.lease_keep_alive(stream::iter([LeaseKeepAliveRequest { id }])).await.unwrap();
    assert!(renewals.into_inner().message().await.unwrap().unwrap().ttl > 0);
    leases.lease_revoke(LeaseRevokeRequest { id }).await.unwrap();
}

/// Resumes a disk when it is dropped, so that its member can stop after a failed test.
struct ResumeOnDrop(Cold);

impl Drop for ResumeOnDrop {
    fn drop(&mut self) {
        self.0.0.resume();
    }
}

/// A member with pods on a disk that reads one of them in the time of two writes.
struct SlowMember {
    engine: Cold,
    channel: Channel,
    /// The revision of the first update.
    first_revision: i64,
    _resume: ResumeOnDrop,
    member: Member,
    _dir: tempfile::TempDir,
}

impl SlowMember {
    async fn start() -> SlowMember {
        let dir = tempfile::tempdir().unwrap();
        let engine = Cold::default();
        let (member, channel) = launch(dir.path(), &engine, 256).await;
        let pods = (0..PODS).map(|pod| PutRequest::new(key(pod), "slow")).collect();
        let first_revision = store(&mut KvClient::new(channel.clone()), pods).await + 1;
        SlowMember {
            _resume: ResumeOnDrop(engine.clone()),
            engine,
            channel,
            first_revision,
            member,
            _dir: dir,
        }
    }

    async fn update(&self, pods: Range<usize>) {
        for pod in pods {
            let put = PutRequest::new(key(pod), vec![0; 4 << 10]);
            KvClient::new(self.channel.clone()).put(put).await.unwrap();
            self.engine.0.advance_clock(1);
        }
    }

    fn delayed_writes(&self) -> usize {
        Scrape::of(self.member.addresses().client[0]).unwrap().value(DELAYED) as usize
    }

    /// Makes the disk fast, and checks the updates of `pods`.
    async fn receive_rest(&self, mut responses: Streaming<WatchResponse>, mut pods: Range<usize>) {
        self.engine.0.resume();
        while !pods.is_empty() {
            pods.start += check(&next(&mut responses).await, pods.start);
        }
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn prompt_watcher_stays_current_and_delays_only_writes_of_keys() {
    let slow = SlowMember::start().await;
    let mut responses = watch(&slow.member, 0).await;
    let received = Arc::new(AtomicUsize::new(0));
    let counter = received.clone();
    let reader = tokio::spawn(async move {
        while counter.load(SeqCst) < PODS {
            let response = next(&mut responses).await;
            counter.fetch_add(check(&response, counter.load(SeqCst)), SeqCst);
        }
    });
    let mut delayed = 0;
    for pod in 0..PODS {
        let began = Instant::now();
        slow.update(pod..pod + 1).await;
        // Scraping after each write would be slow, and a write that waits for a blocked lookup is never
        // quick.
        if began.elapsed() > Duration::from_millis(100) && slow.delayed_writes() > delayed {
            delayed = slow.delayed_writes();
            read_and_use_a_lease(&slow.channel).await;
            assert_eq!(slow.delayed_writes(), delayed);
            // The disk has used the writer's wait to finish its lookup.
            slow.engine.0.advance_clock(PODS);
        }
        // Without backpressure, the lag reaches half of the updates.
        let lag = pod + 1 - received.load(SeqCst);
        assert!(lag < PODS / 3, "the watcher is {lag} events behind after {pod} updates");
    }
    slow.engine.0.resume();
    reader.await.unwrap();
}

#[tokio::test]
#[ignore = "full tier"]
async fn stalled_and_slow_watchers_delay_no_write() {
    let slow = SlowMember::start().await;
    let mut responses = watch(&slow.member, 0).await;
    // More than the stream's queue holds.
    let stalled_for = 1200;
    slow.update(0..stalled_for).await;
    assert_eq!(slow.delayed_writes(), 0);
    // Now the client reads one event for every three updates.
    let mut received = 0;
    for pod in stalled_for..PODS {
        slow.update(pod..pod + 1).await;
        if 3 * received <= pod - stalled_for
            && let Some(response) = responses.message().now_or_never()
        {
            received += check(&response.unwrap().unwrap(), received);
        }
    }
    assert_eq!(slow.delayed_writes(), 0);
    slow.receive_rest(responses, received..PODS).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn watcher_that_replays_history_delays_no_write() {
    let slow = SlowMember::start().await;
    slow.update(0..1500).await;
    let mut responses = watch(&slow.member, slow.first_revision).await;
    let mut received = 0;
    for pod in 1500..3000 {
        slow.update(pod..pod + 1).await;
        while let Some(response) = responses.message().now_or_never() {
            received += check(&response.unwrap().unwrap(), received);
        }
    }
    assert_eq!(slow.delayed_writes(), 0);
    slow.receive_rest(responses, received..3000).await;
}

/// Starts three members, and returns them with their engines, the leader first.
async fn start_cluster(dir: &std::path::Path) -> Vec<(Member, Channel, Cold)> {
    let peers = [(); 3].map(|()| format!("http://{}", free_address()));
    let initial = format!("--initial-cluster=m0={},m1={},m2={}", peers[0], peers[1], peers[2]);
    let start = async |number: usize| {
        let flags = [
            format!("--name=m{number}"),
            format!("--listen-peer-urls={}", peers[number]),
            format!("--initial-advertise-peer-urls={}", peers[number]),
            initial.clone(),
            // A starved machine must not cause an election.
            "--election-timeout=5000".to_owned(),
        ];
        let engine = Cold::default();
        let (member, channel) = launch_with(&dir.join(format!("m{number}")), &engine, &flags).await;
        (member, channel, engine)
    };
    let mut members = join_all((0..3).map(start)).await;
    for at in 0..3 {
        let mut maintenance = MaintenanceClient::new(members[at].1.clone());
        let status = maintenance.status(StatusRequest {}).await.unwrap().into_inner();
        if status.header.unwrap().member_id == status.leader {
            members.swap(0, at);
            return members;
        }
    }
    panic!("the cluster has no leader");
}

#[tokio::test]
#[ignore = "full tier"]
async fn follower_keeps_serving_while_its_watcher_lags_behind_the_leaders_writes() {
    // More than a member leaves unapplied before it refuses writes.
    const WRITES: usize = 5500;
    let dir = tempfile::tempdir().unwrap();
    let members = start_cluster(dir.path()).await;
    let leader = KvClient::new(members[0].1.clone());
    let (follower, channel, engine) = &members[1];
    let resume = ResumeOnDrop(engine.clone());
    let mut kv = KvClient::new(channel.clone());
    store(&mut kv, vec![PutRequest::new(key(0), "hangs")]).await;
    let mut responses = watch(follower, 0).await;

    let put = |pod| {
        let mut leader = leader.clone();
        async move {
            leader.put(PutRequest::new(key(pod), "new")).await.unwrap().into_inner().header.unwrap().revision
        }
    };
    let first = put(0).await;
    wait_until("the lookup hangs", async || engine.0.hanging.load(SeqCst) == 1).await;
    stream::iter(1..WRITES).map(put).buffer_unordered(50).count().await;

    let count = RangeRequest { count_only: true, ..RangeRequest::prefix("pod/") };
    assert_eq!(kv.range(count).await.unwrap().into_inner().count, WRITES as i64);
    kv.put(PutRequest::new("other", "")).await.unwrap();
    read_and_use_a_lease(channel).await;
    assert!(responses.message().now_or_never().is_none());

    drop(resume);
    let mut revisions = Vec::new();
    while revisions.len() < WRITES {
        revisions.extend(next(&mut responses).await.events.iter().map(|event| event.revision()));
    }
    assert!(revisions.into_iter().eq((first..).take(WRITES)));
}

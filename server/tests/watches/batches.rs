//! A stream that is behind reads the uncached previous values of many replies together.
#![cfg(target_os = "linux")]

use crate::{
    limits::{
        memory::PATIENCE,
        small_reads::{Cold, launch},
    },
    support::wait_until,
};
use futures::{StreamExt, channel::mpsc};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, PutRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, watch_client::WatchClient};
use oxetcd_server::Member;
use std::sync::atomic::Ordering::SeqCst;
use tokio::time::timeout;
use tonic::{Streaming, transport::Channel};

const PODS: usize = 200;

/// A value of 10 to 20 KB.
fn pod(number: usize) -> PutRequest {
    PutRequest::new(format!("pod/{number:03}"), vec![number as u8; 10_000 + number * 7919 % 10_000])
}

/// A member with uncached pods, and a watch stream on its own connection.
struct Watched {
    engine: Cold,
    kv: KvClient<Channel>,
    requests: mpsc::UnboundedSender<WatchRequest>,
    responses: Streaming<WatchResponse>,
    _member: Member,
    _dir: tempfile::TempDir,
}

impl Watched {
    async fn start(budget_mib: usize) -> Watched {
        let dir = tempfile::tempdir().unwrap();
        let engine = Cold::default();
        let (member, channel) = launch(dir.path(), &engine, budget_mib).await;
        let mut kv = KvClient::new(channel);
        for put in (0..PODS).map(pod).chain([PutRequest::new("gate", "hangs")]) {
            kv.put(put).await.unwrap();
        }
        // The restart empties the write buffer.
        member.shutdown().await.unwrap();
        let (member, channel) = launch(dir.path(), &engine, budget_mib).await;
        let mut client =
            WatchClient::connect(format!("http://{}", member.addresses().client[0])).await.unwrap();
        let (requests, receiver) = mpsc::unbounded();
        let responses = client.watch(receiver.boxed()).await.unwrap().into_inner();
        let kv = KvClient::new(channel);
        let mut watched = Watched { engine, kv, requests, responses, _member: member, _dir: dir };
        watched.watch("gate").await;
        watched
    }

    fn request(&self, prefix: &'static str, start_revision: i64) {
        let create =
            WatchCreateRequest { prev_kv: true, start_revision, ..WatchCreateRequest::prefix(prefix) };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        self.requests.unbounded_send(request).unwrap();
    }

    async fn watch(&mut self, prefix: &'static str) {
        self.request(prefix, 0);
        assert!(self.next().await.created);
    }

    async fn next(&mut self) -> WatchResponse {
        timeout(PATIENCE, self.responses.message()).await.unwrap().unwrap().unwrap()
    }

    /// Makes the stream hang in a lookup, so that later replies queue up.
    async fn hold(&mut self) {
        self.kv.put(PutRequest::new("gate", "")).await.unwrap();
        wait_until("the lookup hangs", async || self.engine.0.hanging.load(SeqCst) == 1).await;
        self.engine.0.lookups.lock().unwrap().clear();
    }

    fn resume(&self) {
        self.engine.0.resume();
    }

    /// Updates the pods in order, and returns the last revision.
    async fn update(&mut self, numbers: std::ops::Range<usize>) -> i64 {
        let mut revision = 0;
        for number in numbers {
            let response = self.kv.put(PutRequest::new(pod(number).key, "new")).await.unwrap();
            revision = response.into_inner().header.unwrap().revision;
        }
        revision
    }

    /// Reads `count` events of pods and checks their previous values. Returns the keys of each lookup since
    /// the hold.
    async fn receive(&mut self, mut count: usize) -> Vec<usize> {
        while count > 0 {
            for event in self.next().await.events {
                let key = event.kv.unwrap().key;
                let Some(number) = str::from_utf8(&key).unwrap().strip_prefix("pod/") else { continue };
                assert!(event.prev_kv.unwrap().value == pod(number.parse().unwrap()).value);
                count -= 1;
            }
        }
        self.engine.0.lookups.lock().unwrap().clone()
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.resume();
    }
}

#[tokio::test]
async fn a_backlog_reads_its_previous_values_in_few_lookups() {
    // The smallest budget has 1 MiB to spare for events, and a batch takes up to half of that.
    for (budget_mib, keys_min, keys_max) in [(256, PODS, PODS), (16, 16, 40)] {
        let mut watched = Watched::start(budget_mib).await;
        watched.watch("pod/").await;
        watched.hold().await;
        watched.update(0..PODS).await;
        watched.resume();
        let lookups = watched.receive(PODS).await;
        assert_eq!(lookups.iter().sum::<usize>(), 1 + PODS);
        assert!((keys_min..=keys_max).contains(lookups.iter().max().unwrap()), "{lookups:?}");
    }
}

#[tokio::test]
async fn watchers_of_one_stream_read_a_previous_value_once() {
    let mut watched = Watched::start(256).await;
    for _ in 0..5 {
        watched.watch("pod/").await;
    }
    watched.hold().await;
    watched.update(0..40).await;
    watched.resume();
    assert_eq!(watched.receive(5 * 40).await, [1, 40]);
}

#[tokio::test]
async fn a_batch_has_the_previous_values_of_a_watcher_at_an_older_revision() {
    let mut watched = Watched::start(256).await;
    let last = watched.update(0..10).await;
    // Commits the updates, so that the engine sees when they are read.
    watched.kv.compact(CompactionRequest { revision: 2, physical: true }).await.unwrap();
    watched.watch("pod/1").await;
    watched.hold().await;
    watched.update(100..110).await;
    watched.request("pod/0", last - 9);
    wait_until("the history is read", async || !watched.engine.0.lookups.lock().unwrap().is_empty()).await;
    watched.update(110..120).await;
    watched.resume();
    watched.receive(30).await;
}

#[tokio::test]
async fn values_that_were_read_ahead_for_a_stalled_client_hold_back_no_compaction() {
    let mut watched = Watched::start(256).await;
    watched.watch("pod/").await;
    watched.hold().await;
    let revision = watched.update(0..PODS).await;
    watched.resume();
    watched.receive(1).await;
    watched.kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    watched.receive(PODS - 1).await;
}

//! Under small limits, members take every code path that otherwise needs a large store, and end with equal
//! data.
//!
//! Some paths depend on timing, so each step repeats its work until the members have reported its paths.

use crate::harness::{
    ask::{self, connect},
    cluster::{Cluster, LONG_ELECTION_TIMEOUT, require_ours},
    member::LIMIT,
    verdict::ask_until,
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use oxetcd_api::etcdserverpb::{DefragmentRequest, PutRequest, RangeRequest, RangeResponse, TxnRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_hooks::CodePath::{self, *};
use prost::Message;
use std::time::Instant;
use tempfile::TempDir;
use tonic::{body::Body, transport::Channel};
use tower::ServiceExt;

const KEYS: usize = 32;
const ON_DATABASE: [CodePath; 5] =
    [DatastoreBatchFull, DatastoreBacklogFull, DatastoreWindowFull, DatastoreInPieces, DatastoreInPages];

/// The directory in which a cluster's members report their paths.
struct Reports(TempDir);

impl Reports {
    /// Gives the members small limits, and makes them report.
    fn of(cluster: &mut Cluster) -> Reports {
        let dir = TempDir::new().unwrap();
        cluster.set_env("OXETCD_LIMITS", "small");
        cluster.set_env("OXETCD_PATHS", dir.path().to_str().unwrap());
        Reports(dir)
    }

    /// Does `work` at least once, and until all of `paths` were taken.
    async fn reach(&self, paths: &[CodePath], mut work: impl AsyncFnMut()) {
        let deadline = Instant::now() + 2 * LIMIT;
        loop {
            work().await;
            let missing: Vec<_> = paths.iter().filter(|path| !path.is_reported_in(self.0.path())).collect();
            if missing.is_empty() {
                return eprintln!("taken: {paths:?}");
            }
            assert!(Instant::now() < deadline, "never taken: {missing:?}");
        }
    }
}

/// Puts all keys at once.
async fn burst(url: &str, value_bytes: usize) {
    let value = "v".repeat(value_bytes);
    let put = async |number| {
        let key = format!("key{number}");
        ask_until(|| ask::put(url, &key, &value)).await;
    };
    futures::future::join_all((0..KEYS).map(put)).await;
}

/// Compacts and overwrites all keys while a client leaves their range unread. It must still get the old
/// values.
async fn compact_beside_a_stalled_read(url: &str) {
    // Together, the values exceed the connection's buffers.
    const VALUE_BYTES: usize = 32 << 10;
    burst(url, VALUE_BYTES).await;
    let message = RangeRequest { serializable: true, ..RangeRequest::prefix("key") }.encode_to_vec();
    let framed = Bytes::from([&[0, 0, 0, 0, message.len() as u8], &message[..]].concat());
    let request = http::Request::post("/etcdserverpb.KV/Range").header("content-type", "application/grpc");
    let channel =
        Channel::from_shared(url.to_owned()).unwrap().initial_stream_window_size(64 << 10).connect_lazy();
    let stalled = channel.oneshot(request.body(Body::new(Full::new(framed))).unwrap()).await.unwrap();
    burst(url, 1000).await;
    compact(url).await;
    let found = RangeResponse::decode(stalled.collect().await.unwrap().to_bytes().slice(5..)).unwrap();
    assert_eq!(found.kvs.iter().map(|kv| kv.value.len()).collect::<Vec<_>>(), [VALUE_BYTES; KEYS]);
}

/// Each attempt has a new revision, because one that timed out may have compacted its own.
async fn compact(url: &str) {
    ask_until(|| async {
        ask::put(url, "other", "v").await?;
        ask::compact(url).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_on_raft_take_every_path() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned(3).await;
    let reports = Reports::of(&mut cluster);
    // Leaves time for commits during a defragmentation.
    cluster.set_env("GOFAIL_FAILPOINTS", "defragdbFail=sleep(300)");
    for (index, backend) in ["--backend=bolt", "--backend=bolt", "--backend=memory"].into_iter().enumerate() {
        let flags =
            [backend, LONG_ELECTION_TIMEOUT, "--snapshot-catchup-entries=50", "--compaction-batch-limit=32"];
        cluster.member(index).flags = flags.map(str::to_owned).to_vec();
    }
    cluster.launch_all().await;
    let url = cluster.member(0).url();
    reports.reach(&[CacheAppended], async || burst(&url, 1000).await).await;
    for (index, missed_bursts, paths) in
        [(1, 1, [LogReadBack, CacheLoaded]), (2, 8, [ReceiveSyncedEarly, ImportInBatches])]
    {
        let miss_writes = async || {
            cluster.move_leader(0).await;
            cluster.kill(index);
            for _ in 0..missed_bursts {
                burst(&url, 200).await;
            }
            cluster.restart(index).await;
        };
        reports.reach(&paths, miss_writes).await;
    }

    let txn = TxnRequest::default()
        .and_then(RangeRequest { key: "key0".into(), ..Default::default() })
        .and_then(PutRequest::new("key0", "new"));
    let done = ask_until(|| async { KvClient::new(connect(&url).await?).txn(txn.clone()).await }).await;
    let revision = done.into_inner().header.unwrap().revision;
    let events = ask_until(|| ask::events(&url, revision)).await;
    assert!(
        events.iter().map(|event| event.revision).take_while(|found| *found <= revision).eq(2..=revision)
    );

    reports.reach(&[ResponseSpooled], async || compact_beside_a_stalled_read(&url).await).await;
    let defragment = async || {
        let mut client = ask::maintenance(&url).await.unwrap();
        tokio::join!(client.defragment(DefragmentRequest {}), burst(&url, 1000)).0.unwrap();
        cluster.assert_equal_hashes().await;
    };
    let all: Vec<_> = CodePath::ALL.iter().copied().filter(|path| !ON_DATABASE.contains(path)).collect();
    reports.reach(&all, defragment).await;
    assert_eq!(cluster.running_urls().len(), 3, "no member has stopped by itself");
}

#[cfg(feature = "postgres")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_on_a_database_take_every_path() {
    let Some(database) = crate::postgres::members::any_database() else { return };
    let (mut cluster, _route) = Cluster::planned_on(&database.url(), &["--datastore-cache-bytes=4096"]).await;
    let reports = Reports::of(&mut cluster);
    // On a busy machine, a call has no time for a round trip per few records.
    cluster.set_env("OXETCD_LIMITS", "small,hash_records=default");
    cluster.start_empty_members(2).await;
    let url = cluster.member(0).url();
    let work = async || {
        burst(&url, 1000).await;
        compact(&url).await;
        burst(&url, 10).await;
        cluster.assert_equal_hashes().await;
    };
    reports.reach(&ON_DATABASE, work).await;
    cluster.start_empty_members(1).await;
    cluster.assert_equal_hashes().await;
    assert_eq!(cluster.running_urls().len(), 3, "no member has stopped by itself");
}

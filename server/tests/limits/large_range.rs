//! A large range is sent as it is read, and stays one revision's.

use crate::support::Server;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, TxnRequest,
    range_request::{SortOrder, SortTarget},
    response_op::Response,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use prost::Message;
use tonic::{body::Body, transport::Channel};
use tower::ServiceExt;

const KEYS: usize = 3200;
const VALUE_BYTES: usize = 50_000;

fn record(number: usize) -> PutRequest {
    PutRequest::new(format!("key{number:04}"), vec![number as u8 | 1; VALUE_BYTES])
}

fn peak_mib(server: &Server) -> u64 {
    oxetcd_testkit::usage::peak_resident_kib(server.pid()).unwrap() >> 10
}

async fn connect(server: &Server) -> Channel {
    Channel::from_shared(server.url()).unwrap().connect().await.unwrap()
}

/// Waits for the head of the response, and leaves its body unread.
async fn begin(server: &Server, limit: i64) -> Body {
    let message = RangeRequest { limit, ..RangeRequest::prefix("key") }.encode_to_vec();
    let framed = Bytes::from([&[0, 0, 0, 0, message.len() as u8], &message[..]].concat());
    let request = http::Request::post("/etcdserverpb.KV/Range").header("content-type", "application/grpc");
    connect(server)
        .await
        .oneshot(request.body(Body::new(Full::new(framed))).unwrap())
        .await
        .unwrap()
        .into_body()
}

async fn check(body: Body, keys: usize) {
    let mut message = body.collect().await.unwrap().to_bytes();
    assert_eq!(message.split_to(5)[1..], (message.len() as u32).to_be_bytes());
    let found = RangeResponse::decode(message).unwrap();
    assert_eq!((found.count, found.more), (KEYS as i64, keys < KEYS));
    assert!(found.kvs.into_iter().map(|kv| PutRequest::new(kv.key, kv.value)).eq((0..keys).map(record)));
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_range_uses_little_memory_and_does_not_block_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--snapshot-count=10"]);
    let mut kv = KvClient::new(connect(&server).await);
    for first in (0..KEYS).step_by(20) {
        kv.txn((first..first + 20).map(record).fold(TxnRequest::default(), TxnRequest::and_then))
            .await
            .unwrap();
    }
    server.terminate();
    let server = Server::start(dir.path(), &["--memory-budget-bytes=1073741824"]);
    oxetcd_testkit::usage::reset_peak(server.pid()).unwrap();
    let before = peak_mib(&server);
    check(begin(&server, 0).await, KEYS).await;
    let grown = peak_mib(&server).saturating_sub(before);
    println!("grew by {grown} MiB");
    assert!(grown <= 64, "a response of 153 MiB took {grown} MiB");

    let stalled = begin(&server, 2001).await;
    let mut kv = KvClient::new(connect(&server).await);
    let revision = kv
        .delete_range(DeleteRangeRequest::prefix("key"))
        .await
        .unwrap()
        .into_inner()
        .header
        .unwrap()
        .revision;
    let compaction = kv.compact(CompactionRequest { revision, physical: true });
    let limit = std::time::Duration::from_secs(300);
    tokio::time::timeout(limit, compaction).await.expect("the reader holds back no compaction").unwrap();
    check(stalled, 2001).await;
}

/// Starts a member with `keys` records on disk and none in memory.
async fn filled(dir: &std::path::Path, keys: usize) -> (Server, KvClient<Channel>) {
    let server = Server::start(dir, &["--snapshot-count=10"]);
    let mut kv = KvClient::new(connect(&server).await);
    for first in (0..keys).step_by(20) {
        kv.txn((first..first + 20).map(record).fold(TxnRequest::default(), TxnRequest::and_then))
            .await
            .unwrap();
    }
    server.terminate();
    let server = Server::start(dir, &[]);
    let kv = KvClient::new(connect(&server).await).max_decoding_message_size(usize::MAX);
    (server, kv)
}

fn descending(target: SortTarget, limit: i64) -> RangeRequest {
    let sort_target = target.into();
    let sort_order = SortOrder::Descend.into();
    RangeRequest { sort_target, sort_order, limit, ..RangeRequest::prefix("key") }
}

#[tokio::test]
#[ignore = "full tier"]
async fn sorts_and_transactions_take_little_memory_too() {
    const KEYS: usize = 1600;
    let dir = tempfile::tempdir().unwrap();
    let (server, mut kv) = filled(dir.path(), KEYS).await;
    oxetcd_testkit::usage::reset_peak(server.pid()).unwrap();
    let before = peak_mib(&server);
    let greatest = kv.range(descending(SortTarget::Value, 2)).await.unwrap().into_inner();
    assert_eq!(greatest.kvs.iter().map(|kv| &kv.key).collect::<Vec<_>>(), ["key0254", "key0255"]);

    let newest_first = descending(SortTarget::Mod, 0);
    let ranges = [newest_first, RangeRequest::prefix("none"), descending(SortTarget::Key, 100)];
    let txn = ranges.iter().cloned().fold(TxnRequest::default(), TxnRequest::and_then);
    let response = kv.txn(txn).await.unwrap().into_inner();
    assert!(response.succeeded && response.responses.len() == ranges.len());
    for (range, op) in ranges.into_iter().zip(response.responses) {
        let Some(Response::ResponseRange(found)) = op.response else { panic!("not a range") };
        let alone = kv.range(range).await.unwrap().into_inner();
        assert_eq!(found.header.unwrap().revision, alone.header.unwrap().revision);
        assert!((found.kvs, found.count, found.more) == (alone.kvs, alone.count, alone.more));
    }
    let grown = peak_mib(&server).saturating_sub(before);
    assert!(grown <= 48, "responses of 76 MiB took {grown} MiB");
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_ranges_of_a_writing_transaction_see_only_the_changes_before_them() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, mut kv) = filled(dir.path(), 100).await;
    let all = || RangeRequest::prefix("key");
    let txn = TxnRequest::default().and_then(all()).and_then(DeleteRangeRequest::prefix("key009"));
    let txn = txn.and_then(all()).and_then(DeleteRangeRequest::prefix("key008")).and_then(all());
    let responses = kv.txn(txn).await.unwrap().into_inner().responses;
    assert_eq!(responses.len(), 5);
    for (op, keys) in responses.into_iter().step_by(2).zip([100, 90, 80]) {
        let Some(Response::ResponseRange(found)) = op.response else { panic!("not a range") };
        assert!(found.kvs.into_iter().map(|kv| PutRequest::new(kv.key, kv.value)).eq((0..keys).map(record)));
    }
}

//! Guarantees to clients under memory pressure, and the accounting of held memory.

use crate::{
    limits::memory::{
        CHARGED, DELAYED, JSON_RANGE, MIB, PATIENCE, STALLED, beside, connect, metric, send, start, unread,
        until,
    },
    support::Server,
};
use bytes::Bytes;
use futures::{StreamExt, future::join_all, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, PutRequest, RangeRequest, RangeResponse,
    SnapshotRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{
    kv_client::KvClient, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use prost::Message;
use tonic::body::Body;
use tower::ServiceExt;

#[tokio::test]
#[ignore = "full tier"]
async fn paused_large_responses_complete_and_do_not_block_compaction() {
    let delete = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::prefix("k") };
    let (_dir, server) = start(16).await;
    let list = unread(&server, "KV/Range", &RangeRequest::prefix("k").encode_to_vec()).await.unwrap();
    let deleted = unread(&server, "KV/DeleteRange", &delete.encode_to_vec()).await.unwrap();
    let mut kv = KvClient::new(connect(&server).await);
    let revision = kv.put(PutRequest::new("a", "")).await.unwrap().into_inner().header.unwrap().revision;
    kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    let message = async |body: Body| body.collect().await.unwrap().to_bytes().split_off(5);
    let (listed, previous) = tokio::join!(message(list), message(deleted));
    let listed = RangeResponse::decode(listed).unwrap().kvs;
    assert!(listed.len() == 16 && listed == DeleteRangeResponse::decode(previous).unwrap().prev_kvs);
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_write_with_a_previous_value_does_not_wait_for_itself() {
    let dir = tempfile::tempdir().unwrap();
    let server =
        Server::start(dir.path(), &["--memory-budget-bytes=16777216", "--max-request-bytes=8388608"]);
    let mut kv = KvClient::new(connect(&server).await).max_decoding_message_size(usize::MAX);
    let put = PutRequest { prev_kv: true, ..PutRequest::new("k", vec![1; 7 * MIB]) };
    kv.put(put.clone()).await.unwrap();
    assert!(kv.put(put.clone()).await.unwrap().into_inner().prev_kv.unwrap().value == put.value);
    assert_eq!(metric(&server, DELAYED), 0);
}

#[tokio::test]
#[ignore = "full tier"]
async fn small_calls_pass_on_a_connection_whose_uploads_fill_the_memory() {
    let (_dir, server) = start(0).await;
    let channel = connect(&server).await;
    let send_start = async |_| {
        let start = Bytes::from([&[0][..], &(MIB as u32).to_be_bytes()].concat());
        let frames = stream::iter([Ok::<_, tonic::Status>(Frame::data(start))]).chain(stream::pending());
        let request = http::Request::post("/etcdserverpb.KV/Put").header("content-type", "application/grpc");
        channel.clone().oneshot(request.body(Body::new(StreamBody::new(frames))).unwrap()).await
    };
    let small = async {
        until("a delay", || metric(&server, DELAYED) > 0).await;
        let mut kv = KvClient::new(channel.clone());
        for _ in 0..100 {
            kv.put(PutRequest::new("k", vec![0; 20_000])).await.unwrap();
            kv.range(RangeRequest::key("k")).await.unwrap();
        }
    };
    beside(join_all((0..10).map(send_start)), small).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn unread_json_responses_count_against_budget() {
    let (_dir, server) = start(1).await;
    let request =
        format!("POST /v3/kv/range HTTP/1.0\r\ncontent-length: {}\r\n\r\n{JSON_RANGE}", JSON_RANGE.len());
    beside(
        join_all((0..20).map(|_| send(&server, &request))),
        until("a delay", || metric(&server, DELAYED) > 0),
    )
    .await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn an_event_that_many_watchers_share_fills_no_memory() {
    let (_dir, server) = start(0).await;
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    let watch = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec();
    let mut watchers = join_all((0..100).map(|_| unread(&server, "Watch/Watch", &watch))).await;
    for watcher in watchers.iter_mut().flatten() {
        watcher.frame().await.expect("its creation").unwrap();
    }
    let mut kv = KvClient::new(connect(&server).await);
    kv.put(PutRequest::new("k", vec![0; MIB])).await.unwrap();
    for watcher in watchers.iter_mut().flatten() {
        watcher.frame().await.expect("the beginning of the event").unwrap();
    }
    kv.put(PutRequest::new("other", vec![0; MIB])).await.unwrap();
    assert_eq!(metric(&server, DELAYED), 0);
}

#[tokio::test]
async fn a_page_of_a_range_stream_ends_at_the_request_limit() {
    let (_dir, server) = start(5).await;
    let stream = KvClient::new(connect(&server).await).range_stream(RangeRequest::prefix("k")).await.unwrap();
    let pages = stream.into_inner().map(|page| page.unwrap().range_response.unwrap().kvs.len());
    assert_eq!(pages.collect::<Vec<_>>().await, [2, 2, 1]);
}

#[tokio::test]
#[ignore = "full tier"]
async fn unread_range_streams_do_not_starve_other_connections() {
    let (_dir, server) = start(0).await;
    let mut kv = KvClient::new(connect(&server).await);
    for number in 0..200 {
        kv.put(PutRequest::new(format!("k{number:03}"), vec![0; 50_000])).await.unwrap();
    }
    let stuck = KvClient::new(connect(&server).await);
    let streams =
        join_all((0..40).map(async |_| stuck.clone().range_stream(RangeRequest::prefix("k")).await));
    let other = async {
        until("a delay", || metric(&server, DELAYED) > 0).await;
        tokio::time::timeout(PATIENCE, kv.put(PutRequest::new("other", vec![0; MIB]))).await
    };
    beside(streams, other).await.expect("it is served").unwrap();
}

#[tokio::test]
#[ignore = "full tier"]
async fn cancelled_writes_hold_their_memory_while_their_entries_do() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--strict-reconfig-check=false", "--election-timeout=30000"]);
    // Without that member there is no quorum.
    let mut client = etcd_client::Client::connect([server.url()], None).await.unwrap();
    client.member_add(["http://127.0.0.1:1"], None).await.unwrap();
    tokio::select! {
        put = client.put("k", vec![0; MIB], None) => panic!("{put:?}"),
        () = until("a proposal", || metric(&server, CHARGED) > 2 * MIB) => {}
    }
    until("the entry's charge alone", || (MIB..2 * MIB).contains(&metric(&server, CHARGED))).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn stalled_snapshots_are_reset_without_closing_connection() {
    let check = async |is_busy: bool| {
        let (_dir, server) = start(3).await;
        let channel = connect(&server).await;
        let mut kv = KvClient::new(channel.clone());
        kv.put(PutRequest::new("a", vec![0; 10_000])).await.unwrap();
        let create = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest::prefix("a"))),
        };
        let mut events =
            WatchClient::new(channel.clone()).watch(stream::iter([create])).await.unwrap().into_inner();
        assert!(events.message().await.unwrap().unwrap().created);
        let mut stuck = Vec::new();
        for _ in 0..3 {
            stuck.push(MaintenanceClient::new(channel.clone()).snapshot(SnapshotRequest {}).await.unwrap());
        }
        until("no room for another", || metric(&server, CHARGED) > 6 * MIB).await;
        let traffic = async {
            while is_busy && kv.range(RangeRequest::key("a")).await.unwrap().into_inner().count == 1 {
                tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            }
        };
        let other = tokio::time::timeout(PATIENCE, unread(&server, "Maintenance/Snapshot", &[]));
        let saved = beside(traffic, other).await.expect("it is served").unwrap();
        assert!(saved.collect().await.unwrap().to_bytes().len() > 3 * MIB && metric(&server, STALLED) > 0);
        kv.put(PutRequest::new("a", "")).await.unwrap();
        assert_eq!(events.message().await.unwrap().unwrap().events.len(), 1);
    };
    tokio::join!(check(true), check(false));
}

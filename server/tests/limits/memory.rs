//! Every API waits for the memory budget, and gives its memory back when its client is stuck.

use crate::support::Server;
use bytes::Bytes;
use futures::{SinkExt, StreamExt, future::join_all, stream};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Frame;
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest,
    WatchCreateRequest, WatchRequest, range_request::SortTarget, response_op::Response,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use oxetcd_testkit::poll;
use prost::Message;
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_tungstenite::{client_async, tungstenite};
use tonic::{body::Body, transport::Channel};
use tower::ServiceExt;

pub(crate) const MIB: usize = 1 << 20;
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
pub(crate) const DELAYED: &str = r#"oxetcd_held_back_total{client="127.0.0.1",reason="memory"}"#;
pub(crate) const STALLED: &str = r#"oxetcd_held_back_total{client="127.0.0.1",reason="stalled"}"#;
pub(crate) const CHARGED: &str = "oxetcd_memory_connections_bytes";
/// All keys that begin with `k`.
pub(crate) const JSON_RANGE: &str = r#"{"key":"aw==","range_end":"bA=="}"#;

pub(crate) async fn connect(server: &Server) -> Channel {
    Channel::from_shared(server.url()).unwrap().initial_stream_window_size(1 << 16).connect().await.unwrap()
}

/// A member with 8 MiB for its connections, and `mib` keys of 1 MiB under lease 1.
pub(crate) async fn start(mib: usize) -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().unwrap();
    let server =
        Server::start(dir.path(), &["--memory-budget-bytes=16777216", "--unsafe-no-fsync", "--enable-v2"]);
    let channel = connect(&server).await;
    LeaseClient::new(channel.clone()).lease_grant(LeaseGrantRequest { id: 1, ttl: 3600 }).await.unwrap();
    for number in 0..mib {
        let put = PutRequest { lease: 1, ..PutRequest::new(format!("k{number}{}", "k".repeat(MIB)), "") };
        KvClient::new(channel.clone()).put(put).await.unwrap();
    }
    (dir, server)
}

pub(crate) fn metric(server: &Server, series: &str) -> usize {
    server.scrape().value(series) as usize
}

pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    poll::wait_until(what, async || holds()).await;
}

/// Makes a call, and leaves the body of its response unread.
pub(crate) async fn unread(server: &Server, method: &str, message: &[u8]) -> Option<Body> {
    let path = if method.contains('.') { format!("/{method}") } else { format!("/etcdserverpb.{method}") };
    let framed = Bytes::from([&[0, 0, 0, 0, message.len() as u8], message].concat());
    let request = http::Request::post(path).header("content-type", "application/grpc");
    let response = connect(server).await.oneshot(request.body(Body::new(Full::new(framed))).unwrap()).await;
    response.ok().map(http::Response::into_body)
}

/// Runs `clients`, and keeps their results, until `observer` is done.
pub(crate) async fn beside<T>(clients: impl Future, observer: impl Future<Output = T>) -> T {
    let clients = async {
        let _kept = clients.await;
        std::future::pending().await
    };
    tokio::select! { never = clients => never, seen = observer => seen }
}

/// Sends as much of `request` as the member takes.
pub(crate) async fn send(server: &Server, request: &str) -> TcpStream {
    let mut socket = TcpStream::connect(server.endpoint()).await.unwrap();
    // The server may close the connection as stalled.
    let _ = socket.write_all(request.as_bytes()).await;
    socket
}

fn v2_put(key: usize, declared_bytes: usize, sent_bytes: usize) -> String {
    let head =
        format!("PUT /v2/keys/d/{key} HTTP/1.0\r\ncontent-type: application/x-www-form-urlencoded\r\n");
    format!("{head}content-length: {declared_bytes}\r\n\r\nvalue={}", "v".repeat(sent_bytes - 6))
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_responses_of_other_methods_wait() {
    for (method, message) in [
        ("Lease/LeaseTimeToLive", LeaseTimeToLiveRequest { id: 1, keys: true }.encode_to_vec()),
        ("KV/RangeStream", RangeRequest::prefix("k").encode_to_vec()),
        (
            "KV/RangeStream",
            RangeRequest { sort_target: SortTarget::Value.into(), ..RangeRequest::prefix("k") }
                .encode_to_vec(),
        ),
        ("Maintenance/Snapshot", Vec::new()),
    ] {
        let (_dir, server) = start(3).await;
        let clients = join_all((0..12).map(|_| unread(&server, method, &message)));
        beside(clients, until(method, || metric(&server, DELAYED) > 0)).await;
    }
}

#[tokio::test]
async fn large_responses_of_elections_wait() {
    let (_dir, server) = start(0).await;
    KvClient::new(connect(&server).await).put(PutRequest::new("e/1", vec![0; MIB])).await.unwrap();
    let message = oxetcd_api::v3electionpb::LeaderRequest { name: "e".into() }.encode_to_vec();
    let clients = join_all((0..30).map(|_| unread(&server, "v3electionpb.Election/Leader", &message)));
    beside(clients, until("a delay", || metric(&server, DELAYED) > 0)).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_requests_of_other_methods_wait() {
    for method in ["/etcdserverpb.Auth/UserAdd", "/v3lockpb.Lock/Lock"] {
        let (_dir, server) = start(0).await;
        let send_half = async |_| {
            let half = Bytes::from([&[0][..], &(MIB as u32).to_be_bytes(), &vec![0; MIB / 2]].concat());
            let frames = stream::iter([Ok::<_, tonic::Status>(Frame::data(half))]).chain(stream::pending());
            let request = http::Request::post(method).header("content-type", "application/grpc");
            connect(&server).await.oneshot(request.body(Body::new(StreamBody::new(frames))).unwrap()).await
        };
        beside(join_all((0..12).map(send_half)), until(method, || metric(&server, DELAYED) > 0)).await;
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn http_requests_and_v2_listings_wait() {
    let chunk = format!("{MIB:x}\r\n{}", " ".repeat(MIB / 2));
    let chunked =
        format!("POST /v3/kv/put HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n{chunk}");
    for request in [chunked, v2_put(0, MIB, MIB / 2), "GET /v2/keys/d HTTP/1.0\r\n\r\n".to_owned()] {
        let (_dir, server) = start(0).await;
        for key in 0..6 {
            let mut response = Vec::new();
            send(&server, &v2_put(key, MIB / 2, MIB / 2)).await.read_to_end(&mut response).await.unwrap();
        }
        let clients = join_all((0..20).map(|_| send(&server, &request)));
        beside(clients, until(&request[..16], || metric(&server, DELAYED) > 0)).await;
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn large_events_of_v2_watches_wait() {
    let (_dir, server) = start(0).await;
    send(&server, &v2_put(0, MIB, MIB)).await.read_to_end(&mut Vec::new()).await.unwrap();
    let watch = "GET /v2/keys/d/0?wait=true&waitIndex=1 HTTP/1.0\r\n\r\n";
    let clients = join_all((0..40).map(|_| send(&server, watch)));
    beside(clients, until("a delay", || metric(&server, DELAYED) > 0)).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn events_of_v2_watches_do_not_wait_for_other_responses() {
    let (_dir, server) = start(0).await;
    send(&server, &v2_put(0, MIB, MIB)).await.read_to_end(&mut Vec::new()).await.unwrap();
    // One response fills the budget. It is not disconnected while nobody waits.
    let mut kv = KvClient::new(connect(&server).await);
    for number in 0..15 {
        kv.put(PutRequest::new(format!("k{number}"), vec![0; MIB / 2])).await.unwrap();
    }
    let by_value = RangeRequest { sort_target: SortTarget::Value.into(), ..RangeRequest::prefix("k") };
    let _list = unread(&server, "KV/Range", &by_value.encode_to_vec()).await;
    until("a full budget", || metric(&server, CHARGED) > 7 * MIB).await;
    let mut event = Vec::new();
    let watch = "GET /v2/keys/d/0?wait=true&waitIndex=1 HTTP/1.0\r\n\r\n";
    send(&server, watch).await.read_to_end(&mut event).await.unwrap();
    assert!(event.len() > MIB);
    assert_eq!(metric(&server, DELAYED), 0);
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_parts_of_a_scattered_list_stay_within_the_budget() {
    const KEYS: usize = 24_000;
    for ordered_keys in [0, 3000] {
        let (_dir, server) = start(0).await;
        let mut kv = KvClient::new(connect(&server).await);
        let ordered = (0..ordered_keys).map(|number| format!("k/a{number:05}"));
        let scattered = (0..KEYS).map(|number| format!("k/b{:05}", number * 7919 % KEYS));
        for keys in ordered.chain(scattered).collect::<Vec<_>>().chunks(100) {
            let puts = keys.iter().map(|key| PutRequest::new(key.clone(), vec![0; 500]));
            kv.txn(puts.fold(TxnRequest::default(), TxnRequest::and_then)).await.unwrap();
        }
        let mut list = unread(&server, "KV/Range", &RangeRequest::prefix("k").encode_to_vec()).await.unwrap();
        let mut bytes = 0;
        while bytes < 3 * MIB {
            bytes += list.frame().await.unwrap().unwrap().data_ref().map_or(0, Bytes::len);
        }
        // A list holds more than any of the requests above.
        until("a sample of the gauge", || metric(&server, CHARGED) > MIB / 8).await;
        let charged = metric(&server, CHARGED);
        assert!(charged < 8 * MIB, "{charged} bytes are charged, after {ordered_keys} ordered keys");
        bytes += list.collect().await.unwrap().to_bytes().len();
        assert!(bytes > (ordered_keys + KEYS) * 500);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_list_does_not_wait_for_other_readers_of_short_records() {
    let (_dir, server) = start(0).await;
    let mut kv = KvClient::new(connect(&server).await).max_decoding_message_size(usize::MAX);
    for number in 0..600 {
        kv.put(PutRequest::new(format!("k{number:03}"), vec![0; 10_000])).await.unwrap();
    }
    let mut lists = Vec::new();
    for _ in 0..10 {
        lists.push(unread(&server, "KV/Range", &RangeRequest::prefix("k").encode_to_vec()).await.unwrap());
    }
    assert_eq!(kv.range(RangeRequest::prefix("k")).await.unwrap().into_inner().kvs.len(), 600);
    assert_eq!(metric(&server, DELAYED), 0);
    for list in lists {
        assert!(list.collect().await.unwrap().to_bytes().len() > 6_000_000);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn compressed_requests_wait_and_keep_their_limit() {
    let (_dir, server) = start(0).await;
    let send = async |frames: stream::BoxStream<'static, Bytes>| {
        let request = http::Request::post("/etcdserverpb.KV/Put").header("content-type", "application/grpc");
        let body = Body::new(StreamBody::new(frames.map(|data| Ok::<_, tonic::Status>(Frame::data(data)))));
        connect(&server).await.oneshot(request.header("grpc-encoding", "gzip").body(body).unwrap()).await
    };
    let put = |bytes, level| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(level));
        std::io::Write::write_all(&mut encoder, &PutRequest::new("k", vec![0; bytes]).encode_to_vec())
            .unwrap();
        let message = encoder.finish().unwrap();
        Bytes::from([&[1][..], &(message.len() as u32).to_be_bytes(), &message].concat())
    };
    for (bytes, level, expected) in [(1, 1, "0"), (MIB, 0, "0"), (MIB, 1, "0"), (3 * MIB, 1, "8")] {
        let (head, body) = send(stream::iter([put(bytes, level)]).boxed()).await.unwrap().into_parts();
        assert_eq!(
            body.collect().await.unwrap().trailers().unwrap_or(&head.headers)["grpc-status"],
            expected
        );
    }
    assert_eq!(metric(&server, DELAYED), 0);
    let send_half = |_| send(stream::iter([put(MIB, 0).slice(..MIB / 2)]).chain(stream::pending()).boxed());
    beside(join_all((0..12).map(send_half)), until("a delay", || metric(&server, DELAYED) > 0)).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_responses_of_writes_overdraw_the_budget_by_a_few_at_most() {
    let writing = TxnRequest::default().and_then(PutRequest::new("a", ""));
    let touch = PutRequest { prev_kv: true, ignore_value: true, ..PutRequest::new("v", "") };
    for (name, method, message) in [
        ("a range", "KV/Txn", writing.clone().and_then(RangeRequest::prefix("k")).encode_to_vec()),
        ("a key", "KV/Txn", writing.and_then(RangeRequest::key("v")).encode_to_vec()),
        ("a previous value", "KV/Put", touch.encode_to_vec()),
        ("one in a transaction", "KV/Txn", TxnRequest::default().and_then(touch).encode_to_vec()),
    ] {
        let (_dir, server) = start(3).await;
        KvClient::new(connect(&server).await).put(PutRequest::new("v", vec![0; MIB * 5 / 4])).await.unwrap();
        let clients = join_all((0..100).map(|_| unread(&server, method, &message)));
        let mut peak_bytes = 0;
        let observer = until("an eviction", || {
            peak_bytes = peak_bytes.max(metric(&server, CHARGED));
            metric(&server, STALLED) > 0
        });
        beside(clients, observer).await;
        assert!(peak_bytes < 64 * MIB, "{name}: {peak_bytes} bytes were charged");
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn stuck_websockets_are_closed_to_free_their_memory() {
    let (_dir, server) = start(3).await;
    let mut sockets = Vec::new();
    for _ in 0..5 {
        let url = format!("ws://{}/v3/kv/range", server.endpoint());
        let (mut socket, _) =
            client_async(url, TcpStream::connect(server.endpoint()).await.unwrap()).await.unwrap();
        socket.send(tungstenite::Message::text(JSON_RANGE)).await.unwrap();
        sockets.push(socket);
    }
    until("a full budget", || metric(&server, DELAYED) > 0).await;
    // On a busy machine, even a willing client can be too slow for an exhausted budget.
    let read = async {
        while KvClient::new(connect(&server).await).range(RangeRequest::prefix("k")).await.is_err() {}
    };
    tokio::time::timeout(PATIENCE, read).await.expect("it is served");
}

#[tokio::test]
#[ignore = "full tier"]
async fn stalled_watchers_holding_distinct_large_events_are_evicted() {
    const WATCHERS: i64 = 20;
    let (_dir, server) = start(WATCHERS as usize).await;
    let mut stuck = Vec::new();
    for start_revision in 2..2 + WATCHERS {
        let create = WatchCreateRequest {
            key: "k".into(),
            range_end: "l".into(),
            start_revision,
            ..Default::default()
        };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        stuck.push(unread(&server, "Watch/Watch", &request.encode_to_vec()).await);
    }
    until("an eviction", || metric(&server, STALLED) > 0).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn unread_records_of_writes_hold_little_memory() {
    let (_dir, server) = start(0).await;
    let mut kv = KvClient::new(connect(&server).await);
    for number in 0..1200 {
        kv.put(PutRequest::new(format!("k{number:04}"), vec![0; 10_000])).await.unwrap();
    }
    let list = TxnRequest::default().and_then(PutRequest::new("a", "")).and_then(RangeRequest::prefix("k"));
    let delete = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::prefix("k") };
    let bodies = [
        unread(&server, "KV/Txn", &list.encode_to_vec()).await,
        unread(&server, "KV/Txn", &TxnRequest::default().and_then(list).encode_to_vec()).await,
        unread(&server, "KV/DeleteRange", &delete.encode_to_vec()).await,
    ];
    kv.put(PutRequest::new("b", vec![0; MIB])).await.unwrap();
    assert_eq!(metric(&server, DELAYED), 0);
    for body in bodies {
        assert!(body.unwrap().collect().await.unwrap().to_bytes().len() > 12_000_000);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_write_whose_response_waits_for_memory_is_applied_once_and_reads_its_own_revision() {
    let (_dir, server) = start(3).await;
    let kv = KvClient::new(connect(&server).await);
    let txn = TxnRequest::default().and_then(PutRequest::new("k", "")).and_then(RangeRequest::prefix("k"));
    let version = async |_| match kv
        .clone()
        .txn(txn.clone())
        .await
        .unwrap()
        .into_inner()
        .responses
        .remove(1)
        .response
    {
        Some(Response::ResponseRange(range)) if range.kvs.len() == 4 => range.kvs[0].version,
        _ => panic!("not the whole range"),
    };
    let mut versions = join_all((0..12).map(version)).await;
    versions.sort_unstable();
    assert!(versions.into_iter().eq(1..=12) && metric(&server, DELAYED) > 0);
}

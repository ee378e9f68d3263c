//! Watchers whose previous values exceed the memory budget.

use crate::{
    limits::memory::{CHARGED, DELAYED, MIB, PATIENCE, STALLED, connect, metric, send, start, until},
    support::Server,
};
use futures::{SinkExt, StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, watch_client::WatchClient};
use oxetcd_testkit::http::Streamed;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpStream,
};
use tokio_tungstenite::{client_async, tungstenite::Message};
use tonic::{Streaming, transport::Channel};

const KEYS: usize = 100;
const EVENTS: &str = "oxetcd_watch_memory_bytes";
/// The revision after the puts.
const FIRST: i64 = KEYS as i64 + 2;

/// 9 MB together, in values of 0 to 180 KB.
fn record(number: usize) -> PutRequest {
    PutRequest::new(format!("k{number:03}"), vec![number as u8; number % 10 * 20_000])
}

async fn filled() -> (tempfile::TempDir, Server, KvClient<Channel>) {
    let (dir, server) = start(0).await;
    let mut kv = KvClient::new(connect(&server).await);
    for number in 0..KEYS {
        kv.put(record(number)).await.unwrap();
    }
    (dir, server, kv)
}

async fn watch(server: &Server, fragment: bool) -> Streaming<WatchResponse> {
    let create = WatchCreateRequest {
        prev_kv: true,
        fragment,
        start_revision: FIRST,
        ..WatchCreateRequest::prefix("k")
    };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut client = WatchClient::new(connect(server).await).max_decoding_message_size(usize::MAX);
    let mut responses = client.watch(stream::iter([request])).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    responses
}

/// Reads on from `messages` until each key has had an event, and checks the previous values.
async fn read_all(
    mut responses: Streaming<WatchResponse>,
    mut messages: Vec<WatchResponse>,
) -> Vec<WatchResponse> {
    while messages.iter().map(|message| message.events.len()).sum::<usize>() < KEYS {
        messages.push(responses.message().await.unwrap().unwrap());
    }
    let previous =
        messages.iter().flat_map(|message| &message.events).map(|event| event.prev_kv.clone().unwrap());
    assert!(previous.map(|kv| PutRequest::new(kv.key, kv.value)).eq((0..KEYS).map(record)));
    messages
}

#[tokio::test]
#[ignore = "full tier"]
async fn prev_kv_responses_and_paused_watcher_memory_are_bounded() {
    let (_dir, server, mut kv) = filled().await;
    let paused = watch(&server, false).await;
    let live = watch(&server, false).await;
    for number in 0..KEYS {
        match number % 2 {
            0 => drop(kv.put(PutRequest::new(record(number).key, "new")).await.unwrap()),
            _ => drop(kv.delete_range(DeleteRangeRequest::key(record(number).key)).await.unwrap()),
        }
    }
    for responses in [live, watch(&server, false).await, watch(&server, true).await, paused] {
        for message in read_all(responses, Vec::new()).await {
            assert!(!message.fragment && prost::Message::encoded_len(&message) < MIB + 100);
        }
        assert!(metric(&server, EVENTS) < 2 * MIB);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_large_revision_stays_one_message_and_delays_no_call() {
    let (_dir, server, mut kv) = filled().await;
    let live = watch(&server, false).await;
    kv.delete_range(DeleteRangeRequest::prefix("k")).await.unwrap();
    let resumed = watch(&server, false).await;
    let create = format!(
        r#"{{"create_request":{{"key":"aw==","range_end":"bA==","prev_kv":true,"start_revision":{FIRST}}}}}"#
    );
    let url = format!("ws://{}/v3/watch", server.endpoint());
    let (mut socket, _) =
        client_async(url, TcpStream::connect(server.endpoint()).await.unwrap()).await.unwrap();
    socket.send(Message::text(&create)).await.unwrap();
    let request = format!("POST /v3/watch HTTP/1.0\r\ncontent-length: {}\r\n\r\n{create}", create.len());
    let mut lines = BufReader::new(send(&server, &request).await).lines();
    while !lines.next_line().await.unwrap().unwrap().contains("created") {}
    lines.get_mut().fill_buf().await.unwrap();

    kv.put(PutRequest::new("other", vec![0; MIB])).await.unwrap();
    until("no charge for watchers", || metric(&server, CHARGED) == 0).await;
    assert!(metric(&server, EVENTS) < MIB && metric(&server, DELAYED) == 0);
    for responses in [live, resumed] {
        assert_eq!(read_all(responses, Vec::new()).await.len(), 1);
    }
    let line = lines.next_line().await.unwrap().unwrap();
    assert!(line.len() > 12_000_000 && line.matches("prev_kv").count() == KEYS);
    socket.next().await.expect("its creation").unwrap();
    assert_eq!(socket.next().await.unwrap().unwrap().len(), line.len());
}

/// The message is larger than the memory for assembled messages, so only one watcher can have it at a time.
#[tokio::test]
#[ignore = "full tier"]
async fn gateway_watchers_take_turns_for_a_large_chunk_and_a_stalled_one_is_closed() {
    let (_dir, server, mut kv) = filled().await;
    kv.delete_range(DeleteRangeRequest::prefix("k")).await.unwrap();
    let create = format!(
        r#"{{"create_request":{{"key":"aw==","range_end":"bA==","prev_kv":true,"start_revision":{FIRST}}}}}"#
    );
    let request = format!("POST /v3/watch HTTP/1.1\r\ncontent-length: {}\r\n\r\n{create}", create.len());
    let mut stalled = BufReader::new(send(&server, &request).await).lines();
    while !stalled.next_line().await.unwrap().unwrap().contains("created") {}
    // The end of that chunk, and the size of the next.
    assert_eq!(stalled.next_line().await.unwrap().unwrap(), "");
    let size = usize::from_str_radix(&stalled.next_line().await.unwrap().unwrap(), 16).unwrap();
    assert!(size > 12_000_000, "{size}");

    let address = server.endpoint().parse().unwrap();
    let read = || {
        let mut watch = Streamed::open(address, ("POST", "/v3/watch"), &[], &create, PATIENCE).unwrap();
        assert!(watch.chunk().unwrap().contains("created"));
        assert_eq!(watch.chunk().unwrap().len(), size);
    };
    std::thread::scope(|scope| drop([scope.spawn(read), scope.spawn(read)]));
    assert_eq!(metric(&server, STALLED), 1);
}

#[tokio::test]
#[ignore = "full tier"]
async fn fragments_keep_their_values_through_a_compaction_and_do_not_hold_it_back() {
    let (_dir, server, mut kv) = filled().await;
    let mut responses = watch(&server, true).await;
    kv.delete_range(DeleteRangeRequest::prefix("k")).await.unwrap();
    let first = responses.message().await.unwrap().unwrap();
    kv.compact(CompactionRequest { revision: FIRST, physical: true }).await.unwrap();
    let messages = read_all(responses, vec![first]).await;
    assert!(messages.iter().all(|message| prost::Message::encoded_len(message) < 2 * MIB));
    assert!(messages.iter().map(|message| message.fragment).eq([true, true, true, true, false]));
}

#[tokio::test]
#[ignore = "full tier"]
async fn watchers_stalled_on_large_values_do_not_block_another() {
    let (_dir, server, mut kv) = filled().await;
    let long: Vec<u8> = (0..MIB).map(|at| (at % 251) as u8).collect();
    kv.put(PutRequest::new("k", long.clone())).await.unwrap();
    kv.delete_range(DeleteRangeRequest::prefix("k")).await.unwrap();
    let mut crowd = Vec::new();
    for _ in 0..12 {
        let mut responses = watch(&server, false).await;
        assert_eq!(responses.message().await.unwrap().unwrap().events.len(), 1, "the put");
        crowd.push(responses);
    }
    let mut last = crowd.pop().unwrap();
    let mut deleted = last.message().await.unwrap().unwrap();
    assert!(deleted.events.remove(0).prev_kv.unwrap().value == long);
    read_all(last, vec![deleted]).await;
    assert_eq!(metric(&server, STALLED), 0);
}

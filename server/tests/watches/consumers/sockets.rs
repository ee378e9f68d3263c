//! The consumers that speak a protocol themselves: the client crate, the JSON gateway, WebSockets and v2's
//! HTTP.

use super::{Feed, Item, Target, writes::connect};
use base64::{Engine, prelude::BASE64_STANDARD};
use futures::{SinkExt, Stream, StreamExt, TryStreamExt, stream};
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_client::WatchUpdate;
use serde_json::{Value, json};
use std::{io, net::SocketAddr};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};
use tokio_tungstenite::{client_async, tungstenite::Message};

const PROGRESS_REQUEST: &str = r#"{"progress_request":{}}"#;

/// The client crate at `address`. A `start_revision` of 0 is now.
pub(super) async fn client(address: SocketAddr, start_revision: i64, mut target: Target) -> Feed {
    let watcher = connect(address).await.watcher();
    let watch =
        watcher.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix(target.dir) });
    watch.created().await.expect("a confirmation");
    // An idle watcher on the same stream, which progress responses cover too.
    let idle = watcher.watch(WatchCreateRequest::key("idle"));
    tokio::spawn(async move {
        let _idle = idle;
        while target.progress.changed().await.is_ok() {
            watcher.request_progress();
        }
    });
    watch.flat_map(|update| stream::iter(update_items(update))).boxed()
}

fn update_items(update: WatchUpdate) -> Vec<Item> {
    if update.is_progress() {
        return vec![Item::Progress(update.response.header.unwrap_or_default().revision)];
    }
    let records = update.response.events.into_iter().filter_map(|event| event.kv);
    let changes = records.map(|kv| Item::Change((String::from_utf8_lossy(&kv.key).into(), kv.value.len())));
    changes.chain(update.error.map(|error| Item::Error(error.to_string()))).collect()
}

fn create_request(target: &Target) -> String {
    let WatchCreateRequest { key, range_end, .. } = WatchCreateRequest::prefix(target.dir.clone());
    let key = BASE64_STANDARD.encode(key);
    let range_end = BASE64_STANDARD.encode(range_end);
    json!({"create_request": {"key": key, "range_end": range_end, "start_revision": target.revision + 1}})
        .to_string()
}

/// The items of the gateway's lines.
fn gateway_feed(lines: impl Stream<Item = io::Result<String>> + Send + 'static) -> Feed {
    let items = |line: io::Result<String>| {
        let line: Value = match line {
            Ok(line) => serde_json::from_str(&line).expect("JSON"),
            Err(error) => return vec![Item::Error(error.to_string())],
        };
        let result = &line["result"];
        if result.is_null() || result["canceled"] == true {
            return vec![Item::Error(line.to_string())];
        }
        if result["watch_id"] == "-1" {
            let revision = result["header"]["revision"].as_str().and_then(|text| text.parse().ok());
            return vec![Item::Progress(revision.expect("a revision"))];
        }
        let decode =
            |text: &Value| BASE64_STANDARD.decode(text.as_str().unwrap_or_default()).expect("Base64");
        let change = |event: &Value| {
            let key = String::from_utf8(decode(&event["kv"]["key"])).expect("text");
            Item::Change((key, decode(&event["kv"]["value"]).len()))
        };
        result["events"].as_array().into_iter().flatten().map(change).collect()
    };
    lines.flat_map(move |line| stream::iter(items(line))).boxed()
}

pub(super) async fn gateway(mut target: Target) -> Feed {
    let chunk = |text: &str| format!("{:x}\r\n{text}\r\n", text.len());
    let head = "POST /v3/watch HTTP/1.1\r\nHost: member\r\nTransfer-Encoding: chunked\r\n\r\n";
    let request = head.to_owned() + &chunk(&create_request(&target));
    let (body, mut requests) = send(target.member, &request).await.expect("a response");
    tokio::spawn(async move {
        while target.progress.changed().await.is_ok() {
            // The reader reports a broken connection.
            let _ = requests.write_all(chunk(PROGRESS_REQUEST).as_bytes()).await;
        }
        requests.forget();
    });
    gateway_feed(lines(body))
}

pub(super) async fn websocket(mut target: Target) -> Feed {
    let socket = TcpStream::connect(target.member).await.expect("a connection");
    let (socket, _) =
        client_async(format!("ws://{}/v3/watch", target.member), socket).await.expect("an upgrade");
    let (mut requests, responses) = socket.split();
    requests.send(Message::text(create_request(&target))).await.expect("sent");
    tokio::spawn(async move {
        while target.progress.changed().await.is_ok() {
            // The reader reports a broken connection.
            let _ = requests.send(Message::text(PROGRESS_REQUEST)).await;
        }
    });
    let texts = responses.try_filter(|message| std::future::ready(message.is_text()));
    gateway_feed(texts.map_ok(|message| message.to_string()).map_err(io::Error::other))
}

/// One request for each change.
pub(super) fn v2_wait(target: Target) -> Feed {
    let waits = stream::try_unfold(target.index, move |index| {
        let request = v2_request(&target, &format!("waitIndex={}", index + 1));
        async move {
            let (body, _requests) = send(target.member, &request).await?;
            let line = lines(body).boxed().try_next().await?;
            Ok(line.map(|line| v2_change(&line)))
        }
    });
    waits.map(|item| item.unwrap_or_else(|error: io::Error| Item::Error(error.to_string()))).boxed()
}

/// As in etcd, a member ends the response of a client that is too far behind.
pub(super) async fn v2_stream(target: Target) -> Feed {
    let (body, requests) =
        send(target.member, &v2_request(&target, "stream=true")).await.expect("a response");
    requests.forget();
    let items = lines(body)
        .map(|line| line.map_or_else(|error| Item::Error(error.to_string()), |line| v2_change(&line).0));
    items.chain(stream::iter([Item::Error("the response has ended".to_owned())])).boxed()
}

fn v2_request(target: &Target, query: &str) -> String {
    format!("GET /v2/keys{}?wait=true&recursive=true&{query} HTTP/1.1\r\nHost: member\r\n\r\n", target.dir)
}

/// A v2 event, and its index.
fn v2_change(line: &str) -> (Item, i64) {
    let event: Value = serde_json::from_str(line).expect("JSON");
    let text = |name| event["node"][name].as_str().expect("a string");
    let index = event["node"]["modifiedIndex"].as_i64().expect("an index");
    (Item::Change((text("key").to_owned(), text("value").len())), index)
}

/// Sends a request and reads the head of its response, which must be a success.
async fn send(address: SocketAddr, request: &str) -> io::Result<(BufReader<OwnedReadHalf>, OwnedWriteHalf)> {
    let (responses, mut requests) = TcpStream::connect(address).await?.into_split();
    requests.write_all(request.as_bytes()).await?;
    let mut responses = BufReader::new(responses);
    let mut head = String::new();
    while responses.read_line(&mut head).await? > "\r\n".len() {}
    if head.starts_with("HTTP/1.1 200") { Ok((responses, requests)) } else { Err(io::Error::other(head)) }
}

/// The lines of a chunked body. One that breaks off yields an error.
fn lines(body: BufReader<OwnedReadHalf>) -> impl Stream<Item = io::Result<String>> + Send {
    stream::try_unfold((body, String::new()), async |(mut body, mut text)| {
        loop {
            if let Some((line, rest)) = text.split_once('\n') {
                return Ok(Some((line.to_owned(), (body, rest.to_owned()))));
            }
            let mut size = String::new();
            body.read_line(&mut size).await?;
            let size = usize::from_str_radix(size.trim(), 16).map_err(io::Error::other)?;
            if size == 0 {
                return Ok(None);
            }
            let mut chunk = vec![0; size + "\r\n".len()];
            body.read_exact(&mut chunk).await?;
            text.push_str(&String::from_utf8_lossy(&chunk[..size]));
        }
    })
}

//! The memory that idle and slow watchers hold, on a member and on the gRPC proxy.

use crate::{
    api::proxies::proxy,
    support::{Server, http_get},
};
use etcd_client::{Client, WatchOptions, WatchStream};
use futures::{SinkExt, StreamExt};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};
use tokio_tungstenite::{client_async, tungstenite::Message};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const STREAMS: u64 = 80;
const VALUE_BYTES: usize = 1 << 20;
/// Watches the key `k` from revision 2.
const CREATE: &str = r#"{"create_request":{"key":"aw==","start_revision":2}}"#;

fn anonymous_mib(pid: u32) -> Outcome<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status.split_once("RssAnon:").and_then(|(_, rest)| rest.split_whitespace().next());
    Ok(kib.ok_or("no RssAnon")?.parse::<u64>()? >> 10)
}

/// Opens streams one after the other, each of which receives the event of 1 MiB and stays open.
async fn check_idle<S>(kind: &str, pid: u32, open: impl AsyncFn() -> Outcome<S>) -> Outcome {
    let mut streams = vec![open().await?];
    let before = anonymous_mib(pid)?;
    for _ in 0..STREAMS {
        streams.push(open().await?);
    }
    let added = anonymous_mib(pid)?.saturating_sub(before);
    assert!(added < STREAMS * 2 / 3, "{STREAMS} idle streams of {kind} hold {added} MiB");
    Ok(())
}

async fn over_grpc(client: &Client) -> Outcome<WatchStream> {
    let mut stream = client.clone().watch("k", Some(WatchOptions::new().with_start_revision(2))).await?;
    assert!(stream.message().await?.ok_or("ended")?.created());
    let response = stream.message().await?.ok_or("ended")?;
    assert_eq!(response.events()[0].kv().ok_or("no record")?.value().len(), VALUE_BYTES);
    Ok(stream)
}

async fn over_http(server: &Server) -> Outcome<BufReader<TcpStream>> {
    let mut socket = BufReader::new(TcpStream::connect(server.endpoint()).await?);
    let request = format!("POST /v3/watch HTTP/1.0\r\ncontent-length: {}\r\n\r\n{CREATE}", CREATE.len());
    socket.write_all(request.as_bytes()).await?;
    let mut line = String::new();
    while line.len() < VALUE_BYTES {
        line.clear();
        assert_ne!(socket.read_line(&mut line).await?, 0);
    }
    Ok(socket)
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
#[ignore = "full tier"]
async fn idle_streams_keep_no_buffer_of_a_large_event() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let mut direct = Client::connect([server.url()], None).await?;
    let proxied = proxy.client().await?;
    direct.put("k", vec![0; VALUE_BYTES], None).await?;
    direct.put("other", "", None).await?;
    check_idle("gRPC", server.pid(), async || over_grpc(&direct).await).await?;
    check_idle("the proxy", proxy.pid(), async || over_grpc(&proxied).await).await?;
    check_idle("HTTP", server.pid(), async || over_http(&server).await).await?;
    check_idle("WebSockets", server.pid(), async || {
        let url = format!("ws://{}/v3/watch", server.endpoint());
        let (mut socket, _) = client_async(url, TcpStream::connect(server.endpoint()).await?).await?;
        socket.send(Message::text(CREATE)).await?;
        socket.next().await.ok_or("closed")??;
        let line: serde_json::Value = serde_json::from_str(socket.next().await.ok_or("closed")??.to_text()?)?;
        let value = line["result"]["events"][0]["kv"]["value"].as_str().ok_or("no value")?;
        assert_eq!(value.len(), VALUE_BYTES.div_ceil(3) * 4);
        Ok(socket)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_watcher_that_is_stuck_in_the_history_is_paused_and_resumed_by_the_proxy() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let mut writer = Client::connect([server.url()], None).await?;
    for _ in 0..16 {
        writer.put("k", vec![0; VALUE_BYTES], None).await?;
    }
    let mut stream =
        proxy.client().await?.watch("k", Some(WatchOptions::new().with_start_revision(2))).await?;
    assert!(stream.message().await?.ok_or("ended")?.created());
    // The group's stream and the dedicated one have been opened, and the latter was replaced by an idle one.
    let started = r#"grpc_server_started_total{grpc_method="Watch","#;
    let paused = server.process().wait_until(|| {
        let metrics = http_get(server.endpoint(), "/metrics").1;
        let streams = oxetcd_testkit::Scrape::parse(&metrics).sum(|series| series.starts_with(started));
        (streams >= 3.0).then_some(())
    });
    assert!(paused.is_ok());
    let mut revisions = Vec::new();
    while revisions.len() < 16 {
        let response = stream.message().await?.ok_or("ended")?;
        revisions.extend(response.events().iter().filter_map(|event| Some(event.kv()?.mod_revision())));
    }
    assert_eq!(revisions, (2..18).collect::<Vec<_>>());
    Ok(())
}

/// More than the proxy keeps, so they leave their group, catch up from the member, and return.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn stuck_watchers_of_a_proxy_lose_nothing() -> Outcome {
    const WRITES: i64 = 50;
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let mut writer = Client::connect([server.url()], None).await?;
    let mut streams = Vec::new();
    for options in [None, Some(WatchOptions::new().with_start_revision(1))] {
        let mut stream = proxy.client().await?.watch("k", options).await?;
        assert!(stream.message().await?.ok_or("ended")?.created());
        streams.push(stream);
    }
    let mut next = 2;
    for (writes, value_bytes) in [(WRITES, VALUE_BYTES), (WRITES, 1)] {
        for _ in 0..writes {
            writer.put("k", vec![0; value_bytes], None).await?;
        }
        for stream in &mut streams {
            let mut revisions = Vec::new();
            while revisions.len() < writes as usize {
                let response = stream.message().await?.ok_or("ended")?;
                revisions
                    .extend(response.events().iter().filter_map(|event| Some(event.kv()?.mod_revision())));
            }
            assert_eq!(revisions, (next..next + writes).collect::<Vec<_>>());
        }
        next += writes;
    }
    Ok(())
}

//! Header sizes, timeouts, and the counters of refusals.

use crate::support::{POST, Peer, describing, read_frame, refused, request};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use oxetcd_testkit::http2::*;
use oxetcd_transport::client::grpc_endpoint;
use std::{io, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, sleep},
};
use tonic::body::Body;
use tower::ServiceExt;

async fn status_line(peer: &mut Peer, headers: &str) -> String {
    // A refusal may close the connection before all is written.
    let _ = peer.output.write_all(format!("GET / HTTP/1.1\r\nHost: m\r\n{headers}\r\n").as_bytes()).await;
    let mut response = Vec::with_capacity(4096);
    peer.input.read_buf(&mut response).await.expect("a response");
    String::from_utf8_lossy(&response[..12]).into_owned()
}

#[tokio::test(start_paused = true)]
async fn an_idle_http1_connection_stays_open() {
    let mut peer = Peer::connect(describing(), 4096);
    for _ in 0..2 {
        assert_eq!(status_line(&mut peer, "").await, "HTTP/1.1 200");
        sleep(Duration::from_secs(3600)).await;
    }
}

#[tokio::test]
async fn http1_headers_may_be_as_large_as_in_go() {
    let mut peer = Peer::connect(describing(), 1 << 16);
    let before = refused("http1_request");
    let fields = |count: usize, bytes: usize| format!("X: {}\r\n", "x".repeat(bytes)).repeat(count);
    assert_eq!(status_line(&mut peer, &fields(999, 1000)).await, "HTTP/1.1 200");
    assert_eq!(status_line(&mut peer, &fields(2, 1 << 20)).await, "HTTP/1.1 431");
    assert_eq!(peer.next().await, None);
    assert!(refused("http1_request") > before);
}

#[tokio::test]
async fn an_endless_header_block_ends_the_connection() {
    let mut peer = Peer::http2(describing(), 1 << 16).await;
    // A literal of 256 MiB begins.
    peer.send(&frame(HEADERS, 0, 1, b"\x00\x01x\x7f\xff\xff\xff\x7f")).await;
    assert!(peer.output.write_all(&frame(CONTINUATION, 0, 1, &[b'x'; 1000]).repeat(2000)).await.is_err());
    assert!(peer.expect(GOAWAY, 0).await.ends_with("too_many_continuations"));
}

#[tokio::test]
async fn oversized_headers_without_a_body_are_counted() {
    let mut peer = Peer::http2(describing(), 1 << 16).await;
    let before = refused("http2_stream");
    // A field of 4,000 bytes enters the table, and is repeated 270 times.
    let block = [POST, b"\x40\x01x\x7f\xa1\x1e", &[b'x'; 4000], &[0xbe; 270]].concat();
    for stream in (1..100).step_by(2) {
        peer.send(&request(stream, &block)).await;
        peer.expect(HEADERS, stream).await;
    }
    peer.send(&request(101, POST)).await;
    assert_eq!(peer.expect(DATA, 101).await, "m  0");
    assert!(refused("http2_stream") >= before + 50);
}

#[tokio::test]
async fn streams_beyond_the_limit_are_refused_and_counted() {
    let mut peer = Peer::http2(describing().with_max_concurrent_streams(1), 1 << 16).await;
    let before = refused("http2_stream");
    peer.send(&[frame(HEADERS, END_HEADERS, 1, POST), request(3, POST)].concat()).await;
    assert_eq!(peer.expect(RST_STREAM, 3).await, "\0\0\0\x07");
    assert!(refused("http2_stream") > before);
}

#[tokio::test(start_paused = true)]
async fn keepalive_has_grpc_gos_minimum_and_default() {
    let start = Instant::now();
    let before = refused("keepalive_timeout");
    let server = describing().with_keepalive(Duration::from_millis(1), Duration::ZERO);
    let mut peer = Peer::http2(server, 4096).await;
    peer.expect(PING, 0).await;
    assert_eq!(start.elapsed().as_secs(), 1);
    while peer.next().await.is_some() {}
    assert_eq!(start.elapsed().as_secs(), 21);
    assert!(refused("keepalive_timeout") > before);
}

#[tokio::test(start_paused = true)]
async fn our_clients_ping_timeout_of_zero_is_the_default() {
    let (near, mut far) = tokio::io::duplex(4096);
    tokio::spawn(async move {
        far.read_exact(&mut [0; 24]).await?;
        far.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
        while read_frame(&mut far).await.is_some() {}
        io::Result::Ok(())
    });
    let mut near = Some(TokioIo::new(near));
    let start = Instant::now();
    let once = tower::service_fn(move |_| std::future::ready(near.take().ok_or(io::Error::other("lost"))));
    let endpoint = grpc_endpoint(Uri::from_static("http://m"), Duration::from_secs(2), Duration::ZERO);
    let channel = endpoint.connect_with_connector(once).await.expect("connected");
    // hyper pings only while a handle is left.
    assert!(channel.clone().oneshot(Request::new(Body::empty())).await.is_err());
    assert_eq!(start.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn half_a_header_times_out_but_idle_connections_and_slow_bodies_do_not() -> io::Result<()> {
    const HOUR: Duration = Duration::from_secs(3600);
    for requests in [0, 2] {
        let mut peer = Peer::connect(describing(), 1 << 16);
        let mut response = [0; 1024];
        for _ in 0..requests {
            for part in ["POST / HTTP/1.1\r\nHost: m\r\nContent-Length: 2\r\n\r\n", "a", "b"] {
                sleep(HOUR).await;
                peer.send(part.as_bytes()).await;
            }
            let length = peer.input.read(&mut response).await?;
            assert!(response[..length].starts_with(b"HTTP/1.1 200"));
        }
        let began = Instant::now();
        for part in ["GET / HTTP/1.1\r\n", "Host: m\r\n"] {
            peer.send(part.as_bytes()).await;
            sleep(Duration::from_secs(100)).await;
        }
        assert_eq!(tokio::time::timeout(HOUR, peer.input.read(&mut response)).await??, 0);
        assert_eq!(began.elapsed().as_secs(), 300);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn half_a_header_that_arrives_with_a_whole_request_times_out() {
    for whole in ["GET / HTTP/1.1\r\nHost: m\r\n\r\n", "POST / HTTP/1.1\r\nContent-Length: 4\r\n\r\n\r\n\r\n"]
    {
        for (half, closed_after_s) in [("", None), ("G", Some(300)), ("GET / HTTP/1.1\r\n", Some(300))] {
            let mut peer = Peer::connect(describing(), 1 << 16);
            let mut response = Vec::new();
            let began = Instant::now();
            peer.send(format!("{whole}{half}").as_bytes()).await;
            let end =
                tokio::time::timeout(Duration::from_secs(3600), peer.input.read_to_end(&mut response)).await;
            assert!(response.starts_with(b"HTTP/1.1 200"));
            assert_eq!(end.ok().map(|_| began.elapsed().as_secs()), closed_after_s, "{whole}{half}");
        }
    }
}

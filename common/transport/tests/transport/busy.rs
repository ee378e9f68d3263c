//! Busy clients keep their connection, and floods take bounded memory.

use crate::support::{POST, Peer, describe, describing, read_frame, refused, request};
use futures::{FutureExt, future::join_all};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use oxetcd_testkit::http2::*;
use oxetcd_transport::{client::grpc_endpoint, server::Server};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};
use tonic::body::Body;
use tower::ServiceExt;

const RENEWAL: &[u8] = b"\0\0\0\0\x02\x08\x01";
/// With the clock paused, this passes only when nothing else can happen.
const IDLE: Duration = Duration::from_secs(60);

/// Reads no request until the client has sent all that it can.
fn stalled() -> Server {
    Server::new("client", |request, _| sleep(IDLE).then(|()| describe(request)).map(Ok).boxed())
}

fn open(stream: u32) -> Vec<u8> {
    frame(HEADERS, END_HEADERS, stream, POST)
}

#[tokio::test(start_paused = true)]
async fn renewals_that_arrive_one_by_one_may_fill_the_window() {
    let renewal = frame(DATA, 0, 1, RENEWAL);
    let count = (1 << 20) / RENEWAL.len();
    let mut peer = Peer::http2(stalled(), renewal.len()).await;
    peer.send(&[open(1), renewal.repeat(count), frame(DATA, END_STREAM, 1, &[])].concat()).await;
    assert_eq!(peer.expect(DATA, 1).await, format!("m  {}", count * RENEWAL.len()));
}

#[tokio::test(start_paused = true)]
async fn many_streams_may_each_hold_many_renewals() {
    let mut peer = Peer::http2(stalled(), 1 << 16).await;
    let on_all = |make: &dyn Fn(u32) -> Vec<u8>| (1..16).step_by(2).flat_map(make).collect::<Vec<u8>>();
    peer.send(&on_all(&open)).await;
    peer.send(&on_all(&|stream| frame(DATA, 0, stream, RENEWAL)).repeat(50_000)).await;
    peer.send(&frame(DATA, END_STREAM, 15, &[])).await;
    assert_eq!(peer.expect(DATA, 15).await, "m  350000");
}

#[tokio::test]
async fn empty_data_frames_are_not_limited() {
    let mut peer = Peer::http2(describing(), 9).await;
    peer.send(&[open(1), frame(DATA, 0, 1, &[]).repeat(1000), frame(DATA, END_STREAM, 1, b"x")].concat())
        .await;
    assert_eq!(peer.expect(DATA, 1).await, "m  1");
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_frames_that_cannot_be_merged_ends_the_connection() {
    let mut peer = Peer::http2(stalled(), 1 << 16).await;
    let before = refused("http2_connection");
    let separated = [frame(DATA, 0, 1, b"x"), frame(0xee, 0, 0, &[])].concat();
    let sent = peer.output.write_all(&[open(1), separated.repeat(300_000)].concat()).await;
    assert!(sent.is_err());
    assert!(peer.expect(GOAWAY, 0).await.ends_with("too_many_data_frames"));
    assert!(refused("http2_connection") > before);
}

#[tokio::test]
async fn cancelled_calls_neither_end_the_connection_nor_pile_up() {
    let peak = Arc::new(AtomicUsize::new(0));
    let running = Arc::new(());
    let recorded = peak.clone();
    let server = Server::new("client", move |request, _| {
        let running = running.clone();
        recorded.fetch_max(Arc::strong_count(&running), Ordering::Relaxed);
        describe(request).inspect(|_| drop(running)).map(Ok).boxed()
    });
    let mut peer = Peer::http2(server, 8 << 20).await;
    let calls = (1..100_000).step_by(2).flat_map(|stream| [open(stream), cancel(stream)].concat());
    peer.send(&calls.chain(request(100_001, POST)).collect::<Vec<u8>>()).await;
    assert_eq!(peer.expect(DATA, 100_001).await, "m  0");
    assert!(peak.load(Ordering::Relaxed) < 2000, "{peak:?} calls at once");
}

#[tokio::test]
async fn a_flood_of_small_calls_lets_other_tasks_run_between_short_batches() {
    const CALLS: usize = 10_000;
    let accepted = Arc::new(AtomicUsize::new(0));
    let counted = accepted.clone();
    let server = Server::new("client", move |request, _| {
        counted.fetch_add(1, Ordering::Relaxed);
        describe(request).map(Ok).boxed()
    });
    let mut peer = Peer::http2(server, 8 << 20).await;
    peer.send(&(1..).step_by(2).take(CALLS).flat_map(|stream| request(stream, POST)).collect::<Vec<u8>>())
        .await;
    let other_task = tokio::spawn(async move {
        let mut seen = std::collections::BTreeSet::new();
        while !seen.contains(&CALLS) {
            seen.insert(accepted.load(Ordering::Relaxed));
            tokio::task::yield_now().await;
        }
        seen.len()
    });
    let turns = other_task.await.expect("no panic");
    assert!(turns > CALLS / 150, "{turns} turns");
}

#[tokio::test(start_paused = true)]
async fn stalled_client_gets_backpressure() {
    let Peer { mut output, mut input } = Peer::http2(describing(), 1 << 16).await;
    // Without a method, each is reset by h2.
    let flood: Vec<u8> = (1..200_000).step_by(2).flat_map(|stream| request(stream, b"\x86\x84")).collect();
    let mut rest = &flood[..];
    assert!(timeout(IDLE, output.write_all_buf(&mut rest)).await.is_err(), "all was read");
    let read = async {
        for _ in 0..100_000 {
            while read_frame(&mut input).await.expect("the connection is open").0 != RST_STREAM {}
        }
    };
    let resumed = timeout(IDLE, async { tokio::join!(output.write_all(rest), read) }).await;
    assert!(matches!(resumed, Ok((Ok(()), ()))));
}

#[tokio::test(start_paused = true)]
async fn our_client_survives_late_responses_to_cancelled_calls() {
    const CALLS: u32 = 2000;
    let (near, mut far) = tokio::io::duplex(1 << 20);
    tokio::spawn(async move {
        far.read_exact(&mut [0; 24]).await?;
        far.write_all(&frame(SETTINGS, 0, 0, &[])).await?;
        // The server responds to all calls only when the call after the cancelled ones arrives.
        while let Some((kind, stream, _)) = read_frame(&mut far).await {
            if kind == HEADERS && stream > 2 * CALLS {
                let responses = (1..=stream).step_by(2).flat_map(|stream| request(stream, b"\x88"));
                far.write_all(&responses.collect::<Vec<u8>>()).await?;
            }
        }
        io::Result::Ok(())
    });
    let mut near = Some(TokioIo::new(near));
    let once = tower::service_fn(move |_| std::future::ready(near.take().ok_or(io::Error::other("lost"))));
    let endpoint = grpc_endpoint(Uri::from_static("http://m"), Duration::ZERO, Duration::ZERO);
    let channel = endpoint.connect_with_connector(once).await.expect("connected");
    let call = || timeout(IDLE, channel.clone().oneshot(Request::new(Body::empty())));
    assert!(join_all((0..CALLS).map(|_| call())).await.iter().all(Result::is_err));
    sleep(IDLE).await;
    assert_eq!(call().await.expect("answered").expect("the connection is open").status(), 200);
}

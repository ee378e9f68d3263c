//! Connections that are silent or slow, and watches that outlast a timeout.

use crate::fake::Fake;
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_client::{
    Client, Config, Error, Etcd,
    internal::{Endpoint, http_exchange},
};
use std::{io, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{Instant, timeout},
};

const PATIENCE: Duration = Duration::from_secs(60);

/// A connected handle that pings after ten seconds, the minimum, and a sender that stalls its connection for
/// a time.
async fn connect(member: String) -> (Etcd, mpsc::Sender<Duration>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config = Config::new([listener.local_addr().unwrap().to_string()]);
    config.keep_alive_time = Some(Duration::from_secs(10));
    config.keep_alive_timeout = Duration::from_millis(500);
    let (stall, stalls) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut stalls = Some(stalls);
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(relay(near, TcpStream::connect(&member).await.unwrap(), stalls.take()));
        }
    });
    let client = Client::connect(config).await.unwrap();
    client.ready().await.unwrap();
    (client.into(), stall)
}

async fn relay(mut near: TcpStream, mut far: TcpStream, stalls: Option<mpsc::Receiver<Duration>>) {
    let mut copy = std::pin::pin!(tokio::io::copy_bidirectional(&mut near, &mut far));
    tokio::select! {
        biased;
        Some(time) = async { stalls?.recv().await } => tokio::time::sleep(time).await,
        _ = &mut copy => return,
    }
    _ = copy.await;
}

/// One test, so that all connections share the wait for a ping.
#[tokio::test]
#[ignore = "full tier"]
async fn a_silent_connection_is_replaced_and_a_slow_upload_is_not() {
    let fake = Fake::default();
    fake.script().hold_streams = true;
    let server = fake.start();
    let silent = async {
        let (etcd, stall) = connect(server.endpoint.clone()).await;
        let etcd = Etcd::from(etcd.client().with_timeout(Duration::from_secs(8)));
        let mut events = etcd.watch(WatchCreateRequest::key("key")).await.unwrap();
        stall.send(Duration::MAX).await.unwrap();
        fake.script().events_per_stream = 2;
        assert_eq!(events.recv().await.unwrap().revision(), 101);
    };
    let slow = async {
        let (etcd, stall) = connect(server.endpoint.clone()).await;
        stall.send(Duration::from_secs(11)).await.unwrap();
        etcd.put("key", vec![1; 500_000]).await.unwrap();
    };
    // Pings alone would allow this request more than three minutes.
    let stuck = async {
        if cfg!(target_os = "linux") {
            let (etcd, stall) = connect(server.endpoint.clone()).await;
            stall.send(Duration::MAX).await.unwrap();
            // It fails, unless the client knows that it was not sent whole, and repeats it.
            _ = etcd.put("key", vec![1; 1_900_000]).await;
            etcd.put("key", "small").await.unwrap();
        }
    };
    timeout(PATIENCE, futures::future::join3(silent, slow, stuck)).await.unwrap();
}

/// Reads until the client ends the connection, and returns whether it did so with a reset.
async fn ends_with_reset(socket: &mut TcpStream) -> bool {
    let ended = timeout(PATIENCE, socket.read_to_end(&mut Vec::new())).await.unwrap();
    ended.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionReset)
}

/// After an ordinary close the kernel would keep sending the request, which its caller may have repeated.
#[tokio::test]
#[ignore = "full tier"]
async fn a_connection_that_times_out_is_reset() {
    const EMPTY_SETTINGS_FRAME: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config = Config::new([listener.local_addr().unwrap().to_string()]);
    config.keep_alive_time = Some(Duration::from_secs(10));
    config.keep_alive_timeout = Duration::from_millis(500);
    let etcd = Etcd::from(Client::connect(config).await.unwrap());
    let server = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.write_all(&EMPTY_SETTINGS_FRAME).await.unwrap();
        ends_with_reset(&mut socket).await
    };
    let (written, is_reset) = tokio::join!(etcd.put("key", "value"), server);
    assert!(written.is_err());
    assert!(is_reset);
}

#[tokio::test]
async fn an_http_connection_is_reset_only_if_its_write_is_abandoned() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    for is_answered in [true, false] {
        let endpoint = Endpoint::parse(&address);
        let request = http::Request::put("/key").body(bytes::Bytes::new()).unwrap();
        let exchange = tokio::spawn(async move { http_exchange(&endpoint, None, request).await });
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.read_u8().await.unwrap();
        if is_answered {
            socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        } else {
            exchange.abort();
        }
        assert_eq!(ends_with_reset(&mut socket).await, !is_answered);
    }
}

#[tokio::test]
async fn a_timeout_limits_only_the_confirmation_of_a_handles_watch() {
    let fake = Fake::default();
    fake.script().hold_streams = true;
    let server = fake.start();
    let (etcd, stall) = connect(server.endpoint.clone()).await;
    let request = || WatchCreateRequest::key("key");
    let client = etcd.client().with_timeout(PATIENCE);
    Etcd::from(client.clone()).watch(request()).await.unwrap();
    assert_eq!(fake.script().deadlines, 0);
    client.watch(request()).created().await.unwrap();
    Etcd::from(client.with_deadline(Instant::now() + PATIENCE)).watch(request()).await.unwrap();
    assert_eq!(fake.script().deadlines, 2);

    stall.send(Duration::MAX).await.unwrap();
    let hasty = Etcd::from(client.with_timeout(Duration::from_millis(50)));
    assert_eq!(hasty.watch(request()).await.unwrap_err(), Error::DeadlineExceeded);
}

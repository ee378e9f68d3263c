//! Connections that are silent or slow, and watches that outlast a timeout.

use crate::fake::Fake;
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_client::{Client, Config, Error, Etcd};
use std::time::Duration;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{Instant, timeout},
};

const PATIENCE: Duration = Duration::from_secs(60);

/// A connected handle that pings after ten seconds, the minimum, and a sender that stalls its connection for a time.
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

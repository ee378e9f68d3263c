//! Members that are isolated, and send the client on.

use crate::fake::{Fake, Running, refusal};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
use oxetcd_client::{Client, Config, Credentials, Events};
use std::time::Duration;
use tokio::{net::TcpListener, time::timeout};
use tonic::{Status, body::Body};

const PATIENCE: Duration = Duration::from_secs(15);

/// A client that is connected to all members.
async fn cluster<const N: usize>() -> (Client, [Fake; N], [Running; N]) {
    let fakes = [(); N].map(|()| Fake::default());
    let servers = fakes.each_ref().map(Fake::start);
    let mut config = Config::new(servers.iter().map(|server| &server.endpoint));
    config.credentials = Some(Credentials::Password { user: "user".into(), password: "secret".into() });
    let client = Client::connect(config).await.unwrap();
    let bounded = client.with_deadline(tokio::time::Instant::now() + PATIENCE);
    while fakes.iter().any(|fake| fake.script().calls == 0) {
        bounded.put(PutRequest::default()).await.unwrap();
    }
    for mut script in fakes.iter().map(Fake::script) {
        *script = Default::default();
        script.hold_streams = true;
        script.events_per_stream = 2;
    }
    (client, fakes, servers)
}

#[tokio::test]
async fn calls_logins_and_renewals_reach_the_healthy_member_once() {
    let (client, fakes, _servers) = cluster::<3>().await;
    for fake in &fakes[..2] {
        fake.isolate();
    }
    for lease in 1..=4 {
        fakes[2].script().errors.push_back(Status::unauthenticated(crate::fake::INVALID_TOKEN));
        fakes[2].script().ttls.extend([60, 60]);
        client.range(RangeRequest::default()).await.unwrap();
        client.put(PutRequest::default()).await.unwrap();
        client.keep_alive_once(lease).await.unwrap();
        assert!(client.with_timeout(PATIENCE).keep_alive(lease).next().await.is_some());
    }
    assert_eq!(fakes.each_ref().map(|fake| fake.script().calls), [0, 0, 12]);
    assert_eq!(fakes.each_ref().map(|fake| fake.script().logins), [0, 0, 4]);
}

#[tokio::test]
async fn a_write_that_all_refuse_waits_at_one_and_gets_its_error() {
    const TIMED_OUT: &str = "etcdserver: request timed out";
    let (client, fakes, _servers) = cluster::<3>().await;
    for fake in &fakes {
        fake.isolate();
    }
    for fake in &fakes {
        fake.script().errors.push_back(Status::unavailable(TIMED_OUT));
    }
    assert_eq!(client.put(PutRequest::default()).await.unwrap_err().to_string(), TIMED_OUT);
    assert_eq!(fakes.each_ref().map(|fake| fake.script().refusals), [1; 3]);
    assert_eq!(fakes.iter().map(|fake| fake.script().calls).sum::<usize>(), 1);
}

#[tokio::test]
async fn only_the_exact_refusal_repeats_a_write() {
    for error in [Status::unavailable("etcdserver: request timed out"), Status::unknown(refusal().message())]
    {
        let (client, fakes, _servers) = cluster::<2>().await;
        for fake in &fakes {
            fake.script().errors.push_back(error.clone());
        }
        client.put(PutRequest::default()).await.unwrap_err();
        assert_eq!(fakes.iter().map(|fake| fake.script().calls).sum::<usize>(), 1);
    }
}

#[tokio::test]
async fn a_client_without_another_connection_stays() {
    let (client, [fake], [server]) = cluster().await;
    fake.isolate();
    client.put(PutRequest::default()).await.unwrap();
    client.watch(WatchCreateRequest::key("key")).created().await.unwrap();
    assert_eq!(fake.script().refusals, 0, "a sole endpoint");

    let frozen = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Config::new([server.endpoint.clone(), frozen.local_addr().unwrap().to_string()]);
    Client::connect(config).await.unwrap().with_timeout(PATIENCE).put(PutRequest::default()).await.unwrap();
    assert_eq!(fake.script().refusals, 1);
}

#[tokio::test]
async fn raw_streams_announce_no_retries() {
    let (client, fakes, _servers) = cluster::<2>().await;
    for fake in &fakes {
        fake.isolate();
    }
    client.range_stream(RangeRequest::default()).await.unwrap();
    assert_eq!(fakes.each_ref().map(|fake| fake.script().refusals), [0; 2]);
}

#[tokio::test]
async fn forwarded_calls_reach_the_healthy_member_once() {
    let (client, fakes, _servers) = cluster::<3>().await;
    for fake in &fakes[..2] {
        fake.isolate();
    }
    // Five zeros are the gRPC frame of an empty message.
    let put = || http::Request::post("/etcdserverpb.KV/Put").body(Body::new("\0".repeat(5))).unwrap();
    for _ in 0..3 {
        client.forward(put).await.unwrap();
    }
    assert_eq!(fakes.each_ref().map(|fake| fake.script().calls), [0, 0, 3]);
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_watch_moves_on_and_leaves_its_last_resort_for_a_member_that_has_recovered() {
    let (client, fakes, _servers) = cluster::<2>().await;
    let mut events = Events::from(
        client.watch(WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::key("key") }),
    );
    // Reads the two events of a stream, and returns its member.
    let mut served_from = async |start: i64| {
        for revision in start..start + 2 {
            assert_eq!(timeout(PATIENCE, events.recv()).await.unwrap().unwrap().revision(), revision);
        }
        fakes.iter().position(|fake| fake.script().watches.contains(&start)).unwrap()
    };
    let first = served_from(1).await;
    fakes[first].isolate();
    assert_eq!(served_from(3).await, 1 - first);
    fakes[1 - first].isolate();
    let last_resort = served_from(5).await;
    fakes[1 - last_resort].script().is_isolated = false;
    assert_eq!(served_from(7).await, 1 - last_resort);
}

//! Endpoints that change under a client.

use crate::{
    fake::{Fake, closed_port},
    proxy::Proxy,
};
use oxetcd_api::etcdserverpb::{Member, PutRequest, WatchCreateRequest};
use oxetcd_client::{Client, Config, Connecting, Stream, TlsConnector};
use oxetcd_testkit::poll;
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// Timeout for expected events.
const PATIENCE: Duration = Duration::from_secs(120);

fn member(name: &str, is_learner: bool, url: &str) -> Member {
    Member { name: name.to_owned(), is_learner, client_ur_ls: vec![url.to_owned()], ..Member::default() }
}

#[tokio::test]
async fn sync_sets_endpoints_to_started_voters() {
    let old = Fake::default();
    let new = Fake::default();
    let server = old.start();
    let next = new.start();
    let client = Client::connect(Config::new([&server.endpoint])).await.expect("nothing is connected to yet");
    let down = closed_port().await;
    old.script().members.extend([
        member("joined", false, &next.endpoint),
        member("learner", true, &down),
        // Added, and not started yet.
        member("", false, &down),
    ]);
    let clone = client.clone();
    client.sync().await.expect("the member answers");
    assert_eq!(clone.endpoints(), std::slice::from_ref(&next.endpoint));
    drop(server);
    for _ in 0..4 {
        clone.put(PutRequest::default()).await.expect("the new member is up");
    }
    assert_eq!((old.script().calls, new.script().calls), (0, 4));

    // The new member lists no members: the client keeps its current endpoints.
    client.sync().await.expect("it answers");
    assert_eq!(client.endpoints(), std::slice::from_ref(&next.endpoint));
}

#[tokio::test]
async fn pending_call_uses_newly_set_endpoint() {
    let fake = Fake::default();
    let server = fake.start();
    let client =
        Client::connect(Config::new([closed_port().await])).await.expect("nothing is connected to yet");
    let waiting = client.clone();
    let call = tokio::spawn(async move { waiting.put(PutRequest::default()).await });
    client.set_endpoints([server.endpoint.clone(), server.endpoint.clone()]);
    assert_eq!(client.endpoints().len(), 1, "named twice, and yet one member");
    timeout(PATIENCE, call).await.expect("it is found").expect("no panic").expect("the fake takes anything");
}

#[tokio::test]
async fn auto_sync_updates_endpoints() {
    let old = Fake::default();
    let new = Fake::default();
    let server = old.start();
    let next = new.start();
    old.script().members.push(member("new", false, &next.endpoint));
    new.script().members.push(member("new", false, &next.endpoint));
    let mut config = Config::new([&server.endpoint]);
    config.auto_sync_interval = Some(Duration::from_millis(5));
    let client = Client::connect(config).await.expect("nothing is connected to yet");
    let has_followed = poll::until_async(PATIENCE, Duration::from_millis(5), async || {
        client.endpoints() == std::slice::from_ref(&next.endpoint)
    })
    .await;
    assert!(has_followed, "the members are looked at");
    client.put(PutRequest::default()).await.expect("the new member is up");
}

/// A watch stays on a removed endpoint until its connection breaks, then resumes on a current endpoint.
#[tokio::test]
async fn watch_fails_over_to_new_endpoint() {
    let old = Fake::default();
    let new = Fake::default();
    for fake in [&old, &new] {
        (fake.script().events_per_stream, fake.script().hold_streams) = (2, true);
    }
    let server = old.start();
    let next = new.start();
    let proxy = Proxy::start(Some(&server.endpoint)).await;
    let client = Client::connect(Config::new([proxy.address()])).await.expect("nothing is connected to yet");
    let mut watch = client.watch(WatchCreateRequest { start_revision: 5, ..Default::default() });
    let mut got = Vec::new();
    while got.len() < 4 {
        if got.len() == 2 {
            client.set_endpoints(std::slice::from_ref(&next.endpoint));
            proxy.cut();
        }
        let update = timeout(PATIENCE, watch.next()).await.expect("it goes on").expect("it is not over");
        got.extend(update.response.events.into_iter().filter_map(|event| event.kv).map(|kv| kv.mod_revision));
    }
    assert_eq!(got, [5, 6, 7, 8]);
    assert_eq!((&old.script().watches[..], &new.script().watches[..]), (&[5][..], &[7][..]));
}

/// Counts as TLS, but leaves the stream as it is.
struct Transparent;

impl TlsConnector for Transparent {
    fn connect<'a>(&'a self, stream: Box<dyn Stream>, _: &'a str) -> Connecting<'a> {
        Box::pin(async { Ok(stream) })
    }
}

#[tokio::test]
async fn sync_never_drops_tls() {
    let fake = Fake::default();
    let server = fake.start();
    let address = server.endpoint.trim_start_matches("http://");
    let plain = format!("http://{address}");
    let encrypted = format!("https://{address}");
    fake.script().members.push(member("old", false, &plain));
    let connect = async |endpoint: &str| {
        let mut config = Config::new([endpoint]);
        config.tls = Some(Arc::new(Transparent));
        Client::connect(config).await.unwrap()
    };
    let client = connect(address).await;
    client.sync().await.unwrap();
    assert_eq!(client.endpoints(), [address]);

    fake.script().members.push(member("new", false, &encrypted));
    for (given, synced) in
        [(address, &[&*encrypted][..]), (&encrypted, &[&*encrypted]), (&plain, &[&*plain, &*encrypted])]
    {
        let client = connect(given).await;
        client.sync().await.unwrap();
        assert_eq!(client.endpoints(), synced, "{given}");
    }
}

#[cfg(feature = "tls")]
#[tokio::test]
async fn https_needs_no_tls_settings() {
    use tokio::io::AsyncReadExt as _;
    const HANDSHAKE_RECORD: u8 = 22;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("https://{}", listener.local_addr().unwrap());
    let client = Client::connect(Config::new([endpoint])).await.unwrap();
    tokio::spawn(async move { client.ready().await });
    let (mut stream, _) = timeout(PATIENCE, listener.accept()).await.unwrap().unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), HANDSHAKE_RECORD);
}

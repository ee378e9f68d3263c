//! Streams that are open when authentication is enabled, or a password changes.

use crate::{
    access::{
        client::{PASSWORD, World, by},
        talk::LIMIT,
    },
    support::http,
};
use futures::StreamExt;
use oxetcd_api::etcdserverpb::{self as pb, watch_request::RequestUnion};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use tonic::{Code, Streaming};

/// A stream whose watcher of the key `b` exists.
async fn watch(world: &World, token: Option<&str>) -> Streaming<pb::WatchResponse> {
    let create = pb::WatchCreateRequest { key: "b".into(), ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::once(request).chain(tokio_stream::pending());
    let mut stream = world.watch().watch(by(token, requests)).await.unwrap().into_inner();
    assert!(stream.message().await.unwrap().is_some_and(|response| !response.canceled));
    stream
}

/// The number of events in the next response, or the code with which the stream ends.
async fn next(stream: &mut Streaming<pb::WatchResponse>) -> Result<usize, Code> {
    let response = timeout(LIMIT, stream.message()).await.unwrap().map_err(|status| status.code())?;
    Ok(response.unwrap().events.len())
}

async fn set_password(world: &World, name: &str) {
    let change = pb::AuthUserChangePasswordRequest {
        name: name.into(),
        password: PASSWORD.into(),
        ..Default::default()
    };
    world.auth().user_change_password(by(Some(&world.log_in("root").await), change)).await.unwrap();
}

/// A member with users, whose authentication is disabled.
async fn open_world() -> World {
    let world = World::new(&[]).await;
    world
        .auth()
        .auth_disable(by(Some(&world.log_in("root").await), pb::AuthDisableRequest {}))
        .await
        .unwrap();
    world
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_anonymous_watch_ends_when_auth_is_enabled() {
    let world = open_world().await;
    let (mut idle, mut busy) = (watch(&world, None).await, watch(&world, None).await);
    world.auth().auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    assert_eq!(next(&mut idle).await, Err(Code::Unavailable));
    world.put(Some(&world.log_in("root").await), "b").await.unwrap();
    assert_eq!(next(&mut busy).await, Err(Code::Unavailable));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_password_ends_only_the_watches_of_its_user() {
    let world = World::new(&[]).await;
    let root = world.log_in("root").await;
    let mut changed = watch(&world, Some(&world.log_in("part").await)).await;
    let mut other = watch(&world, Some(&root)).await;
    set_password(&world, "part").await;
    world.put(Some(&root), "b").await.unwrap();
    assert_eq!((next(&mut changed).await, next(&mut other).await), (Err(Code::Unavailable), Ok(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_with_a_valid_password_resumes_and_keeps_its_lease() {
    use oxetcd_client::{Client, Config, Credentials};
    let world = open_world().await;
    let mut config = Config::new([world.server.url()]);
    config.credentials = Some(Credentials::Password { user: "part".into(), password: PASSWORD.into() });
    let client = Client::connect(config).await.unwrap();
    let id = client.lease_grant(pb::LeaseGrantRequest { ttl: 3, id: 0 }).await.unwrap().id;
    let mut renewals = client.keep_alive(id);
    let mut events =
        client.watch(pb::WatchCreateRequest { key: "b".into(), start_revision: 1, ..Default::default() });
    for revision in 2..=4 {
        match revision {
            2 => world.put(None, "b").await.unwrap(),
            3 => drop(world.auth().auth_enable(pb::AuthEnableRequest {}).await.unwrap()),
            _ => set_password(&world, "part").await,
        }
        if revision > 2 {
            world.put(Some(&world.log_in("root").await), "b").await.unwrap();
        }
        let event = async {
            loop {
                if let Some(event) = events.next().await.unwrap().response.events.pop() {
                    return event.kv.unwrap().mod_revision;
                }
            }
        };
        assert_eq!(timeout(LIMIT, event).await.unwrap(), revision);
        for _ in 0..2 {
            assert_eq!(timeout(LIMIT, renewals.next()).await.unwrap().unwrap().ttl, 3);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enabling_v2_auth_closes_the_keys_to_anonymous_readers_and_watchers() {
    let world = World::bare(&[]).await;
    let at = world.server.endpoint();
    let mut watcher = tokio::net::TcpStream::connect(at).await.unwrap();
    watcher.write_all(b"GET /v2/keys/k?wait=true&stream=true HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    let mut received = Vec::new();
    watcher.read_buf(&mut received).await.unwrap();
    let root = [("Authorization", "Basic cm9vdDpy"), ("Content-Type", "application/json")];
    for (path, body) in [
        ("/v2/auth/users/root", r#"{"user":"root","password":"r"}"#),
        ("/v2/auth/enable", ""),
        ("/v2/keys/k?value=secret", ""),
    ] {
        assert!(crate::support::http_with(at, "PUT", path, &root, body).status < 300, "{path}");
    }
    assert_eq!(http(at, "GET", "/v2/keys/k", "").status, 401);
    let _ = timeout(LIMIT, watcher.read_to_end(&mut received)).await.expect("the watch ends");
    assert!(!String::from_utf8_lossy(&received).contains("secret"));
}

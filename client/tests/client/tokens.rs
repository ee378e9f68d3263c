//! Tokens that expire during a stream. A stream keeps its initial token, so the client resumes on a new
//! stream with a new token.

use crate::fake::{Fake, INVALID_TOKEN};
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_client::{Client, Config, Credentials, WatchUpdate, concurrency::Session};
use std::time::Duration;
use tonic::Status;

/// A call that never ends fails the test.
const PATIENCE: Duration = Duration::from_secs(60);

async fn client(endpoint: &str, credentials: Credentials) -> Client {
    let mut config = Config::new([endpoint]);
    config.credentials = Some(credentials);
    Client::connect(config).await.expect("the fake takes any password")
}

fn password() -> Credentials {
    Credentials::Password { user: "alice".into(), password: "pw".into() }
}

fn revisions(update: WatchUpdate) -> Vec<i64> {
    update.response.events.into_iter().filter_map(|event| event.kv).map(|kv| kv.mod_revision).collect()
}

#[tokio::test]
async fn watch_is_recreated_with_a_new_token() {
    let fake = Fake::default();
    {
        let mut script = fake.script();
        (script.events_per_stream, script.hold_streams) = (2, true);
    }
    let server = fake.start();
    let watcher = client(&server.endpoint, password()).await.watcher();
    let mut first = watcher.watch(WatchCreateRequest { start_revision: 5, ..Default::default() });
    let mut got = Vec::new();
    while got.len() < 2 {
        got.extend(revisions(first.next().await.expect("an answer")));
    }
    // Invalidate the token of the open stream.
    fake.script().oldest_token = 2;
    let mut second = watcher.watch(WatchCreateRequest { start_revision: 50, ..Default::default() });
    let mut other = Vec::new();
    while other.len() < 2 {
        other.extend(revisions(second.next().await.expect("not refused for good")));
    }
    assert_eq!(other, [50, 51]);
    while got.len() < 4 {
        got.extend(revisions(first.next().await.expect("it goes on, too")));
    }
    assert_eq!(got, [5, 6, 7, 8], "where it was");
    assert_eq!(fake.script().logins, 2);
}

/// Creates a watch whose token has expired, while the next logins fail with `errors`.
async fn watch_after_failed_logins(errors: Vec<Status>) -> Result<(), oxetcd_client::Error> {
    let fake = Fake::default();
    fake.script().hold_streams = true;
    let server = fake.start();
    let client = client(&server.endpoint, password()).await;
    fake.script().oldest_token = 2;
    fake.script().login_errors.extend(errors);
    let watch = client.watch(WatchCreateRequest::default());
    tokio::time::timeout(PATIENCE, watch.created()).await.expect("it ends").map(drop)
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_watch_outlasts_failed_logins_unless_its_password_is_refused() {
    let transient = [
        // More than one login repeats by itself.
        vec![Status::unavailable("etcdserver: no leader"); 10],
        vec![Status::resource_exhausted("etcdserver: too many requests")],
        vec![Status::unknown("raft proposal dropped")],
        vec![Status::deadline_exceeded("context deadline exceeded")],
    ];
    for outcome in futures::future::join_all(transient.map(watch_after_failed_logins)).await {
        assert_eq!(outcome, Ok(()));
    }
    let refusal = "etcdserver: authentication failed, invalid user ID or password";
    let outcome = watch_after_failed_logins(vec![Status::invalid_argument(refusal)]).await;
    assert!(outcome.expect_err("the password is wrong").is(refusal));
}

/// A token that was given, and not fetched, cannot be replaced.
#[tokio::test]
async fn a_given_token_that_is_refused_ends_the_watch() {
    let fake = Fake::default();
    fake.script().oldest_token = 2;
    let server = fake.start();
    let client = client(&server.endpoint, Credentials::Token("token1".into())).await;
    let mut watch = client.watch(WatchCreateRequest::default());
    let ended = loop {
        let update = watch.next().await.expect("it is told why");
        if let Some(error) = update.error {
            break error;
        }
    };
    assert!(ended.to_string().ends_with(INVALID_TOKEN), "{ended:?}");
    assert_eq!(fake.script().logins, 0);
}

#[tokio::test]
async fn a_lease_is_kept_alive_with_a_new_token() {
    let fake = Fake::default();
    {
        let mut script = fake.script();
        script.ttls.extend([60, 60]);
        script.oldest_token = 2;
    }
    let server = fake.start();
    let client = client(&server.endpoint, password()).await;
    let mut renewals = client.keep_alive(7);
    let renewal = renewals.next().await.expect("renewed");
    assert_eq!((renewal.id, renewal.ttl), (7, 60));
    assert_eq!(fake.script().logins, 2);
}

/// A session ends when its lease must have expired, even while a login hangs.
#[tokio::test]
#[ignore = "full tier"]
async fn a_session_ends_with_its_lease_whatever_hangs() {
    let fake = Fake::default();
    fake.script().ttls.extend([2, 2, 2]);
    let server = fake.start();
    let client = client(&server.endpoint, password()).await;
    let session = Session::with_lease(client, 7).await.expect("renewed");
    assert!(session.is_alive());
    {
        let mut script = fake.script();
        (script.oldest_token, script.hold_logins) = (2, true);
    }
    let told = tokio::time::timeout(PATIENCE, session.done()).await;
    assert!(told.is_ok() && !session.is_alive());
}

//! Timeouts and retry counts when members refuse a call or do not respond.

use crate::fake::{Fake, INVALID_TOKEN, closed_port};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_client::{Client, Code, Config, Credentials, Error};
use std::{future::Future, time::Duration};
use tonic::Status;

/// Timeout for calls that must finish.
const PATIENCE: Duration = Duration::from_secs(120);
const FOR_VOTERS: &str = "etcdserver: rpc not supported for learner";

async fn client(endpoints: &[&str], password: Option<&str>) -> Result<Client, Error> {
    let mut config = Config::new(endpoints.iter().copied());
    config.credentials =
        password.map(|password| Credentials::Password { user: "alice".into(), password: password.into() });
    Client::connect(config).await
}

#[tokio::test]
async fn a_token_that_is_refused_again_and_again_is_an_error() {
    let fake = Fake::default();
    let server = fake.start();
    let refuse = || fake.script().errors.extend(vec![Status::unauthenticated(INVALID_TOKEN); 200]);
    // With an empty password there is no login, so no other token to try.
    for (password, calls) in [("pw", 4), ("", 1)] {
        refuse();
        fake.script().calls = 0;
        let client = client(&[&server.endpoint], Some(password)).await.expect("the fake takes any password");
        let error = client.put(PutRequest::default()).await.expect_err("refused each time");
        assert_eq!(error.kind(), Some(oxetcd_client::ErrorKind::InvalidAuthToken), "{error:?}");
        assert_eq!(fake.script().calls, calls);
    }
    assert_eq!(fake.script().logins, 4);
    // A token supplied by the caller cannot be renewed.
    fake.script().calls = 0;
    let client = client(&[&server.endpoint], None).await.expect("no credentials");
    let bearer = client.with_token("stale".parse().expect("ASCII"));
    assert!(bearer.put(PutRequest::default()).await.expect_err("refused").is(INVALID_TOKEN));
    let script = fake.script();
    assert_eq!((script.calls, script.logins), (1, 4));
}

#[tokio::test]
async fn calls_that_are_refused_together_log_in_once() {
    let fake = Fake::default();
    let server = fake.start();
    let client = client(&[&server.endpoint], Some("pw")).await.expect("the fake takes any password");
    fake.script().errors.extend(vec![Status::unauthenticated(INVALID_TOKEN); 20]);
    let calls = (0..20).map(|_| client.put(PutRequest::default()));
    for answer in futures::future::join_all(calls).await {
        answer.expect("with a new token");
    }
    assert_eq!(fake.script().logins, 2);
}

#[tokio::test]
#[ignore = "full tier"]
async fn login_fails_over_with_bounded_retries() {
    let bad = Fake::default();
    let good = Fake::default();
    let bad_server = bad.start();
    let good_server = good.start();
    let refuse = || vec![Status::unavailable("etcdserver: no leader"); 400];
    bad.script().login_errors.extend(refuse());
    for _ in 0..4 {
        let both = client(&[&bad_server.endpoint, &good_server.endpoint], Some("pw")).await;
        both.expect("the other member takes it");
    }
    bad.script().logins = 0;
    let error = client(&[&bad_server.endpoint], Some("pw")).await.expect_err("there is no other");
    assert_eq!(error.code(), Code::Unavailable);
    assert!(bad.script().logins < 20, "{} logins", bad.script().logins);
}

#[tokio::test]
async fn learner_refusal_is_returned_only_if_no_voter_is_up() {
    let learner = Fake::default();
    let voter = Fake::default();
    let learner_server = learner.start();
    let voter_server = voter.start();
    learner.script().errors.extend(vec![Status::failed_precondition(FOR_VOTERS); 400]);
    let both = client(&[&learner_server.endpoint, &voter_server.endpoint], None).await.expect("no login");
    for _ in 0..8 {
        both.put(PutRequest::default()).await.expect("the voter takes it");
    }
    assert_eq!(voter.script().calls, 8);
    learner.script().calls = 0;
    let down = closed_port().await;
    let alone = client(&[&learner_server.endpoint, &down], None).await.expect("no login");
    let error = alone.put(PutRequest::default()).await.expect_err("no voter is up");
    assert!(error.is(FOR_VOTERS), "{error:?}");
    assert_eq!(learner.script().calls, 1);
}

#[tokio::test]
#[ignore = "full tier"]
async fn retries_on_unavailable_are_bounded() {
    let fake = Fake::default();
    let server = fake.start();
    fake.script().errors.extend(vec![Status::unavailable("etcdserver: no leader"); 400]);
    let client = client(&[&server.endpoint], None).await.expect("no login");
    let error = client.range(RangeRequest::default()).await.expect_err("it does not come back");
    assert_eq!(error.code(), Code::Unavailable);
    assert!(fake.script().calls < 20, "{} calls", fake.script().calls);
}

#[tokio::test]
async fn every_call_keeps_its_timeout() {
    async fn ends<T: std::fmt::Debug>(call: impl Future<Output = Result<T, Error>>) {
        let ended = tokio::time::timeout(PATIENCE, call).await.expect("it has a limit of its own");
        assert_eq!(ended.expect_err("nobody answers"), Error::DeadlineExceeded);
    }
    let fake = Fake::default();
    fake.script().silent = true;
    let server = fake.start();
    let client = client(&[&server.endpoint], None).await.expect("no login");
    let client = client.with_timeout(Duration::from_millis(200));
    ends(client.keep_alive_once(7)).await;
    ends(async { client.range_stream(RangeRequest::default()).await?.collect().await }).await;
}

/// A member that has taken the stream and says nothing more must not cost the lease, as long as there is
/// another one.
#[tokio::test]
#[ignore = "full tier"]
async fn a_lease_is_renewed_elsewhere_when_a_member_is_silent() {
    const CLIENTS: usize = 6;
    let silent = Fake::default();
    let good = Fake::default();
    silent.script().silent = true;
    good.script().ttls.extend([60; CLIENTS]);
    let silent_server = silent.start();
    let good_server = good.start();
    // Each client starts at one of the two endpoints.
    let renewed = (0..CLIENTS).map(|_| async {
        let client = client(&[&silent_server.endpoint, &good_server.endpoint], None).await.expect("no login");
        tokio::time::timeout(PATIENCE, client.keep_alive(7).next()).await.expect("it ends")
    });
    for renewal in futures::future::join_all(renewed).await {
        assert_eq!(renewal.expect("the other member renews it").ttl, 60);
    }
}

/// A renewal is overdue after a third of the TTL, but its response still counts.
#[tokio::test]
#[ignore = "full tier"]
async fn slow_renewals_keep_a_lease_unless_they_take_its_whole_ttl() {
    const TTL_S: i64 = 6;
    const RENEWALS: usize = 4;
    let confirmations = async |response_delay_ms, headers_delay_ms| {
        let fake = Fake::default();
        fake.script().ttls.extend([TTL_S; 100]);
        fake.script().renewal_delay = Duration::from_millis(response_delay_ms);
        fake.script().renewal_headers_delay = Duration::from_millis(headers_delay_ms);
        let server = fake.start();
        let client = client(&[&server.endpoint], None).await.expect("no login");
        let renewals = futures::StreamExt::take(client.keep_alive(7), RENEWALS);
        tokio::time::timeout(PATIENCE, futures::StreamExt::count(renewals)).await.expect("it ends")
    };
    let counts = tokio::join!(confirmations(2100, 0), confirmations(0, 2100), confirmations(6000, 0));
    assert_eq!(counts, (RENEWALS, RENEWALS, 0));
}

#[tokio::test]
async fn an_endpoint_that_was_never_reached_is_named_with_the_reason() {
    use crate::members::soon;
    let address = format!("127.0.0.1:{}", oxetcd_testkit::free_port());
    let mut config = Config::new([&address]);
    assert!(config.first_connection_timeout.take().is_some(), "there is a limit by default");
    let patient = Client::connect(config.clone()).await.expect("nothing is dialled yet");
    let text = soon(patient.ready()).await.expect_err("nothing listens").to_string();
    assert!(text.contains(&address) && text.contains("refused"), "{text}");

    config.first_connection_timeout = Some(Duration::from_millis(100));
    let client = Client::connect(config).await.expect("nothing is dialled yet");
    let of_call = soon(client.put(PutRequest::new("k", "v"))).await.expect_err("nothing listens");
    let of_watch = soon(client.watch(Default::default()).created()).await.expect_err("nothing listens");
    for error in [of_call, of_watch] {
        assert!(matches!(&error, Error::Unreachable(text) if text.contains(&address)), "{error:?}");
    }
    let fake = Fake::default();
    let server = fake.start();
    patient.set_endpoints([&address, &server.endpoint]);
    soon(patient.ready()).await.expect("one member is enough");
}

#[tokio::test]
async fn watch_creation_is_retried_when_proxy_returns_unavailable() {
    let fake = Fake::default();
    let denied = Status::permission_denied("etcdserver: permission denied");
    fake.script().errors.extend([Status::unavailable("error reading from server: EOF"), denied]);
    let server = fake.start();
    let client = client(&[&server.endpoint], None).await.expect("no credentials");
    let error = client.watch(Default::default()).created().await.expect_err("the second refusal is final");
    assert_eq!(error.kind(), Some(oxetcd_client::ErrorKind::PermissionDenied));
}

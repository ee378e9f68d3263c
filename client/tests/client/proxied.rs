//! `etcd grpc-proxy`: the order of its confirmations, what its watches cost, and its metrics.

use crate::{
    fake::Fake,
    members::{Members, add_user, client, root, soon},
    relay::Relay,
};
use futures::{StreamExt as _, stream};
use oxetcd_api::etcdserverpb::{
    AuthUserChangePasswordRequest, PutRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion,
};
use oxetcd_client::Client;
use oxetcd_grpc::etcdserverpb::watch_client::WatchClient;
use tonic::transport::Channel;

/// The sum of the series that contain all of `parts`.
async fn metric(client: &Client, parts: &[&str]) -> f64 {
    let page = client.http_get(&client.endpoints()[0], "/proxy/metrics").await.expect("the page");
    let page = String::from_utf8_lossy(&page);
    let scrape = oxetcd_testkit::Scrape::parse(&page);
    let is_wanted = |series: &str| parts.iter().all(|part| series.contains(part));
    assert!(scrape.series().any(is_wanted), "no {parts:?} in\n{page}");
    scrape.sum(is_wanted)
}

#[tokio::test]
#[ignore = "full tier"]
async fn calls_are_counted_by_method_and_code() {
    let members = Members::start(1).await;
    let relay = Relay::start("grpc-proxy", &members.endpoints(), &[]).await;
    let client = client(relay.endpoints()).await;
    client.put(PutRequest::new("k", "v")).await.expect("a write");
    client.put(PutRequest::new("k", "v").with_lease(7)).await.expect_err("no such lease");
    client.lease_leases(Default::default()).await.expect("it is forwarded");
    assert_eq!(metric(&client, &["grpc_server_started_total", "\"Put\""]).await, 2.0);
    for (method, code) in [("\"Put\"", "\"OK\""), ("\"Put\"", "\"NotFound\""), ("\"LeaseLeases\"", "\"OK\"")]
    {
        assert_eq!(
            metric(&client, &["grpc_server_handled_total", method, code]).await,
            1.0,
            "{method} {code}"
        );
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_watch_outlives_its_token_and_the_connection_to_the_member() {
    let secret = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&secret, "a secret").expect("written");
    for tokens in ["simple", &format!("jwt,priv-key={},sign-method=HS256", secret.path().display())] {
        let members = Members::start_with(1, &["--bcrypt-cost=4", "--auth-token", tokens]).await;
        let admin = root(members.endpoints()).await;
        add_user(&admin, "root").await;
        admin.auth_enable(Default::default()).await.expect("enabled");
        let relay = Relay::start("grpc-proxy", &members.endpoints(), &[]).await;
        let watcher = root(relay.endpoints()).await;
        let mut watch = watcher.watch(WatchCreateRequest::key("k"));
        for value in ["first", "second", "third"] {
            soon(watch.created()).await.expect("created");
            // Setting the same password again ends the tokens.
            let same = AuthUserChangePasswordRequest {
                name: "root".into(),
                password: "root".into(),
                ..Default::default()
            };
            root(members.endpoints()).await.user_change_password(same).await.expect("changed");
            members.front(0).cut();
            root(members.endpoints()).await.put(PutRequest::new("k", value)).await.expect("a write");
            let update = soon(watch.next()).await.expect("the watch goes on");
            let values: Vec<_> =
                update.response.events.into_iter().filter_map(|event| event.kv).map(|kv| kv.value).collect();
            assert_eq!(values, [value], "{:?}", update.error);
        }
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn many_watches_are_confirmed_in_order_and_cost_little() {
    let count: i64 = 2000;
    let members = Members::start(1).await;
    let relay = Relay::start("grpc-proxy", &members.endpoints(), &[]).await;
    let client = client(relay.endpoints()).await;
    client.put(PutRequest::new("k", "v")).await.expect("a write");
    let before = metric(&client, &["process_resident_memory_bytes"]).await;
    let requests = (0..count).map(|number| {
        let start_revision = i64::from(number % 100 == 0);
        let create = WatchCreateRequest { start_revision, ..WatchCreateRequest::key(format!("w{number}")) };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
    });
    let channel =
        Channel::from_shared(format!("http://{}", relay.endpoints()[0])).expect("a URL").connect_lazy();
    let opened = WatchClient::new(channel).watch(stream::iter(requests).chain(stream::pending())).await;
    let mut answers = opened.expect("a stream").into_inner();
    let mut ids = Vec::new();
    for _ in 0..count {
        let answer = soon(answers.message()).await.expect("it stands").expect("an answer");
        assert!(answer.created && !answer.canceled, "{answer:?}");
        ids.push(answer.watch_id);
    }
    let after = metric(&client, &["process_resident_memory_bytes"]).await;
    let each = (after - before) / count as f64;
    println!("{count} watches: from {before} to {after} bytes, {each:.0} each");
    assert!(ids.is_sorted(), "confirmations overtake each other");
    assert!(each < 12_000.0, "{each} bytes a watch");
}

/// A member drops the progress requests of a stream while one of its watchers lags.
#[tokio::test]
async fn a_progress_request_that_the_member_drops_is_repeated() {
    let fake = Fake::default();
    fake.script().hold_streams = true;
    fake.script().first_answered_progress = Some(4);
    let server = fake.start();
    let relay = Relay::start("grpc-proxy", std::slice::from_ref(&server.endpoint), &[]).await;
    let client = client(relay.endpoints()).await;
    let mut watch = client.watch(WatchCreateRequest::key("key"));
    soon(watch.created()).await.expect("created");
    client.request_progress();
    assert!(soon(watch.next()).await.expect("a response").is_progress());
}

/// A late copy of a put with an abandoned lease would make the entry expire while the proxy runs.
#[tokio::test]
#[ignore = "full tier"]
async fn a_failed_registration_is_repeated_with_the_same_lease() {
    let fake = Fake::default();
    fake.script().ttls.extend([600; 10]);
    fake.script().put_errors.extend(vec![tonic::Status::unavailable("etcdserver: request timed out"); 2]);
    let server = fake.start();
    let flags = ["--resolver-prefix=proxies", "--resolver-ttl=600"];
    let _relay = Relay::start("grpc-proxy", std::slice::from_ref(&server.endpoint), &flags).await;
    soon(async {
        while !fake.script().put_errors.is_empty() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    })
    .await;
    assert_eq!(fake.script().grants, 1);
}

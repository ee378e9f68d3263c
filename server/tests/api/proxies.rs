//! `etcd gateway` and `etcd grpc-proxy` before a member of ours.

use crate::support::{Server, http_get, run};
use etcd_client::{Client, EventType, GetOptions, WatchOptions};
use oxetcd_testkit::{Process, free_address, relay::Relay, server_program};
use std::{process::Command, time::Duration};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Longest wait for what must happen.
const PATIENCE: Duration = Duration::from_secs(60);

/// A gateway or a gRPC proxy.
pub(crate) struct Between {
    pub(crate) process: Process,
    pub(crate) address: String,
}

impl Between {
    fn start(subcommand: &str, ready: &str, flags: &[&str]) -> Between {
        let address = free_address().to_string();
        let mut command = Command::new(server_program());
        command.args([subcommand, "start", "--listen-addr", &address]).args(flags);
        let process = Process::spawn(command);
        process.wait_for_log(ready);
        Between { process, address }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    pub(crate) async fn client(&self) -> Result<Client, etcd_client::Error> {
        Client::connect([format!("http://{}", self.address)], None).await
    }

    /// Waits for a line of its log.
    pub(crate) fn wait_for(&self, text: &str) {
        self.process.wait_for_log(text);
    }
}

pub(crate) fn proxy(server: &Server, extra: &[&str]) -> Between {
    proxy_at(server.endpoint(), extra)
}

pub(crate) fn proxy_at(endpoint: &str, extra: &[&str]) -> Between {
    let endpoints = format!("--endpoints={endpoint}");
    Between::start("grpc-proxy", "started gRPC proxy", &[&[endpoints.as_str()], extra].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_with_a_generated_certificate_keeps_its_minimum_tls_version() -> Outcome {
    use oxetcd_tls::{ClientTls, Protocol, TlsOptions, TlsVersion};
    let dir = tempfile::tempdir()?;
    let server = Server::start(&dir.path().join("member"), &[]);
    let data_dir = format!("--data-dir={}", dir.path().join("proxy").display());
    let proxy = proxy(&server, &["--auto-tls", "--tls-min-version=TLS1.3", &data_dir]);
    for (version, expected) in [(TlsVersion::V13, true), (TlsVersion::V12, false)] {
        let options =
            TlsOptions { insecure_skip_verify: true, max_version: Some(version), ..TlsOptions::default() };
        let socket = tokio::net::TcpStream::connect(&proxy.address).await?;
        let handshake = ClientTls::new(options, Protocol::Grpc)?.connect(socket, &proxy.address).await;
        assert_eq!(handshake.is_ok(), expected, "{version:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_passes_connections_on_to_members_that_can_be_reached() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    // Nothing listens on port 1: a connection routed there first fails over to the other endpoint.
    let endpoints = format!("--endpoints=127.0.0.1:1,{}", server.endpoint());
    let gateway =
        Between::start("gateway", "ready to proxy client requests", &[&endpoints, "--retry-delay=50ms"]);
    for round in 0..4 {
        let mut client = gateway.client().await?;
        client.put("key", round.to_string(), None).await?;
        assert_eq!(client.get("key", None).await?.kvs()[0].value(), round.to_string().as_bytes());
    }
    gateway.wait_for("deactivated endpoint");
    gateway.wait_for("failed to activate endpoint");
    for (endpoints, expected) in
        [("--endpoints=nothing", "error parsing endpoint"), ("--endpoints=", "no endpoints")]
    {
        let refused = run(&["gateway", "start", endpoints]);
        assert!(!refused.status.success() && refused.output.contains(expected), "{}", refused.output);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_reaches_members_after_a_rolling_restart() -> Outcome {
    // Each member greets its clients with its number.
    let members = [0, 1].map(|number| {
        let member = Relay::start(move |connection| async move {
            let mut client = connection.client;
            let _ = client.write_u8(number).await;
        });
        member.set_target("unused:1");
        member
    });
    let endpoints = format!("--endpoints={},{}", members[0].address(), members[1].address());
    let gateway =
        Between::start("gateway", "ready to proxy client requests", &[&endpoints, "--retry-delay=1h"]);
    let greeting = async || {
        let mut client = tokio::net::TcpStream::connect(&gateway.address).await.expect("the gateway listens");
        tokio::time::timeout(PATIENCE, client.read_u8()).await.expect("an answer in time").ok()
    };
    for (member, other) in members.iter().zip([1, 0]) {
        member.refuse_dials(true).await;
        for _ in 0..2 {
            assert_eq!(greeting().await, Some(other));
        }
        member.refuse_dials(false).await;
    }
    for member in &members {
        member.refuse_dials(true).await;
    }
    assert_eq!(greeting().await, None, "a client is not kept waiting while all members are down");
    members[1].refuse_dials(false).await;
    assert_eq!(greeting().await, Some(1));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_answers_every_service() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let mut client = proxy.client().await?;
    client.put("key", "value", None).await?;
    // A serializable read sees writes through the proxy at once, cached or not.
    let serializable = || Some(GetOptions::new().with_serializable());
    for value in ["one", "two"] {
        client.put("key", value, None).await?;
        for _ in 0..2 {
            assert_eq!(client.get("key", serializable()).await?.kvs()[0].value(), value.as_bytes());
        }
    }
    let lease = client.lease_grant(60, None).await?.id();
    let (mut keeper, mut answers) = client.lease_keep_alive(lease).await?;
    keeper.keep_alive().await?;
    assert_eq!(answers.message().await?.ok_or("an answer")?.id(), lease);
    client.status().await?;
    let lock = client.lock("lock", None).await?;
    client.unlock(lock.key()).await?;
    client.campaign("election", "me", lease).await?;
    assert_eq!(client.leader("election").await?.kv().ok_or("a leader")?.value(), b"me");
    let mut snapshot = client.snapshot().await?;
    let mut bytes = 0;
    while let Some(part) = snapshot.message().await? {
        bytes += part.blob().len();
    }
    assert!(bytes > 0);
    let list = client.member_list().await?;
    assert_eq!(list.members()[0].client_urls(), ["127.0.0.1:23790"], "the address that is advertised");
    client.user_add("u", "p", None).await?;
    assert_eq!(client.user_list().await?.users(), ["u"]);
    let address = proxy.address.clone();
    let healthy = (200, "{\"health\":\"true\",\"reason\":\"\"}".to_owned());
    let pages = tokio::task::spawn_blocking(move || {
        ["/health", "/proxy/health", "/metrics", "/proxy/metrics", "/nothing"]
            .map(|page| http_get(&address, page))
    });
    let [health, proxy_health, metrics, own, nothing] = pages.await?;
    assert_eq!((health, proxy_health), (healthy.clone(), healthy));
    assert!(metrics.1.contains("etcd_server_has_leader 1"), "{}", metrics.1);
    assert!(own.1.contains("etcd_grpc_proxy_cache_hits_total"), "{}", own.1);
    assert_eq!(nothing.0, 404);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn proxy_coalesces_watchers_without_losing_events() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let mut writer = Client::connect([server.url()], None).await?;
    let begin = writer.put("a/0", "before", None).await?.header().ok_or("a header")?.revision();
    let mut watchers = Vec::new();
    for number in 0..6 {
        let mut client = proxy.client().await?;
        let mut options = WatchOptions::new().with_prefix();
        if number % 3 == 2 {
            options = options.with_start_revision(begin);
        }
        let mut watch = client.watch("a/", Some(options)).await?;
        assert!(watch.message().await?.ok_or("a response")?.created());
        watchers.push(watch);
    }
    const WRITES: usize = 300;
    for number in 0..WRITES {
        match number % 3 {
            2 => drop(writer.delete("a/0", None).await?),
            _ => drop(writer.put("a/0", number.to_string(), None).await?),
        }
    }
    for (number, stream) in watchers.iter_mut().enumerate() {
        let from_the_past = usize::from(number % 3 == 2);
        let mut revisions = Vec::new();
        let mut deletes = 0;
        while revisions.len() < WRITES + from_the_past {
            let answer = tokio::time::timeout(PATIENCE, stream.message()).await??.ok_or("an answer")?;
            for event in answer.events() {
                revisions.push(event.kv().ok_or("a key")?.mod_revision());
                deletes += usize::from(event.event_type() == EventType::Delete);
            }
        }
        let first = begin + 1 - from_the_past as i64;
        let wanted: Vec<i64> = (first..first + revisions.len() as i64).collect();
        assert_eq!((revisions, deletes), (wanted, WRITES / 3), "watcher {number}");
    }
    let address = proxy.address.clone();
    let own = tokio::task::spawn_blocking(move || http_get(&address, "/proxy/metrics").1).await?;
    let shared = own.lines().find(|line| line.starts_with("etcd_grpc_proxy_watchers_coalescing_total "));
    assert_eq!(
        shared,
        Some("etcd_grpc_proxy_watchers_coalescing_total 5"),
        "all six are one watch, those from the past too"
    );
    // A watch is ended without the others noticing.
    drop(watchers.remove(0));
    writer.put("a/last", "", None).await?;
    let answer = tokio::time::timeout(PATIENCE, watchers[0].message()).await??.ok_or("an answer")?;
    assert_eq!(answer.events()[0].kv().ok_or("a key")?.key(), b"a/last");
    Ok(())
}

/// Clients resume watches at a past revision, for example after a proxy restart, and kube-apiserver requests
/// progress.
#[tokio::test(flavor = "multi_thread")]
async fn proxy_confirms_historical_watch_and_reports_progress() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let mut client = proxy.client().await?;
    let begin = client.put("key", "one", None).await?.header().ok_or("a header")?.revision();
    let from_now = client.watch("other", None).await?;
    for start in [Some(begin), None] {
        let options = start.map(|revision| WatchOptions::new().with_start_revision(revision));
        let mut stream = client.watch("key", options).await?;
        let confirmation = tokio::time::timeout(PATIENCE, stream.message()).await??.ok_or("an answer")?;
        assert!(confirmation.created() && !confirmation.canceled(), "{confirmation:?}");
        if start.is_some() {
            let answer = tokio::time::timeout(PATIENCE, stream.message()).await??.ok_or("an answer")?;
            assert_eq!(answer.events()[0].kv().ok_or("a key")?.value(), b"one");
        }
        let end = std::time::Instant::now() + PATIENCE;
        let answer = loop {
            // While a watcher is behind there is no response, so the client retries.
            stream.request_progress().await?;
            match tokio::time::timeout(Duration::from_millis(200), stream.message()).await {
                Ok(answer) => break answer?.ok_or("an answer")?,
                Err(_) => assert!(std::time::Instant::now() < end, "no progress is told"),
            }
        };
        assert_eq!((answer.watch_id(), answer.events().len()), (-1, 0));
        assert!(answer.header().ok_or("a header")?.revision() >= begin);
    }
    drop(from_now);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_namespace_prefixes_all_keys() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &["--namespace=n/", "--advertise-client-url="]);
    let mut outside = Client::connect([server.url()], None).await?;
    let mut inside = proxy.client().await?;
    outside.put("other", "", None).await?;
    let mut watch = inside.watch("", Some(WatchOptions::new().with_all_keys())).await?;
    // The call returns before the watcher exists; the first response confirms it.
    assert!(watch.message().await?.ok_or("a response")?.created());
    inside.put("key", "value", None).await?;
    assert_eq!(outside.get("n/key", None).await?.kvs()[0].value(), b"value");
    let all = inside.get("", Some(GetOptions::new().with_all_keys())).await?;
    assert_eq!(all.kvs().iter().map(etcd_client::KeyValue::key).collect::<Vec<_>>(), [b"key"]);
    loop {
        let answer = tokio::time::timeout(PATIENCE, watch.message()).await??.ok_or("an answer")?;
        if let Some(event) = answer.events().first() {
            assert_eq!(event.kv().ok_or("a key")?.key(), b"key");
            break;
        }
    }
    assert_eq!(
        inside.member_list().await?.members()[0].name(),
        "default",
        "members, for nothing is advertised"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_of_a_namespace_reaches_nothing_outside_it() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &["--namespace=n/"]);
    let mut outside = Client::connect([server.url()], None).await?;
    let mut inside = proxy.client().await?;
    let [foreign, own] =
        [outside.lease_grant(600, None).await?.id(), inside.lease_grant(600, None).await?.id()];
    outside.put("other", "", Some(etcd_client::PutOptions::new().with_lease(foreign))).await?;
    inside.put("key", "", Some(etcd_client::PutOptions::new().with_lease(own))).await?;
    outside.lease_grant(600, None).await?;
    for refused in [
        inside.snapshot().await.map(drop),
        inside.lease_revoke(foreign).await.map(drop),
        inside.unlock("other").await.map(drop),
        inside.lock("other", None).await.map(drop),
        inside.compact(2, None).await.map(drop),
        inside.user_add("root", "p", None).await.map(drop),
        inside.member_remove(1).await.map(drop),
        inside
            .alarm(etcd_client::AlarmAction::Activate, etcd_client::AlarmType::Nospace, None)
            .await
            .map(drop),
    ] {
        assert!(
            refused.as_ref().is_err_and(|error| error.to_string().contains("--namespace")),
            "{refused:?}"
        );
    }
    let everything = inside.delete("", Some(etcd_client::DeleteOptions::new().with_range("z"))).await;
    assert!(everything.is_err_and(|error| error.to_string().contains("key is not provided")));
    inside.status().await?;
    inside.alarm(etcd_client::AlarmAction::Get, etcd_client::AlarmType::None, None).await?;
    assert_eq!(inside.leases().await?.leases().iter().map(|lease| lease.id()).collect::<Vec<_>>(), [own]);
    inside.lease_keep_alive(own).await?;
    inside.lease_revoke(own).await?;
    assert_eq!(
        (outside.get("other", None).await?.count(), outside.get("n/key", None).await?.count()),
        (1, 0)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn proxies_register_and_are_listed() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let flags = ["--resolver-prefix=proxies", "--resolver-ttl=60", "--advertise-client-url=127.0.0.1:5"];
    let first = proxy(&server, &flags);
    let second = proxy(&server, &[&flags[..2], &["--advertise-client-url=127.0.0.1:6"]].concat());
    for between in [&first, &second] {
        between.wait_for("registered session with lease");
    }
    let list = first.client().await?.member_list().await?;
    let mut urls: Vec<&str> =
        list.members().iter().flat_map(|member| member.client_urls()).map(String::as_str).collect();
    urls.sort_unstable();
    assert_eq!(urls, ["127.0.0.1:5", "127.0.0.1:6"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_enforces_permissions_per_client() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let mut admin = Client::connect([server.url()], None).await?;
    for user in ["root", "u"] {
        admin.user_add(user, "p", None).await?;
    }
    admin.role_add("root").await?;
    admin.user_grant_role("root", "root").await?;
    admin.put("key", "value", None).await?;
    admin.auth_enable().await?;
    let proxy = proxy(&server, &[]);
    let login = |user: &str| Some(etcd_client::ConnectOptions::new().with_user(user, "p"));
    let address = [format!("http://{}", proxy.address)];
    let mut root = Client::connect(&address, login("root")).await?;
    let serializable = || Some(GetOptions::new().with_serializable());
    assert_eq!(root.get("key", serializable()).await?.kvs().len(), 1);
    // The response cached for root must not be served to other users.
    let mut user = Client::connect(&address, login("u")).await?;
    let refused = user.get("key", serializable()).await.expect_err("no right to it");
    assert!(refused.to_string().contains("permission denied"), "{refused}");
    let mut watch = user.watch("key", None).await;
    let refused = match &mut watch {
        Ok(stream) => stream.message().await?.ok_or("an answer")?.cancel_reason().to_owned(),
        Err(error) => error.to_string(),
    };
    assert!(refused.contains("permission denied") || refused.contains("ermission"), "{refused}");
    Ok(())
}

#[tokio::test]
async fn proxy_cache_from_before_auth_enable_neither_leaks_nor_blocks() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let proxy = proxy(&server, &["--experimental-leasing-prefix=owners/"]);
    let mut direct = Client::connect([server.url()], None).await?;
    let mut anonymous = proxy.client().await?;
    direct.user_add("root", "p", None).await?;
    direct.role_add("root").await?;
    direct.user_grant_role("root", "root").await?;
    let owned = async {
        while direct.get("owners/key", None).await?.count() == 0 {
            anonymous.get("key", None).await?;
        }
        Outcome::Ok(())
    };
    tokio::time::timeout(PATIENCE, owned).await??;
    let serializable = || Some(GetOptions::new().with_serializable().with_prefix());
    anonymous.get("other", serializable()).await?;
    anonymous.auth_enable().await?;
    assert!(anonymous.get("other", serializable()).await.is_err());

    let login = etcd_client::ConnectOptions::new().with_user("root", "p");
    let mut root = Client::connect([format!("http://{}", proxy.address)], Some(login)).await?;
    let lease = root.leases().await?.leases()[0].id();
    root.put("key", "value", None).await?;
    assert!(root.lease_time_to_live(lease, None).await?.ttl() > 0, "the write waited for the owner's lease");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_watch_has_the_same_reason_as_at_a_member() -> Outcome {
    use etcd_client::{ConnectOptions, Permission};
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let proxy = proxy(&server, &[]);
    let mut setup = Client::connect([server.url()], None).await?;
    for name in ["root", "alice"] {
        setup.user_add(name, "pw", None).await?;
        setup.role_add(name).await?;
    }
    setup.user_grant_role("root", "root").await?;
    setup.role_grant_permission("alice", Permission::read("k").with_prefix()).await?;
    setup.auth_enable().await?;
    let connect = |url, name| Client::connect([url], Some(ConnectOptions::new().with_user(name, "pw")));
    let mut root = connect(server.url(), "root").await?;
    let from = |revision| WatchOptions::new().with_start_revision(revision);
    for (key, options) in [
        ("k", from(0)),
        ("k", from(1)),
        ("x", from(0)),
        ("x", from(1)),
        ("k", from(-1)),
        ("k2", from(0).with_range("k1")),
    ] {
        let mut reasons = Vec::new();
        for url in [server.url(), format!("http://{}", proxy.address)] {
            root.user_grant_role("alice", "alice").await?;
            let mut stream = connect(url, "alice").await?.watch(key, Some(options.clone())).await?;
            let mut response = stream.message().await?.ok_or("a response")?;
            // Until an event has come, the revocation could overtake the proxy's own watch.
            root.put("k", "v", None).await?;
            while !response.canceled() && response.events().is_empty() {
                response = tokio::time::timeout(PATIENCE, stream.message()).await??.ok_or("a response")?;
            }
            root.user_revoke_role("alice", "alice").await?;
            while !response.canceled() {
                response = tokio::time::timeout(PATIENCE, stream.message()).await??.ok_or("a response")?;
            }
            reasons.push(response.cancel_reason().to_owned());
        }
        assert!(!reasons[0].is_empty() && reasons[0] == reasons[1], "{key} {options:?}: {reasons:?}");
    }
    Ok(())
}

//! A request costs what it asks for, whatever else the member or the proxy holds.

use crate::api::proxies::proxy;
use crate::support::{Server, http};
use etcd_client::{Client, ConnectOptions, DeleteOptions, WatchOptions, WatchStream};
use futures::future::try_join_all;
use oxetcd_api::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::usage;
use std::{error::Error, time::Duration};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// The CPU time that process `pid` spends while `work` runs.
async fn cost(pid: u32, work: impl Future<Output = Outcome>) -> Outcome<Duration> {
    let before = usage::cpu_time(pid)?;
    work.await?;
    Ok(usage::cpu_time(pid)? - before)
}

/// The margin covers the coarse clock, and the background work of a busy machine.
#[track_caller]
fn assert_similar(alone: Duration, crowded: Duration) {
    assert!(
        crowded < 4 * alone + Duration::from_millis(200),
        "{alone:?} alone, {crowded:?} beside the others"
    );
}

/// A confirmed watch on a stream of its own.
async fn watch(mut client: Client, key: String) -> Outcome<WatchStream> {
    let mut stream = client.watch(key, None).await?;
    assert!(stream.message().await?.ok_or("a confirmation")?.created());
    Ok(stream)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_progress_request_at_the_proxy_wakes_no_other_client() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let proxy = proxy(&server, &[]);
    let client = proxy.client().await?;
    let mut own = watch(client.clone(), "key0".into()).await?;
    let mut ask = async || {
        for _ in 0..100 {
            own.request_progress().await?;
            assert_eq!(own.message().await?.ok_or("a response")?.watch_id(), -1);
        }
        Ok(())
    };
    let alone = cost(proxy.process.pid(), ask()).await?;
    // Half of the others watch the same key.
    let _others = try_join_all((0..1500).map(|n| watch(client.clone(), format!("key{}", n % 2 * n)))).await?;
    assert_similar(alone, cost(proxy.process.pid(), ask()).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_change_of_one_user_wakes_no_stream_of_another() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let mut setup = Client::connect([server.url()], None).await?;
    setup.user_add("root", "pw", None).await?;
    setup.role_add("root").await?;
    setup.user_grant_role("root", "root").await?;
    setup.auth_enable().await?;
    let root = Client::connect([server.url()], Some(ConnectOptions::new().with_user("root", "pw"))).await?;
    // Slowly, because a stream reacts only a few times a second.
    let change = async |name| {
        let mut ticks = tokio::time::interval(Duration::from_millis(300));
        for number in 0..10 {
            ticks.tick().await;
            root.clone().user_add(format!("{name}{number}"), "pw", None).await?;
        }
        Ok(())
    };
    let alone = cost(server.pid(), change("a")).await?;
    let _streams = try_join_all((0..3000).map(|_| watch(root.clone(), "key".into()))).await?;
    assert_similar(alone, cost(server.pid(), change("b")).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_v2_listing_does_not_visit_grandchildren() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--enable-v2", "--unsafe-no-fsync"]);
    let call = |method, path: &str| assert!(http(server.endpoint(), method, path, "").status < 300);
    let list = async || {
        (0..1000).for_each(|_| call("GET", "/v2/keys/parent"));
        Ok(())
    };
    call("PUT", "/v2/keys/parent/child/first");
    let alone = cost(server.pid(), list()).await?;
    (0..5000).for_each(|number| call("PUT", &format!("/v2/keys/parent/child/{number}")));
    assert_similar(alone, cost(server.pid(), list()).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_transaction_with_too_many_operations_is_refused_in_little_memory() -> Outcome {
    let dir = tempfile::tempdir()?;
    let audit = format!("--audit-log={}", dir.path().join("audit").display());
    let server = Server::start(&dir.path().join("data"), &[&audit, "--log-level=debug"]);
    let proxy = proxy(&server, &[]);
    let pids = [server.pid(), proxy.process.pid()];
    let before = pids.map(|pid| usage::peak_resident_kib(pid).unwrap());
    let empty = TxnRequest { success: vec![RequestOp::default(); 700_000], ..TxnRequest::default() };
    let nested = TxnRequest::default().and_then(RangeRequest::key("a")).and_then(empty.clone());
    for url in [server.url(), format!("http://{}", proxy.address)] {
        for request in [&empty, &nested] {
            let refusal = KvClient::connect(url.clone()).await?.txn(request.clone()).await.unwrap_err();
            assert_eq!(refusal.message(), "etcdserver: too many operations in txn request");
        }
    }
    let json = format!(r#"{{"success":[{}{{}}]}}"#, r#"{"requestRange":{"key":"YQ=="}},"#.repeat(100_000));
    assert!(http(server.endpoint(), "POST", "/v3/kv/txn", &json).body.contains("too many operations"));
    // A request that only looks like such a transaction keeps its key in the audit log.
    let refused = RangeRequest {
        range_end: [0x12, 0].repeat(200_000).into(),
        revision: 9,
        ..RangeRequest::key("named")
    };
    KvClient::connect(server.url()).await?.range(refused).await.unwrap_err();
    let logged = |text| std::fs::read_to_string(dir.path().join("audit")).is_ok_and(|log| log.contains(text));
    server
        .process()
        .wait_until(|| (logged(r#""key":"named""#) && logged(r#""too_large":true"#)).then_some(()))?;
    for (pid, before_kib) in pids.into_iter().zip(before) {
        let grown_mib = (usage::peak_resident_kib(pid)? - before_kib) >> 10;
        assert!(grown_mib < 80, "{grown_mib} MiB");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn overlapping_watchers_at_the_proxy_stay_within_its_memory() -> Outcome {
    const WATCHERS: usize = 180;
    const KEYS: usize = 20;
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--unsafe-no-fsync"]);
    let proxy = proxy(&server, &[]);
    let mut direct = Client::connect([server.url()], None).await?;
    for number in 0..KEYS {
        direct.put(format!("k/{number}"), vec![b'v'; 100_000], None).await?;
    }
    let options = WatchOptions::new().with_range("l").with_prev_key();
    let mut stalled = proxy.client().await?.watch("a0", Some(options.clone())).await?;
    for number in 1..WATCHERS {
        stalled.watch(format!("a{number}"), Some(options.clone())).await?;
    }
    for _ in 0..WATCHERS {
        assert!(stalled.message().await?.ok_or("a confirmation")?.created());
    }
    let mut other = watch(proxy.client().await?, "z".into()).await?;
    let before_kib = usage::peak_resident_kib(proxy.process.pid())?;
    let deleted = direct.delete("k/", Some(DeleteOptions::new().with_prefix())).await?;
    let revision = deleted.header().ok_or("a header")?.revision();
    // The member sends this event after most of the copies, over the same stream.
    direct.put("z", "", None).await?;
    assert_eq!(other.message().await?.ok_or("an event")?.events().len(), 1);
    let mut served = std::collections::BTreeSet::new();
    while served.len() < WATCHERS {
        let response = stalled.message().await?.ok_or("events")?;
        assert_eq!(response.header().map(|header| header.revision()), Some(revision));
        assert_eq!(response.events().len(), KEYS);
        assert!(served.insert(response.watch_id()));
    }
    let grown_mib = (usage::peak_resident_kib(proxy.process.pid())? - before_kib) >> 10;
    assert!(grown_mib < 240, "{grown_mib} MiB");
    Ok(())
}

//! The audit log, and metrics by prefix.

use crate::support::{Server, http, http_get, wait_until};
use etcd_client::{Client, ConnectOptions, GetOptions, Permission, PutOptions, Txn, TxnOp};
use oxetcd_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use serde_json::Value;
use std::{os::unix::fs::PermissionsExt, path::Path};
use tonic::transport::Channel;

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// The lines about `method`.
fn lines(text: &str, method: &str) -> Vec<Value> {
    let all = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line of JSON"));
    all.filter(|line| line["method"] == method).collect()
}

/// Runs a cluster with users for a while. Returns the audit log.
async fn run(dir: &Path) -> Result<String, Box<dyn std::error::Error>> {
    let log = dir.join("audit.log");
    let log_flag = format!("--audit-log={}", log.display());
    let server = Server::start(&dir.join("data"), &[&log_flag, "--bcrypt-cost=4"]);
    let mut client = Client::connect([server.url()], None).await?;
    client.user_add("root", "hunter2", None).await?;
    client.user_grant_role("root", "root").await?;
    client.user_add("alice", "hunter3", None).await?;
    client.role_add("reader").await?;
    client.role_grant_permission("reader", Permission::read_write("a/").with_prefix()).await?;
    client.user_grant_role("alice", "reader").await?;
    client.auth_enable().await?;
    let options = ConnectOptions::new().with_user("alice", "hunter3");
    let mut alice = Client::connect([server.url()], Some(options)).await?;
    let lease = alice.lease_grant(1000, None).await?.id();
    alice.put("a/1", "secret", Some(PutOptions::new().with_lease(lease))).await?;
    alice.get("a/", Some(GetOptions::new().with_prefix())).await?;
    assert!(alice.put("b/1", "secret", None).await.is_err());
    alice.txn(Txn::new().and_then([TxnOp::put("a/2", "secret", None)])).await?;
    let mut watch = alice.watch("a/1", None).await?;
    watch.watch("b/1", None).await?;
    watch.watch("a/2", None).await?;
    while watch.message().await?.ok_or("the stream ended")?.watch_id() != 1 {}
    drop((alice, watch));
    assert!(server.terminate().success());
    Ok(std::fs::read_to_string(log)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_call_leaves_a_line_without_secrets() -> Outcome {
    let dir = tempfile::tempdir()?;
    let text = run(dir.path()).await?;
    assert!(!text.contains("secret") && !text.contains("hunter"), "{text}");
    let puts = lines(&text, "etcdserverpb.KV/Put");
    let shown: Vec<_> = puts.iter().map(|line| [&line["user"], &line["key"], &line["result"]]).collect();
    assert_eq!(shown, [["alice", "a/1", "Ok"], ["alice", "b/1", "PermissionDenied"]]);
    assert!(puts.iter().all(|line| line["took_us"].is_u64() && line["time"].is_string()));
    assert!(
        puts[0]["lease"].is_string() && puts[0]["remote"].as_str().is_some_and(|at| at.contains("127.0.0.1"))
    );
    let range = &lines(&text, "etcdserverpb.KV/Range")[0];
    assert_eq!((&range["key"], &range["range_end"]), (&Value::from("a/"), &Value::from("a0")));
    let watchers = lines(&text, "CreateWatcher");
    let shown: Vec<_> = watchers.iter().map(|line| [&line["user"], &line["key"], &line["result"]]).collect();
    assert_eq!(shown, [["alice", "a/1", "Ok"], ["alice", "b/1", "PermissionDenied"], ["alice", "a/2", "Ok"]]);
    let txn = &lines(&text, "etcdserverpb.KV/Txn")[0];
    assert_eq!(txn["operations"], serde_json::json!([{ "operation": "put", "key": "a/2" }]));
    let grants = lines(&text, "etcdserverpb.Lease/LeaseGrant");
    assert_eq!(grants[0]["ttl_s"], 1000);
    let users: Vec<_> =
        lines(&text, "etcdserverpb.Auth/UserAdd").iter().map(|line| line["of_user"].clone()).collect();
    assert_eq!(users, ["root", "alice"]);
    assert_eq!(lines(&text, "etcdserverpb.Auth/Authenticate")[0]["of_user"], "alice");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn an_audit_log_that_cannot_be_written_delays_nobody() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--audit-log=/dev/full"]);
    let mut client = Client::connect([server.url()], None).await?;
    for number in 0..100 {
        client.put(format!("k{number}"), "v", None).await?;
    }
    // The audit writer runs only a few times a second, so poll.
    let dropped = || {
        let text = http_get(server.endpoint(), "/metrics").1;
        let line = text.lines().find_map(|line| line.strip_prefix("oxetcd_audit_dropped_total "));
        line.and_then(|count| count.parse::<u64>().ok()).unwrap_or(0)
    };
    wait_until("the records are dropped", async || dropped() >= 100).await;
    let nowhere = dir.path().join("no/such/dir/audit.log");
    let flag = format!("--audit-log={}", nowhere.display());
    let refused = Server::try_start(&dir.path().join("other"), &[&flag]).err().ok_or("it must not start")?;
    assert!(refused.output.contains("--audit-log"), "{}", refused.output);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_counted_by_prefix() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--metrics-prefixes=a/,a/b/,z"]);
    let mut client = Client::connect([server.url()], None).await?;
    let lease = client.lease_grant(1000, None).await?.id();
    client.put("a/1", "1", Some(PutOptions::new().with_lease(lease))).await?;
    client.put("a/b/1", "1", None).await?;
    client.txn(Txn::new().and_then([TxnOp::put("a/b/1", "2", None), TxnOp::put("c", "1", None)])).await?;
    client.get("a/b/1", None).await?;
    client.lease_revoke(lease).await?;
    let text = http_get(server.endpoint(), "/metrics").1;
    for line in [
        "oxetcd_prefix_puts_total{prefix=\"a/\"} 3",
        "oxetcd_prefix_puts_total{prefix=\"a/b/\"} 2",
        "oxetcd_prefix_puts_total{prefix=\"z\"} 0",
        "oxetcd_prefix_deletes_total{prefix=\"a/\"} 1",
        "oxetcd_prefix_ranges_total{prefix=\"a/b/\"} 1",
        "oxetcd_prefix_keys{prefix=\"a/\"} 1",
        "oxetcd_prefix_keys{prefix=\"a/b/\"} 1",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_read_counts_once_for_its_prefix() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--metrics-prefixes=plain,stream,read,write,nested,skipped"]);
    let mut client = Client::connect([server.url()], None).await?;
    let get = |key: &str| TxnOp::get(key, None);
    client.get("plain", None).await?;
    let mut kv = KvClient::new(Channel::from_shared(server.url())?.connect().await?);
    let mut pages = kv.range_stream(RangeRequest::prefix("stream")).await?.into_inner();
    while pages.message().await?.is_some() {}
    let nested = TxnOp::txn(Txn::new().and_then([get("nested")]));
    client.txn(Txn::new().and_then([get("read"), nested]).or_else([get("skipped")])).await?;
    client.txn(Txn::new().and_then([TxnOp::put("k", "v", None), get("write")])).await?;
    let text = http_get(server.endpoint(), "/metrics").1;
    for (prefix, count) in
        [("plain", 1), ("stream", 1), ("read", 1), ("write", 1), ("nested", 1), ("skipped", 0)]
    {
        let line = format!("oxetcd_prefix_ranges_total{{prefix=\"{prefix}\"}} {count}");
        assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_streamed_range_is_timed_by_its_pages() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    let puts: Vec<_> = (0..100).map(|number| TxnOp::put(format!("k{number}"), "v", None)).collect();
    client.txn(Txn::new().and_then(puts)).await?;
    let mut kv = KvClient::new(Channel::from_shared(server.url())?.connect().await?);
    let mut stream = kv.range_stream(RangeRequest::prefix("k")).await?.into_inner();
    let mut pages = 0;
    while stream.message().await?.is_some() {
        pages += 1;
    }
    let line = format!("etcd_server_range_duration_seconds_count{{success=\"true\"}} {pages}");
    let text = http_get(server.endpoint(), "/metrics").1;
    assert!(pages > 1 && text.lines().any(|found| found == line), "{line} is not in\n{text}");
    Ok(())
}

#[test]
fn the_log_is_private_and_shows_calls_of_the_gateway_as_successful() -> Outcome {
    let dir = tempfile::tempdir()?;
    let log = dir.path().join("audit.log");
    let flag = format!("--audit-log={}", log.display());
    let server = Server::start_after("umask 022", &dir.path().join("data"), &[&flag]);
    assert_eq!(http(server.endpoint(), "POST", "/v3/lease/grant", r#"{"TTL":600}"#).status, 200);
    assert!(server.terminate().success());
    let grants = lines(&std::fs::read_to_string(&log)?, "etcdserverpb.Lease/LeaseGrant");
    let mode = log.metadata()?.permissions().mode() & 0o777;
    assert_eq!((mode, grants[0]["result"].as_str()), (0o600, Some("Ok")));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_shows_only_what_has_run() -> Outcome {
    let dir = tempfile::tempdir()?;
    let log = dir.path().join("audit.log");
    let server = Server::start(&dir.path().join("data"), &[&format!("--audit-log={}", log.display())]);
    let mut kv = KvClient::connect(server.url()).await?;
    let wipe = TxnRequest::when([Compare::exists("switch")])
        .and_then(DeleteRangeRequest::prefix("a/"))
        .or_else(PutRequest::new("switch", "on"));
    for key in ["a/1", "a/2"] {
        kv.put(PutRequest::new(key, vec![0; 1000])).await?;
    }
    kv.txn(wipe.clone()).await?;
    kv.txn(TxnRequest::default().and_then(wipe)).await?;
    kv.txn(TxnRequest::default().and_then(RangeRequest::key("switch")).or_else(RangeRequest::key("b")))
        .await?;
    drop(kv);
    assert!(server.terminate().success());
    let text = std::fs::read_to_string(log)?;
    let shown = lines(&text, "etcdserverpb.KV/Txn").into_iter().map(|line| {
        let [operation] = &line["operations"].as_array().unwrap()[..] else { panic!("{line}") };
        format!("{} {} {} {}", operation["operation"], line["succeeded"], line["deleted"], line["revision"])
    });
    let expected = [r#""put" false null 4"#, r#""delete" true 2 5"#, r#""range" true null 5"#];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    let put = &lines(&text, "etcdserverpb.KV/Put")[0];
    assert!(put["request_bytes"] == 1008 && put["response_bytes"].is_u64(), "{put}");
    Ok(())
}

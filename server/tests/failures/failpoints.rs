//! Failure points are set over HTTP, as etcd's robustness suite does it.

use crate::support::{Server, failpoints::Failpoints, http, wait_until};
use etcd_client::{Client, CompactionOptions, Error, GetOptions};
use std::path::Path;

/// A member, and the address that controls its points.
fn start(dir: &Path) -> (Server, String) {
    let control = format!("127.0.0.1:{}", oxetcd_testkit::free_port());
    let server =
        Server::start_after(&format!("export GOFAIL_HTTP={control}"), dir, &["--compaction-batch-limit=1"]);
    (server, control)
}

/// Passes every point that a single, running member has for this client.
async fn work(client: &mut Client, acknowledged: &mut Vec<String>) -> Result<(), Error> {
    let mut watch = client.watch("watched", None).await?;
    // The call returns before the watcher exists; the first response confirms it.
    watch.message().await?;
    for _ in 0..3 {
        let key = format!("key{:03}", acknowledged.len());
        client.put(key.as_str(), "", None).await?;
        acknowledged.push(key);
    }
    let revision = client.put("watched", "", None).await?.header().unwrap().revision();
    while watch.message().await?.is_some_and(|response| response.events().is_empty()) {}
    let lease = client.lease_grant(3600, None).await?.id();
    client.lease_keep_alive(lease).await?;
    client.lease_time_to_live(lease, None).await?;
    client.compact(revision, Some(CompactionOptions::new().with_physical())).await?;
    client.defragment().await.map(drop)
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_crash_at_any_point_keeps_what_was_acknowledged() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let mut acknowledged = Vec::new();
    let (mut server, mut control) = start(dir.path());
    let mut client = Client::connect([server.url()], None).await?;
    let of_other_tests = [
        "Snap",
        "WALRelease",
        "Follower",
        "ConfChange",
        "Heartbeat",
        "ServeHTTP",
        "Forward",
        "Publishing",
        "RangeStream",
        "PermissionCheck",
        "PasswordCheck",
        "Autopilot",
        "IndexCache",
        "unwindTask",
    ];
    let is_elsewhere = |name: &str| of_other_tests.iter().any(|part| name.contains(part));
    let listed = http(&control, "GET", "/", "").body;
    for point in listed.lines().map(|line| line.trim_end_matches('=')).filter(|name| !is_elsewhere(name)) {
        assert_eq!(http(&control, "PUT", &format!("/{point}"), "panic").status, 204);
        assert!(work(&mut client, &mut acknowledged).await.is_err(), "{point} is not passed");
        let (status, log) = server.wait();
        assert!(status.code() == Some(2) && log.contains(&format!("failpoint panic: {point}")), "{log}");
        (server, control) = start(dir.path());
        client = Client::connect([server.url()], None).await?;
        let found = client.get("key", Some(GetOptions::new().with_prefix())).await?;
        assert!(
            acknowledged.iter().all(|key| found.kvs().iter().any(|kv| kv.key() == key.as_bytes())),
            "{point}"
        );
    }
    assert!(!acknowledged.is_empty());
    Ok(())
}

#[tokio::test]
async fn sleep_failpoint_works_and_bad_requests_are_refused() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let (server, control) = start(dir.path());
    assert_eq!(http(&control, "PUT", "/defragBeforeCopy", r#"sleep("1ms")"#).status, 204);
    Client::connect([server.url()], None).await?.defragment().await?;
    assert_eq!(http(&control, "GET", "/defragBeforeCopy/count", "").body, "1");
    assert_eq!(http(&control, "DELETE", "/defragBeforeCopy", "").status, 204);
    for (method, path, term) in
        [("GET", "/defragBeforeCopy", ""), ("PUT", "/nowhere", "panic"), ("PUT", "/afterCommit", "nap")]
    {
        assert_eq!(http(&control, method, path, term).status, 400, "{method} {path}");
    }
    Ok(())
}

#[tokio::test]
async fn a_failed_defragmentation_leaves_no_copy_and_the_member_serves_on() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let (server, control) = start(dir.path());
    let mut client = Client::connect([server.url()], None).await?;
    for point in ["/defragOpenFileError", "/defragdbFail"] {
        assert_eq!(http(&control, "PUT", point, r#"return("no space")"#).status, 204);
        assert!(client.defragment().await.unwrap_err().to_string().contains("no space"));
        assert_eq!(http(&control, "DELETE", point, "").status, 204);
        let mut files = std::fs::read_dir(dir.path().join("member/snap"))?;
        assert!(!files.any(|file| file.unwrap().file_name().to_string_lossy().starts_with("tmp")));
        work(&mut client, &mut Vec::new()).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn defrag_finishes_and_updates_metrics_after_client_cancels() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let (server, control) = start(dir.path());
    let mut client = Client::connect([server.url()], None).await?;
    assert_eq!(http(&control, "PUT", "/defragBeforeCopy", r#"sleep("1s")"#).status, 204);
    let call = tokio::spawn(async move { client.defragment().await });
    wait_until("the defragmentation begins", async || {
        http(&control, "GET", "/defragBeforeCopy/count", "").body != "0"
    })
    .await;
    call.abort();
    server.wait_for_log("finished defragment");
    let metrics = http(server.endpoint(), "GET", "/metrics", "").body;
    for line in ["etcd_disk_defrag_inflight 0", "etcd_disk_backend_defrag_duration_seconds_count 1"] {
        assert!(metrics.lines().any(|found| found == line), "{line}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_sole_member_whose_log_hangs_is_alive_but_not_healthy() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let (server, control) = start(dir.path());
    let mut client = Client::connect([server.url()], None).await?;
    client.put("key", "", None).await?;
    assert_eq!(http(&control, "PUT", "/walBeforeSync", r#"sleep("1h")"#).status, 204);
    tokio::spawn(async move { client.put("key", "", None).await });
    wait_until("the log hangs", async || http(&control, "GET", "/walBeforeSync/count", "").body != "0").await;
    for (path, status) in
        [("/livez", 200), ("/health?serializable=true", 200), ("/health", 503), ("/readyz", 503)]
    {
        assert_eq!(http(server.endpoint(), "GET", path, "").status, status, "{path}");
    }
    server.kill();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_do_not_wait_for_an_engine_commit() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let (server, address) = start(dir.path());
    let failpoints = Failpoints { address };
    let mut client = Client::connect([server.url()], None).await?;
    failpoints.pause("beforeCommit");
    client.put("key", "", None).await?;
    failpoints.reached("beforeCommit").await;
    client.put("key", "", None).await?;
    assert_eq!(client.get("key", None).await?.kvs()[0].version(), 2);

    server.kill();
    let (server, _) = start(dir.path());
    assert_eq!(Client::connect([server.url()], None).await?.get("key", None).await?.kvs()[0].version(), 2);
    Ok(())
}

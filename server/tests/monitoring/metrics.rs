//! `/metrics` reflects the member's activity.

use crate::support::{Server, http_get, wait_until};
use etcd_client::{Client, CompactionOptions, PutOptions, Txn, TxnOp, WatchOptions};
use oxetcd_testkit::poll;
use std::{collections::HashMap, time::Duration};

type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Waits for a scrape with all `wanted` values, and returns it. A series may change after the response, and a
/// scrape is not atomic, so one series does not show that another is up to date.
async fn wait_for_values(server: &Server, wanted: &[(&str, f64)]) -> HashMap<String, f64> {
    let outcome = poll::retry_async(Duration::from_secs(60), Duration::from_millis(10), async || {
        let seen = server.scrape().0;
        match wanted.iter().find(|(name, value)| seen.get(*name) != Some(value)) {
            Some((name, value)) => Err(format!("{name} is {:?}, not {value}", seen.get(*name))),
            None => Ok(seen),
        }
    });
    outcome.await.unwrap_or_else(|mismatch| panic!("{mismatch}"))
}

/// A series of one method.
fn rpc(family: &str, service: &str, method: &str, kind: &str) -> String {
    let code = if family == "handled" { "grpc_code=\"OK\"," } else { "" };
    format!(
        "grpc_server_{family}_total{{{code}grpc_method=\"{method}\",grpc_service=\"etcdserverpb.{service}\",\
         grpc_type=\"{kind}\"}}"
    )
}

#[tokio::test]
async fn requests_are_counted_and_timed() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    let lease = client.lease_grant(1000, None).await?.id();
    client.put("a", "1", None).await?;
    client.put("b", "2", Some(PutOptions::new().with_lease(lease))).await?;
    assert!(client.put("c", "3", Some(PutOptions::new().with_lease(lease + 1))).await.is_err());
    client.get("a", None).await?;
    client.txn(Txn::new().and_then([TxnOp::put("d", "4", None), TxnOp::get("a", None)])).await?;
    client.txn(Txn::new().and_then([TxnOp::get("a", None), TxnOp::get("b", None)])).await?;
    client.delete("a", None).await?;
    client.lease_revoke(lease).await?;
    client.compact(3, None).await?;
    let seen = wait_for_values(
        &server,
        &[
            ("etcd_mvcc_put_total", 3.0),
            ("etcd_mvcc_delete_total", 2.0),
            ("etcd_debugging_mvcc_total_put_size_in_bytes", 6.0),
            ("etcd_mvcc_range_total", 4.0),
            ("etcd_mvcc_txn_total", 2.0),
            ("etcd_debugging_lease_granted_total", 1.0),
            ("etcd_debugging_lease_revoked_total", 1.0),
            ("etcd_debugging_lease_ttl_total_sum", 1000.0),
            ("etcd_debugging_mvcc_current_revision", 6.0),
            ("etcd_debugging_mvcc_compact_revision", 3.0),
            ("etcd_debugging_mvcc_keys_total", 1.0),
            ("etcd_server_has_leader", 1.0),
            ("etcd_server_is_leader", 1.0),
            ("etcd_server_leader_changes_seen_total", 1.0),
            ("etcd_server_proposals_pending", 0.0),
            ("etcd_server_proposals_failed_total", 0.0),
            ("etcd_server_quota_backend_bytes", 2147483648.0),
            ("etcd_server_version{server_version=\"3.7.5\"}", 1.0),
            ("etcd_cluster_version{cluster_version=\"3.7\"}", 1.0),
            ("etcd_server_feature_enabled{name=\"LeaseCheckpoint\",stage=\"ALPHA\"}", 0.0),
            ("etcd_server_range_duration_seconds_count{success=\"true\"}", 1.0),
            ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"Put\"}", 3.0),
            ("etcd_server_request_duration_seconds_count{success=\"true\",type=\"ReadonlyTxn\"}", 1.0),
            ("etcd_server_apply_duration_seconds_count{op=\"Put\",success=\"true\",version=\"v3\"}", 2.0),
            ("etcd_server_apply_duration_seconds_count{op=\"Put\",success=\"false\",version=\"v3\"}", 1.0),
            (&rpc("started", "KV", "Put", "unary"), 3.0),
            (&rpc("handled", "KV", "Put", "unary"), 2.0),
            (&rpc("handled", "KV", "Put", "unary").replace("OK", "NotFound"), 1.0),
            (&rpc("msg_received", "KV", "Put", "unary"), 3.0),
            (&rpc("msg_sent", "KV", "Put", "unary"), 2.0),
            (&rpc("handled", "Lease", "LeaseGrant", "unary"), 1.0),
            (&rpc("msg_received", "Lease", "LeaseGrant", "unary"), 1.0),
            (&rpc("msg_sent", "Lease", "LeaseGrant", "unary"), 1.0),
        ],
    )
    .await;
    let positive = [
        "etcd_server_proposals_committed_total",
        "etcd_server_proposals_applied_total",
        "etcd_disk_wal_write_bytes_total",
        "etcd_disk_wal_fsync_duration_seconds_count",
        "etcd_disk_wal_write_duration_seconds_count",
        "oxetcd_wal_append_entries_count",
        "etcd_mvcc_db_total_size_in_bytes",
        "etcd_network_client_grpc_received_bytes_total",
        "etcd_network_client_grpc_sent_bytes_total",
        "process_resident_memory_bytes",
    ];
    for name in positive {
        assert!(seen.get(name).is_some_and(|value| *value > 0.0), "{name}: {:?}", seen.get(name));
    }
    Ok(())
}

#[tokio::test]
async fn snapshots_refusals_and_leases_are_counted() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    client.lease_grant(1000, None).await?;
    assert!(client.put("big", vec![0; 1_600_000], None).await.is_err());
    let mut snapshot = client.snapshot().await?;
    while snapshot.message().await?.is_some() {}
    let seen = wait_for_values(
        &server,
        &[
            ("etcd_mvcc_db_open_read_transactions", 0.0),
            ("etcd_disk_backend_snapshot_duration_seconds_count", 1.0),
            // No probe has been requested yet.
            ("etcd_server_healthcheck{name=\"linearizable_read\",type=\"readyz\"}", 1.0),
            ("etcd_server_healthcheck{name=\"serializable_read\",type=\"livez\"}", 1.0),
            ("oxetcd_engine_info{engine=\"bolt\"}", 1.0),
            ("oxetcd_leases", 1.0),
            ("oxetcd_requests_refused_total{reason=\"size\"}", 1.0),
        ],
    )
    .await;
    let known = seen.keys().filter(|name| name.starts_with("etcd_network_known_peers{"));
    assert_eq!(known.count(), 1, "it knows itself");
    Ok(())
}

#[tokio::test]
async fn streams_are_counted_to_their_end() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    let mut watch = client.watch("w", Some(WatchOptions::new())).await?;
    // The call returns before the watcher exists; the first response confirms it.
    watch.message().await?;
    for value in 0..3 {
        client.put("w", value.to_string(), None).await?;
    }
    let mut events = 0;
    while events < 3 {
        let answer = watch.message().await?.ok_or("the watch ended")?;
        events += answer.events().len();
    }
    let seen = wait_for_values(
        &server,
        &[
            (&rpc("started", "Watch", "Watch", "bidi_stream"), 1.0),
            (&rpc("handled", "Watch", "Watch", "bidi_stream"), 0.0),
            (&rpc("msg_received", "Watch", "Watch", "bidi_stream"), 1.0),
            ("etcd_debugging_mvcc_watch_stream_total", 1.0),
            ("etcd_debugging_mvcc_watcher_total", 1.0),
            ("etcd_debugging_mvcc_events_total", 3.0),
            ("etcd_debugging_server_watch_send_loop_control_stream_duration_seconds_count", 1.0),
        ],
    )
    .await;
    // One `created` response, and one to three responses with events.
    let sent = seen[&rpc("msg_sent", "Watch", "Watch", "bidi_stream")];
    assert!((2.0..=4.0).contains(&sent), "{sent}");
    drop((watch, client));
    let codes =
        ["OK", "Canceled"].map(|code| rpc("handled", "Watch", "Watch", "bidi_stream").replace("OK", code));
    let ended = || {
        let seen = server.scrape().0;
        codes.iter().map(|name| seen[name]).sum::<f64>() == 1.0
            && seen["etcd_debugging_mvcc_watch_stream_total"] == 0.0
    };
    wait_until("the stream ends", async || ended()).await;
    // No event is pending after the stream has ended.
    wait_for_values(
        &server,
        &[("etcd_debugging_mvcc_pending_events_total", 0.0), ("oxetcd_watch_events_taken_total", 3.0)],
    )
    .await;
    Ok(())
}

#[tokio::test]
async fn a_removed_member_leaves_no_series() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--strict-reconfig-check=false"]);
    let mut client = Client::connect([server.url()], None).await?;
    let url = format!("http://127.0.0.1:{}", oxetcd_testkit::free_port());
    let added =
        client.member_add([url], Some(etcd_client::MemberAddOptions::new().with_is_learner())).await?;
    let id = added.member().ok_or("no member")?.id();
    let wait_until_shown = |shown: bool| {
        let outcome = poll::retry(Duration::from_secs(60), Duration::from_millis(100), || {
            let mut series = server.scrape().0;
            series.retain(|name, _| name.contains(&format!("{id:x}")));
            if series.is_empty() != shown { Ok(()) } else { Err(series) }
        });
        outcome.unwrap_or_else(|series| panic!("{series:?}"));
    };
    wait_until_shown(true);
    client.member_remove(id).await?;
    wait_until_shown(false);
    // Members that are added and removed between scrapes leave no series either.
    let mut ids = Vec::new();
    for _ in 0..5 {
        let url = format!("http://127.0.0.1:{}", oxetcd_testkit::free_port());
        let added =
            client.member_add([url], Some(etcd_client::MemberAddOptions::new().with_is_learner())).await?;
        let id = added.member().ok_or("no member")?.id();
        client.member_remove(id).await?;
        ids.push(format!("\"{id:x}\""));
    }
    let mut series = server.scrape().0;
    series.retain(|name, _| ids.iter().any(|id| name.contains(id)));
    assert_eq!(series, HashMap::new());
    Ok(())
}

#[tokio::test]
async fn commits_are_counted_whatever_causes_them() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--backend-batch-interval=1h"]);
    let mut client = Client::connect([server.url()], None).await?;
    let commits = || server.scrape().0["etcd_disk_backend_commit_duration_seconds_count"];
    for cause in ["hash", "defragmentation", "compaction"] {
        let before = commits();
        client.put("a", cause, None).await?;
        match cause {
            "hash" => _ = client.hash().await?,
            "defragmentation" => _ = client.defragment().await?,
            _ => _ = client.compact(3, Some(CompactionOptions::new().with_physical())).await?,
        }
        assert!(commits() > before, "{cause}");
    }
    Ok(())
}

#[tokio::test]
async fn lease_revoke_counts_its_keys_as_deleted() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut client = Client::connect([server.url()], None).await?;
    let lease = client.lease_grant(1000, None).await?.id();
    for key in ["a", "b"] {
        client.put(key, "v", Some(PutOptions::new().with_lease(lease))).await?;
    }
    client.lease_revoke(lease).await?;
    // Entries are applied in order: behind this one, the revocation has been counted.
    client.put("c", "v", None).await?;
    assert_eq!(server.scrape().0["etcd_mvcc_delete_total"], 2.0);
    Ok(())
}

#[test]
fn a_scrape_is_compressed_on_request() -> Outcome {
    use std::io::{Read, Write};
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &[]);
    let mut socket = std::net::TcpStream::connect(server.endpoint())?;
    socket.write_all(b"GET /metrics HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n")?;
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer)?;
    let body = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").ok_or("no body")? + 4;
    assert!(String::from_utf8_lossy(&answer[..body]).contains("Content-Encoding: gzip"));
    let text = std::io::read_to_string(flate2::read::GzDecoder::new(&answer[body..]))?;
    assert!(text.contains("etcd_server_has_leader"), "{text}");
    Ok(())
}

#[test]
fn the_command_line_is_shown_without_its_password() -> Outcome {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--discovery-password=hunter2"]);
    let (_, vars) = http_get(server.endpoint(), "/debug/vars");
    assert!(vars.contains("--discovery-password") && !vars.contains("hunter2"), "{vars}");
    Ok(())
}

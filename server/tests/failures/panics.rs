//! What a panic in each kind of task ends.

use crate::support::{Exited, Server, failpoints::Failpoints, http};
use etcd_client::{Client, Error, GetOptions};
use std::path::Path;

/// Starts a member that sends a range of a few KiB in parts.
fn start(dir: &Path) -> (Server, Failpoints) {
    let control = Failpoints::new();
    let setup = format!(
        "export GOFAIL_HTTP={} OXETCD_LIMITS=response_part_bytes=1024,short_read_records=2",
        control.address
    );
    (Server::start_after(&setup, dir, &[]), control)
}

fn assert_stopped_by(task: &str, Exited { status, output }: Exited) {
    let is_named = output.contains(&format!("task {task} panicked"));
    assert!(status.code() == Some(1) && is_named, "{task}: {status}\n{output}");
}

fn exit_of(server: Server) -> Exited {
    let (status, output) = server.wait();
    Exited { status, output }
}

/// Starts a member whose `task` panics at once. It may get as far as serving.
fn run_with_panic(task: &str, flags: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Server::command(dir.path(), flags);
    command.env("GOFAIL_FAILPOINTS", format!("unwindTask=return(\"{task}\")"));
    assert_stopped_by(task, Server::launch(command).map_or_else(|exited| exited, exit_of));
}

#[test]
#[ignore = "full tier"]
fn a_panic_in_an_essential_task_stops_the_member() {
    let dir = tempfile::tempdir().unwrap();
    let (server, control) = start(dir.path());
    control.unwind("lease-expiry");
    assert_stopped_by("lease-expiry", exit_of(server));
    for task in
        ["timeouts", "logins", "memory-admission", "peer-admission", "peer-listener", "client-listener"]
    {
        run_with_panic(task, &[]);
    }
    run_with_panic("auto-compaction", &["--auto-compaction-retention=1h"]);
}

#[test]
#[ignore = "full tier"]
fn a_panic_in_an_essential_thread_stops_the_member() {
    for thread in ["raft", "apply", "commit", "compact", "watch"] {
        run_with_panic(thread, &[]);
    }
}

#[cfg(feature = "postgres")]
#[test]
#[ignore = "full tier"]
fn a_panic_of_the_log_stops_the_member_on_postgres() {
    let Some(database) = oxetcd_testkit::Postgres::any() else { return };
    run_with_panic("log", &[&format!("--datastore-endpoint={}", database.url())]);
}

#[test]
#[ignore = "full tier"]
fn a_monitor_is_counted_and_restarted_after_a_panic() {
    let dir = tempfile::tempdir().unwrap();
    let (server, control) = start(dir.path());
    control.unwind("redirection");
    assert!(server.wait_for_log("a task panicked").contains("redirection"));
    server.wait_for_log("restarting a monitor");
    control.resume("unwindTask");
    let metrics = http(server.endpoint(), "GET", "/metrics", "").body;
    let count = metrics.lines().find_map(|line| line.strip_prefix("oxetcd_monitor_panics_total "));
    assert!(count.is_some_and(|count| count != "0"), "{count:?}");
    assert!(server.terminate().success());
}

fn assert_ended_by_panic<T>(outcome: Result<T, Error>) {
    let error = outcome.err().expect("it fails").to_string();
    assert!(error.contains("ended by a panic"), "{error}");
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_panic_in_a_request_fails_only_that_request() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let (server, control) = start(dir.path());
    let mut client = Client::connect([server.url()], None).await?;

    control.unwind("snapshot");
    assert_ended_by_panic(async { client.snapshot().await?.message().await }.await);

    control.unwind("watch-stream");
    assert_ended_by_panic(async { client.watch("key", None).await?.message().await }.await);

    control.unwind("range");
    for number in 0..20 {
        client.put(format!("key{number}"), vec![0; 1000], None).await?;
    }
    let all = || Some(GetOptions::new().with_prefix());
    // No status fits into the middle of a message, so the stream is reset.
    let error = client.get("key", all()).await.expect_err("it fails").to_string();
    assert!(error.contains("Reset"), "{error}");

    control.resume("unwindTask");
    assert_eq!(client.get("key", all()).await?.count(), 20);
    drop(client);
    assert!(tokio::task::spawn_blocking(|| server.terminate()).await.unwrap().success());
    Ok(())
}

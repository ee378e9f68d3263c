//! `/v2/keys`: what the notes of etcd's users say, line by line.
//!
//! covers: etcdutl migrate-v2 --skip-hidden

use crate::{
    support::{Server, http_get},
    v2::ask::{ask, json},
};
use serde_json::json;
use std::path::Path;

fn server(dir: &Path) -> Server {
    Server::start(dir, &[])
}

#[test]
fn wait_returns_the_next_change() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = server(dir.path());
    assert_eq!(json(&server, "PUT", "/v2/keys/foo", "value=old").0, 201);
    let mut waiting = ask(&server, "GET", "/v2/keys/foo?wait=true", "");
    // The response headers show that the watch is registered, so it sees the next write.
    assert_eq!(waiting.status, 200);
    let start = waiting.number("x-etcd-index");
    assert_eq!(json(&server, "PUT", "/v2/keys/foo", "value=bar").0, 200);
    let line = waiting.line().expect("a change");
    let told: serde_json::Value = serde_json::from_str(&line).expect("JSON");
    assert_eq!(told["action"], "set");
    assert_eq!(told["node"]["value"], "bar");
    assert_eq!(told["prevNode"]["value"], "old");
    assert_eq!(told["node"]["modifiedIndex"], start + 1);
    assert_eq!(waiting.line(), None, "one change, and the answer ends");
}

#[test]
fn stream_stays_open_and_past_wait_index_returns_at_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = server(dir.path());
    let (_, first) = json(&server, "PUT", "/v2/keys/d/a", "value=1");
    let index = first["node"]["modifiedIndex"].as_u64().expect("an index");
    let mut stream = ask(&server, "GET", "/v2/keys/d?wait=true&recursive=true&stream=true", "");
    assert_eq!(stream.header("x-accel-buffering"), Some("no"));
    json(&server, "PUT", "/v2/keys/d/b", "value=2");
    json(&server, "DELETE", "/v2/keys/d/b", "");
    for action in ["set", "delete"] {
        let told: serde_json::Value = serde_json::from_str(&stream.line().expect("a change")).expect("JSON");
        assert_eq!((&told["action"], &told["node"]["key"]), (&json!(action), &json!("/d/b")));
    }
    let path = format!("/v2/keys/d?wait=true&recursive=true&waitIndex={index}");
    let (status, past) = json(&server, "GET", &path, "");
    assert_eq!((status, &past["node"]["key"]), (200, &json!("/d/a")));
}

#[test]
fn conditions_of_writes_and_deletions() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = server(dir.path());
    let put = |query: &str, form: &str| json(&server, "PUT", &format!("/v2/keys/foo{query}"), form);
    let (status, made) = put("?prevExist=false", "value=one");
    assert_eq!((status, &made["action"]), (201, &json!("create")));
    let (status, again) = put("?prevExist=false", "value=three");
    assert_eq!((status, &again["errorCode"]), (412, &json!(105)));
    let (status, wrong) = put("?prevValue=two", "value=three");
    assert_eq!((status, &wrong["errorCode"], &wrong["cause"]), (412, &json!(101), &json!("[two != one]")));
    let (status, swapped) = put("?prevValue=one", "value=two");
    assert_eq!((status, &swapped["action"]), (200, &json!("compareAndSwap")));
    let index = swapped["node"]["modifiedIndex"].as_u64().expect("an index");
    let (status, _) = put(&format!("?prevIndex={}", index + 1), "value=x");
    assert_eq!(status, 412);
    let (status, swapped) = put("", &format!("value=three&prevIndex={index}"));
    assert_eq!((status, &swapped["prevNode"]["value"]), (200, &json!("two")));
    let delete = |query: &str| json(&server, "DELETE", &format!("/v2/keys/foo{query}"), "");
    assert_eq!(delete("?prevValue=two").0, 412);
    assert_eq!(delete(&format!("?prevIndex={index}")).0, 412);
    let (status, gone) = delete("?prevValue=three");
    assert_eq!((status, &gone["action"]), (200, &json!("compareAndDelete")));
    assert_eq!(json(&server, "GET", "/v2/keys/foo", "").1["errorCode"], 100);
}

#[test]
#[ignore = "full tier"]
fn ttl_expiry_deletes_key_and_notifies_watcher() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = server(dir.path());
    let (_, put) = json(&server, "PUT", "/v2/keys/short", "value=v&ttl=1");
    assert_eq!(put["node"]["ttl"], 1);
    let index = put["node"]["modifiedIndex"].as_u64().expect("an index");
    let path = format!("/v2/keys/short?wait=true&waitIndex={}", index + 1);
    let (_, told) = json(&server, "GET", &path, "");
    assert_eq!((&told["action"], &told["prevNode"]["value"]), (&json!("expire"), &json!("v")));
    assert_eq!(json(&server, "GET", "/v2/keys/short?quorum=true", "").0, 404);
}

#[test]
fn a_refusal_over_http2_reaches_curl() {
    use std::process::Command;
    if !oxetcd_testkit::require_program("curl", &["--http2-prior-knowledge", "-V"]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(&dir.path().join("data"), &[]);
    // More than a stream's window, so that it cannot have been sent before the server reads.
    std::fs::write(dir.path().join("body"), vec![b'x'; 3 << 20]).expect("written");
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--noproxy", "*", "--http2-prior-knowledge", "-XPATCH", "-d@body"]).current_dir(&dir);
    let run = curl.arg(server.url() + "/v2/keys/a").output().expect("curl runs");
    assert!(run.status.success() && run.stdout == b"Method Not Allowed\n", "{run:?}");
}

#[test]
fn writes_and_waits_show_in_the_metrics() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = server(dir.path());
    assert_eq!(json(&server, "PUT", "/v2/keys/a", "value=1").0, 201);
    assert_eq!(json(&server, "PUT", "/v2/keys/a?prevValue=1", "value=2").0, 200);
    assert_eq!(json(&server, "PUT", "/v2/keys/a?prevValue=1", "value=3").0, 412);
    let _waiting = ask(&server, "GET", "/v2/keys/never?wait=true", "");
    let (_, metrics) = http_get(server.endpoint(), "/metrics");
    let shown: Vec<_> =
        metrics.lines().filter_map(|line| line.strip_prefix("etcd_debugging_store_")).collect();
    for series in [
        r#"writes_total{action="compareAndSwap"} 2"#,
        r#"writes_failed_total{action="compareAndSwap"} 1"#,
        "watch_requests_total 1",
        "watchers 1",
    ] {
        assert!(shown.contains(&series), "{series}: {shown:?}");
    }
}

#[test]
fn bytes_that_are_not_text_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(dir.path());
    for (path, form) in
        [("/v2/keys/%ff", "value=v"), ("/v2/keys/k", "value=%ff"), ("/v2/keys/k?value=%ff", "")]
    {
        assert_eq!(json(&server, "PUT", path, form).0, 400, "{path} {form}");
    }
    assert_eq!(json(&server, "PUT", "/v2/keys/k", "value=%ef%bf%bd").0, 201);
}

#[test]
fn migrate_v2_copies_hidden_keys() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(dir.path());
    for path in ["/v2/keys/app/name", "/v2/keys/app/_secret", "/v2/keys/_dir/key"] {
        assert_eq!(json(&server, "PUT", path, "value=v").0, 201);
    }
    for (flag, count) in [("--skip-hidden=false", "3 keys"), ("--skip-hidden", "1 keys")] {
        let mut command = std::process::Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdutl"));
        let output =
            command.args(["migrate-v2", "--dry-run", "--from", &server.url(), flag]).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(count), "{output:?}");
    }
}

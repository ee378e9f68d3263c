//! Starts a member on a tree, and reads what its clients can see.
//!
//! Requests go through the JSON gateway, whose responses are easy to find in a trace. Keys and values are
//! valid base64.

use super::recording::{PATIENCE, new_root};
use crate::support::{self, Server};
use oxetcd_consensus::{OsDisk, Replay, SnapStore, Wal};
use oxetcd_testkit::http::try_http;
use serde_json::{Value, json};
use std::{path::Path, process::Command, sync::Arc};
use tempfile::TempDir;

/// The paths of a member's files below the recorded root.
pub(super) const DATA: &str = "data";
pub(super) const WAL: &str = "data/member/wal";
pub(super) const SNAP: &str = "data/member/snap";
pub(super) const DATABASE: &str = "data/member/snap/db";

/// The limits of all programs. With these, a few kilobytes fill a segment, get an index cache, and are
/// truncated once replaced.
pub(super) const LIMITS: &str = "wal_segment_bytes=12288,wal_zeroed_bytes=4096,small_store_bytes=32768,cache_tick_ms=50,\
    cache_block_bytes=128,compaction_slice_records=2,compaction_commit_records=1,unlinked_bytes=4096,import_batch_records=16";

/// The engines to record: `$OXETCD_ENGINE`, or all but RocksDB. None if strace is missing.
pub(super) fn engines() -> Vec<&'static str> {
    let wanted = std::env::var("OXETCD_ENGINE").ok();
    let mut engines = if super::strace::is_available() { support::engines() } else { Vec::new() };
    engines.retain(|engine| *engine != "rocksdb" && wanted.as_ref().is_none_or(|wanted| wanted == engine));
    engines
}

/// The command for the member below `root`.
pub(super) fn member(root: &Path, flags: &[&str]) -> Command {
    let mut command = Server::command(&root.join(DATA), flags);
    command.env("OXETCD_LIMITS", LIMITS);
    command
}

/// Returns the body of a successful response.
pub(super) fn call(server: &Server, method: &str, request: &Value) -> Result<String, String> {
    let address = server.endpoint().parse().unwrap();
    match try_http(address, ("POST", &format!("/v3/{method}")), &[], &request.to_string(), PATIENCE) {
        Ok(answer) if answer.status == 200 => Ok(answer.body),
        other => {
            Err(format!("{method}: {:?}\n{}", other.map(|answer| answer.body), server.process().log_tail()))
        }
    }
}

/// A request to put about `bytes` bytes, none of them zero.
pub(super) fn put(key: usize, bytes: usize) -> Value {
    json!({"key": format!("k{key:03}"), "value": format!("v{key:03}").repeat(bytes / 3)})
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct State {
    /// The current keys, which come from the key index.
    keys: Value,
    /// The hash of the whole history, which comes from the records.
    hash: Value,
    revision: Value,
    compacted: Value,
    leases: Value,
}

impl State {
    pub(super) fn of(server: &Server) -> Result<State, String> {
        let read =
            |method, request| call(server, method, &request).map(|body| body.parse::<Value>().unwrap());
        let mut range = read("kv/range", json!({"key": "AA==", "range_end": "AA==", "keys_only": true}))?;
        let mut hash = read("maintenance/hashkv", json!({}))?;
        Ok(State {
            keys: range["kvs"].take(),
            hash: hash["hash"].take(),
            revision: range["header"]["revision"].take(),
            compacted: hash["compact_revision"].take(),
            leases: read("lease/leases", json!({}))?["leases"].take(),
        })
    }

    /// Fails unless a start on `root` finds this state.
    pub(super) fn expect_in(&self, root: &Path) -> Result<(), String> {
        let found = recover(root, &[])?.state;
        if found == *self { Ok(()) } else { Err(format!("the member has {found:?} instead of {self:?}")) }
    }
}

/// The keys and values that a forced start on `root` finds. Its revision and its hash depend on the clock.
pub(super) fn keys_after_forced_start(root: &Path) -> Result<Value, String> {
    let server = Server::launch(member(root, &["--force-new-cluster"]))
        .map_err(|exited| format!("no start: {}", exited.output))?;
    let range = call(&server, "kv/range", &json!({"key": "AA==", "range_end": "AA=="}))?;
    server.kill();
    read_log(root)?;
    Ok(range.parse::<Value>().unwrap()["kvs"].take())
}

/// What a start has found.
pub(super) struct Recovered {
    pub(super) state: State,
    pub(super) is_from_cache: bool,
}

/// Starts a member on `root`. If it loads its index cache, its scan of all records must agree with that.
pub(super) fn recover(root: &Path, flags: &[&str]) -> Result<Recovered, String> {
    let server =
        Server::launch(member(root, flags)).map_err(|exited| format!("no start: {}", exited.output))?;
    let process = server.process();
    let is_from_cache = process.log().contains("loaded the index cache");
    if is_from_cache {
        let is_checked =
            || process.log().contains("checked the database against the index cache").then_some(());
        process.wait_until(is_checked).map_err(|error| format!("the cache was not confirmed: {error}"))?;
    }
    let state = State::of(&server)?;
    server.kill();
    // The member has appended to the log that it found, and the next start must be able to read that.
    read_log(root)?;
    Ok(Recovered { state, is_from_cache })
}

/// Reads the WAL, if there is one. Fails if the `.snap` file of its newest snapshot is unreadable: we could
/// start, but etcd not.
pub(super) fn read_log(root: &Path) -> Result<Replay, String> {
    if !Wal::exists(&OsDisk, &root.join(WAL)).unwrap() {
        return Ok(Replay::default());
    }
    let log = Wal::read_newest(&OsDisk, &root.join(WAL)).map_err(|error| format!("the WAL: {error}"))?;
    if log.start.index() > 0 {
        let snapshot =
            SnapStore::new(Arc::new(OsDisk), &root.join(SNAP)).load(log.start.term(), log.start.index());
        snapshot.map_err(|error| format!("the WAL's snapshot: {error}"))?;
    }
    Ok(log)
}

/// A stopped member with a few keys. It has a raft snapshot, so its log alone cannot bring them back.
pub(super) fn stopped_member(engine: &str) -> (TempDir, State) {
    let root = new_root();
    let flags = ["--backend", engine, "--snapshot-count=5", "--stop-export-timeout=0"];
    let server = Server::launch(member(root.path(), &flags)).unwrap();
    for key in 0..6 {
        call(&server, "kv/put", &put(key % 4, 600)).unwrap();
    }
    server.wait_for_log("saved snapshot");
    let state = State::of(&server).unwrap();
    assert!(server.terminate().success());
    (root, state)
}

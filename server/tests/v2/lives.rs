//! The v2 tree across restarts: nothing is stored before its first use, and all of it afterwards.

use crate::{
    support::Server,
    v2::ask::{ask, json},
};
use std::{fs, io::Read, path::Path};

/// Whether some bytes occur in a file of a directory, or below it.
fn occurs(dir: &Path, bytes: &[u8]) -> bool {
    let entries = fs::read_dir(dir).expect("a directory can be read");
    entries.map(|entry| entry.expect("an entry").path()).any(|path| {
        if path.is_dir() {
            return occurs(&path, bytes);
        }
        let mut content = Vec::new();
        // Beyond the first MiB, a WAL segment holds only preallocated space.
        let read = fs::File::open(&path).and_then(|file| file.take(1 << 20).read_to_end(&mut content));
        read.expect("a file can be read");
        content.windows(bytes.len()).any(|found| found == bytes)
    })
}

/// The key prefixes of v2 records in the engine, and of v2 requests in the WAL.
const RECORD: &[u8] = b"v2/";
const IN_LOG: &[u8] = b"/1/";

#[test]
fn v2_stores_nothing_until_first_write() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let raft_index = |server: &Server| ask(server, "GET", "/v2/keys", "").number("x-raft-index");
    let before = raft_index(&server);
    assert_eq!(json(&server, "GET", "/v2/keys/foo?quorum=true", "").0, 404);
    assert_eq!(ask(&server, "HEAD", "/v2/keys", "").status, 200);
    for (method, path, form, status) in [
        ("DELETE", "/v2/keys/foo", "", 404),
        ("DELETE", "/v2/keys/foo?prevValue=v", "", 404),
        ("DELETE", "/v2/keys/?recursive=true", "", 400),
        ("PUT", "/v2/keys/foo?prevExist=true", "value=v", 404),
        ("PUT", "/v2/keys/foo?prevIndex=2", "value=v", 404),
        ("PUT", "/v2/keys/foo", "refresh=true&ttl=5", 404),
        ("DELETE", "/v2/auth/users/absent", "", 404),
        ("DELETE", "/v2/auth/roles/absent", "", 404),
        ("PUT", "/v2/auth/enable", "", 409),
        ("DELETE", "/v2/auth/enable", "", 409),
    ] {
        assert_eq!(ask(&server, method, path, form).status, status, "{method} {path}");
    }
    assert_eq!(json(&server, "GET", "/v2/stats/store", "").1["updateFail"], 1);
    assert_eq!(raft_index(&server), before, "reads and failed writes are no entries");
    assert!(server.terminate().success());
    assert!(!occurs(dir.path(), RECORD) && !occurs(&dir.path().join("member/wal"), IN_LOG));
    // Control: after a v2 write, the same search finds these bytes.
    let server = Server::start(dir.path(), &[]);
    assert_eq!(json(&server, "PUT", "/v2/keys/foo", "value=v").0, 201);
    server.wait_for_log("first v2 write; etcd 3.6 and later");
    assert!(server.terminate().success());
    assert!(occurs(dir.path(), RECORD) && occurs(&dir.path().join("member/wal"), IN_LOG));
}

#[test]
fn v2_tree_survives_stop_and_kill() {
    let dir = tempfile::tempdir().expect("a directory");
    // The index is not compared: each start raises it by publishing the member's name.
    let everything = |server: &Server| ask(server, "GET", "/v2/keys?recursive=true&sorted=true", "").text();
    let mut server = Server::start(dir.path(), &[]);
    for round in 0..3 {
        let form = format!("value={round}");
        for path in ["/v2/keys/a", "/v2/keys/d/e/f", "/v2/keys/_hidden"] {
            assert!(json(&server, "PUT", path, &form).0 < 300);
        }
        assert_eq!(json(&server, "POST", "/v2/keys/queue", &form).0, 201);
        let before = everything(&server);
        let (_, last) = json(&server, "GET", "/v2/keys/_hidden", "");
        if round == 1 {
            assert!(server.terminate().success());
        } else {
            server.kill();
        }
        server = Server::start(dir.path(), &[]);
        assert_eq!(everything(&server), before);
        // History is there as well.
        let path = format!("/v2/keys/_hidden?wait=true&waitIndex={}", last["node"]["modifiedIndex"]);
        assert_eq!(json(&server, "GET", &path, "").1["node"]["value"], round.to_string());
    }
}

#[test]
fn shutdown_aborts_wait_without_final_chunk() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &[]);
    let waiting = ask(&server, "GET", "/v2/keys/never?wait=true", "");
    assert_eq!(waiting.header("transfer-encoding"), Some("chunked"));
    assert!(server.terminate().success());
    assert_eq!(waiting.raw(), "", "no last chunk");
}

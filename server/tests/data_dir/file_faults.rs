//! A member whose database has lost its name, or whose old files cannot be removed.

use crate::support::{Server, engines, files, http, http_get, start_limited};
use std::{fs, os::unix::fs::MetadataExt};

fn put(server: &Server) {
    let body = format!(r#"{{"key":"aw==","value":"{}"}}"#, "A".repeat(8000));
    let answer = http(server.endpoint(), "POST", "/v3/kv/put", &body);
    assert_eq!(answer.status, 200, "{}", answer.body);
}

/// Writes until the log has `count` lines with `text`.
fn put_until_logged(server: &Server, text: &str, count: usize) {
    let logged = server.process().wait_until(|| {
        put(server);
        (server.process().log().matches(text).count() >= count).then_some(())
    });
    assert!(logged.is_ok(), "{text}: {}", server.process().log_tail());
}

#[test]
#[ignore = "full tier"]
fn a_member_whose_database_has_lost_its_name_is_live_but_not_ready() {
    for engine in engines() {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::start(dir.path(), &["--backend", engine]);
        let snap_dir = dir.path().join("member/snap");
        let path = snap_dir.join(match engine {
            "bolt" => "db",
            "lmdb" => "lmdb/data.1.mdb",
            "sled" => "sled/db.1/journal",
            _ => "rocksdb/db/CURRENT",
        });
        // Keeps bolt from writing its file again.
        let temporary = format!("tmp-db.{}", path.metadata().expect("the database").ino());
        fs::create_dir(snap_dir.join(temporary)).expect("created");
        let aside = dir.path().join("aside");
        fs::rename(&path, &aside).expect("moved");
        let (status, body) = http_get(server.endpoint(), "/readyz");
        assert!(status == 503 && body.contains("is no longer at"), "{engine}: {body}");
        for liveness in ["/livez", "/health"] {
            assert_eq!(http_get(server.endpoint(), liveness).0, 200, "{engine} {liveness}");
        }
        if ["lmdb", "sled"].contains(&engine) {
            fs::copy(&aside, &path).expect("copied");
            let is_noticed = || (http_get(server.endpoint(), "/readyz").0 == 503).then_some(());
            assert!(server.process().wait_until(is_noticed).is_ok(), "{engine} takes a copy for its file");
        }
        fs::rename(&aside, &path).expect("moved back");
        assert_eq!(http_get(server.endpoint(), "/readyz/data_corruption").0, 200, "{engine}");
    }
}

#[test]
#[ignore = "full tier"]
fn a_failed_purge_is_logged_once_and_repeated() {
    let dir = tempfile::tempdir().expect("a directory");
    // Old files are purged when a snapshot is saved, which takes more entries than a start.
    let flags = ["--snapshot-count=10", "--snapshot-catchup-entries=1", "--max-snapshots=1", "--max-wals=1"];
    let server = start_limited(dir.path(), "wal_segment_bytes=32768", &flags);
    // Directories cannot be removed as files, not even by root.
    let obstacles = [
        files(&dir.path().join("member/wal"), "wal").remove(0),
        dir.path().join("member/snap/0000000000000000-0000000000000001.snap"),
        dir.path().join("member/snap/0000000000000001.snap.db"),
    ];
    fs::remove_file(&obstacles[0]).expect("removed");
    for path in &obstacles {
        fs::create_dir(path).expect("created");
    }
    put_until_logged(&server, "failed to purge", obstacles.len());
    put_until_logged(&server, "saved snapshot", server.process().log().matches("saved snapshot").count() + 2);
    assert_eq!(server.process().log().matches("failed to purge").count(), obstacles.len());
    for path in &obstacles {
        fs::remove_dir(path).expect("removed");
    }
    put_until_logged(&server, "purging old files works again", obstacles.len());
}

#[test]
#[ignore = "full tier"]
fn a_start_keeps_a_leftover_that_is_the_only_copy_of_the_database() {
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ["--backend=bolt", "--snapshot-count=2"];
    let server = Server::start(dir.path(), &flags);
    put_until_logged(&server, "saved snapshot", 2);
    assert!(server.terminate().success());
    // The name under which etcd defragments.
    let path = dir.path().join("member/snap/db");
    let copy = dir.path().join("member/snap/db.tmp.123");
    fs::rename(&path, &copy).expect("moved");
    for _ in 0..2 {
        assert!(Server::try_start(dir.path(), &flags).is_err());
        assert!(copy.exists());
    }
}

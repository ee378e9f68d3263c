//! Damage to the end of a member's log: it serves all its keys from then on, or refuses and names the way
//! out.

use crate::support::{Server, files, http};
use oxetcd_api::etcdserverpb::Metadata;
use oxetcd_consensus::{OsDisk, Wal, WalOptions};
use prost::Message;
use std::{
    fs::{self, File},
    io::Read,
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
};

fn put(server: &Server) {
    let body = format!(r#"{{"key":"aw==","value":"{}"}}"#, "dmFs".repeat(30));
    assert_eq!(http(server.endpoint(), "POST", "/v3/kv/put", &body).status, 200);
}

/// Writes, restarts and writes again, and checks the number of writes each time.
fn assert_works(mut server: Server, dir: &Path, writes: u32) {
    for writes in writes..writes + 2 {
        put(&server);
        server.kill();
        server = Server::start(dir, &[]);
        let found = http(server.endpoint(), "POST", "/v3/kv/range", r#"{"key":"aw=="}"#).body;
        assert!(found.contains(&format!(r#""version":"{}""#, writes + 1)), "{writes}: {found}");
    }
}

/// The newest segment, and the end of its records.
fn newest_segment(dir: &Path) -> (File, u64) {
    let path = files(&dir.join("member/wal"), "wal").pop().unwrap();
    let mut file = File::options().read(true).write(true).open(path).unwrap();
    let mut bytes = vec![0; 1 << 16];
    file.read_exact(&mut bytes).unwrap();
    (file, (bytes.iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1).next_multiple_of(8))
}

#[test]
#[ignore = "full tier"]
fn after_a_clean_stop_a_sole_member_loses_nothing() {
    for seed in 0..16 {
        let dir = tempfile::tempdir().unwrap();
        let mut random = fastrand::Rng::with_seed(seed);
        let server = Server::start(dir.path(), &["--snapshot-count", ["9", "1000"][random.usize(..2)]]);
        let writes = random.u32(15..30);
        for _ in 0..writes {
            put(&server);
        }
        assert!(server.terminate().success());
        let (file, end) = newest_segment(dir.path());
        let at = end - random.u64(1..1500);
        let junk = Vec::from_iter((0..100).map(|_| random.u8(..)));
        match seed % 4 {
            0 => file.write_all_at(&junk, end),
            1 => file.write_all_at(&[0; 2048], at - at % 512),
            2 => file.set_len(at),
            _ => file.write_all_at(&junk, at),
        }
        .unwrap();
        match Server::try_start(dir.path(), &[]) {
            Ok(server) => assert_works(server, dir.path(), writes),
            Err(exited) => assert!(
                seed % 4 != 0 && exited.output.contains("etcdutl snapshot restore"),
                "{seed}: {exited:?}"
            ),
        }
    }
}

#[test]
fn a_log_that_ends_before_the_database_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    for _ in 0..20 {
        put(&server);
    }
    // Commits the engine.
    assert_eq!(http(server.endpoint(), "POST", "/v3/maintenance/defragment", "{}").status, 200);
    server.kill();
    let (file, end) = newest_segment(dir.path());
    file.set_len(end - 1000).unwrap();
    // As in the copy of a log that was closed cleanly.
    for file in &files(&dir.path().join("member/wal"), "tmp") {
        fs::remove_file(file).unwrap();
    }
    for flags in [&[][..], &["--force-new-cluster"]] {
        let exited = Server::try_start(dir.path(), flags).err().expect("acknowledged writes may be lost");
        assert!(exited.output.contains("etcdutl snapshot restore"), "{}", exited.output);
    }
}

#[test]
#[ignore = "full tier"]
fn an_empty_newest_segment_is_continued() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    put(&server);
    let status = http(server.endpoint(), "POST", "/v3/maintenance/status", "{}").body;
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    let last: u64 = status["raftIndex"].as_str().unwrap().parse().unwrap();
    server.kill();
    fs::write(dir.path().join(format!("member/wal/{:016x}-{:016x}.wal", 1, last + 1)), "").unwrap();
    assert_works(Server::start(dir.path(), &[]), dir.path(), 1);
}

#[test]
#[ignore = "full tier"]
fn corrupt_wal_tail_is_refused_with_advice_for_each_engine() {
    for (engine, advice) in
        [("bolt", "etcdutl snapshot restore"), ("memory", "memory engine has no database")]
    {
        let dir = tempfile::tempdir().unwrap();
        let flags = ["--backend", engine];
        let server = Server::start(dir.path(), &flags);
        put(&server);
        server.kill();
        let (file, end) = newest_segment(dir.path());
        file.write_all_at(&[0xa5; 200], end).unwrap();
        let exited = Server::try_start(dir.path(), &flags).err().expect("the junk may have been a write");
        assert!(exited.output.contains(advice), "{}", exited.output);
    }
}

#[test]
fn a_member_that_never_heard_from_a_leader_can_be_forced() {
    let dir = tempfile::tempdir().unwrap();
    // The log of a member that has joined holds only its ids at first. Its term is 0.
    let ids = Metadata { node_id: Some(7), cluster_id: Some(9) }.encode_to_vec();
    let wal_dir = dir.path().join("member/wal");
    fs::create_dir_all(&wal_dir).unwrap();
    drop(Wal::create(Arc::new(OsDisk), &wal_dir, &ids, WalOptions::default()).unwrap());
    let server = Server::start(dir.path(), &["--force-new-cluster"]);
    assert!(server.process().log().contains("the new cluster is empty"));
    assert_works(server, dir.path(), 0);
}

//! Data dirs whose membership records disagree, as etcd or an earlier release leaves them.
//! `oxetcd_datadir::members` tests the rules, and `cargo xtask mixed --only past` real histories.

use crate::{
    state::{connect, contents, go_data_dir, names, snap, state_of, write},
    support::{Server, files, http_get},
};
use oxetcd_consensus::{OsDisk, SnapStore, Wal, raftpb::ConfState};
use oxetcd_datadir::encode_state;
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;
use std::{path::Path, sync::Arc};

const MISMATCH: &str = "\noxetcd_membership_mismatch 1";
pub(crate) const SURPLUS: &str = r#"{"id":171,"peerURLs":["http://127.0.0.1:1"],"isLearner":true}"#;

pub(crate) fn alter(dir: &Path, records: &[(Table, &'static str, &[u8])]) {
    let mut batch = Batch::new();
    for (table, key, value) in records {
        batch.put(*table, *key, value.to_vec());
    }
    Bolt::open(snap(dir).join("db")).unwrap().commit(&batch, Durability::Synced).unwrap();
}

/// Erases our signature from both meta pages, as etcd does when it commits.
pub(crate) fn mark_as_etcds(dir: &Path) {
    let path = snap(dir).join("db");
    let mut file = std::fs::read(&path).unwrap();
    while let Some(at) = file[..8192].windows(6).position(|bytes| bytes == b"oxetcd") {
        file[at..at + 6].fill(0);
    }
    std::fs::write(path, file).unwrap();
}

fn foreign_voters() -> Vec<u8> {
    encode_state(&ConfState { voters: vec![7, 8, 9], ..ConfState::default() })
}

fn metrics(server: &Server) -> String {
    http_get(server.endpoint(), "/metrics").1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn stale_pre_restore_voters_are_ignored_or_repaired() {
    for is_etcds in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let (state, _) = go_data_dir(dir.path(), &[]).await;
        alter(dir.path(), &[(Table::Meta, "confState", &foreign_voters())]);
        if is_etcds {
            mark_as_etcds(dir.path());
        }
        let server = Server::start(dir.path(), &[]);
        assert_eq!(state_of(&server).await, state);
        assert!(metrics(&server).contains("\noxetcd_membership_mismatch 0"));
        assert_eq!(server.process().log().contains("which the log proves"), !is_etcds);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_refusal_leaves_every_file_as_it_was_also_with_autopilot() {
    let dir = tempfile::tempdir().unwrap();
    go_data_dir(dir.path(), &[]).await;
    alter(
        dir.path(),
        &[(Table::Members, "ab", SURPLUS.as_bytes()), (Table::Cluster, "clusterVersion", b"3.6.0")],
    );
    mark_as_etcds(dir.path());
    let before = contents(dir.path());
    for flags in [&[][..], &["--backend=memory"], &["--autopilot"]] {
        let refusal = Server::try_start(dir.path(), flags).err().expect("it does not start").output;
        assert!(refusal.contains("and the learners [ab], but raft's configuration has"), "{refusal}");
        assert!(refusal.contains("`etcdctl member remove` at this member for ab"), "{refusal}");
        assert!(contents(dir.path()) == before, "{flags:?}: {:?}", names(dir.path()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn unresolved_membership_mismatch_is_reported_while_serving() {
    let dir = tempfile::tempdir().unwrap();
    let (state, _) = go_data_dir(dir.path(), &[]).await;
    alter(dir.path(), &[(Table::Members, "ab", SURPLUS.as_bytes())]);
    // Neither a snapshot file nor the log's first entries are left to prove anything.
    for path in files(&snap(dir.path()), "snap") {
        std::fs::remove_file(path).unwrap();
    }
    drop_first_entries(dir.path());
    let server = Server::start(dir.path(), &[]);
    assert_eq!(state_of(&server).await, state);
    assert!(metrics(&server).contains(MISMATCH));
    assert!(server.process().log().contains("remove them with `etcdctl member remove`"));
    let removed =
        crate::support::http(server.endpoint(), "POST", "/v3/cluster/member/remove", r#"{"ID":"171"}"#);
    assert_eq!(removed.status, 200, "{}", removed.body);
    assert!(!metrics(&server).contains(MISMATCH));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn our_tools_and_engines_do_not_trigger_takeover_checks() {
    let dir = tempfile::tempdir().unwrap();
    let (state, _) = go_data_dir(dir.path(), &[]).await;
    // Only a takeover refuses this.
    let user = &b"\x0a\x04jos\xe9"[..];
    let mut batch = Batch::new();
    batch.put(Table::AuthUsers, &user[2..], user);
    Bolt::open(snap(dir.path()).join("db")).unwrap().commit(&batch, Durability::Synced).unwrap();
    // etcd would have added the user by a log entry, which voids the checksum of the earlier data.
    oxetcd_datadir::checksum_file::remove(&snap(dir.path())).unwrap();
    let serves = async |flags: &[&str]| {
        let server = Server::start(dir.path(), flags);
        assert_eq!(state_of(&server).await, state);
        assert!(server.terminate().success());
    };
    let wait = std::time::Duration::from_secs(60);
    oxetcd_datadir::Offline::File(snap(dir.path()).join("db")).defrag(wait, &mut |_| {}).unwrap();
    serves(&[]).await;
    serves(&["--backend=memory"]).await;
    serves(&["--backend=memory"]).await;
    serves(&["--backend=lmdb"]).await;
    oxetcd_datadir::convert_engine(dir.path(), "bolt", wait, &mut |_, _| {}).unwrap();
    serves(&[]).await;
    mark_as_etcds(dir.path());
    let refusal = Server::try_start(dir.path(), &[]).err().expect("it does not start").output;
    assert!(refusal.contains("is not UTF-8"), "{refusal}");
}

/// Replaces the WAL by one that begins at its newest snapshot record, as after old segments were purged.
fn drop_first_entries(dir: &Path) {
    let wal_dir = dir.join("member/wal");
    let old = Wal::read_newest(&OsDisk, &wal_dir).unwrap();
    std::fs::remove_dir_all(&wal_dir).unwrap();
    let mut wal = Wal::create(Arc::new(OsDisk), &wal_dir, &old.metadata, Default::default()).unwrap();
    wal.save_snapshot(&old.start).unwrap();
    wal.append(&old.entries, Some(&old.hard_state), true).unwrap();
    wal.close().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn snap_file_of_newest_wal_snapshot_survives_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    // The last commit of a stopping member saves a snapshot that the log no longer records.
    let flags = ["--max-snapshots=1", "--snapshot-count=1"];
    for round in 0..5 {
        let server = Server::start(dir.path(), &flags);
        let channel = connect(&server.url()).await;
        write(&channel, "early").await;
        server.wait_for_log("saved snapshot");
        write(&channel, "late").await;
        assert!(server.terminate().success());
        let start = Wal::read_newest(&OsDisk, &dir.path().join("member/wal")).unwrap().start;
        let file = SnapStore::new(Arc::new(OsDisk), &snap(dir.path())).load(start.term(), start.index());
        assert!(file.is_ok(), "round {round}: {:?} lacks {}", names(dir.path()), start.index());
        assert!(files(&snap(dir.path()), "snap").len() <= 3, "{:?}", names(dir.path()));
    }
}

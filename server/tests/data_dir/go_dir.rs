//! A data dir with the database of etcd's own server in it.

use crate::{
    state::{connect, forget_engine, go_data_dir, names, read, snap, state_of, write},
    support::Server,
};
use std::fs;

/// An engine that imports the database, and writes it back.
const LMDB: &str = "--backend=lmdb";

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn the_database_is_installed_and_exported_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let (state, _) = go_data_dir(dir.path(), &[LMDB]).await;
    forget_engine(dir.path());
    let server = Server::start(dir.path(), &[LMDB]);
    assert_eq!(state_of(&server).await, state);
    assert!(!snap(dir.path()).join("db").exists());
    assert!(server.terminate().success());
    // Another engine can import the export.
    forget_engine(dir.path());
    let server = Server::start(dir.path(), &["--backend", "memory"]);
    assert_eq!(state_of(&server).await, state);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn start_uses_newer_of_lmdb_and_exported_db() {
    let dir = tempfile::tempdir().expect("a folder");
    go_data_dir(dir.path(), &[LMDB]).await;
    // Our server writes more, and is killed before it can export the database.
    let server = Server::start(dir.path(), &[LMDB]);
    let channel = connect(&server.url()).await;
    write(&channel, "third").await;
    let ahead = read(&channel).await;
    server.kill();
    let server = Server::start(dir.path(), &[LMDB]);
    assert_eq!(state_of(&server).await, ahead);
    assert!(server.terminate().success());
    // The database is now as recent as the engine, so removing the engine's directory loses nothing.
    let kept = names(dir.path()).into_iter().find(|name| name.starts_with("lmdb")).expect("an engine");
    let old = snap(dir.path()).join(kept);
    let aside = dir.path().join("aside");
    fs::rename(&old, &aside).expect("moved");
    let server = Server::start(dir.path(), &[LMDB]);
    let channel = connect(&server.url()).await;
    assert_eq!(read(&channel).await, ahead);
    write(&channel, "fourth").await;
    let newest = read(&channel).await;
    assert!(server.terminate().success());
    // An old engine beside a newer database: what etcd's own server leaves.
    forget_engine(dir.path());
    fs::rename(&aside, &old).expect("moved back");
    let server = Server::start(dir.path(), &[LMDB]);
    assert_eq!(state_of(&server).await, newest);
    assert!(!old.exists(), "data that nobody can use is removed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn a_damaged_database_is_named() {
    let dir = tempfile::tempdir().expect("a folder");
    go_data_dir(dir.path(), &[]).await;
    forget_engine(dir.path());
    let path = snap(dir.path()).join("db");
    fs::write(&path, "this is no database").expect("written");
    let refusal = Server::try_start(dir.path(), &[]).err().expect("it does not start");
    assert!(refusal.output.contains(&path.display().to_string()), "{}", refusal.output);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn every_clean_stop_leaves_a_database_unless_told_not_to() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = snap(dir.path()).join("db");
    let server = Server::start(dir.path(), &[LMDB, "--stop-export-timeout", "0"]);
    write(&connect(&server.url()).await, "first").await;
    assert!(server.terminate().success());
    assert!(!path.exists());
    // The export times out, which is logged but is not a failure.
    let server = Server::start(dir.path(), &["--stop-export-timeout", "1ns"]);
    let pid = server.pid();
    let state = state_of(&server).await;
    let said = server.terminate_and_read();
    assert!(
        said.contains("there was not enough time") && said.contains("--stop-export-timeout"),
        "{pid}: {said}"
    );
    assert_eq!(
        names(dir.path()).iter().filter(|name| name.contains("db") && !name.contains("lmdb")).count(),
        0
    );
    let server = Server::start(dir.path(), &[]);
    assert!(server.terminate().success());
    // The exported database is complete, so the engine can be removed.
    forget_engine(dir.path());
    assert_eq!(state_of(&Server::start(dir.path(), &[])).await, state);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[cfg(feature = "lmdb")]
#[ignore = "full tier"]
async fn an_export_that_is_too_large_for_its_timeout_does_not_begin() {
    use oxetcd_api::etcdserverpb::PutRequest;
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::start(dir.path(), &[LMDB, "--stop-export-timeout=50ms"]);
    let mut kv = oxetcd_grpc::etcdserverpb::kv_client::KvClient::new(connect(&server.url()).await);
    // The history counts too.
    for _ in 0..11 {
        let put = PutRequest { key: "key".into(), value: vec![7; 1_000_000].into(), ..Default::default() };
        kv.put(put).await.expect("written");
    }
    let said = server.terminate_and_read();
    assert!(
        said.contains(r#""error":"there was not enough time"#) && said.contains(r#"bytes":11000"#),
        "{said}"
    );
    assert!(!snap(dir.path()).join("db").exists());
}

#[test]
fn a_data_dir_that_was_never_finished_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    fs::create_dir(dir.path().join("member")).expect("made");
    fs::write(dir.path().join("member/unfinished"), "").expect("written");
    let refusal = Server::try_start(dir.path(), &[]).err().expect("it does not start");
    assert!(!refusal.status.success() && refusal.output.contains("is incomplete"), "{}", refusal.output);
    assert_eq!(
        fs::read_dir(dir.path().join("member")).expect("a folder").count(),
        1,
        "nothing is made there"
    );
}

//! `member/snap/db` beside an engine's directory: it is current or gone, and never goes with the only copy of
//! data.

use crate::{
    state::{State, connect, go_data_dir, snap, state_of, write},
    support::{Server, engines},
};
use oxetcd_datadir::{EngineDir, EngineOptions, OldExport, convert_engine};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;
use oxetcd_testkit::{beside, skip};
use std::{
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tempfile::TempDir;

fn folder_engines() -> impl Iterator<Item = &'static str> {
    engines().into_iter().skip(1)
}

/// The directory of a member that has stopped cleanly, and the path of its `db`.
fn stopped(engine: &str) -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().expect("a folder");
    assert!(Server::start(dir.path(), &["--backend", engine]).terminate().success());
    let path = snap(dir.path()).join("db");
    assert!(bytes(&path) > 0);
    (dir, path)
}

fn bytes(path: &Path) -> u64 {
    path.metadata().expect("a file").len()
}

async fn write_and_crash(dir: &Path, engine: &str) -> State {
    let server = Server::start(dir, &["--backend", engine, "--snapshot-count", "10"]);
    write(&connect(&server.url()).await, "later").await;
    server.wait_for_log("saved snapshot");
    let state = state_of(&server).await;
    server.kill();
    state
}

async fn assert_restore_fails_and_conversion_works(dir: &Path, state: &State) {
    let mut restore = Command::new(beside("oxetcd-cli", "etcdutl"));
    restore.args(["snapshot", "restore", "member/snap/db", "--skip-hash-check"]).current_dir(dir);
    let output = restore.output().expect("it runs");
    let has_advice = String::from_utf8_lossy(&output.stderr).contains("etcdutl convert");
    assert!(!output.status.success() && has_advice, "{output:?}");
    convert_engine(dir, "bolt", Duration::ZERO, &mut |_, _| {}).expect("converted");
    assert_eq!(state_of(&Server::start(dir, &["--backend", "bolt"])).await, *state);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_crash_leaves_no_outdated_database_to_restore() {
    for (before, engine) in folder_engines().flat_map(|engine| [("bolt", engine), (engine, engine)]) {
        let (dir, path) = stopped(before);
        let state = write_and_crash(dir.path(), engine).await;
        assert!(!path.exists(), "from {before} to {engine}");
        assert_restore_fails_and_conversion_works(dir.path(), &state).await;
    }
}

#[test]
#[ignore = "full tier"]
fn a_refused_start_keeps_the_database() {
    for (before, engine) in folder_engines().flat_map(|engine| [("bolt", engine), (engine, engine)]) {
        let (dir, path) = stopped(before);
        let database = fs::read(&path).expect("read");
        let wrong_wal = format!("--wal-dir={}", dir.path().join("elsewhere").display());
        // The token's key is read after the data are loaded.
        for flag in [&wrong_wal, "--auth-token=jwt,priv-key=missing,sign-method=RS256"] {
            assert!(Server::try_start(dir.path(), &["--backend", engine, flag]).is_err());
            assert!(fs::read(&path).expect("kept") == database, "from {before} to {engine}: {flag}");
        }
    }
}

#[test]
fn the_memory_engine_keeps_the_database() {
    let (dir, path) = stopped("bolt");
    let database = fs::read(&path).expect("read");
    Server::start(dir.path(), &["--backend", "memory"]).kill();
    assert!(fs::read(&path).expect("kept") == database);
}

#[test]
fn a_database_is_redundant_only_if_the_engine_has_its_entries() {
    let fill = |engine: &dyn Engine, index: u64, has_key| {
        let mut batch = Batch::new();
        batch.put(Table::Meta, "consistent_index", index.to_be_bytes().to_vec());
        if has_key {
            batch.put(Table::Key, "revision", "record");
        }
        engine.commit(&batch, Durability::Synced).expect("written");
    };
    for name in folder_engines() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("db");
        let home = EngineDir::for_engine(name, dir.path(), EngineOptions { max_bytes: None }).expect("known");
        let engine = home.open_latest().expect("created").engine;
        fill(&*engine, 7, true);
        let is_redundant = || OldExport::find(&home, &*engine).expect("a sound engine").is_some();
        for (index, has_key, expected) in
            [(0, false, true), (0, true, false), (6, true, true), (7, true, true), (8, true, false)]
        {
            let file = Bolt::open(&path).expect("opened");
            fill(&file, index, has_key);
            assert!(!is_redundant(), "a writer has it open");
            drop(file);
            assert_eq!(is_redundant(), expected, "{name}: index {index}, key {has_key}");
        }
        fs::write(&path, [7; 20_000]).expect("damaged");
        assert!(!is_redundant(), "its index is unknown");
    }
}

#[test]
#[ignore = "full tier"]
fn the_next_export_has_the_owner_and_mode_of_the_removed_one() {
    for engine in folder_engines() {
        let (dir, path) = stopped(engine);
        fs::set_permissions(&path, Permissions::from_mode(0o640)).expect("it is ours");
        if chown(&path, Some(1234), Some(5678)).is_err() {
            skip("files of other users need root");
        }
        let access = || path.metadata().ok().map(|file| (file.uid(), file.gid(), file.mode()));
        let before = access();
        let server = Server::start(dir.path(), &[]);
        assert_eq!(access(), None);
        assert!(server.terminate().success());
        assert_eq!(access(), before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_linked_database_is_emptied_and_its_hard_links_stay_intact() {
    for engine in folder_engines() {
        let (dir, path) = stopped(engine);
        let [target, backup] = ["target", "backup"].map(|name| dir.path().join(name));
        let database = fs::read(&path).expect("read");
        fs::rename(&path, &target).expect("moved");
        symlink(&target, &path).and_then(|()| fs::hard_link(&target, &backup)).expect("linked");
        assert!(Server::start(dir.path(), &[]).terminate().success());
        assert!(bytes(&target) > 0);
        let state = write_and_crash(dir.path(), engine).await;
        assert_eq!(bytes(&target), 0);
        assert_restore_fails_and_conversion_works(dir.path(), &state).await;
        assert!(path.is_symlink() && fs::read(&backup).expect("kept") == database);
    }
}

#[test]
#[ignore = "full tier"]
fn a_mounted_database_is_emptied() {
    for engine in folder_engines() {
        let (dir, path) = stopped(engine);
        let mounted = |inner: &Command| {
            let mut command = Command::new("unshare");
            command.args(["-rm", "sh", "-c", r#"mount --bind "$0" "$0" && exec "$@""#]).arg(&path);
            command.arg(inner.get_program()).args(inner.get_args());
            command
        };
        if !mounted(&Command::new("true")).status().is_ok_and(|status| status.success()) {
            return skip("cannot mount in a user namespace");
        }
        for _ in 0..2 {
            Server::launch(mounted(&Server::command(dir.path(), &[]))).expect("it starts").kill();
            assert_eq!(bytes(&path), 0);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_start_frees_the_database_before_it_installs_a_snapshot_unless_it_has_just_imported_it() {
    for (before, engine) in folder_engines().flat_map(|engine| [("bolt", engine), (engine, engine)]) {
        // The log and a received database are ahead of the engine and its export.
        let (old, _) = stopped(before);
        let dir = tempfile::tempdir().expect("a folder");
        let (state, index) = go_data_dir(dir.path(), &[]).await;
        let path = snap(dir.path()).join("db");
        let snapshot = fs::read(&path).expect("read");
        for name in ["db", engine].into_iter().filter(|name| snap(old.path()).join(name).exists()) {
            fs::rename(snap(old.path()).join(name), snap(dir.path()).join(name)).expect("moved");
        }
        let received = snap(dir.path()).join(format!("{index:016x}.snap.db"));
        fs::write(&received, "damage ends the start at the installation").expect("written");
        assert!(Server::try_start(dir.path(), &["--backend", engine]).is_err());
        assert_eq!(bytes(&path) > 0, before == "bolt", "from {before} to {engine}");
        fs::write(&received, snapshot).expect("written");
        assert_eq!(state_of(&Server::start(dir.path(), &["--backend", engine])).await, state);
        assert!(!path.exists());
    }
}

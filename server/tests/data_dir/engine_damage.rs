//! Starts that fail, on every engine: they name the data that is damaged, and destroy none.

use crate::{
    state::{State, connect, contents, names, read, snap, state_of, write},
    support::{Server, engines},
};
use oxetcd_datadir::convert_engine;
use oxetcd_testkit::env_number;
use std::{fs, path::Path, process::Command, time::Duration};

const FLAGS: [&str; 2] = ["--snapshot-count", "10"];

/// A killed member whose log begins after its last clean stop.
async fn killed_member(dir: &Path, engine: &str) -> State {
    let server = Server::start(dir, &["--backend", engine]);
    write(&connect(&server.url()).await, "exported").await;
    assert!(server.terminate().success());
    let server = Server::start(dir, &FLAGS);
    let channel = connect(&server.url()).await;
    for round in ["first", "second", "third"] {
        write(&channel, round).await;
        server.wait_for_log("saved snapshot");
    }
    let state = read(&channel).await;
    server.kill();
    state
}

fn copy(from: &Path) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a folder");
    assert!(
        Command::new("cp").arg("-a").arg(from.join("member")).arg(dir.path()).status().expect("cp").success()
    );
    dir
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn after_a_failed_start_repairing_the_file_brings_everything_back() {
    let mut rng = fastrand::Rng::with_seed(env_number("OXETCD_SEED").unwrap_or(1));
    for engine in engines() {
        let original = tempfile::tempdir().expect("a folder");
        let state = killed_member(original.path(), engine).await;
        let data = Path::new("member/snap").join(if engine == "bolt" { "db" } else { engine });
        let mut files = contents(&snap(original.path()));
        files.retain(|path, bytes| path.starts_with(original.path().join(&data)) && !bytes.is_empty());
        let mut failures = 0;
        for ((path, bytes), damage) in
            files.iter().flat_map(|file| ["bit", "cut", "gone"].map(|damage| (file, damage)))
        {
            let dir = copy(original.path());
            let path = dir.path().join(path.strip_prefix(original.path()).expect("below it"));
            let mut damaged = bytes.clone();
            let at = rng.usize(..bytes.len().min(10_000));
            damaged[at] ^= 1 << rng.u8(..8);
            damaged.truncate(if damage == "cut" { at } else { usize::MAX });
            if damage == "gone" { fs::remove_file(&path) } else { fs::write(&path, damaged) }
                .expect("damaged");
            let Err(refusal) = Server::try_start(dir.path(), &FLAGS) else { continue };
            let case = format!("{damage} at {at} of {path:?}");
            let said = refusal.output.lines().last().unwrap_or_default();
            assert!(said.contains(&*dir.path().join(&data).to_string_lossy()), "{case}: {said}");
            if engine != "bolt" {
                convert_engine(dir.path(), "bolt", Duration::ZERO, &mut |_, _| {}).expect_err(&case);
            }
            fs::write(&path, bytes).unwrap_or_else(|error| panic!("{case}: {error}"));
            assert_eq!(state_of(&Server::start(dir.path(), &FLAGS)).await, state, "{case}");
            failures += 1;
        }
        assert!(failures > 0, "no start on {engine} failed");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_damaged_export_blocks_neither_the_start_nor_a_conversion() {
    for engine in engines().into_iter().skip(1) {
        let dir = tempfile::tempdir().expect("a folder");
        let state = killed_member(dir.path(), engine).await;
        fs::write(snap(dir.path()).join("db"), [7; 20_000]).expect("written");
        let converted = copy(dir.path());
        assert_eq!(
            convert_engine(converted.path(), "bolt", Duration::ZERO, &mut |_, _| {})
                .expect("converted")
                .source,
            engine
        );
        assert_eq!(state_of(&Server::start(converted.path(), &FLAGS)).await, state, "{engine}");
        let server = Server::start(dir.path(), &FLAGS);
        assert!(server.process().log().contains("ignored the damaged database"), "{engine}");
        assert_eq!(state_of(&server).await, state, "{engine}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_damaged_database_that_the_engine_cannot_replace_is_kept() {
    for engine in engines().into_iter().skip(1) {
        let dir = tempfile::tempdir().expect("a folder");
        let aside = tempfile::tempdir().expect("a folder");
        // As if etcd had run since the engine was last used.
        assert!(Server::start(aside.path(), &["--backend", engine]).terminate().success());
        killed_member(dir.path(), "bolt").await;
        fs::rename(snap(aside.path()).join(engine), snap(dir.path()).join(engine)).expect("moved");
        let path = snap(dir.path()).join("db");
        let mut bytes = fs::read(&path).expect("read");
        bytes[..8192].fill(0);
        fs::write(&path, &bytes).expect("written");
        let refusal =
            convert_engine(dir.path(), "bolt", Duration::ZERO, &mut |_, _| {}).expect_err("refused");
        let exited = Server::try_start(dir.path(), &FLAGS).err().expect("it does not start");
        for said in [refusal.to_string(), exited.output] {
            assert!(said.contains(&*path.to_string_lossy()), "{engine}: {said}");
        }
        assert!(fs::read(&path).expect("read") == bytes, "{engine}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn a_start_that_fails_after_an_import_stays_on_bolt() {
    let dir = tempfile::tempdir().expect("a folder");
    let state = killed_member(dir.path(), "bolt").await;
    let before = names(dir.path());
    let wrong_wal = dir.path().join("elsewhere");
    for engine in engines().into_iter().skip(1) {
        let flags = ["--backend", engine, "--wal-dir", &wrong_wal.to_string_lossy()];
        let refusal = Server::try_start(dir.path(), &flags).err().expect("it does not start");
        assert!(refusal.output.contains("there is no write-ahead log"), "{}", refusal.output);
        assert_eq!(names(dir.path()), before, "{engine}");
    }
    assert_eq!(state_of(&Server::start(dir.path(), &["--backend", "bolt"])).await, state);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn logged_advice_recovers_damaged_engine_after_clean_stop() {
    for engine in engines().into_iter().skip(1) {
        let dir = tempfile::tempdir().expect("a folder");
        let state = killed_member(dir.path(), engine).await;
        assert!(Server::start(dir.path(), &FLAGS).terminate().success());
        let path = snap(dir.path()).join(engine);
        for file in contents(&path).keys() {
            fs::write(file, "junk").expect("written");
        }
        let refusal = Server::try_start(dir.path(), &FLAGS).err().expect("it does not start");
        assert!(refusal.output.contains("move that engine's directory out"), "{}", refusal.output);
        fs::rename(path, dir.path().join("damaged")).expect("moved");
        assert_eq!(state_of(&Server::start(dir.path(), &["--backend", engine])).await, state, "{engine}");
    }
}

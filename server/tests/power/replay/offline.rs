//! Power cuts during commands that write files. An interrupted one leaves the old state, its whole result or
//! a clear refusal, and can be repeated. One that has exited successfully leaves its result.
//!
//! covers: etcdutl convert --backend --data-dir

use super::{
    cuts::Cuts,
    recording::{new_root, read_tree, record},
    state::{DATA, DATABASE, LIMITS, SNAP, engines, member, read_log, stopped_member},
};
use crate::support::{Server, http_get};
use oxetcd_datadir::EngineDir;
use std::{fs, path::Path, process::Command};

/// `program args... path`.
fn tool(program: &str, args: &[&str], path: &Path) -> Command {
    let mut command = Command::new(oxetcd_testkit::beside("oxetcd-cli", program));
    command.args(args).arg(path).env("OXETCD_LIMITS", LIMITS);
    command
}

fn save(server: &Server, path: &Path) -> Command {
    tool("etcdctl", &["--endpoints", server.endpoint(), "--dial-timeout=2m", "snapshot", "save"], path)
}

fn run(mut command: Command) -> Result<(), String> {
    let output = command.output().unwrap();
    let failure = || format!("{command:?} fails: {}", String::from_utf8_lossy(&output.stderr));
    output.status.success().then_some(()).ok_or_else(failure)
}

/// Checks a command that replaces the file `backup`.
fn check_replacement<'a>(command: impl Fn(&Path) -> Command + 'a) -> Cuts<'a> {
    const OLD: &[u8] = b"the previous backup";
    let root = new_root();
    let path = root.path().join("backup");
    fs::write(&path, OLD).unwrap();
    let history = record(root.path(), &command(&path));
    run(tool("etcdutl", &["snapshot", "status"], &path)).unwrap();
    let result = fs::read(&path).unwrap();
    Cuts::check("bolt", history, move |image| {
        let root = image();
        let path = root.path().join("backup");
        match fs::read(&path).unwrap_or_default() {
            found if found == result => Ok(1),
            found if found == OLD => run(command(&path)).map(|()| 0),
            found => Err(format!("the backup's {} bytes are neither the old nor the new ones", found.len())),
        }
    })
}

#[test]
#[ignore = "full tier"]
fn snapshot_save_and_archive_restore() {
    if !engines().contains(&"bolt") {
        return;
    }
    let (source, _) = stopped_member("bolt");
    let archive = source.path().join("archive").display().to_string();
    let server =
        Server::launch(member(source.path(), &["--archive-url", &archive, "--archive-interval=1s"])).unwrap();
    check_replacement(|path| save(&server, path)).assert_needs_sync("backup", "to backup");

    let restore = |path: &Path| tool("etcdutl", &["archive", "restore", &archive, "--output"], path);
    let is_current =
        || http_get(server.endpoint(), "/metrics").1.contains("\noxetcd_archive_age_seconds 0\n");
    server.process().wait_until(|| is_current().then_some(())).unwrap();
    assert!(server.terminate().success());
    check_replacement(restore);
}

#[test]
#[ignore = "full tier"]
fn snapshot_restore() {
    for engine in engines() {
        let (source, state) = stopped_member("bolt");
        let backup = source.path().join("backup");
        run(save(&Server::launch(member(source.path(), &[])).unwrap(), &backup)).unwrap();
        let args = [
            "snapshot",
            "restore",
            backup.to_str().unwrap(),
            "--bump-revision=0",
            "--backend",
            engine,
            "--data-dir",
        ];
        let restore = |root: &Path| tool("etcdutl", &args, &root.join(DATA));
        let root = new_root();
        Cuts::check(engine, record(root.path(), &restore(root.path())), |image| {
            let copy = image();
            let root = copy.path();
            if read_tree(root).values().all(Option::is_none) {
                run(restore(root))?;
                return state.expect_in(root).map(|()| 0);
            }
            let log = read_log(root);
            match state.expect_in(root) {
                // The refusal says to remove the directory, which leads to the case above.
                Err(refusal) if refusal.contains("the command that created it was interrupted") => Ok(0),
                started => started.and(log).map(|_| 1),
            }
        });
    }
}

/// Checks a command that rewrites the data of a member on `engine`. `outcome` reads what the command is meant
/// to change.
fn check_rewrite<T: PartialEq>(name: &str, engine: &str, args: &[&str], outcome: impl Fn(&Path) -> T) {
    let (root, state) = stopped_member(engine);
    let command = |root: &Path| tool("etcdutl", &[args, &["--data-dir"]].concat(), &root.join(DATA));
    let before = outcome(root.path());
    let history = record(root.path(), &command(root.path()));
    let result = outcome(root.path());
    assert!(before != result, "{args:?} has changed nothing");
    Cuts::check(name, history, |image| {
        let root = image();
        let is_done = outcome(root.path()) == result;
        state.expect_in(root.path())?;
        // The start has removed the leftovers, with which a repetition must cope too.
        let root = image();
        run(command(root.path()))?;
        if outcome(root.path()) == before {
            return Err("the repeated command has changed nothing".to_owned());
        }
        state.expect_in(root.path()).map(|()| usize::from(is_done))
    });
}

#[test]
#[ignore = "full tier"]
fn conversion() {
    let all = crate::support::engines();
    let recorded = engines();
    let ring: Vec<_> = all.into_iter().filter(|engine| *engine != "rocksdb").collect();
    for (source, target) in ring.iter().zip(ring.iter().cycle().skip(1)) {
        if source != target && recorded.contains(source) {
            check_rewrite(
                &format!("{source} to {target}"),
                source,
                &["convert", "--backend", target],
                |root| EngineDir::found_in(&root.join(SNAP)),
            );
        }
    }
}

#[test]
#[ignore = "full tier"]
fn offline_defragmentation_and_migration() {
    if engines().contains(&"bolt") {
        for args in [&["defrag"][..], &["migrate", "--target-version=3.6", "--force"]] {
            check_rewrite("bolt", "bolt", args, |root| fs::read(root.join(DATABASE)).ok());
        }
    }
}

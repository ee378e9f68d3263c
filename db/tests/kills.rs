//! Kills under 16 writers. The tests have a process of their own, because its children briefly inherit file
//! locks.

use oxetcd_db::{Bolt, Db, Result, WatchCreateRequest};
use oxetcd_storage_lmdb::Lmdb;
use oxetcd_storage_sled::Sled;
use oxetcd_testkit::Process;
use std::{env, path::Path, process::Command, thread};

/// Makes a test the child, which writes to this directory.
const CHILD_DIR: &str = "OXETCD_KILLS_DIR";

fn report(witness: &str, revision: i64, value: &[u8]) {
    println!("{witness} {revision} {} seen", value.escape_ascii());
}

fn work_until_killed(db: &Db) {
    let watch = db.watch(WatchCreateRequest::key("key")).unwrap();
    thread::scope(|scope| {
        for _ in 0..16 {
            scope.spawn(|| {
                loop {
                    let value = fastrand::u64(..).to_string();
                    report("writer", db.put("key", &value).unwrap(), value.as_bytes());
                }
            });
        }
        scope.spawn(|| watch.flatten().for_each(|event| report("watcher", event.revision(), event.value())));
        let mut last = 0;
        loop {
            if let Some(kv) = db.get("key").unwrap().filter(|kv| kv.mod_revision != last) {
                last = kv.mod_revision;
                report("reader", last, &kv.value);
            }
            thread::yield_now();
        }
    });
}

/// Checks that every write that a writer, reader or watcher has seen survives a kill. `OXETCD_KILLS` sets the
/// number of kills.
fn check(test: &str, open: impl Fn(&Path) -> Result<Db>) {
    if let Some(dir) = env::var_os(CHILD_DIR) {
        return work_until_killed(&open(dir.as_ref()).unwrap());
    }
    let dir = tempfile::tempdir().unwrap();
    for seed in 0..env::var("OXETCD_KILLS").map_or(3, |kills| kills.parse().unwrap()) {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args([test, "--exact", "--nocapture", "--quiet"]).env(CHILD_DIR, dir.path());
        command.env("OXETCD_LIMITS", format!("{seed}"));
        let child = Process::spawn(command);
        for witness in ["writer", "reader", "watcher"].repeat(3) {
            child.wait_for_log(witness);
        }
        child.kill();
        let db = open(dir.path()).unwrap();
        for line in child.log().lines() {
            let [_, revision, value, "seen"] = line.split(' ').collect::<Vec<_>>()[..] else { continue };
            let found = db.get_at("key", revision.parse().unwrap());
            assert!(matches!(&found, Ok(Some(kv)) if kv.value == value), "{line}: {found:?}");
        }
    }
}

#[test]
fn on_bolt() {
    check("on_bolt", |dir| Db::open(Bolt::open(dir.join("db"))?));
}

#[test]
fn on_lmdb() {
    check("on_lmdb", |dir| Db::open(Lmdb::open(dir, Default::default())?));
}

#[test]
fn on_sled() {
    check("on_sled", |dir| Db::open(Sled::open(dir, Default::default())?));
}

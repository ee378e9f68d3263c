//! bbolt's format keeps the contract, and stays bbolt's format.

use oxetcd_storage::{
    Batch, Durability, Engine, Error, Op, Result, Table,
    contract::{Model, Subject},
    internal::commit_in_pieces,
};
use oxetcd_storage_bolt::{Bolt, Reader};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

struct OnBolt;

impl Subject for OnBolt {
    type Engine = Bolt;

    fn open(&self, dir: &Path) -> Result<Bolt> {
        Bolt::open(dir.join("db"))
    }

    fn disk_multiple(&self) -> u64 {
        3
    }
}

oxetcd_storage::engine_contract!(OnBolt, durable, strict, robust, bounded);

/// A deterministic pseudo-random number generator.
fn random(seed: u64) -> impl FnMut(u64) -> u64 {
    let mut rng = fastrand::Rng::with_seed(seed);
    move |end| rng.u64(..end)
}

#[test]
fn every_commit_leaves_a_sound_file() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("db");
    let mut random = random(7);
    for round in 0..40 {
        let engine = Bolt::open(&path).expect("it opens");
        // Grows, then shrinks to nothing.
        let deletions = if round < 25 { 3 } else { 9 };
        for _ in 0..5 {
            let mut batch = Batch::new();
            for _ in 0..random(400) {
                let table = [Table::Key, Table::Lease, Table::Meta][random(3) as usize];
                let key_bytes = [8, 8, 8, 40, 3000][random(5) as usize];
                let mut key = random(700).to_be_bytes().to_vec();
                key.resize(key_bytes, 1);
                if random(10) < deletions {
                    batch.delete(table, key);
                } else {
                    let longest = if random(40) == 0 { 20_000 } else { 200 };
                    batch.put(table, key, vec![7; random(longest) as usize]);
                }
            }
            engine.commit(&batch, Durability::Buffered).expect("committed");
        }
        drop(engine);
        let report = Reader::open(&path).and_then(|reader| reader.check());
        report.unwrap_or_else(|damage| panic!("after round {round}: {damage}"));
    }
}

fn open_with(path: &Path, key: &'static str) -> Bolt {
    let engine = Bolt::open(path).unwrap();
    let mut batch = Batch::new();
    batch.put(Table::Key, key, vec![7; 10_000]).put(Table::Meta, key, "");
    engine.commit(&batch, Durability::Synced).unwrap();
    engine
}

/// Runs itself again in a mount namespace.
#[test]
fn a_bind_mounted_file_survives() {
    const MOUNTED: &str = "OXETCD_MOUNTED_DB";
    if let Some(path) = std::env::var_os(MOUNTED).map(PathBuf::from) {
        let engine = open_with(&path, "old");
        assert!(engine.defragment().unwrap_err().to_string().contains("mount point"));
        engine.commit(Batch::new().put(Table::Lease, "later", ""), Durability::Synced).unwrap();
        let received = path.with_file_name("received");
        let wanted = Model::read(&open_with(&received, "received"));
        assert!(matches!(Bolt::adopt(&received, &path), Err(Error::Locked(_))));
        drop(engine);
        assert!(Model::read(&Bolt::adopt(&received, &path).unwrap()) == wanted, "the adopted data");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let volume = dir.path().join("volume");
    drop((open_with(&volume, "first"), File::create(&path).unwrap()));
    let mounted = |command: &[&str]| {
        let mut unshare = Command::new("unshare");
        unshare.args(["-rm", "sh", "-c", r#"mount --bind "$0" "$OXETCD_MOUNTED_DB" && exec "$@""#]);
        unshare.arg(&volume).args(command).env(MOUNTED, &path).status().is_ok_and(|status| status.success())
    };
    if !mounted(&["true"]) {
        return oxetcd_testkit::skip("cannot bind-mount in a user namespace");
    }
    let program = std::env::current_exe().unwrap();
    assert!(mounted(&[program.to_str().unwrap(), "--exact", "a_bind_mounted_file_survives"]));
    assert!(Bolt::open(&volume).unwrap().get(Table::Key, b"received").unwrap().is_some());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
}

/// Runs itself again on a small file system.
#[test]
fn a_packed_leaf_is_split_when_a_full_disk_has_no_adjacent_pages() {
    const SMALL: &str = "OXETCD_SMALL_DISK";
    if let Some(dir) = std::env::var_os(SMALL).map(PathBuf::from) {
        let engine = Bolt::open(dir.join("db")).unwrap();
        let put = |number: u64, bytes| Op {
            table: Table::Key,
            key: key(number),
            value: Some(vec![1; bytes].into()),
        };
        let compact = |numbers: std::iter::StepBy<std::ops::Range<u64>>| {
            let batch =
                numbers.map(|number| Op { table: Table::Key, key: key(number), value: None }).collect();
            commit_in_pieces(&batch, &|piece| engine.commit(piece, Durability::Synced)).unwrap();
        };
        // Leaves of four pages, and of one. Deleting every second of the latter leaves single free pages.
        let records = (0..140).map(|n| put(n, 2100)).chain((1000..2600).map(|n| put(n, 3900)));
        engine.commit(&records.collect(), Durability::Synced).unwrap();
        engine.defragment().unwrap();
        compact((1000..2600).step_by(2));
        let fits = |number: &u64| {
            engine.commit(&[put(*number, 12_000)].into_iter().collect(), Durability::Synced).is_ok()
        };
        let added = (10_000..).take_while(fits).count();
        compact((0..140).step_by(7));
        assert_eq!(Model::read(&engine).table(Table::Key).len(), 120 + 800 + added);
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let on_small_disk = |command: &[&str]| {
        let mut unshare = Command::new("unshare");
        unshare.args(["-rm", "sh", "-c", r#"mount -t tmpfs -o size=64m tmpfs "$0" && exec "$@""#]);
        unshare
            .arg(dir.path())
            .args(command)
            .env(SMALL, dir.path())
            .status()
            .is_ok_and(|status| status.success())
    };
    if !on_small_disk(&["true"]) {
        return oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
    }
    let program = std::env::current_exe().unwrap();
    let name = "a_packed_leaf_is_split_when_a_full_disk_has_no_adjacent_pages";
    assert!(on_small_disk(&[program.to_str().unwrap(), "--exact", name]));
}

fn key(number: u64) -> bytes::Bytes {
    number.to_be_bytes().to_vec().into()
}

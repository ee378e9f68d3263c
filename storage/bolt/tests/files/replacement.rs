//! Replacing the database file: what other programs see of the old one, and what the new one inherits.
//!
//! No test of this program may start a process: between `fork` and `exec` it would hold the files open for
//! writing.

#![cfg(target_os = "linux")]

use oxetcd_storage::{Batch, Durability, Engine, Table, contract::Model};
use oxetcd_storage_bolt::{Bolt, Reader};
use std::{
    fs::{self, File, Permissions},
    io::Read,
    os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink},
    path::{Path, PathBuf},
};

fn put(engine: &Bolt, key: &'static str) {
    let mut batch = Batch::new();
    batch.put(Table::Key, key, vec![7; 10_000]).put(Table::Meta, key, "");
    engine.commit(&batch, Durability::Buffered).unwrap();
}

fn open_with(path: &Path, key: &'static str) -> Bolt {
    let engine = Bolt::open(path).unwrap();
    put(&engine, key);
    engine
}

fn content(path: &Path) -> Model {
    Model::read(&Bolt::open(path).unwrap())
}

fn defragment(engine: Bolt, _: &Path) -> Bolt {
    engine.defragment().unwrap();
    engine
}

fn adopt(_old: Bolt, path: &Path) -> Bolt {
    let received = path.with_file_name("received");
    drop(open_with(&received, "received"));
    let engine = Bolt::adopt(&received, path).unwrap();
    assert!(!received.exists());
    engine
}

const REPLACEMENTS: [fn(Bolt, &Path) -> Bolt; 2] = [defragment, adopt];

fn new_path() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    (dir, path)
}

#[test]
fn a_reader_keeps_every_byte_of_the_old_file() {
    for replace in REPLACEMENTS {
        let (_dir, path) = new_path();
        let engine = open_with(&path, "old");
        let before = fs::read(&path).unwrap();
        let mut reader = File::open(&path).unwrap();
        let mut after = Vec::new();
        drop(replace(engine, &path));
        reader.read_to_end(&mut after).unwrap();
        assert!(after == before);
    }
}

/// bbolt would create a database in an empty file, and take a valid one for the current data.
#[test]
fn a_writer_that_waits_for_the_lock_gets_neither_stale_data_nor_an_empty_file() {
    for replace in REPLACEMENTS {
        let (_dir, path) = new_path();
        let engine = open_with(&path, "old");
        let waiter = File::options().read(true).write(true).open(&path).unwrap();
        let _engine = replace(engine, &path);
        assert!(waiter.metadata().unwrap().len() > 0);
        assert!(Reader::new(waiter).is_err());
    }
}

#[test]
fn a_removed_or_replaced_file_is_written_again() {
    let triggers: [fn(&Bolt); 3] =
        [|engine| engine.defragment().unwrap(), |engine| put(engine, "later"), |_| {}];
    for (trigger, is_replaced) in (0..3).flat_map(|trigger| [(trigger, false), (trigger, true)]) {
        let (dir, path) = new_path();
        let engine = open_with(&path, "first");
        let stale = fs::read(&path).unwrap();
        put(&engine, "second");
        fs::remove_file(&path).unwrap();
        if is_replaced {
            fs::write(&path, &stale).unwrap();
        }
        triggers[trigger](&engine);
        let wanted = Model::read(&engine);
        if trigger < 2 {
            // A copy of the open file has the state that a kill would leave.
            let (_dir, copy) = new_path();
            fs::copy(&path, &copy).unwrap();
            assert!(content(&copy) == wanted, "while the engine is open");
        }
        drop(engine);
        assert!(content(&path) == wanted, "after the close");
        let others = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
        let kept: Vec<_> =
            others.filter(|other| *other != path).map(|other| fs::read(other).unwrap()).collect();
        assert!(kept == Vec::from_iter(is_replaced.then_some(stale)), "the foreign file is kept");
    }
}

#[test]
fn a_file_that_was_moved_aside_is_written_again_and_kept() {
    for is_replaced in [false, true] {
        let (_dir, path) = new_path();
        let engine = open_with(&path, "first");
        let aside = path.with_extension("bak");
        fs::rename(&path, &aside).unwrap();
        if is_replaced {
            fs::copy(&aside, &path).unwrap();
        }
        let before = Model::read(&engine);
        put(&engine, "second");
        let after = Model::read(&engine);
        drop(engine);
        assert!(content(&path) == after, "the database");
        assert!(content(&aside) == before, "the moved file");
    }
}

#[test]
fn a_directory_that_was_restored_under_an_open_engine_is_left_alone() {
    let (dir, path) = new_path();
    let old = open_with(&path, "old");
    fs::remove_dir_all(dir.path()).unwrap();
    fs::create_dir(dir.path()).unwrap();
    let restored = Model::read(&open_with(&path, "restored"));
    put(&old, "later");
    assert!(old.defragment().unwrap_err().to_string().contains("removed or replaced"));
    drop(old);
    assert!(content(&path) == restored, "the restored database");
}

#[test]
fn a_symbolic_link_an_owner_and_a_mode_survive() {
    let other_file_system = tempfile::tempdir_in("/dev/shm");
    if other_file_system.is_err() {
        oxetcd_testkit::skip("a link to another file system needs /dev/shm");
    }
    let places = [tempfile::tempdir(), other_file_system];
    for place in places.into_iter().flatten() {
        let (_dir, path) = new_path();
        let target = place.path().join("data");
        symlink(&target, &path).unwrap();
        let mut engine = open_with(&path, "old");
        fs::set_permissions(&target, Permissions::from_mode(0o640)).unwrap();
        if chown(&target, Some(4711), Some(4712)).is_err() {
            oxetcd_testkit::skip("files of other users need root");
        }
        let access = || target.metadata().map(|file| (file.uid(), file.gid(), file.mode())).unwrap();
        let before = access();
        for replace in REPLACEMENTS {
            engine = replace(engine, &path);
            assert_eq!((path.read_link().unwrap(), access()), (target.clone(), before));
        }
        let wanted = Model::read(&engine);
        drop(engine);
        assert!(content(&target) == wanted, "the link's target");
        assert_eq!(fs::read_dir(place.path()).unwrap().count(), 1);
    }
}

#[test]
fn a_new_database_spares_the_copy_of_a_lost_one() {
    let (dir, path) = new_path();
    drop(open_with(&path, "old"));
    let bytes = fs::read(&path).unwrap();
    let inode = path.metadata().unwrap().ino();
    let copy = dir.path().join(format!("tmp-db.{inode}"));
    fs::write(&copy, &bytes).unwrap();
    let kept = dir.path().join(format!("db.kept.{}", copy.metadata().unwrap().ino()));
    // The copy of a database that is in place may be in the making.
    drop(Bolt::open(dir.path().join("other")).unwrap());
    assert!(copy.exists());

    fs::remove_file(&path).unwrap();
    for _ in 0..2 {
        drop(Bolt::open(&path).unwrap());
        assert!(fs::read(&kept).unwrap() == bytes);
    }
}

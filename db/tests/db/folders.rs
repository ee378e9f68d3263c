//! Engines in directories that hold more than their own files.

use crate::Outcome;
use oxetcd_db::{Bolt, Db, Engine, storage};
use oxetcd_storage_lmdb::Lmdb;
use oxetcd_storage_sled::Sled;
use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};
use tempfile::TempDir;

fn open(engine: &str, dir: &Path) -> storage::Result<Arc<dyn Engine>> {
    Ok(match engine {
        "bolt" => Arc::new(Bolt::open(dir.join("data.db"))?),
        "lmdb" => Arc::new(Lmdb::open(dir, Default::default())?),
        _ => Arc::new(Sled::open(dir, Default::default())?),
    })
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_file() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.flatten().try_for_each(|entry| copy(&entry.path(), &to.join(entry.file_name())))
}

/// A database at revision 3, and its backup at revision 2 as the generation `old`.
struct Folder(&'static str, TempDir);

impl Folder {
    fn new(engine: &'static str) -> Outcome<Self> {
        let directory = Folder(engine, tempfile::tempdir()?);
        Db::open_dyn(directory.open()?)?.put("key", "old")?;
        copy(&directory.generation("1"), &directory.generation("old"))?;
        Db::open_dyn(directory.open()?)?.put("key", "new")?;
        Ok(directory)
    }

    fn open(&self) -> storage::Result<Arc<dyn Engine>> {
        open(self.0, self.1.path())
    }

    fn revision(&self) -> Outcome<i64> {
        Ok(Db::open_dyn(self.open()?)?.revision())
    }

    fn generation(&self, number: &str) -> PathBuf {
        self.1.path().join(if self.0 == "lmdb" {
            format!("data.{number}.mdb")
        } else {
            format!("db.{number}")
        })
    }
}

#[test]
fn files_of_another_engine_block_creation_but_not_opening() -> Outcome {
    let engines = ["bolt", "lmdb", "sled"];
    let all = tempfile::tempdir()?;
    for first in engines {
        let dir = tempfile::tempdir()?;
        open(first, dir.path())?;
        for second in engines.into_iter().filter(|second| *second != first) {
            let error = open(second, dir.path()).err().expect(second).to_string();
            assert!(error.contains(&format!("is a database of {first}")), "{error}");
        }
        copy(dir.path(), all.path())?;
    }
    Ok(engines.into_iter().try_for_each(|engine| open(engine, all.path()).map(drop))?)
}

#[test]
fn copies_and_stray_files_are_neither_opened_nor_removed() -> Outcome {
    for directory in [Folder::new("lmdb")?, Folder::new("sled")?] {
        let copies =
            ["0", "01", "+1", "2", "20260101", "18446744073709551615"].map(|name| directory.generation(name));
        copies.iter().try_for_each(|path| copy(&directory.generation("old"), path))?;
        let files = [
            "db.7",
            "db.7.tmp",
            "data.7.mdb",
            "data.7.mdb.bak",
            "data.7.mdb.tmp",
            "db.8/notes",
            "db.2.tmp/notes",
            "data.8.mdb/notes",
        ]
        .map(|name| directory.1.path().join(name));
        for path in &files {
            fs::create_dir_all(path.parent().unwrap())?;
            fs::write(path, "mine")?;
        }
        assert!(directory.open()?.defragment().is_err(), "a copy has the next generation's name");
        assert_eq!(directory.revision()?, 3);
        for path in copies.iter().chain(&files) {
            assert!(path.exists(), "{path:?}");
        }
    }
    Ok(())
}

#[test]
fn only_previous_generation_is_removed() -> Outcome {
    for directory in [Folder::new("lmdb")?, Folder::new("sled")?] {
        let [old, first] = ["old", "1"].map(|name| directory.generation(name));
        directory.open()?.defragment()?;
        copy(&old, &first)?;
        // As after a crash at the end of that defragmentation.
        storage::internal::generations::mark_replacing(&directory.generation("2"))?;
        assert!(directory.revision()? == 3 && !first.exists());
        copy(&old, &first)?;
        assert!(directory.revision().is_err(), "the marker counts only once");
        fs::rename(&first, directory.generation("kept"))?;
        directory.open()?.defragment()?;
        copy(&old, &first)?;
        assert!(directory.revision().unwrap_err().to_string().contains("cannot tell which"));
        fs::rename(first, directory.generation("20260101"))?;
        assert_eq!(directory.revision()?, 3);
        fs::rename(directory.generation("3"), directory.generation("aside"))?;
        assert_eq!(directory.revision()?, 2, "a backup by itself opens");
    }
    Ok(())
}

#[test]
fn a_backup_under_its_original_name_does_not_replace_the_live_database() -> Outcome {
    for directory in [Folder::new("lmdb")?, Folder::new("sled")?] {
        let [old, first, second, backup] = ["old", "1", "2", "backup"].map(|name| directory.generation(name));
        directory.open()?.defragment()?;
        fs::rename(&second, &backup)?;
        fs::rename(old, first)?;
        Db::open_dyn(directory.open()?)?.put("key", "live")?;
        fs::rename(&backup, &second)?;
        assert!(directory.revision().unwrap_err().to_string().contains("cannot tell which"));
        fs::rename(second, backup)?;
        assert_eq!(Db::open_dyn(directory.open()?)?.value("key")?, Some("live".into()));
    }
    Ok(())
}

#[test]
fn generations_of_earlier_releases_are_never_removed() -> Outcome {
    let directory = Folder::new("sled")?;
    let [old, first, second, dated] = ["old", "1", "2", "20260101"].map(|name| directory.generation(name));
    [&old, &first].iter().try_for_each(|path| fs::remove_file(path.join("generation")))?;
    File::open(old.join("journal"))?.set_modified(SystemTime::UNIX_EPOCH)?;
    for name in [&dated, &second] {
        fs::rename(&old, name)?;
        assert!(directory.revision().unwrap_err().to_string().contains("cannot tell which"));
        fs::rename(name, &old)?;
    }
    // As after a crash at the end of a defragmentation.
    fs::rename(&first, &second)?;
    fs::rename(&old, &first)?;
    fs::write(second.join("journal.bak"), "mine")?;
    assert!(directory.revision()? == 3 && first.exists() && second.join("journal.bak").exists());
    Ok(())
}

#[test]
fn sled_recovers_from_a_crash_while_a_reader_holds_an_early_generation() -> Outcome {
    let directory = Folder::new("sled")?;
    let engine = directory.open()?;
    let _reader = engine.checkpoint()?;
    engine.defragment().and_then(|()| engine.defragment())?;
    let crashed = Folder("sled", tempfile::tempdir()?);
    copy(directory.1.path(), crashed.1.path())?;
    assert!(crashed.revision()? == 3 && !crashed.generation("1").exists());
    Ok(())
}

/// Puts a link to itself at `path`. Calls that follow it fail with an error other than "not found", also for
/// root.
fn make_unreadable(path: &Path) -> io::Result<()> {
    storage::internal::if_exists(fs::remove_file(path))?;
    fs::create_dir_all(path.parent().unwrap())?;
    std::os::unix::fs::symlink(path, path)
}

#[test]
fn no_database_is_created_beside_one_that_cannot_be_read() -> Outcome {
    for (engine, name) in
        [("bolt", "data.1.mdb"), ("bolt", "db.1/format"), ("lmdb", "db/format"), ("sled", "data.db")]
    {
        let dir = tempfile::tempdir()?;
        make_unreadable(&dir.path().join(name))?;
        let error = open(engine, dir.path()).err().expect(name).to_string();
        assert!(error.contains(name), "{error}");
    }
    Ok(())
}

#[test]
fn a_backup_is_not_opened_in_place_of_a_generation_that_cannot_be_read() -> Outcome {
    for directory in [Folder::new("lmdb")?, Folder::new("sled")?] {
        let [old, first, live] = ["old", "1", "5"].map(|name| directory.generation(name));
        fs::remove_file(&first).or_else(|_| fs::remove_dir_all(&first))?;
        fs::rename(old, first)?;
        make_unreadable(&if directory.0 == "lmdb" { live } else { live.join("generation") })?;
        assert!(directory.open().is_err(), "{}", directory.0);
    }
    Ok(())
}

#[test]
fn an_unreadable_synced_mark_is_an_error() -> Outcome {
    let dir = tempfile::tempdir()?;
    storage::internal::SyncedMark::check(dir.path(), 0, String::new)?;
    make_unreadable(&dir.path().join(storage::internal::SyncedMark::NAME))?;
    assert!(matches!(
        storage::internal::SyncedMark::check(dir.path(), 0, String::new),
        Err(storage::Error::Io(_))
    ));
    Ok(())
}

#[test]
fn a_snapshot_does_not_replace_what_cannot_be_read() -> Outcome {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("snapshot.db");
    make_unreadable(&path)?;
    assert!(Db::open(storage::Memory::new())?.save_snapshot(&path).is_err());
    assert!(path.is_symlink());
    Ok(())
}

//! The token of the index cache is found only if nobody else can have changed the records.

use oxetcd_storage::{Batch, Durability, Engine, Table, internal::Resumable};
use oxetcd_storage_rocksdb::{Options, RocksDb};
use oxetcd_testkit::syncs::{Trace, step};
use rocksdb::{DB, SstFileWriter};
use std::{
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
};
use tempfile::{TempDir, tempdir};

const TOKEN: u128 = u128::MAX - 7;
const KEY: u8 = Table::Key as u8;

fn resume(dir: &Path) -> RocksDb {
    RocksDb::open(dir, Options { keeps_token: true, ..Options::default() }).unwrap()
}

fn put(engine: &RocksDb, key: u8) {
    engine.commit(Batch::new().put(Table::Key, vec![key], "value"), Durability::Buffered).unwrap();
}

/// A closed database with a token, and a record from before it and one from after it.
fn with_token() -> TempDir {
    let dir = tempdir().unwrap();
    let engine = resume(dir.path());
    put(&engine, 1);
    engine.set_token(Some(TOKEN)).unwrap();
    put(&engine, 2);
    engine.defragment().unwrap();
    dir
}

fn files(dir: &Path, part_of_name: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("db")).unwrap().flatten();
    let named = entries.filter(|entry| entry.file_name().to_string_lossy().contains(part_of_name));
    named.map(|entry| entry.path()).collect()
}

/// The files as a kill would leave them.
fn copy(dir: &Path) -> TempDir {
    let copy = tempdir().unwrap();
    fs::create_dir(copy.path().join("db")).unwrap();
    for file in files(dir, "") {
        fs::copy(&file, copy.path().join("db").join(file.file_name().unwrap())).unwrap();
    }
    copy
}

/// Asserts that the token is gone, and that no number of later writes brings it back.
#[track_caller]
fn assert_void(dir: &Path) {
    for key in 0..4 {
        let engine = resume(dir);
        assert_eq!(engine.token(), None);
        put(&engine, key);
    }
}

#[test]
fn the_token_outlasts_commits_defragmentations_idle_starts_and_kills() {
    let dir = with_token();
    for _ in 0..3 {
        assert_eq!(resume(dir.path()).token(), Some(TOKEN));
    }
    let engine = resume(dir.path());
    for count in 0..4 {
        let mut batch = Batch::new();
        // Two changes of one key are written as one.
        for key in 0..count {
            _ = batch.put(Table::Key, vec![key], "").delete(Table::Key, vec![0]);
        }
        engine.commit(&batch, Durability::Buffered).unwrap();
        assert_eq!(resume(copy(dir.path()).path()).token(), Some(TOKEN), "after {count} keys");
    }
    assert!(engine.commit(Batch::new().put(Table::Key, "", ""), Durability::Buffered).is_err());
    drop(engine);
    assert_eq!(resume(dir.path()).token(), Some(TOKEN));
}

#[test]
fn an_erased_token_stays_erased() {
    let dir = with_token();
    resume(dir.path()).set_token(None).unwrap();
    assert_void(dir.path());
}

#[test]
fn offline_commands_and_libraries_void_the_token() {
    let dir = with_token();
    let engine = RocksDb::open(dir.path(), Options::default()).unwrap();
    assert_eq!(engine.token(), None);
    put(&engine, 3);
    drop(engine);
    assert_void(dir.path());
}

/// Lets another program do `work`, and returns whether that has taken a sequence number.
fn as_another_program(dir: &Path, work: impl FnOnce(&DB)) -> bool {
    let db = DB::open_default(dir.join("db")).unwrap();
    let before = db.latest_sequence_number();
    work(&db);
    db.latest_sequence_number() > before
}

/// Earlier releases are such programs. The files that show the open are removed, so that only the sequence
/// number is tested.
#[test]
fn any_write_by_another_program_voids_the_token() {
    let writes: [fn(&DB); 4] = [
        |db| db.put([KEY, 1], "changed").unwrap(),
        |db| db.delete([KEY, 1]).unwrap(),
        |db| db.put([Table::Meta as u8, 1], "").unwrap(),
        |db| {
            db.delete([KEY, 1]).and_then(|()| db.flush()).unwrap();
            db.compact_range(None::<&[u8]>, None::<&[u8]>);
        },
    ];
    for write in writes {
        let dir = with_token();
        let opens: Vec<_> =
            files(dir.path(), "OPTIONS").into_iter().map(|path| (fs::read(&path), path)).collect();
        assert!(as_another_program(dir.path(), write));
        files(dir.path(), "OPTIONS").iter().try_for_each(fs::remove_file).unwrap();
        opens.into_iter().try_for_each(|(bytes, path)| fs::write(path, bytes?)).unwrap();
        assert_void(dir.path());
    }
}

#[test]
fn changes_that_take_no_sequence_number_void_the_token() {
    let dir = with_token();
    let is_numbered = as_another_program(dir.path(), |db| {
        db.delete_file_in_range([KEY], [KEY + 1]).unwrap();
        assert_eq!(db.get([KEY, 1]).unwrap(), None);
    });
    assert!(!is_numbered);
    assert_void(dir.path());

    let dir = with_token();
    let options = rocksdb::Options::default();
    let path = dir.path().join("new.sst");
    let mut file = SstFileWriter::create(&options);
    file.open(&path).unwrap();
    file.put([KEY, 0], "older than the cache").unwrap();
    file.finish().unwrap();
    assert!(!as_another_program(dir.path(), |db| db.ingest_external_file(vec![path]).unwrap()));
    assert_void(dir.path());
}

#[test]
fn without_the_file_of_the_last_open_there_is_no_token() {
    let dir = with_token();
    files(dir.path(), "OPTIONS").iter().try_for_each(fs::remove_file).unwrap();
    assert_void(dir.path());
}

/// A power cut may keep any beginning of the WAL. Token `n` is set after record `n`, and so must never be
/// found without it.
#[test]
fn a_cut_log_has_the_token_of_its_last_whole_commit() {
    let dir = tempdir().unwrap();
    let engine = resume(dir.path());
    let [log] = &files(dir.path(), ".log")[..] else { panic!("one WAL file") };
    let mut ends = vec![(0, None, 0)];
    for key in 1..4 {
        put(&engine, key);
        ends.push((log.metadata().unwrap().len(), engine.token(), key));
        engine.set_token(Some(key.into())).unwrap();
        ends.push((log.metadata().unwrap().len(), Some(key.into()), key));
    }
    for pair in ends.windows(2) {
        for (length, (_, token, last_key)) in [(pair[1].0 - 1, pair[0]), (pair[1].0, pair[1])] {
            let cut = copy(dir.path());
            fs::remove_file(cut.path().join("db/synced")).unwrap();
            fs::write(&files(cut.path(), ".log")[0], &fs::read(log).unwrap()[..length as usize]).unwrap();
            for _ in 0..2 {
                let engine = resume(cut.path());
                assert_eq!(engine.token(), token, "at {length}");
                let keys = (1..4).filter(|key| engine.get(Table::Key, &[*key]).unwrap().is_some());
                assert!(keys.eq(1..=last_key), "at {length}");
            }
        }
    }
}

#[test]
fn the_token_is_synced_when_it_is_set_and_when_it_is_kept() {
    let trace = Trace::of(|root| {
        let engine = resume(root);
        put(&engine, 1);
        step("set");
        engine.set_token(Some(TOKEN))?;
        step("close");
        drop(engine);
        step("resume");
        let _engine = resume(root);
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    for step in ["set", "resume"] {
        trace.assert_ends_with(step, &["write *.log", "sync *.log", "write db/synced"]);
    }
}

#[test]
fn the_check_sees_the_records_of_the_open_and_begins_anew_after_a_break() {
    let dir = with_token();
    let engine = resume(dir.path());
    put(&engine, 3);
    engine.commit(Batch::new().delete(Table::Key, vec![1]), Durability::Buffered).unwrap();
    engine.defragment().unwrap();
    let check = |flow: ControlFlow<()>| {
        let mut keys = Vec::new();
        let is_complete = engine.finish_open(&mut |key, _| {
            keys.extend_from_slice(key);
            flow
        });
        (is_complete.unwrap(), keys)
    };
    assert_eq!(check(ControlFlow::Break(())), (false, vec![1]));
    assert_eq!(check(ControlFlow::Continue(())), (true, vec![1, 2]));
    assert_eq!(check(ControlFlow::Continue(())), (false, vec![]));
}

//! sled keeps the contract.

use oxetcd_storage::{
    Batch, Durability, Engine, Error, Result, Table,
    contract::{Model, Subject},
};
use oxetcd_storage_sled::{Options, Sled};
use oxetcd_testkit::poll;
use rustix::fs::{FlockOperation, flock};
use std::{
    fs::{self, File},
    path::Path,
    thread,
    time::Duration,
};

struct OnSled;

impl Subject for OnSled {
    type Engine = Sled;

    fn open(&self, dir: &Path) -> Result<Sled> {
        Sled::open(dir, Options::default())
    }

    // sled's files are a log: they shrink only by a rewrite, which itself needs space.
    fn reuses_room(&self) -> bool {
        false
    }

    fn disk_overhead_bytes(&self) -> u64 {
        48 << 20
    }
}

oxetcd_storage::engine_contract!(OnSled, durable, strict, robust, bounded);

/// Commits `count` batches that overwrite four keys, and closes the engine.
fn commit(dir: &Path, count: u8, value_bytes: usize) -> Model {
    let engine = OnSled.open(dir).expect("it opens");
    for number in 0..count {
        let mut batch = Batch::new();
        batch
            .put(Table::Key, vec![number % 4], vec![number; value_bytes])
            .delete(Table::Key, vec![(number + 1) % 4]);
        engine.commit(&batch, Durability::Synced).expect("committed");
    }
    Model::read(&engine)
}

/// Opens the engine as a power cut may leave it: not closed, and with nothing of use in sled's files.
fn open_after_crash(dir: &Path) -> Result<Model> {
    // The `closed` marker is missing if the last open was a recovery too.
    let _ = fs::remove_file(dir.join("db.1/closed"));
    fs::write(dir.join("db.1/db"), "rubbish").expect("written");
    OnSled.open(dir).map(|engine| Model::read(&engine))
}

#[test]
fn a_torn_end_of_the_journal_is_cut_off_and_damage_before_it_is_an_error() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("db.1/journal");
    let model = commit(dir.path(), 7, 100);
    let mut whole = fs::read(&path).expect("a journal");
    for tail in [&whole[..5], &whole[..50], &[0; 300]] {
        fs::write(&path, [&whole, tail].concat()).expect("written");
        assert_eq!(open_after_crash(dir.path()).expect("it opens"), model);
    }
    // The first frame's length, checksum and changes.
    for at in [0, 5, 9, 50] {
        whole[at] ^= 1;
        fs::write(&path, &whole).expect("written");
        assert!(
            matches!(open_after_crash(dir.path()), Err(Error::Corrupt(text)) if text.contains("journal"))
        );
        whole[at] ^= 1;
    }
    fs::write(&path, [&whole, &whole[..50]].concat()).expect("written");
    let later = commit(dir.path(), 2, 10);
    assert_eq!(open_after_crash(dir.path()).expect("the torn frame is gone"), later);
}

#[test]
fn a_journal_that_ends_within_its_last_synced_commit_is_damaged() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("db.1/journal");
    let model = commit(dir.path(), 7, 100);
    let whole = fs::read(&path).expect("a journal");
    fs::write(&path, &whole[..whole.len() - 1]).expect("written");
    assert!(matches!(open_after_crash(dir.path()), Err(Error::Corrupt(text)) if text.contains("journal")));
    fs::write(&path, whole).expect("written");
    assert_eq!(open_after_crash(dir.path()).expect("it is repaired"), model);
}

#[test]
fn after_a_clean_close_a_damaged_file_is_rebuilt() {
    for name in ["db", "journal"] {
        let dir = tempfile::tempdir().expect("a folder");
        let model = commit(dir.path(), 7, 100);
        let path = dir.path().join("db.1").join(name);
        let mut bytes = fs::read(&path).expect("read");
        bytes[400] ^= 1;
        fs::write(&path, bytes).expect("written");
        assert_eq!(commit(dir.path(), 0, 0), model, "{name}");
        assert_eq!(open_after_crash(dir.path()).expect("it opens"), model, "{name}");
    }
}

#[test]
fn a_journal_that_ends_within_its_snapshot_is_damaged() {
    let dir = tempfile::tempdir().expect("a folder");
    commit(dir.path(), 7, 1 << 20);
    OnSled.open(dir.path()).and_then(|engine| engine.defragment()).expect("defragmented");
    fs::remove_file(dir.path().join("db.2/closed")).expect("it was closed");
    let journal = File::options().write(true).open(dir.path().join("db.2/journal")).expect("a journal");
    journal.set_len(3 << 19).expect("truncated");
    assert!(matches!(OnSled.open(dir.path()), Err(Error::Corrupt(text)) if text.contains("journal")));
}

#[test]
fn the_journal_does_not_keep_what_was_overwritten() {
    let dir = tempfile::tempdir().expect("a folder");
    let model = commit(dir.path(), 80, 1 << 20);
    assert!(fs::metadata(dir.path().join("db.1/journal")).expect("a journal").len() < 20 << 20);
    assert!(open_after_crash(dir.path()).expect("it opens") == model);
}

#[test]
fn a_database_of_format_1_gets_a_journal() {
    let dir = tempfile::tempdir().expect("a folder");
    let model = commit(dir.path(), 7, 100);
    for name in ["journal", "closed", "synced"] {
        fs::remove_file(dir.path().join("db.1").join(name)).expect("removed");
    }
    fs::write(dir.path().join("db.1/format"), "oxetcd sled 1\n").expect("written");
    assert_eq!(commit(dir.path(), 0, 0), model);
    assert_eq!(open_after_crash(dir.path()).expect("it opens"), model);
}

/// sled writes until it is closed, and waits for ever if its directory is gone by then.
#[test]
fn a_replaced_database_keeps_its_folder_until_sled_has_closed_it() {
    let try_lock = |file: &File| flock(file, FlockOperation::NonBlockingLockExclusive).is_ok();
    let dir = tempfile::tempdir().expect("a folder");
    let engine = OnSled.open(dir.path()).expect("it opens");
    let last_reader = engine.checkpoint().expect("a view");
    engine.defragment().expect("defragmented");

    // sled locks its log while it runs. A locked file in the log's place plays a thread of sled that is slow
    // to end.
    let old = dir.path().join("db.1");
    let log = File::open(old.join("db")).expect("sled's log");
    fs::rename(old.join("db"), old.join("moved")).expect("renamed");
    let slow_thread = File::create(old.join("db")).expect("created");
    assert!(try_lock(&slow_thread) && !try_lock(&log));

    let closing = thread::spawn(move || drop(last_reader));
    let is_closed = poll::until(Duration::from_secs(120), Duration::from_millis(5), || try_lock(&log));
    assert!(is_closed, "sled does not close");
    assert!(old.join("blobs").is_dir(), "removed while sled could still write");
    drop(slow_thread);
    closing.join().expect("closed");
    assert!(!old.exists());
}

/// sled's threads create and remove blobs between commits. The test plays them with a file of its own.
#[test]
fn the_limit_counts_the_blobs_that_exist_at_a_commit() {
    const LIMIT_BYTES: u64 = 64 << 20;
    let dir = tempfile::tempdir().expect("a folder");
    let options = Options { max_bytes: Some(LIMIT_BYTES), ..Options::default() };
    let engine = Sled::open(dir.path(), options).expect("it opens");
    let put = || engine.commit(Batch::new().put(Table::Meta, "key", "value"), Durability::Buffered);
    put().expect("far below the limit");

    let blob = dir.path().join("db.1/blobs/999999999");
    File::create(&blob).and_then(|file| file.set_len(LIMIT_BYTES)).expect("created");
    assert!(matches!(put(), Err(Error::Full(_))));
    fs::remove_file(blob).expect("removed");
    put().expect("below the limit again");
}

/// sled's backward search panics if a page ends behind a key with many bytes of 0xff, as a negative lease id
/// has.
#[test]
fn a_table_may_end_with_negative_lease_ids() {
    for other_records in 0..9_u8 {
        let dir = tempfile::tempdir().expect("a folder");
        let engine = OnSled.open(dir.path()).expect("it opens");
        let commit = |batch: &mut Batch| engine.commit(batch, Durability::Buffered).expect("committed");
        for number in 0..other_records {
            commit(Batch::new().put(Table::AuthRoles, vec![number], ""));
        }
        for id in -20..0_i64 {
            commit(Batch::new().put(Table::Lease, id.to_be_bytes().to_vec(), "lease"));
            commit(Batch::new().put(Table::Alarm, "alarm", ""));
            commit(Batch::new().delete(Table::Alarm, "alarm"));
        }
        assert_eq!(Model::read(&engine).table(Table::Lease).len(), 20);
    }
}

/// Format 2 has stored every value whole.
#[test]
fn whole_long_values_of_format_2_are_read_and_replaced() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("db.1");
    let mut model = commit(dir.path(), 1, 100);
    let mut batch = Batch::new();
    batch.put(Table::Key, "kept", vec![1; 200_000]).put(Table::Key, "replaced", vec![2; 200_000]);
    let db = sled::open(&path).expect("sled opens");
    for op in batch.ops() {
        db.insert([&[op.table as u8], &op.key[..]].concat(), &op.value.as_ref().expect("a put")[..])
            .expect("inserted");
    }
    db.flush().expect("flushed");
    drop(db);
    model.apply(&batch);
    // An empty marker makes the engine trust sled's files.
    fs::write(path.join("closed"), "").expect("written");

    let engine = OnSled.open(dir.path()).expect("it opens");
    assert!(Model::read(&engine) == model);
    let mut batch = Batch::new();
    engine
        .commit(batch.put(Table::Key, "replaced", vec![3; 100_000]), Durability::Synced)
        .expect("committed");
    model.apply(&batch);
    drop(engine);
    assert!(Model::read(&OnSled.open(dir.path()).expect("it opens")) == model);
}

/// Deleting values in pieces writes pages too, and sled cannot recover from a write that fails.
#[test]
fn long_values_are_deleted_on_a_tight_disk_without_a_failed_write() {
    const DISK_VARIABLE: &str = "SLED_TEST_DISK";
    let Some(disk) = std::env::var_os(DISK_VARIABLE).map(std::path::PathBuf::from) else {
        let dir = tempfile::tempdir().expect("a folder");
        let on_small_disk = || {
            let mut command = std::process::Command::new("unshare");
            command.args(["-rm", "sh", "-c", r#"mount -t tmpfs -o size=100m none "$0" && exec "$@""#]);
            command.arg(dir.path()).env(DISK_VARIABLE, dir.path());
            command
        };
        if !on_small_disk().arg("true").status().is_ok_and(|status| status.success()) {
            return oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
        }
        let mut test = on_small_disk();
        test.arg(std::env::current_exe().expect("the path of this program"));
        let output = test.args(["--exact", thread::current().name().expect("a name")]).output().expect("run");
        let report = String::from_utf8_lossy(&output.stdout);
        return assert!(report.contains("ok. 1 passed"), "{report}");
    };
    let engine = OnSled.open(&disk).expect("it opens");
    let mut deletions = Batch::new();
    for number in 0..16_u8 {
        let value = vec![number; 1 << 20];
        engine.commit(Batch::new().put(Table::Key, vec![number], value), Durability::Buffered).expect("put");
        deletions.delete(Table::Key, vec![number]);
    }
    let free_bytes = oxetcd_fs::free_bytes(&disk).expect("the free space is known");
    let ballast = File::create(disk.join("ballast")).expect("created");
    oxetcd_fs::extend(&ballast, free_bytes - (12 << 20)).expect("extended");
    let commit = |batch: &Batch| engine.commit(batch, Durability::Buffered);
    assert!(matches!(commit(&deletions), Err(Error::Full(_))));
    oxetcd_storage::internal::commit_in_pieces(&deletions, &commit).expect("smaller batches fit");
    assert!(Model::read(&engine).table(Table::Key).is_empty());
}

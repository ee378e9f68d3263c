//! Tests on a full disk.
//!
//! Each runs in a child process: one with a file size limit, which works everywhere, and one on a small
//! tmpfs, if this user may mount one.

use super::{
    Child, Model, Subject,
    child::{PASSED, STARTED, report},
    skip,
};
use crate::{Batch, Durability, Engine, Error, Table};
use std::{fs, ops::ControlFlow, path::Path};

/// The size of a small disk, and the limit on a file's size, before [`Subject::preallocated_bytes`] is added.
const DISK_BYTES: u64 = 32 << 20;
const FILE_BYTES: u64 = 16 << 20;
/// The approximate size of each batch that fills the disk.
const BATCH_BYTES: u64 = 256 << 10;
const NEVER_FULL: &str = "far more was committed than there is space for";
const SIZE_ADVICE: &str =
    "if the engine creates large files in advance, state their size in Subject::preallocated_bytes";

/// What keeps the engine in a child process from growing.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Limit {
    DiskSize,
    FileSize,
}

pub(super) fn full_devices_refuse_whole_batches<S: Subject>(subject: &S, child: &Child) {
    // POSIX shells count blocks of 512 bytes. With the signal ignored, a write beyond the limit returns an
    // error.
    let blocks = (FILE_BYTES + subject.preallocated_bytes()) / 512;
    let limit_files = format!(r#"trap '' XFSZ; ulimit -f {blocks} || exit 1; exec "$@""#);
    let dir = tempfile::tempdir().expect("a temporary directory");
    assert!(child.try_run("fill-file", dir.path(), &limit_files), "cannot limit the size of files");
    let found = Model::read(&subject.open(dir.path()).expect("open with space"));
    let has_commits = found.table(Table::Meta).contains_key(&b"committed"[..]);
    assert!(has_commits, "the commits are lost when the engine is opened with space again");
    run_on_small_disk(child, "fill-disk", DISK_BYTES + subject.preallocated_bytes());
}

pub(super) fn a_disk_may_fill_during_a_backup<S: Subject>(subject: &S, child: &Child) {
    run_on_small_disk(child, "backup", DISK_BYTES + subject.preallocated_bytes());
}

/// Runs `task` in a child process, on a file system of `disk_bytes` that only this child sees.
pub(super) fn run_on_small_disk(child: &Child, task: &str, disk_bytes: u64) {
    let mount = format!(r#"mount -t tmpfs -o size={disk_bytes} tmpfs "$0" && exec "$@""#);
    let dir = tempfile::tempdir().expect("a temporary directory");
    if !child.try_run(task, dir.path(), &format!(r#"exec unshare -rm sh -c '{mount}' "$0" "$@""#)) {
        skip("cannot mount a small tmpfs in a user namespace");
    }
}

fn open_on_small_disk<S: Subject>(subject: &S, dir: &Path) -> S::Engine {
    subject.open(dir).unwrap_or_else(|error| panic!("cannot create the engine: {error}; {SIZE_ADVICE}"))
}

/// Batch `n`: new records with values of 512 bytes that do not compress, and `n` under the key `committed`.
fn batch(n: u64, records: u64) -> Batch {
    let mut batch = Batch::new();
    let mut rng = fastrand::Rng::with_seed(n);
    for at in 0..records {
        let key = [n.to_be_bytes(), at.to_be_bytes()].concat();
        let mut value = vec![0; 512];
        rng.fill(&mut value);
        batch.put(Table::Key, key, value);
    }
    batch.put(Table::Meta, "committed", n.to_be_bytes().to_vec());
    batch
}

/// Alternates between synced and buffered commits.
fn alternating(batch_number: u64) -> Durability {
    if batch_number.is_multiple_of(2) { Durability::Synced } else { Durability::Buffered }
}

/// Commits batches from number `first` on until one is refused, and returns the number of that batch. Returns
/// `None` if the engine has accepted far more than fits on a small disk.
fn commit_until_full<S: Subject>(
    subject: &S,
    engine: &S::Engine,
    model: &mut Model,
    first: u64,
    durability_of: fn(u64) -> Durability,
) -> Option<u64> {
    for n in first..(8 * DISK_BYTES).max(2 * subject.preallocated_bytes()) / BATCH_BYTES {
        let next = batch(n, 500);
        match engine.commit(&next, durability_of(n)) {
            Ok(()) => model.apply(&next),
            Err(Error::Full(_)) => return Some(n),
            Err(error) => panic!("a full disk must be reported as Error::Full: {error}"),
        }
    }
    None
}

/// The child process of [`a_disk_may_fill_during_a_backup`].
pub(super) fn fill_up_during_backup<S: Subject>(subject: &S, dir: &Path) {
    report(STARTED);
    let data = dir.join("data");
    let ballast = dir.join("ballast");
    fs::create_dir(&data).expect("make a directory");
    fs::write(&ballast, vec![1; 12 << 20]).expect("write");
    let engine = open_on_small_disk(subject, &data);
    let mut model = Model::new();
    let first = batch(0, 500);
    engine.commit(&first, Durability::Synced).expect("commit");
    model.apply(&first);
    let checkpoint = engine.checkpoint().expect("checkpoint");
    let backed_up = model.table(Table::Key).clone();

    let refused = commit_until_full(subject, &engine, &mut model, 1, alternating).expect(NEVER_FULL);
    Model::read(&engine).assert_is(&model, "after a refused batch beside a checkpoint");
    // An engine that has refused the batch before the disk was full may have a size limit of its own.
    let may_have_limit = oxetcd_fs::free_bytes(dir).is_some_and(|free_bytes| free_bytes > 1 << 20);
    fs::remove_file(ballast).expect("remove");
    let next = batch(refused, 500);
    match engine.commit(&next, Durability::Buffered) {
        Ok(()) => model.apply(&next),
        Err(Error::Full(_)) if may_have_limit => {}
        Err(error) => panic!("a commit fails although there is space again: {error}"),
    }
    let mut deletion = Batch::new();
    deletion.delete(Table::Key, vec![0; 16]);
    engine.commit(&deletion, Durability::Buffered).expect("a deletion with space");
    engine.sync().expect("sync");
    model.apply(&deletion);

    let mut expected = backed_up.iter();
    let scanned = checkpoint.scan(Table::Key, b"", &mut |key, value| {
        let is_right = expected.next().is_some_and(|record| record.0 == key && record.1 == value);
        assert!(is_right, "the checkpoint returns a wrong record");
        ControlFlow::Continue(())
    });
    assert!(scanned.is_err() || expected.next().is_none(), "the checkpoint has lost records");
    drop(checkpoint);
    Model::read(&engine).assert_is(&model, "after the backup");
    drop(engine);
    Model::read(&subject.open(&data).expect("open again")).assert_is(&model, "after reopening");
    report(PASSED);
}

/// The child process: commits until the disk is full.
pub(super) fn fill_up<S: Subject>(subject: &S, dir: &Path, limit: Limit) {
    report(STARTED);
    let engine = open_on_small_disk(subject, dir);
    let mut model = Model::new();
    if let Some(refused) = commit_until_full(subject, &engine, &mut model, 0, alternating) {
        assert!(refused > 4, "the engine is full after {refused} batches of 256 KiB; {SIZE_ADVICE}");
        Model::read(&engine).assert_is(&model, "after a refused batch");
        // The engine has to refuse a second batch just as cleanly. Its background work may have freed some
        // space since the first refusal, so it may take a few more batches first. These commits are synced,
        // because the first refusal may have been that of a buffered commit.
        commit_until_full(subject, &engine, &mut model, refused, |_| Durability::Synced).expect(NEVER_FULL);
        let found = engine.get(Table::Key, &[0; 16]).expect("get");
        assert!(
            found.as_ref() == model.table(Table::Key).get(&[0; 16][..]),
            "a full engine reads a wrong value"
        );
        free(subject, &engine, &mut model);
    } else {
        // An engine may spread its records over files that all stay below the limit. If it has ignored a
        // failed write instead, the comparison after reopening finds that.
        assert!(limit == Limit::FileSize, "{NEVER_FULL}");
    }
    drop(engine);
    Model::read(&subject.open(dir).expect("open without space"))
        .assert_is(&model, "after reopening without space");
    report(PASSED);
}

/// Deletes the older half, which must succeed, and writes into the freed space.
fn free<S: Subject>(subject: &S, engine: &S::Engine, model: &mut Model) {
    let keys: Vec<_> = model.table(Table::Key).keys().cloned().collect();
    for keys in keys[..keys.len() / 2].chunks(200) {
        let mut batch = Batch::new();
        for key in keys {
            _ = batch.delete(Table::Key, key.clone());
        }
        batch.put(Table::Meta, "compacted", keys[0].clone());
        engine
            .commit(&batch, Durability::Synced)
            .expect("a full engine must accept a small batch of deletions; see Batch::may_use_reserve");
        model.apply(&batch);
    }
    if subject.reuses_room() {
        let next = batch(1 << 40, 500);
        engine.commit(&next, Durability::Synced).expect("the space of deleted records must be reused; if it is not, return false from Subject::reuses_room");
        model.apply(&next);
    }
    Model::read(engine).assert_is(model, "after freeing space");
}

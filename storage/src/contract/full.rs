//! Tests on a full disk.
//!
//! Each runs in a child process: one with a file size limit, which works everywhere, and one on a small tmpfs, if this
//! user may mount one.

use super::{Child, Model, Subject, child::report};
use crate::{Batch, Durability, Engine, Error, Table};
use std::{fs, ops::ControlFlow, path::Path};

/// Files may have 16 MiB (or 32: shells count in different blocks); writing more is an error, not a signal.
const LIMITED_FILES: &str = r#"trap '' XFSZ; ulimit -f 32768 || exit 1; exec "$@""#;
/// A file system of 32 MiB over the directory, seen by this process alone.
const SMALL_DEVICE: &str =
    r#"exec unshare -rm sh -c 'mount -t tmpfs -o size=32m tmpfs "$0" && exec "$@"' "$0" "$@""#;

/// A batch that does not fit fails with [`Error::Full`] and has no effect. Earlier commits stay readable, also after
/// reopening.
pub fn full_devices_refuse_whole_batches<S: Subject>(subject: &S, child: &Child) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    assert_eq!(child.holds("fill", dir.path(), LIMITED_FILES), Some(true));
    let found = Model::read(&subject.open(dir.path()).expect("open with space"));
    assert!(found.table(Table::Meta).contains_key(&b"committed"[..]));
    let dir = tempfile::tempdir().expect("a temporary directory");
    match child.holds("fill", dir.path(), SMALL_DEVICE) {
        None => skip("cannot mount a small tmpfs in a user namespace; tested with a file size limit only"),
        result => assert_eq!(result, Some(true)),
    }
}

/// The disk fills while a checkpoint is open. The engine stays readable, and takes commits again once there is space.
/// The checkpoint may fail from then on, but must not return wrong records.
pub fn a_disk_may_fill_during_a_backup<S: Subject>(_: &S, child: &Child) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    match child.holds("backup", dir.path(), SMALL_DEVICE) {
        None => skip("cannot mount a small tmpfs in a user namespace"),
        result => assert_eq!(result, Some(true)),
    }
}

/// As `oxetcd_testkit::skip`, on which a published crate cannot depend.
pub(super) fn skip(reason: &str) {
    let line = format!("SKIPPED {}: {reason}\n", std::thread::current().name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    let is_required = std::env::var_os("OXETCD_REQUIRE_ALL").is_some_and(|value| value == "1");
    assert!(!is_required, "OXETCD_REQUIRE_ALL=1 forbids skipping: {reason}");
}

fn batch(n: u64, records: u64) -> Batch {
    let mut batch = Batch::new();
    for at in 0..records {
        let key = [n.to_be_bytes(), at.to_be_bytes()].concat();
        let value: Vec<u8> = (0..64)
            .flat_map(|word: u64| {
                (n ^ at << 20 ^ word << 40).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()
            })
            .collect();
        batch.put(Table::Key, key, value);
    }
    batch.put(Table::Meta, "committed", n.to_be_bytes().to_vec());
    batch
}

/// Commits batches from number `first` on until one is refused, and returns the number of that batch.
fn commit_until_full(engine: &dyn Engine, model: &mut Model, first: u64) -> u64 {
    for n in first..1000 {
        let next = batch(n, 500);
        let durability = if n % 2 == 0 { Durability::Synced } else { Durability::Buffered };
        match engine.commit(&next, durability) {
            Ok(()) => model.apply(&next),
            Err(Error::Full(_)) => return n,
            Err(error) => panic!("a full disk must be reported as Error::Full: {error}"),
        }
    }
    panic!("far more was committed than there is space for");
}

/// The child process of [`a_disk_may_fill_during_a_backup`].
pub(super) fn fill_up_during_backup<S: Subject>(subject: &S, dir: &Path) {
    report("started");
    let data = dir.join("data");
    let ballast = dir.join("ballast");
    fs::create_dir(&data).expect("make a directory");
    fs::write(&ballast, vec![1; 12 << 20]).expect("write");
    let engine = subject.open(&data).expect("open with space");
    let mut model = Model::new();
    let first = batch(0, 500);
    engine.commit(&first, Durability::Synced).expect("commit");
    model.apply(&first);
    let checkpoint = engine.checkpoint().expect("checkpoint");
    let backed_up = model.table(Table::Key).clone();

    let refused = commit_until_full(&engine, &mut model, 1);
    Model::read(&engine).assert_is(&model, "after a refused batch beside a checkpoint");
    // An engine that has refused the batch before the disk was full may have a size limit of its own.
    let may_have_limit = oxetcd_space::free_bytes(dir).is_some_and(|free_bytes| free_bytes > 1 << 20);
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
    report("held");
}

/// The child process: commits until the disk is full.
pub(super) fn fill_up<S: Subject>(subject: &S, dir: &Path) {
    report("started");
    let engine = subject.open(dir).expect("open with space");
    let mut model = Model::new();
    let n = commit_until_full(&engine, &mut model, 0);
    assert!(n > 4, "full after {n} batches of 256 KiB");
    Model::read(&engine).assert_is(&model, "after a refused batch");
    // The engine is still full, and still intact.
    let error = engine.commit(&batch(n, 500), Durability::Synced).expect_err("no space");
    assert!(matches!(error, Error::Full(_)), "{error}");
    let found = engine.get(Table::Key, &[0; 16]).expect("get");
    assert!(found.as_ref() == model.table(Table::Key).get(&[0; 16][..]), "a full engine reads a wrong value");
    free(subject, &engine, &mut model);
    drop(engine);
    Model::read(&subject.open(dir).expect("open without space"))
        .assert_is(&model, "after reopening without space");
    report("held");
}

/// Deletes the older half, which must succeed, and writes into the freed space.
fn free<S: Subject>(subject: &S, engine: &S::Engine, model: &mut Model) {
    let keys: Vec<_> = model.table(Table::Key).keys().cloned().collect();
    for keys in keys[..keys.len() / 2].chunks(200) {
        let mut batch = Batch::new();
        keys.iter().for_each(|key| _ = batch.delete(Table::Key, key.clone()));
        batch.put(Table::Meta, "compacted", keys[0].clone());
        engine.commit(&batch, Durability::Synced).expect("a batch that frees space");
        model.apply(&batch);
    }
    if subject.reuses_room() {
        let next = batch(1 << 40, 500);
        engine.commit(&next, Durability::Synced).expect("there is space again");
        model.apply(&next);
    }
    Model::read(engine).assert_is(model, "after freeing space");
}

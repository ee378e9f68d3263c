//! An engine within a member's limits: the quota, open files and a disk without space.

use super::{
    Child, Model, Subject,
    child::{PASSED, STARTED, report},
    full::run_on_small_disk,
    open_new,
    sizes::fill_from,
};
use crate::{Batch, Durability, Engine, Table};
use std::{
    fs::{self, File},
    io::Write,
    ops::ControlFlow,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
};

/// A member reserves 150 descriptors, and needs about half of them for its log and its peers.
const FEW_FILES: &str = r#"ulimit -n 80 || exit 1; exec "$@""#;

fn delete(engine: &dyn Engine, numbers: std::ops::Range<u64>) {
    let mut batch = Batch::new();
    for number in numbers {
        _ = batch.delete(Table::Key, number.to_be_bytes().to_vec());
    }
    engine.commit(&batch, Durability::Synced).expect("commit");
}

/// The records here do not compress. An engine that compresses may count deleted records, up to the
/// uncompressed size of the live records.
pub(super) fn deleted_records_are_not_in_use<S: Subject>(subject: &S) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let in_use = |engine: &dyn Engine| engine.size().expect("size").in_use_bytes;
    let engine = subject.open(dir.path()).expect("an empty directory");
    fill_from(&engine, 0);
    engine.defragment().expect("defragment");
    let full = in_use(&engine);
    delete(&engine, 0..3072);
    let expected = full / 8..full / 2;
    assert!(expected.contains(&in_use(&engine)), "{} of {full} bytes for a quarter", in_use(&engine));
    drop(engine);
    let reopened = in_use(&subject.open(dir.path()).expect("open again"));
    assert!(expected.contains(&reopened), "{reopened} of {full} bytes for a quarter, after reopening");
}

/// Writes records of 6 KB that compress to a third.
fn fill_compressible(engine: &dyn Engine, numbers: std::ops::Range<u64>) {
    for first in numbers.step_by(256) {
        let mut batch = Batch::new();
        for number in first..first + 256 {
            let mut value = vec![b'v'; 6000];
            fastrand::Rng::with_seed(number).fill(&mut value[..2000]);
            batch.put(Table::Key, number.to_be_bytes().to_vec(), value);
        }
        engine.commit(&batch, Durability::Buffered).expect("commit");
    }
}

/// The records here compress, so their own size is no useful bound for an engine that compresses them.
pub(super) fn a_backup_adds_nothing_to_the_bytes_in_use<S: Subject>(subject: &S) {
    const RECORDS: u64 = 2048;
    let (_dir, engine) = open_new(subject);
    fill_compressible(&engine, 0..RECORDS);
    engine.defragment().expect("defragment");
    let before = engine.size().expect("size").in_use_bytes;
    let assert_unchanged = |when: &str| {
        let in_use = engine.size().expect("size").in_use_bytes;
        assert!(in_use.abs_diff(before) < before / 5, "{in_use} bytes in use after {before}, {when}");
    };
    let churn = || {
        engine.defragment().expect("defragment");
        assert_unchanged("when the files were rewritten");
        fill_compressible(&engine, RECORDS..2 * RECORDS);
        delete(&engine, 0..RECORDS);
        engine.defragment().expect("defragment");
        assert_unchanged("when the records were replaced");
    };
    let checkpoint = engine.checkpoint().expect("checkpoint");
    let mut numbers = Vec::new();
    let scanned = checkpoint.scan(Table::Key, b"", &mut |key, _| {
        if numbers.is_empty() {
            std::thread::scope(|scope| _ = scope.spawn(churn));
        }
        numbers.push(u64::from_be_bytes(key.try_into().expect("a number")));
        ControlFlow::Continue(())
    });
    scanned.expect("scan");
    assert!(numbers.into_iter().eq(0..RECORDS), "the backup has other records than the engine had");
    drop(checkpoint);
    assert_unchanged("when the backup had ended");
}

pub(super) fn few_files_are_open<S: Subject>(_: &S, child: &Child) {
    child.run("count", FEW_FILES);
}

pub(super) fn work_with_few_files<S: Subject>(subject: &S, dir: &Path) {
    report(STARTED);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Acquire) {
                drop(File::open(dir).expect("a free descriptor"));
                std::thread::yield_now();
            }
        });
        let engine = subject.open(dir).expect("an empty directory");
        let mut rng = fastrand::Rng::with_seed(1);
        for number in 0..200_u8 {
            let mut batch = Batch::new();
            let mut value = vec![0; 200_000];
            rng.fill(&mut value);
            engine.commit(batch.put(Table::Key, vec![number], value), Durability::Buffered).expect("commit");
        }
        for _ in 0..3 {
            engine.defragment().expect("defragment");
        }
        is_over.store(true, Ordering::Release);
    });
    report(PASSED);
}

pub(super) fn a_failed_defragmentation_says_so<S: Subject>(subject: &S, child: &Child) {
    run_on_small_disk(child, "squeeze", (64 << 20) + subject.preallocated_bytes());
}

pub(super) fn defragment_without_space<S: Subject>(subject: &S, dir: &Path) {
    report(STARTED);
    let data = dir.join("data");
    let ballast = dir.join("ballast");
    fs::create_dir(&data).expect("make a directory");
    let engine = subject.open(&data).expect("an empty directory");
    fill_from(&engine, 0);
    delete(&engine, 0..1024);
    let mut model = Model::read(&engine);
    let mut file = File::create(&ballast).expect("create");
    while file.write_all(&[0; 1 << 16]).is_ok() {}
    // Free 1.5 MiB: enough for the defragmentation to start, but not to finish.
    file.set_len(file.metadata().expect("look").len() - (3 << 19)).expect("truncate");
    let outcome = engine.defragment();
    // An engine whose files do not shrink may copy nothing, as the default `defragment` does.
    assert!(outcome.is_err() || !subject.shrinks(), "3 MiB of records were copied into 1.5 MiB");
    file.set_len(0).expect("truncate");
    let mut batch = Batch::new();
    engine.commit(batch.put(Table::Meta, "after", "1"), Durability::Synced).expect("commit");
    model.apply(&batch);
    engine.defragment().expect("defragment with space");
    Model::read(&engine).assert_is(&model, "after a failed defragmentation");
    report(PASSED);
}

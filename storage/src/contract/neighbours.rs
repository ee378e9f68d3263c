//! Behaviour towards other processes: forked children, programs that read the engine's files, and the files'
//! owner.
//!
//! File descriptors belong to the whole process, so the checks that depend on them run in a child process.

use super::{
    Child, Subject,
    child::{NO_SETUP, PASSED, STARTED, report},
    files::entries,
    sizes::fill_from,
};
use crate::{Batch, Durability, Engine, Table};
use std::{
    fs::{self, File, Permissions},
    os::unix::{
        fs::{FileExt, MetadataExt, PermissionsExt, chown},
        process::CommandExt,
    },
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

pub(super) fn closed_engines_are_unlocked_beside_forks<S: Subject>(_: &S, child: &Child) {
    child.run("fork", NO_SETUP);
}

pub(super) fn replaced_files_stay_intact_for_readers<S: Subject>(_: &S, child: &Child) {
    child.run("hold", NO_SETUP);
}

pub(super) fn reopen_beside_forks<S: Subject>(subject: &S, dir: &Path) {
    report(STARTED);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    fork_and_linger();
                }
            });
        }
        for round in 0..30_u8 {
            let engine = subject.open(dir).expect("the previous engine was closed");
            let mut batch = Batch::new();
            engine.commit(batch.put(Table::Meta, "round", vec![round]), Durability::Synced).expect("commit");
        }
        is_over.store(true, Ordering::Relaxed);
    });
    report(PASSED);
}

#[allow(unsafe_code)]
fn fork_and_linger() {
    let mut command = Command::new("true");
    let linger = || {
        thread::sleep(Duration::from_millis(15));
        Ok(())
    };
    // SAFETY: sleeping neither allocates nor takes a lock.
    unsafe { command.pre_exec(linger) }.status().expect("run `true`");
}

pub(super) fn hold_replaced_files<S: Subject>(subject: &S, dir: &Path) {
    report(STARTED);
    let engine = subject.open(dir).expect("an empty directory");
    for part in 0..5 {
        fill_from(&engine, part << 32);
    }
    let open_large = || -> Vec<_> {
        entries(dir)
            .iter()
            .filter_map(|path| File::open(path).ok())
            .filter(|file| length(file) > 16 << 20)
            .collect()
    };
    if open_large().is_empty() {
        // Merges the small files of an LSM tree.
        engine.defragment().expect("defragment");
    }
    let held = open_large();
    assert!(!held.is_empty(), "no file is large enough to be truncated gradually");
    let before: Vec<_> = held.iter().map(head).collect();
    engine.defragment().expect("defragment");
    drop(engine);
    // Any background work on the old files holds its own descriptor.
    let deadline = Instant::now() + Duration::from_secs(120);
    while descriptors_below(dir) > held.len() {
        assert!(Instant::now() < deadline, "the engine keeps files open");
        thread::sleep(Duration::from_millis(5));
    }
    for (file, before) in held.iter().zip(before) {
        assert!(length(file) > 16 << 20, "an open file was truncated to {} bytes", length(file));
        assert!(head(file) == before || head(file) != [0; 4096], "an open file was zeroed");
    }
    report(PASSED);
}

fn length(file: &File) -> u64 {
    file.metadata().expect("metadata").len()
}

fn head(file: &File) -> [u8; 4096] {
    let mut bytes = [0; 4096];
    file.read_exact_at(&mut bytes, 0).expect("read");
    bytes
}

fn descriptors_below(dir: &Path) -> usize {
    let dir = dir.canonicalize().expect("the directory");
    let open = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    open.filter(|fd| fs::read_link(fd.path()).is_ok_and(|path| path.starts_with(&dir))).count()
}

pub(super) fn defragmenting_keeps_owners_and_modes<S: Subject>(subject: &S) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fill_from(&subject.open(dir.path()).expect("an empty directory"), 0);
    for path in entries(dir.path()).into_iter().chain([dir.path().to_owned()]) {
        let mode = if path.is_dir() { 0o770 } else { 0o660 };
        fs::set_permissions(&path, Permissions::from_mode(mode)).expect("chmod");
        // Fails unless the test runs as root.
        let _ = chown(&path, Some(4711), Some(4712));
    }
    let owner = dir.path().metadata().expect("metadata");
    subject.open(dir.path()).expect("open again").defragment().expect("defragment");
    for path in entries(dir.path()) {
        let found = path.metadata().expect("metadata");
        assert_eq!((found.uid(), found.gid()), (owner.uid(), owner.gid()), "{}", path.display());
        if found.is_dir() || found.len() > 4 << 20 {
            let mode = if found.is_dir() { 0o770 } else { 0o660 };
            assert_eq!(found.mode() & 0o777, mode, "{}", path.display());
        }
    }
}

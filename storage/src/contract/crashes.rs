//! Crash tests: no commit is lost or partly applied.

use super::{
    Child, Model, Subject,
    child::{report, reports},
    files::entries,
    open_new,
};
use crate::{Batch, Durability, Engine, Table};
use std::{
    fs,
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

/// Batch `n` of a deterministic history: writes `n` to every table, and inserts, updates and deletes random
/// records.
fn numbered(n: u64) -> Batch {
    let mut batch = Batch::new();
    for table in Table::ALL {
        batch.put(table, "last", n.to_be_bytes().to_vec());
    }
    let mut rng = fastrand::Rng::with_seed(n);
    for _ in 0..30 {
        let table = Table::ALL[rng.usize(..Table::ALL.len())];
        let key = rng.u64(..256).to_be_bytes().to_vec();
        _ = match rng.u8(..4) {
            0 => batch.delete(table, key),
            1 => batch.put(table, key, vec![n as u8; 3000]),
            _ => batch.put(table, key, n.to_be_bytes().to_vec()),
        };
    }
    batch
}

/// The number of the last batch in `model`. Each batch writes its number to all tables, so they have to
/// agree.
fn last(model: &Model) -> u64 {
    let number = |table| model.table(table).get(&b"last"[..]).map(|n| n[..].try_into().expect("8 bytes"));
    let n = number(Table::Meta);
    assert!(
        Table::ALL.iter().all(|&table| number(table) == n),
        "a batch is partly applied: the tables end at {:?}",
        Table::ALL.map(|table| number(table).map(u64::from_be_bytes))
    );
    n.map_or(0, u64::from_be_bytes)
}

/// Checks an engine's contents against the history, and returns the number of its last batch.
fn check(engine: &dyn Engine) -> u64 {
    let found = Model::read(engine);
    let last = last(&found);
    let mut wanted = Model::new();
    for n in 1..=last {
        wanted.apply(&numbered(n));
    }
    found.assert_is(&wanted, &format!("after {last} batches"));
    last
}

/// The child process: continues the directory's history, and reports each committed batch.
pub(super) fn commit_for_ever<S: Subject>(subject: &S, dir: &Path) {
    let engine = subject.open(dir).expect("open");
    let first = last(&Model::read(&engine)) + 1;
    for n in first..u64::MAX {
        let durability = if n % 3 == 0 { Durability::Buffered } else { Durability::Synced };
        engine.commit(&numbered(n), durability).expect("commit");
        report(n);
        if n % 16 == 0 {
            engine.defragment().expect("defragment");
        }
    }
}

/// The child process: commits while a thread defragments in a loop. Reports each batch with the number of
/// finished defragmentations.
pub(super) fn commit_beside_defragmenting<S: Subject>(subject: &S, dir: &Path) {
    let engine = subject.open(dir).expect("open");
    let first = last(&Model::read(&engine)) + 1;
    let rounds = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            loop {
                engine.defragment().expect("defragment");
                rounds.fetch_add(1, Ordering::Relaxed);
            }
        });
        for n in first..u64::MAX {
            engine.commit(&numbered(n), Durability::Buffered).expect("commit");
            report(format_args!("{n} {}", rounds.load(Ordering::Relaxed)));
        }
    });
}

/// Kills a committing process in each stage of a defragmentation. Stages are detected by files being created,
/// removed or renamed. An engine that works in place is killed after a few rounds.
pub(super) fn killed_processes_lose_nothing_in_any_stage_of_defragmenting<S: Subject>(
    subject: &S,
    child: &Child,
) {
    /// Maximum directory changes before the kill, and the timeout for them.
    const CHANGES: usize = 12;
    const TIMEOUT: Duration = Duration::from_secs(20);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut reached = 0;
    for changes in 1..=CHANGES {
        let mut process = child.command("defragment", dir.path(), None).spawn().expect("start a child");
        let mut reports = reports(&mut process).filter_map(|line| {
            let (batch, rounds) = line.split_once(' ')?;
            Some((batch.parse::<u64>().ok()?, rounds.parse::<usize>().ok()?))
        });
        let first = reports.next().expect("the child failed: see its output");
        let mut seen = entries(dir.path());
        let mut left = changes;
        let began = Instant::now();
        let rounds = AtomicUsize::new(0);
        let (reported, _) = std::thread::scope(|scope| {
            let reader =
                scope.spawn(|| reports.inspect(|(_, now)| rounds.store(*now, Ordering::Relaxed)).last());
            let is_running = || !reader.is_finished() && began.elapsed() < TIMEOUT;
            while left > 0 && rounds.load(Ordering::Relaxed) <= first.1 + changes && is_running() {
                let now = entries(dir.path());
                if now != seen {
                    (seen, left) = (now, left - 1);
                }
            }
            process.kill().expect("kill the child");
            reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).unwrap_or(first)
        });
        assert_eq!(process.wait().expect("the child's end").code(), None, "the child failed: see its output");
        let found = check(&subject.open(dir.path()).expect("open after a kill"));
        assert!(found >= reported && reported > reached, "{found} of {reported} batches, {changes} changes");
        reached = found;
    }
}

/// Repeatedly kills a process that commits to one directory; no commit may be lost.
pub(super) fn killed_processes_lose_no_commit<S: Subject>(subject: &S, child: &Child) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut reached = 0;
    for round in 0..6 {
        let mut process = child.command("commit", dir.path(), None).spawn().expect("start a child");
        // The child is killed at some point after its last report: in a commit, or in a defragmentation.
        let reported: Vec<_> = reports(&mut process).take(3 + 5 * round).collect();
        process.kill().expect("kill the child");
        process.wait().expect("the child's end");
        assert_eq!(reported.len(), 3 + 5 * round, "the child failed: see its output");
        let reported: u64 = reported.last().and_then(|n| n.parse().ok()).expect("a number");
        let found = check(&subject.open(dir.path()).expect("open after a kill"));
        assert!(found >= reported && reported > reached, "{found} of {reported} batches");
        reached = found;
    }
}

pub(super) fn copies_of_files_between_commits_are_whole<S: Subject>(subject: &S) {
    let (dir, engine) = open_new(subject);
    for n in 1..=24 {
        engine.commit(&numbered(n), Durability::Synced).expect("commit");
        if n == 12 {
            engine.defragment().expect("defragment");
        }
        if n % 4 == 0 {
            let copy = tempfile::tempdir().expect("a temporary directory");
            copy_files(dir.path(), copy.path());
            assert_eq!(check(&subject.open(copy.path()).expect("open a copy")), n);
        }
    }
}

pub(super) fn copy_files(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("list") {
        let entry = entry.expect("list");
        let to = to.join(entry.file_name());
        if entry.file_type().expect("list").is_dir() {
            fs::create_dir(&to).expect("make a directory");
            copy_files(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), &to).expect("copy");
        }
    }
}

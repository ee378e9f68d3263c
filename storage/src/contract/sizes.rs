//! Size reporting and defragmentation.

use super::{Model, Subject, open_new};
use crate::{Batch, Durability, Engine, Size, Table};
use std::sync::atomic::{AtomicBool, Ordering};
#[cfg(unix)]
use std::{
    sync::atomic::AtomicUsize,
    time::{Duration, Instant},
};

const MIB: u64 = 1 << 20;

/// 4 MiB of records.
fn fill(engine: &dyn Engine) {
    fill_from(engine, 0);
}

/// 4 MiB of records whose keys count from `start`.
pub(super) fn fill_from(engine: &dyn Engine, start: u64) {
    for first in (start..start + 4096).step_by(512) {
        let mut batch = Batch::new();
        for n in first..first + 512 {
            // Incompressible.
            let mut value = vec![0; 1024];
            fastrand::Rng::with_seed(n).fill(&mut value);
            batch.put(Table::Key, n.to_be_bytes().to_vec(), value);
        }
        engine.commit(&batch, Durability::Buffered).expect("commit");
    }
    engine.sync().expect("sync");
}

pub(super) fn sizes_are_plausible<S: Subject>(subject: &S) {
    let (_dir, engine) = open_new(subject);
    let Size { total_bytes: empty, .. } = engine.size().expect("size");
    let preallocated = subject.preallocated_bytes();
    assert!(
        empty < 2 * MIB + preallocated,
        "an empty engine has {empty} bytes; if it creates files in advance, state their size in \
         Subject::preallocated_bytes"
    );
    fill(&engine);
    let Size { total_bytes, in_use_bytes } = engine.size().expect("size");
    assert!(in_use_bytes <= total_bytes, "{in_use_bytes} used of {total_bytes}");
    assert!((4 * MIB..24 * MIB + preallocated).contains(&total_bytes), "{total_bytes} bytes for 4 MiB");
    assert!(in_use_bytes >= 3 * MIB, "{in_use_bytes} bytes used for 4 MiB");
}

#[cfg(unix)]
pub(super) fn checkpoints_do_not_count_as_in_use<S: Subject>(subject: &S) {
    let (_dir, engine) = open_new(subject);
    fill(&engine);
    let before = engine.size().expect("size");
    let _checkpoint = engine.checkpoint().expect("checkpoint");
    fill(&engine);
    let held = engine.size().expect("size");
    assert!(held.in_use_bytes < before.in_use_bytes / 4 * 5, "{held:?} after {before:?}");
}

pub(super) fn defragmenting_keeps_and_shrinks<S: Subject>(subject: &S) {
    let (_dir, engine) = open_new(subject);
    engine.defragment().expect("defragment without a record");
    // Preallocated files cannot shrink, but they matter only as far as the engine counts them in its size.
    let fixed_bytes = subject.preallocated_bytes().min(engine.size().expect("size").total_bytes);
    fill(&engine);
    let full = engine.size().expect("size");
    let mut batch = Batch::new();
    for n in (0..4096_u64).filter(|n| n % 8 != 0) {
        _ = batch.delete(Table::Key, n.to_be_bytes().to_vec());
    }
    batch.put(Table::Meta, "mark", "1");
    engine.commit(&batch, Durability::Synced).expect("commit");
    let before = Model::read(&engine);
    assert_eq!(before.table(Table::Key).len(), 512);
    engine.defragment().expect("defragment");
    Model::read(&engine).assert_is(&before, "after defragmenting");
    let after = engine.size().expect("size");
    if subject.shrinks() {
        assert!(
            after.total_bytes < (full.total_bytes + fixed_bytes) / 2,
            "with an eighth of the records left, a defragmentation has only gone from {full:?} to {after:?}; if \
             the engine keeps the default Engine::defragment, return false from Subject::shrinks"
        );
    } else {
        assert!(
            after.total_bytes <= full.total_bytes * 3,
            "a defragmentation has grown {full:?} to {after:?}"
        );
    }
    let mut batch = Batch::new();
    batch.put(Table::Meta, "after", "1").delete(Table::Meta, "mark");
    engine.commit(&batch, Durability::Synced).expect("commit");
    let mut wanted = before;
    wanted.apply(&batch);
    Model::read(&engine).assert_is(&wanted, "after a later commit");
}

pub(super) fn commits_beside_defragmenting_are_kept<S: Subject>(subject: &S) {
    let (dir, engine) = open_new(subject);
    fill(&engine);
    let mut model = Model::read(&engine);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let defragmenting = scope.spawn(|| {
            for _ in 0..3 {
                engine.defragment().expect("defragment");
            }
            is_over.store(true, Ordering::Release);
        });
        let mut number = 0_u64;
        while number < 100 || (number < 20_000 && !is_over.load(Ordering::Acquire)) {
            let mut batch = Batch::new();
            batch.delete(Table::Key, (number % 4096).to_be_bytes().to_vec());
            batch.put(Table::Key, [&b"new"[..], &number.to_be_bytes()].concat(), vec![number as u8; 300]);
            batch.put(Table::Lease, (number % 50).to_be_bytes().to_vec(), vec![b'l'; 700]);
            let durability =
                if number.is_multiple_of(10) { Durability::Synced } else { Durability::Buffered };
            engine.commit(&batch, durability).expect("commit");
            model.apply(&batch);
            number += 1;
        }
        defragmenting.join().expect("defragmenting went through");
    });
    Model::read(&engine).assert_is(&model, "after commits beside defragmenting");
    engine.sync().expect("sync");
    drop(engine);
    if let Ok(again) = subject.open(dir.path()) {
        // An engine in memory is empty again.
        let left = Model::read(&again);
        assert!(left == model || left == Model::new(), "the records are others than before the reopening");
    }
}

#[cfg(unix)]
pub(super) fn commits_do_not_wait_for_a_defragmentation<S: Subject>(subject: &S) {
    /// Commits that must begin and end within one defragmentation. One or two may slip in at its edges.
    const INSIDE: usize = 5;
    const TIMEOUT: Duration = Duration::from_secs(50);
    if !subject.defragments_beside_commits() {
        return eprintln!("not applicable: the engine does not defragment beside commits");
    }
    let (_dir, engine) = open_new(subject);
    for first in (0..4000_u64).step_by(500) {
        let mut batch = Batch::new();
        for n in first..first + 500 {
            _ = batch.put(Table::Key, n.to_be_bytes().to_vec(), vec![7; 4000]);
        }
        engine.commit(&batch, Durability::Buffered).expect("commit");
    }
    if defragments_instantly(&engine) {
        return eprintln!("not applicable: a defragmentation is too short for a commit to wait for it");
    }
    // Counts starts and ends of defragmentations, so it is odd while one runs.
    let edges = AtomicUsize::new(0);
    let is_enough = AtomicBool::new(false);
    let began = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_enough.load(Ordering::Acquire) && began.elapsed() < TIMEOUT {
                edges.fetch_add(1, Ordering::AcqRel);
                engine.defragment().expect("defragment");
                edges.fetch_add(1, Ordering::AcqRel);
            }
        });
        // The defragmentation in which the latest commits ran, by its value of `edges`, and their number.
        let mut current_edge = 0;
        let mut commits_inside = 0;
        let mut number = 0_u64;
        while commits_inside < INSIDE && began.elapsed() < TIMEOUT {
            let before = edges.load(Ordering::Acquire);
            let mut batch = Batch::new();
            batch.put(Table::Meta, "number", number.to_be_bytes().to_vec());
            engine.commit(&batch, Durability::Buffered).expect("commit");
            number += 1;
            let is_inside = before % 2 == 1 && edges.load(Ordering::Acquire) == before;
            if is_inside {
                commits_inside = if current_edge == before { commits_inside + 1 } else { 1 };
                current_edge = before;
            }
        }
        is_enough.store(true, Ordering::Release);
        assert!(
            commits_inside >= INSIDE,
            "commits wait until a defragmentation has ended; if that is intended, return false from \
             Subject::defragments_beside_commits"
        );
    });
}

/// Whether a defragmentation returns at once, as the default [`Engine::defragment`] does. Copying the
/// megabytes in `engine` would take far longer. It takes several measurements, because the thread may be
/// preempted.
#[cfg(unix)]
fn defragments_instantly(engine: &dyn Engine) -> bool {
    (0..3).any(|_| {
        let began = Instant::now();
        engine.defragment().expect("defragment");
        began.elapsed() < Duration::from_micros(100)
    })
}

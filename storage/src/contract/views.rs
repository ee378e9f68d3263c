//! The isolation of readers from concurrent commits.

use super::{Model, Subject, model::same, open_new};
use crate::{Batch, Durability, Engine, Result, Table, Visit};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow::Continue,
    sync::{
        Barrier,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

/// The records of a large batch: more rows than fit in an SQL statement of 65,535 parameters.
const RECORDS: u32 = 33_000;
/// With values of this size, a batch exceeds the 4 MiB of a gRPC message.
const VALUE_BYTES: usize = 128;
const FIRST: u32 = 0;
const LAST: u32 = RECORDS - 1;
/// How long a scan waits for a commit beside it. An engine may hold the commit back until the scan ends.
const COMMIT_WAIT: Duration = Duration::from_secs(2);

/// Batch `n`: in each table, stores `n` under the first and last key, and leaves `n % 16` records between
/// them. A reader can thus detect a mix of batches.
fn numbered(n: u64) -> Batch {
    let mut batch = Batch::new();
    for table in Table::ALL {
        batch.put(table, "a", n.to_be_bytes().to_vec()).put(table, "z", n.to_be_bytes().to_vec());
        // The number of records varies: `n % 16` exist.
        for at in 0..16_u8 {
            let key = [&b"m"[..], &[at]].concat();
            let is_there = u64::from(at) < n % 16;
            _ = if is_there { batch.put(table, key, vec![at; 100]) } else { batch.delete(table, key) };
        }
    }
    batch
}

/// Returns the number of the batch that a scan sees. Panics if the scan mixes batches.
fn number_of(mut scan: impl FnMut(&mut Visit<'_>) -> Result<()>) -> u64 {
    let mut numbers = BTreeSet::new();
    let mut between = 0;
    scan(&mut |key, value| {
        match key {
            b"a" | b"z" => _ = numbers.insert(u64::from_be_bytes(value.try_into().expect("8 bytes"))),
            _ => between += 1,
        }
        Continue(())
    })
    .expect("scan");
    assert_eq!(numbers.len(), 1, "parts of several batches: {numbers:?}");
    let n = *numbers.first().expect("just counted");
    assert_eq!(between, n % 16, "parts of batch {n} and of another");
    n
}

pub(super) fn batches_are_seen_whole<S: Subject>(subject: &S) {
    small_batches_are_seen_whole(subject);
    let (_dir, engine) = open_new(subject);
    large_batches_are_seen_whole(&engine);
}

fn small_batches_are_seen_whole<S: Subject>(subject: &S) {
    const BATCHES: u64 = 150;
    let (_dir, engine) = open_new(subject);
    engine.commit(&numbered(0), Durability::Buffered).expect("commit");
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let readers = [0, 1].map(|reader| {
            let engine = &engine;
            let is_over = &is_over;
            scope.spawn(move || {
                let mut last = 0;
                let mut round = reader;
                while !is_over.load(Ordering::Acquire) || round < 4 {
                    let table = Table::ALL[round % Table::ALL.len()];
                    let n = if round % 2 == 0 {
                        number_of(|visit| engine.scan(table, b"", None, visit))
                    } else {
                        let checkpoint = engine.checkpoint().expect("checkpoint");
                        let all =
                            Table::ALL.map(|table| number_of(|visit| checkpoint.scan(table, b"", visit)));
                        assert!(all.iter().all(|&n| n == all[0]), "tables of several batches: {all:?}");
                        all[0]
                    };
                    assert!(n >= last, "batch {n} after batch {last}");
                    (last, round) = (n, round + 1);
                }
            })
        });
        let writer = scope.spawn(|| {
            for n in 1..=BATCHES {
                engine.commit(&numbered(n), Durability::Buffered).expect("commit");
                if n % 50 == 0 {
                    engine.defragment().expect("defragment");
                }
            }
        });
        // The readers must end even if the writer panics.
        let written = writer.join();
        is_over.store(true, Ordering::Release);
        written.expect("the writer failed");
        for reader in readers {
            reader.join().expect("a reader saw what it must not");
        }
    });
    assert_eq!(number_of(|visit| engine.scan(Table::Key, b"", None, visit)), BATCHES);
}

pub(super) fn checkpoints_stay_as_they_were<S: Subject>(subject: &S) {
    let (_dir, engine) = open_new(subject);
    let mut model = Model::new();
    let mut checkpoints = vec![(engine.checkpoint().expect("checkpoint"), model.clone())];
    for n in 0..60_u64 {
        let mut batch = numbered(n);
        batch.put(Table::Key, [&b"r"[..], &n.to_be_bytes()].concat(), vec![n as u8; 500]);
        if n >= 20 {
            batch.delete(Table::Key, [&b"r"[..], &(n - 20).to_be_bytes()].concat());
        }
        engine.commit(&batch, Durability::Buffered).expect("commit");
        model.apply(&batch);
        if n % 7 == 0 {
            checkpoints.push((engine.checkpoint().expect("checkpoint"), model.clone()));
        }
        if n % 11 == 0 && checkpoints.len() > 2 {
            let (checkpoint, wanted) = checkpoints.remove(checkpoints.len() / 2);
            Model::read_checkpoint(checkpoint.as_ref()).assert_is(&wanted, "a checkpoint");
        }
        if n == 30 {
            engine.defragment().expect("defragment");
        }
    }
    // A scan from the middle, on another thread, as snapshots are sent from any thread.
    let (checkpoint, wanted) = checkpoints.swap_remove(1);
    let from_m = thread::spawn(move || {
        let mut keys = Vec::new();
        let visit = &mut |key: &[u8], _: &[u8]| {
            keys.push(key.to_vec());
            Continue(())
        };
        checkpoint.scan(Table::Key, b"m", visit).expect("scan");
        keys
    });
    let keys: Vec<_> =
        wanted.table(Table::Key).keys().filter(|key| key[..] >= b"m"[..]).map(|key| key.to_vec()).collect();
    let found = from_m.join().expect("scan in another thread");
    same("a checkpoint's scan", found, keys).unwrap_or_else(|difference| panic!("{difference}"));
    for (checkpoint, wanted) in checkpoints {
        Model::read_checkpoint(checkpoint.as_ref()).assert_is(&wanted, "a checkpoint");
    }
    Model::read(&engine).assert_is(&model, "the engine");
}

/// Checks batches and scans that are too large for one call of a typical backend, on an empty engine.
fn large_batches_are_seen_whole(engine: &dyn Engine) {
    // New records, and then changed ones.
    for version in [1, 2] {
        commit_is_atomic(engine, version);
    }
    scan_has_one_view(engine, 3, |visit| engine.scan(Table::Key, b"", None, visit));
    scan_has_one_view(engine, 4, |visit| engine.checkpoint()?.scan(Table::Key, b"", visit));
}

fn batch_of(records: impl IntoIterator<Item = u32>, version: u8) -> Batch {
    let mut batch = Batch::new();
    let value = Bytes::from(vec![version; VALUE_BYTES]);
    for record in records {
        batch.put(Table::Key, record.to_be_bytes().to_vec(), value.clone());
    }
    batch
}

/// Reads both ends of a batch in turn while it is committed. Once one has changed, the other must have too.
fn commit_is_atomic(engine: &dyn Engine, version: u8) {
    let batch = batch_of(FIRST..=LAST, version);
    let start = Barrier::new(2);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            start.wait();
            engine.commit(&batch, Durability::Buffered).expect("commit");
        });
        start.wait();
        let mut is_whole = true;
        while !writer.is_finished() {
            let read = |record: u32| engine.get(Table::Key, &record.to_be_bytes()).expect("get");
            is_whole &= [FIRST, LAST, FIRST].map(read).is_sorted();
            thread::yield_now();
        }
        assert!(is_whole, "a reader saw part of a batch of {RECORDS} changes");
    });
}

/// Changes both ends of the table in one batch while `scan` is at its first record.
fn scan_has_one_view(engine: &dyn Engine, version: u8, scan: impl FnOnce(&mut Visit<'_>) -> Result<()>) {
    let mut seen = BTreeMap::new();
    thread::scope(|scope| {
        scan(&mut |key, value| {
            if seen.is_empty() {
                let (committed, wait) = mpsc::channel();
                scope.spawn(move || {
                    engine.commit(&batch_of([FIRST, LAST], version), Durability::Buffered).expect("commit");
                    _ = committed.send(());
                });
                _ = wait.recv_timeout(COMMIT_WAIT);
            }
            seen.insert(u32::from_be_bytes(key.try_into().expect("a key of 4 bytes")), value[0]);
            Continue(())
        })
        .expect("scan");
    });
    assert_eq!(seen.len(), RECORDS as usize, "the number of records in a long scan");
    assert_eq!(seen[&FIRST], seen[&LAST], "a scan of {RECORDS} records saw part of a later batch");
}

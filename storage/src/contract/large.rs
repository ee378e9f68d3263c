//! The isolation of batches and scans that are too large for one call of a typical backend.

use crate::{Batch, Durability, Engine, Result, Table, Visit};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    ops::ControlFlow::Continue,
    sync::{Barrier, mpsc},
    thread,
    time::Duration,
};

/// More rows than fit in an SQL statement of 65,535 parameters.
const RECORDS: u32 = 33_000;
/// With these, a batch exceeds the 4 MiB of a gRPC message.
const VALUE_BYTES: usize = 128;
const FIRST: u32 = 0;
const LAST: u32 = RECORDS - 1;
/// How long a scan waits for a commit beside it. An engine may hold the commit back until the scan ends.
const COMMIT_WAIT: Duration = Duration::from_secs(2);

/// Checks an empty engine.
pub(super) fn are_isolated(engine: &dyn Engine) {
    // New records, and then changed ones.
    for version in [1, 2] {
        commit_is_atomic(engine, version);
    }
    scan_has_one_view(engine, 3, |visit| engine.scan(Table::Key, b"", None, visit));
    scan_has_one_view(engine, 4, |visit| engine.checkpoint()?.scan(Table::Key, b"", visit));
}

fn batch_of(records: impl IntoIterator<Item = u32>, version: u8) -> Batch {
    let (mut batch, value) = (Batch::new(), Bytes::from(vec![version; VALUE_BYTES]));
    for record in records {
        batch.put(Table::Key, record.to_be_bytes().to_vec(), value.clone());
    }
    batch
}

/// Reads both ends of a batch in turn while it is committed. Once one has changed, the other must have too.
fn commit_is_atomic(engine: &dyn Engine, version: u8) {
    let (batch, start) = (batch_of(FIRST..=LAST, version), Barrier::new(2));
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

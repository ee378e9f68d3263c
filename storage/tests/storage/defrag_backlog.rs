//! The backlog of a defragmentation, with and without a usable spool.

use bytes::Bytes;
use oxetcd_storage::{Batch, DefragBacklog, Table, catch_up};
use parking_lot::{Condvar, Mutex};

fn batches(count: usize) -> Vec<Batch> {
    let value: Bytes = (0..=250).collect::<Vec<u8>>().repeat(4200).into();
    let batch = |number: usize| {
        let table = Table::ALL[number % Table::ALL.len()];
        let mut batch = Batch::new();
        batch
            .put(table, number.to_string(), value.slice(number..))
            .put(table, "empty", "")
            .delete(table, "deleted");
        batch
    };
    (0..count).map(batch).collect()
}

fn assert_replays(backlog: DefragBacklog, expected: &[Batch]) {
    let mut expected = expected.iter();
    let repeat = |batch: &Batch| {
        assert!(Some(batch) == expected.next());
        Ok(())
    };
    drop(catch_up(&Mutex::new(Box::new(Some(backlog))), &Condvar::new(), repeat, || Ok(())).unwrap());
    assert_eq!(expected.len(), 0);
}

#[test]
fn a_spooled_backlog_never_blocks_commits_and_leaves_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let mut backlog = DefragBacklog::spooled_in(dir.path());
    let batches = batches(141);
    for batch in &batches {
        backlog.note(batch);
        assert!(!backlog.is_full());
    }
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
    assert_replays(backlog, &batches);
}

#[test]
fn a_failed_spool_blocks_commits_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut backlog = DefragBacklog::spooled_in(dir.path().join("missing"));
    let batches = batches(10);
    for batch in &batches {
        backlog.note(batch);
    }
    assert!(backlog.is_full());
    assert_replays(backlog, &batches);
}

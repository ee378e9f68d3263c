//! Counts at past revisions, over many leaves of the index.

use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_mvcc::{Budget, NoLeases, Progress, Result, Store, internal::IndexBuilder};
use oxetcd_storage::{Buffer, Memory, Table};
use proptest::{collection::vec, prelude::*};
use std::{collections::BTreeSet, ops::ControlFlow, sync::Arc};

fn key(number: usize) -> String {
    format!("k/{number:06}")
}

fn empty() -> Result<Store> {
    Ok(Store::open(Arc::new(Buffer::new(Arc::new(Memory::new()))), &mut |_, _| {})?.0)
}

/// Puts or deletes the keys, in one revision.
fn write(store: &Store, numbers: impl IntoIterator<Item = usize>, is_put: bool) -> Result<()> {
    let step = store.buffer().begin();
    let mut leases = NoLeases;
    let mut txn = store.begin(&step, &mut leases);
    for number in numbers {
        match is_put {
            true => txn.put(key(number).as_bytes(), b"", 0)?,
            false => drop(txn.delete_range(key(number).as_bytes(), b"")?),
        }
    }
    txn.end();
    Ok(())
}

/// The store, and two whose indexes are built from its records: oldest first, and newest first.
fn with_rebuilt(store: &Store) -> Result<[Store; 3]> {
    let buffer = store.buffer();
    let mut records = Vec::new();
    let mut builder = IndexBuilder::default();
    buffer.scan(Table::Key, b"", None, &mut |key, record| {
        records.push((key.to_vec(), record.to_vec()));
        ControlFlow::Continue(())
    })?;
    for (key, record) in records.iter().rev() {
        builder.add(key, record);
    }
    let (in_order, _) = Store::open(buffer.clone(), &mut |_, _| {})?;
    Ok([store.clone(), in_order, builder.open(buffer.clone(), &mut |_, _| {})?.0])
}

fn page(first: usize, revision: i64) -> RangeRequest {
    RangeRequest { key: key(first).into(), limit: 1, revision, ..RangeRequest::prefix("k/") }
}

#[test]
fn updates_add_no_work_to_the_count_of_a_page() -> Result<()> {
    const KEYS: usize = 20_000;
    // As much as visiting a quarter of the keys.
    const BUDGET: Budget = Budget::of_records(100);
    let store = empty()?;
    write(&store, 0..KEYS, true)?;
    let listed = store.revision();
    for step in [7, 30] {
        write(&store, (0..KEYS).step_by(step), true)?;
    }
    write(&store, [5000, 9000], false)?;
    write(&store, [9000, KEYS], true)?;
    for store in with_rebuilt(&store)? {
        let count = store.try_range(&page(10, listed), BUDGET)?.map(|page| page.count);
        assert_eq!(count, Some(KEYS as i64 - 10));
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    /// Runs of keys are created, updated and deleted, so leaves split, and join after a compaction.
    #[test]
    fn counts_at_all_revisions_match_a_set(
        steps in vec((0..600usize, prop_oneof![1..3usize, 1..300usize], 0..8u8), 1..30),
        first in 0..300usize,
    ) {
        let store = empty()?;
let mut live = BTreeSet::new();
let mut counts = Vec::new();
        for (start, len, kind) in steps {
            let run = start..start + len;
            match kind {
                0..=2 => write(&store, run.inspect(|number| live.extend([*number])), true)?,
                3..=4 => write(&store, live.range(run).copied(), true)?,
                5..=6 => write(&store, run.filter(|number| live.remove(number)), false)?,
                _ if store.revision() - 2 > store.compacted().max(0) => {
                    let mut compaction = store.compact(&store.buffer().begin(), store.revision() - 2)?;
                    while compaction.run_batch(100)? != Progress::Done {}
                }
                _ => {}
            }
            counts.push((store.revision(), live.range(first..).count() as i64));
        }
        for store in with_rebuilt(&store)? {
            for (revision, count) in counts.iter().filter(|(revision, _)| *revision >= store.compacted()) {
                prop_assert_eq!(store.range(&page(first, *revision))?.count, *count, "at {}", revision);
            }
        }
    }
}

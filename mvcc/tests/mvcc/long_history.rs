//! Histories that do not fit into one group of a compaction, or of the index's loader.

use crate::common::World;
use oxetcd_api::Revision;
use oxetcd_mvcc::{NoLeases, Progress, Result, Store, internal::IndexBuilder};
use oxetcd_storage::Table;
use std::ops::ControlFlow;

const KEYS: u32 = 1000;
/// Numbers of revisions that make one group, and two.
const ROUNDS: [u32; 2] = [10, 300];

/// Changes every key once per revision. Every seventh change is a deletion.
fn written(rounds: u32) -> World {
    let world = World::default();
    for round in 0..rounds {
        let step = world.store.buffer().begin();
        let leases = &mut NoLeases;
        let mut txn = world.store.begin(&step, leases);
        for key in (0..KEYS).map(|at| at * 7 % KEYS) {
            match (key + round) % 7 {
                0 => _ = txn.delete_range(&key.to_be_bytes(), b"").unwrap(),
                _ => txn.put(&key.to_be_bytes(), b"v", 0).unwrap(),
            }
        }
        txn.end();
    }
    world.commit();
    world
}

fn records(store: &Store, limit: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut records = Vec::new();
    let visit = &mut |rev_key: &[u8], record: &[u8]| {
        records.push((rev_key.to_vec(), record.to_vec()));
        if records.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    store.buffer().scan(Table::Key, b"", None, visit).unwrap();
    records
}

fn assert_same_index(store: &Store, judge: &Store) {
    let [index, expected] = [store, judge].map(|store| {
        let mut bytes = Vec::new();
        let emit = &mut |block: &[u8]| {
            bytes.extend_from_slice(block);
            Result::<()>::Ok(())
        };
        assert!(store.write_cache_segment(None, &|_| None, emit).unwrap().is_some());
        bytes
    });
    assert!(index == expected, "the indexes differ");
    assert_eq!((store.revision(), store.live_keys()), (judge.revision(), judge.live_keys()));
}

#[test]
#[ignore = "full tier"]
fn unhashed_compaction_deletes_the_oldest_records_first() {
    for rounds in ROUNDS {
        let world = written(rounds);
        let store = world.store.clone();
        let all = records(&store, usize::MAX);
        let revision = store.revision() - 2;
        let mut compaction = store.compact(&store.buffer().begin(), revision).unwrap();
        compaction.skip_hash();
        while compaction.run_batch(2000).unwrap() == Progress::More {
            world.commit();
            assert_eq!(records(&store, 1)[0], all[compaction.removed() as usize]);
            let awaiting_deletion = all.len() as u64 - compaction.removed() - store.indexed_versions();
            assert!(awaiting_deletion <= 1 << 18, "{awaiting_deletion} deletions are held in memory");
        }
        let first_kept =
            all.partition_point(|(rev_key, _)| **rev_key < Revision::new(revision, 0).to_bytes()[..]);
        assert!(records(&store, usize::MAX) == all[first_kept..]);
        assert_same_index(&store, &world.reopen().store);
    }
}

#[test]
#[ignore = "full tier"]
fn records_in_any_order_give_the_same_index() {
    for rounds in ROUNDS {
        let mut world = written(rounds);
        // Now some histories begin with a tombstone, and others with a key that was created earlier.
        world.compact(5).unwrap();
        let mut shuffled = records(&world.store, usize::MAX);
        shuffled.sort_by_cached_key(|(rev_key, _)| crc32c::crc32c(rev_key));
        let mut index = IndexBuilder::default();
        for (rev_key, record) in &shuffled {
            index.add(rev_key, record);
        }
        // A second pass over the records would fail at this one.
        world.store.buffer().begin().put(Table::Key, shuffled[0].0.clone(), vec![0xff; 9]);
        let (store, _) = index.open(world.store.buffer().clone(), &mut |_, _| {}).unwrap();
        assert_same_index(&store, &world.store);
    }
}

#[test]
fn an_invalid_record_fails_the_index_builder() {
    let world = written(1);
    let mut index = IndexBuilder::default();
    index.add(&Revision::new(1, 0).to_bytes(), &[0xff; 9]);
    for (rev_key, record) in &records(&world.store, usize::MAX) {
        index.add(rev_key, record);
    }
    assert!(index.open(world.store.buffer().clone(), &mut |_, _| {}).is_err());
}

//! Compactions that walk the index, judged by those that scan.

use crate::common::{World, finish};
use oxetcd_api::{
    Revision,
    etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest},
};
use oxetcd_mvcc::{Compaction, Progress};
use oxetcd_storage::Table;
use proptest::prelude::*;

/// How a compaction ends after its first batches.
#[derive(Clone, Copy, Debug)]
enum End {
    Finished,
    Dropped,
    /// The engine has committed some of its deletions.
    Crashed,
}

fn schedule(world: &World, revision: i64) -> Compaction {
    world.store.compact(&world.store.buffer().begin(), revision).unwrap()
}

fn finish_unhashed(mut compaction: Compaction) {
    compaction.skip_hash();
    finish(compaction);
}

fn write(world: &mut World, changes: &[(u8, bool)]) {
    for (key, is_put) in changes {
        match is_put {
            true => drop(world.put(&PutRequest::new(format!("k{key}"), "v")).unwrap()),
            false => drop(world.delete(&DeleteRangeRequest::prefix(format!("k{key}"))).unwrap()),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn interrupted_unhashed_compaction_matches_hashed_compaction(rounds in prop::collection::vec(
        (
            prop::collection::vec((prop_oneof![0..4u8, any::<u8>()], prop::bool::weighted(0.8)), 0..150),
            prop::bool::weighted(0.8),
            0..60usize,
            prop::sample::select(vec![End::Finished, End::Dropped, End::Crashed]),
        ),
        1..6,
    )) {
        let mut world = World::default();
let mut judge = World::default();
        for (mut changes, skips_hash, batches, end) in rounds.into_iter().chain([(Vec::new(), true, 0, End::Finished)]) {
            changes.insert(0, (0, true));
            write(&mut world, &changes);
            write(&mut judge, &changes);
            judge.compact(judge.store.revision()).unwrap();
            let mut compaction = schedule(&world, world.store.revision());
            if skips_hash {
                compaction.skip_hash();
            }
            for _ in 0..batches {
_ = compaction.run_batch(1).unwrap();
}
            prop_assert_eq!(world.store.hash_kv(0).unwrap(), judge.store.hash_kv(0).unwrap());
            match end {
                End::Finished => finish(compaction),
                End::Dropped => {}
                End::Crashed => {
                    world.commit();
                    world = world.crash();
                    if let Some(compaction) = world.interrupted.take() {
finish_unhashed(compaction);
}
                }
            }
            prop_assert_eq!(world.range(&RangeRequest::prefix("k")), judge.range(&RangeRequest::prefix("k")));
        }
        prop_assert_eq!(world.store.hash().unwrap(), judge.store.hash().unwrap());
    }
}

#[test]
fn unhashed_compaction_does_not_read_kept_records() {
    let mut world = World::default();
    write(&mut world, &[(1, true), (2, true), (2, true), (3, true)]);
    world.store.buffer().begin().put(Table::Key, Revision::new(2, 0).to_bytes().to_vec(), vec![0xff; 9]);
    finish_unhashed(schedule(&world, 4));
    assert_eq!(world.store.buffer().get(Table::Key, &Revision::new(3, 0).to_bytes()).unwrap(), None);
    assert!(schedule(&world, 5).run_batch(100).is_err(), "a scan meets the damaged record");
}

/// Visiting all keys twice would take 300 batches.
#[test]
fn unhashed_compaction_skips_keys_with_nothing_to_remove() {
    let mut world = World::default();
    let put =
        |world: &mut World, key: usize| drop(world.put(&PutRequest::new(format!("k{key:05}"), "v")).unwrap());
    for key in 0..10_000 {
        put(&mut world, key);
    }
    finish_unhashed(schedule(&world, world.store.revision()));
    let unchanged = world.store.revision();
    for key in (0..10_000).step_by(100) {
        put(&mut world, key);
    }
    for revision in unchanged + 1..=world.store.revision() {
        let mut compaction = schedule(&world, revision);
        compaction.skip_hash();
        assert!((0..15).any(|_| compaction.run_batch(1).unwrap() == Progress::Done));
        assert_eq!(compaction.removed(), 1);
    }
}

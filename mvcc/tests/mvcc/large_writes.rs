//! Writes that compare or delete many keys, against the model.

use crate::common::World;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, compare::TargetUnion,
    range_request::SortTarget, response_op::Response,
};
use oxetcd_mvcc::Budget;
use oxetcd_mvcc::contract::Model;
use proptest::prelude::*;

const KEYS: usize = 1200;

fn key(number: usize) -> Bytes {
    format!("k/{number:05}").into()
}

fn deletion(start: usize, end: usize) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key(start), range_end: key(end), prev_kv: true }
}

/// Every other key below `keys`, a hundred per revision.
fn filled(keys: usize) -> (World, Model) {
    let mut world = World::default();
    let mut model = Model::default();
    world.leases.granted = [1, 2].into();
    for lease in &world.leases.granted {
        model.grant(*lease);
    }
    for first in (0..keys).step_by(200) {
        let puts = (first..first + 200).step_by(2).map(|number| PutRequest::new(key(number), &[7; 1000][..]));
        let txn = puts.fold(TxnRequest::default(), TxnRequest::and_then);
        assert_eq!(world.txn(&txn), model.txn(&txn).map_err(|refusal| refusal.to_string()));
    }
    (world, model)
}

/// Comparisons of every number and with every result, around the bounds of the stored numbers.
fn comparisons(range: &RangeRequest, now: i64) -> impl Iterator<Item = TxnRequest> {
    let operands = [0, 1, 2, 4, now - 1, now].into_iter().flat_map(|number| {
        use TargetUnion::{CreateRevision, Lease, ModRevision, Version};
        [(0, Version(number)), (1, CreateRevision(number)), (2, ModRevision(number)), (4, Lease(number))]
    });
    operands.flat_map(move |(target, operand)| {
        (0..4).map(move |result| {
            let key = range.key.clone();
            let range_end = range.range_end.clone();
            TxnRequest::when([Compare {
                result,
                target,
                key,
                range_end,
                target_union: Some(operand.clone()),
            }])
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "full tier"]
    fn comparisons_follow_every_change(
        steps in prop::collection::vec((0..5, 0..KEYS, 1..400usize), 12),
        (start, end) in (0..KEYS / 3, KEYS / 2..KEYS + 9),
    ) {
        let (mut world, mut model) = filled(KEYS);
        let range = RangeRequest { key: key(start), range_end: key(end), ..RangeRequest::default() };
        for (kind, number, width) in steps {
            let txn = match kind {
                0 => TxnRequest::default().and_then(deletion(number, number + width)),
                _ => TxnRequest::default().and_then(PutRequest::new(key(number), "").with_lease(i64::from(kind == 1))),
            };
            prop_assert_eq!(world.txn(&txn), model.txn(&txn).map_err(|refusal| refusal.to_string()));
            if kind == 2 {
                world.compact(model.revision()).unwrap();
            }
            for txn in comparisons(&range, model.revision()) {
                prop_assert_eq!(world.txn(&txn), model.txn(&txn).map_err(|refusal| refusal.to_string()), "{:?}", txn);
            }
        }
    }

    #[test]
    fn deferred_prev_kvs_respect_operation_order_in_txn(
        bounds in prop::array::uniform4(0..KEYS),
        holds in any::<[bool; 2]>(),
    ) {
        let (mut world, mut model) = filled(KEYS);
        let when = |holds| TxnRequest::when([Compare::version_eq(key(0), i64::from(holds))]);
        let nested = when(holds[0]).and_then(deletion(bounds[0], KEYS)).or_else(deletion(0, bounds[1]));
        let txn = when(holds[1])
            .and_then(deletion(bounds[2], bounds[3]))
            .and_then(RangeRequest::prefix("k/"))
            .and_then(nested.clone())
            .or_else(PutRequest::new("a", ""))
            .or_else(nested)
            .or_else(deletion(0, KEYS));
        prop_assert_eq!(world.deferring_txn(&txn), model.txn(&txn).map_err(|refusal| refusal.to_string()));
    }

    #[test]
    fn deleting_keys_together_equals_deleting_each(
        mut numbers in prop::collection::vec(0..KEYS, 0..900),
        is_sorted in any::<bool>(),
    ) {
        if is_sorted {
            numbers.sort_unstable();
        }
        let keys: Vec<Bytes> = numbers.iter().copied().map(key).collect();
        let (mut world, model) = filled(KEYS);
        let step = world.store.buffer().begin();
        let mut txn = world.store.begin(&step, &mut world.leases);
        let deleted = txn.delete_keys(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>()).unwrap();
        let events = txn.end().map_or(Vec::new(), |batch| batch.events);
        let mut left = model.now().clone();
        let expected: Vec<_> = (0..).zip(keys.into_iter().filter(|key| left.remove(&key[..]).is_some())).collect();
        prop_assert_eq!((deleted, world.store.live_keys()), (expected.len() as i64, left.len() as i64));
        prop_assert_eq!(events.into_iter().map(|event| (event.revision.sub, event.key)).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_comparison_visits_only_the_keys_of_leaves_that_have_changed() {
    let (mut world, _) = filled(10_000);
    let all = |compare| TxnRequest::when([Compare { range_end: "l".into(), ..compare }]);
    assert!(world.txn(&all(Compare::version_eq("k", 1))).unwrap().succeeded);
    world.put(&PutRequest::new(key(5000), "")).unwrap();
    let response = Budget::of_records(20)
        .attempt(|work| world.store.read_txn_with(&all(Compare::exists("k")), work))
        .unwrap();
    assert!(response.expect("within the budget").succeeded);
}

#[test]
fn a_large_deletion_is_applied_without_its_previous_values() {
    let (mut world, mut model) = filled(KEYS);
    let mut txn = TxnRequest::default().and_then(deletion(0, KEYS));
    let expected = model.txn(&txn).map_err(|refusal| refusal.to_string());
    let deferred = world.store.defer_ranges(&mut txn).expect("large");
    let mut response = world.txn(&txn).unwrap();
    assert!(
        matches!(&response.responses[0].response, Some(Response::ResponseDeleteRange(delete)) if delete.prev_kvs.is_empty())
    );
    let mut compaction = world.store.compact(&world.store.buffer().begin(), world.store.revision()).unwrap();
    compaction.run_batch(10_000).unwrap();
    assert!(
        Budget::of_records(10)
            .attempt(|work| deferred.complete_with(&mut response.clone(), work))
            .unwrap()
            .is_none()
    );
    deferred.complete(&mut response, &|| {}).unwrap();
    assert_eq!(Ok(response), expected);
}

#[test]
fn a_deferred_range_reports_the_memory_of_its_order() {
    let (mut world, _) = filled(KEYS);
    let sorted = RangeRequest { sort_target: SortTarget::Mod.into(), ..RangeRequest::prefix("k/") };
    let mut txn = TxnRequest::default().and_then(sorted).and_then(deletion(0, KEYS));
    let deferred = world.store.defer_ranges(&mut txn).expect("large");
    let readers = deferred.open(&mut world.txn(&txn).unwrap(), &|| {}).unwrap();
    let held: Vec<_> = readers.iter().flatten().map(|reader| reader.buffered_len()).collect();
    assert_eq!(held, [16 * KEYS / 2, 0], "every other key exists");
}

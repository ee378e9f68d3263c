//! Sorts of more records than they keep in memory, against the model.

use crate::common::World;
use oxetcd_api::etcdserverpb::{
    PutRequest, RangeRequest, TxnRequest,
    range_request::{SortOrder, SortTarget},
};
use oxetcd_mvcc::{Budget, Work, contract::Model, internal::SortSize};

/// 12 MB of values that are equal, empty, extend one another by zeros, or differ in a few distant places.
fn filled() -> (World, Model) {
    let mut world = World::default();
    let mut model = Model::default();
    for number in 0..400usize {
        let mut value = vec![0; [0, 40_000, 40_000, 40_000 + number % 97][number % 4]];
        for (at, kinds) in [(0, 3), (21, 2), (300, 5), (39_999, 7)] {
            if let Some(byte) = value.get_mut(at) {
                *byte = (number / 8 % kinds) as u8;
            }
        }
        let put =
            TxnRequest::default().and_then(PutRequest::new(format!("k{:03}", number * 37 % 400), value));
        assert_eq!(world.txn(&put).ok(), model.txn(&put).ok());
    }
    (world, model)
}

#[test]
fn a_large_sort_by_value_keeps_only_its_order() {
    let (world, mut model) = filled();
    for order in [SortOrder::None, SortOrder::Ascend, SortOrder::Descend] {
        for (limit, keys_only) in [(0, false), (333, false), (333, true)] {
            let sort_target = SortTarget::Value.into();
            let sort_order = order.into();
            let range =
                RangeRequest { sort_target, sort_order, limit, keys_only, ..RangeRequest::prefix("k") };
            let size = SortSize::of(&world.store, &range, &Work::unlimited());
            let kept_bytes = world.store.open_range(&range, &|| {}).unwrap().buffered_len();
            assert!(kept_bytes <= size.kept_bytes && size.peak_bytes < 100_000, "{size:?}");
            assert!(world.store.try_range(&range, Budget::of_records(1000)).unwrap().is_none());
            let txn = TxnRequest::default().and_then(range);
            assert!(world.store.read_txn(&txn).ok() == model.txn(&txn).ok(), "{txn:?}");
        }
    }
}

#[test]
fn a_sorted_stream_reads_its_records_page_by_page() {
    let (world, _) = filled();
    for target in [SortTarget::Value, SortTarget::Mod] {
        let range = RangeRequest { sort_target: target.into(), ..RangeRequest::prefix("k") };
        let mut stream = world.store.range_stream(range.clone()).unwrap();
        let mut kvs = Vec::new();
        let mut reads = 0;
        while !stream.is_finished() {
            let tried =
                Budget::of_records(1).attempt(|work| stream.clone().next_page_with(10, usize::MAX, work));
            reads += usize::from(tried.unwrap().is_none());
            kvs.extend(stream.next_page(10).unwrap().unwrap().kvs.decode().unwrap());
        }
        assert!(reads > 10 && kvs == world.store.range(&range).unwrap().kvs.decode().unwrap());
    }
}

//! The cost of reads: records read from the engine, engine calls, and batches of the index.

use crate::common::Leases;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    range_request::{SortOrder, SortTarget},
    request_op::Request,
    response_op::Response,
};
use oxetcd_mvcc::{Budget, EncodedKvs, Error, Progress, Ranges, Result, Store, Work};
use oxetcd_storage::{Batch, Buffer, Checkpoint, Durability, Engine, Memory, Size, Table, Visit, VisitFound};
use std::{
    cell::Cell,
    sync::{Arc, Mutex},
};

const KEYS: usize = 20_000;
const BUDGET: Budget = Budget::of_records(100);

/// An engine that notes the keys of each lookup.
#[derive(Default)]
struct Counting {
    memory: Memory,
    lookups: Mutex<Vec<Vec<Vec<u8>>>>,
}

impl Engine for Counting {
    fn name(&self) -> &'static str {
        "counting"
    }

    fn get(&self, table: Table, key: &[u8]) -> oxetcd_storage::Result<Option<Bytes>> {
        self.lookups.lock().unwrap().push(vec![key.to_vec()]);
        self.memory.get(table, key)
    }

    fn get_many(
        &self,
        table: Table,
        keys: &[&[u8]],
        visit: &mut VisitFound<'_>,
    ) -> oxetcd_storage::Result<()> {
        self.lookups.lock().unwrap().push(keys.iter().map(|key| key.to_vec()).collect());
        self.memory.get_many(table, keys, visit)
    }

    fn scan(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> oxetcd_storage::Result<()> {
        self.memory.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> oxetcd_storage::Result<()> {
        self.memory.commit(batch, durability)
    }

    fn size(&self) -> oxetcd_storage::Result<Size> {
        self.memory.size()
    }

    fn checkpoint(&self) -> oxetcd_storage::Result<Box<dyn Checkpoint>> {
        self.memory.checkpoint()
    }
}

pub(crate) struct Filled {
    engine: Arc<Counting>,
    pub(crate) store: Store,
    leases: Leases,
}

impl Filled {
    /// Keys with a lease, written in scattered order, one per revision.
    pub(crate) fn new(keys: usize, value_bytes: usize) -> Result<Self> {
        let engine = Arc::new(Counting::default());
        let (store, _) = Store::open(Arc::new(Buffer::new(engine.clone())), &mut |_, _| {})?;
        let mut leases = Leases { granted: [7].into(), ..Leases::default() };
        for number in 0..keys {
            let key = number * 7919 % keys;
            let value = number * 13 % keys;
            let put = PutRequest::new(format!("k/{key:06}"), format!("{value:0value_bytes$}"));
            store.apply_put(&store.buffer().begin(), &PutRequest { lease: 7, ..put }, &mut leases)?;
        }
        store.buffer().commit(Durability::Buffered)?;
        let filled = Filled { engine, store, leases };
        filled.lookups();
        Ok(filled)
    }

    /// The lookups since the last call.
    pub(crate) fn lookups(&self) -> Vec<Vec<Vec<u8>>> {
        std::mem::take(&mut self.engine.lookups.lock().unwrap())
    }

    fn records_read(&self) -> usize {
        self.lookups().iter().map(Vec::len).sum()
    }

    /// Checks that all keys were read once, in the engine's order and in few calls.
    fn assert_one_pass(&self) {
        let lookups = self.lookups();
        assert!(lookups.len() <= KEYS / 200, "{} calls", lookups.len());
        assert!(lookups.concat().len() == KEYS && lookups.concat().is_sorted());
    }
}

fn all() -> RangeRequest {
    RangeRequest::prefix("k/")
}

fn sorted(target: SortTarget, limit: i64) -> RangeRequest {
    RangeRequest { sort_target: target.into(), sort_order: SortOrder::Descend.into(), limit, ..all() }
}

fn operations<const N: usize>(requests: [Request; N]) -> Vec<RequestOp> {
    requests.into_iter().map(|request| RequestOp { request: Some(request) }).collect()
}

fn comparing(target: CompareTarget, result: CompareResult, with: TargetUnion) -> TxnRequest {
    let target = target.into();
    let result = result.into();
    let RangeRequest { key, range_end, .. } = all();
    let compare = vec![Compare { target, result, key, range_end, target_union: Some(with) }];
    TxnRequest { compare, ..TxnRequest::default() }
}

#[test]
fn scattered_records_are_read_in_one_pass() -> Result<()> {
    let mut filled = Filled::new(KEYS, 100)?;
    for request in
        [all(), sorted(SortTarget::Key, 0), sorted(SortTarget::Version, 0), sorted(SortTarget::Value, 9)]
    {
        filled.store.range(&request)?;
        filled.assert_one_pass();
    }
    filled.store.apply_delete_range(
        &filled.store.buffer().begin(),
        &DeleteRangeRequest::prefix("k/"),
        &mut filled.leases,
    )?;
    filled.assert_one_pass();
    assert!(filled.leases.attached.is_empty());
    Ok(())
}

#[test]
fn only_the_records_of_the_response_are_read() -> Result<()> {
    let filled = Filled::new(KEYS, 10)?;
    for target in [SortTarget::Key, SortTarget::Mod, SortTarget::Create, SortTarget::Version] {
        filled.store.range(&sorted(target, 10))?;
        assert_eq!(filled.records_read(), 10, "{target:?}");
    }
    let differs = comparing(CompareTarget::Value, CompareResult::Equal, TargetUnion::Value("other".into()));
    assert!(!filled.store.read_txn(&differs)?.succeeded);
    assert!(filled.records_read() <= 16);
    Ok(())
}

#[test]
fn a_keys_only_range_shows_leases_and_reads_only_leased_records() -> Result<()> {
    let mut filled = Filled::new(KEYS, 10)?;
    for key in (0..KEYS).step_by(10) {
        let put = PutRequest::new(format!("k/{key:06}"), "no lease");
        filled.store.apply_put(&filled.store.buffer().begin(), &put, &mut filled.leases)?;
    }
    filled.store.buffer().commit(Durability::Buffered)?;
    for target in [SortTarget::Key, SortTarget::Mod, SortTarget::Create, SortTarget::Version] {
        let mut expected = filled.store.range(&sorted(target, 0))?.kvs.decode()?;
        for kv in &mut expected {
            kv.value.clear();
        }
        filled.lookups();
        let request = RangeRequest { keys_only: true, ..sorted(target, 0) };
        let kvs = filled.store.range(&request)?.kvs;
        assert_eq!(filled.records_read(), KEYS - KEYS / 10, "{target:?}");
        assert!(kvs.decode()? == expected, "{target:?}");
        assert_eq!(filled.store.open_range(&request, &|| {})?.remaining_len(), kvs.encoded_len());
    }
    Ok(())
}

#[test]
fn a_comparison_finds_the_one_key_that_fails_it() -> Result<()> {
    let filled = Filled::new(2000, 4)?;
    for value in (0..2000).step_by(7).chain([2000]) {
        let unused = TargetUnion::Value(format!("{value:04}").into());
        let txn = comparing(CompareTarget::Value, CompareResult::NotEqual, unused);
        assert_eq!(filled.store.read_txn(&txn)?.succeeded, value == 2000);
    }
    Ok(())
}

#[test]
fn a_budget_stops_every_kind_of_long_read_before_it_has_read_much() -> Result<()> {
    let filled = Filled::new(KEYS, 10)?;
    let store = &filled.store;
    let long = [
        all(),
        sorted(SortTarget::Value, 1),
        sorted(SortTarget::Mod, 1),
        RangeRequest { keys_only: true, ..all() },
        RangeRequest { max_mod_revision: 1, limit: 1, ..all() },
        RangeRequest { count_only: true, revision: 2, ..all() },
        RangeRequest { limit: 1, revision: 2, ..all() },
    ];
    for request in long {
        assert!(store.try_range(&request, BUDGET)?.is_none(), "{request:?}");
        let txn = TxnRequest { success: operations([Request::RequestRange(request)]), ..Default::default() };
        assert!(BUDGET.attempt(|work| store.read_txn_with(&txn, work))?.is_none());
        assert!(filled.records_read() <= 2);
    }
    for txn in [
        comparing(CompareTarget::Value, CompareResult::NotEqual, TargetUnion::Value("other".into())),
        comparing(CompareTarget::Version, CompareResult::Equal, TargetUnion::Version(1)),
    ] {
        assert!(BUDGET.attempt(|work| store.read_txn_with(&txn, work))?.is_none());
        assert!(filled.records_read() <= 100);
    }
    let mut stream = store.range_stream(all())?;
    assert!(BUDGET.attempt(|work| stream.clone().next_page_with(1000, usize::MAX, work))?.is_none());
    let first =
        BUDGET.attempt(|work| stream.next_page_with(1, usize::MAX, work))?.flatten().expect("a short page");
    assert_eq!(first.kvs.decode()?[0].key, "k/000000");

    let large = Filled::new(10, 50_000)?;
    assert!(large.store.try_range(&all(), BUDGET)?.is_none());
    assert_eq!(large.records_read(), 0);
    Ok(())
}

#[test]
fn unchanged_and_deleted_keys_cost_no_budget() -> Result<()> {
    let Filled { store, mut leases, .. } = Filled::new(KEYS, 10)?;
    let next = store.revision() + 1;
    assert!(store.try_range(&RangeRequest { min_mod_revision: next, ..all() }, BUDGET)?.is_some());
    let unchanged = comparing(CompareTarget::Mod, CompareResult::Less, TargetUnion::ModRevision(next));
    assert!(
        BUDGET
            .attempt(|work| store.read_txn_with(&unchanged, work))?
            .is_some_and(|response| response.succeeded)
    );
    let most = DeleteRangeRequest { key: "k/".into(), range_end: "k/019990".into(), prev_kv: false };
    store.apply_delete_range(&store.buffer().begin(), &most, &mut leases)?;
    let rest = store.try_range(&all(), BUDGET)?.expect("ten keys are little work");
    assert_eq!(rest.count, 10);
    Ok(())
}

#[test]
fn a_response_is_measured_without_reading_and_read_in_parts() -> Result<()> {
    let filled = Filled::new(1500, 3000)?;
    filled.store.set_part_bytes(4 << 20);
    let filtered = RangeRequest { min_mod_revision: 100, ..sorted(SortTarget::Key, 1300) };
    for request in [all(), filtered, sorted(SortTarget::Mod, 0)] {
        let mut reader = filled.store.open_range(&request, &|| {})?;
        assert_eq!(filled.records_read(), 0);
        let measured = reader.remaining_len();
        let parts =
            std::iter::from_fn(|| reader.next_part(&|| {}).transpose()).collect::<Result<Vec<_>>>()?;
        assert!(parts.iter().all(|part| part.encoded_len() < 2 << 20));
        assert_eq!(parts.iter().map(EncodedKvs::encoded_len).sum::<usize>(), measured);
        let whole = filled.store.range(&request)?;
        assert!(parts.iter().flat_map(EncodedKvs::records).eq(whole.kvs.records()));
        let kvs = whole.kvs.decode()?;
        assert_eq!(kvs.iter().map(|kv| &kv.key).collect::<std::collections::BTreeSet<_>>().len(), kvs.len());
        assert_eq!(kvs.len(), if request.limit > 0 { 1300 } else { 1500 });
        assert_eq!(filled.records_read(), 2 * kvs.len());
    }
    Ok(())
}

#[test]
fn comparisons_and_counts_pause() -> Result<()> {
    let store = Filled::new(KEYS, 10)?.store;
    let pauses = Cell::new(0);
    let pause = || pauses.set(pauses.get() + 1);
    store.read_txn_with(
        &comparing(CompareTarget::Version, CompareResult::Equal, TargetUnion::Version(1)),
        &Work::paced(&pause),
    )?;
    assert!(pauses.take() >= KEYS / 300);
    store.range_with_pauses(&RangeRequest { count_only: true, revision: 2, ..all() }, &pause)?;
    assert!(pauses.take() >= KEYS / 2000);
    Ok(())
}

#[test]
fn deferred_range_ignores_later_writes_and_compaction() -> Result<()> {
    let mut filled = Filled::new(1000, 10)?;
    let store = filled.store.clone();
    let put = |key: &'static str| Request::RequestPut(PutRequest::new(key, "new"));
    let success =
        operations([put("k/first"), Request::RequestRange(sorted(SortTarget::Value, 2)), put("k/later")]);
    let mut txn = TxnRequest { success, ..TxnRequest::default() };
    let deferred = store.defer_ranges(&mut txn).expect("a range");
    let (mut response, _) =
        store.apply_txn(&store.buffer().begin(), &txn, &mut filled.leases, Ranges::Execute)?;
    assert_eq!(filled.records_read(), 0);
    store.apply_delete_range(
        &store.buffer().begin(),
        &DeleteRangeRequest::prefix("k/"),
        &mut filled.leases,
    )?;
    let mut compaction = store.compact(&store.buffer().begin(), store.revision())?;
    compaction.run_batch(10_000)?;
    assert!(BUDGET.attempt(|work| deferred.complete_with(&mut response.clone(), work))?.is_none());
    deferred.complete(&mut response, &|| {})?;
    let Some(Response::ResponseRange(range)) = &response.responses[1].response else { panic!("a range") };
    assert_eq!(range.kvs.iter().map(|kv| &kv.value).collect::<Vec<_>>(), ["new", "0000000999"]);
    assert_eq!((range.count, range.more), (1001, true));
    Ok(())
}

#[test]
fn a_deferred_read_that_gives_up_keeps_no_records() -> Result<()> {
    let mut filled = Filled::new(1000, 10)?;
    let store = filled.store.clone();
    let first = RangeRequest { limit: 1, ..all() };
    let success = operations([
        Request::RequestTxn(TxnRequest::default().and_then(first.clone())),
        Request::RequestRange(first),
        Request::RequestRange(all()),
        Request::RequestPut(PutRequest::new("other", "")),
    ]);
    let mut txn = TxnRequest { success, ..TxnRequest::default() };
    let deferred = store.defer_ranges(&mut txn).expect("a range");
    let (mut response, _) =
        store.apply_txn(&store.buffer().begin(), &txn, &mut filled.leases, Ranges::Execute)?;
    assert!(BUDGET.attempt(|work| deferred.complete_with(&mut response, work))?.is_none());
    Ok(())
}

#[test]
fn wrong_record_length_is_corruption() -> Result<()> {
    let filled = Filled::new(3, 10)?;
    let mut batch = Batch::new();
    batch.put(Table::Key, oxetcd_api::Revision::new(3, 0).to_bytes().to_vec(), vec![0; 100]);
    filled.engine.commit(&batch, Durability::Buffered)?;
    assert!(matches!(filled.store.range(&all()), Err(Error::Corrupt(_))));
    Ok(())
}

#[test]
fn the_previous_values_of_many_events_are_read_in_one_pass() -> Result<()> {
    let mut filled = Filled::new(KEYS, 100)?;
    let store = filled.store.clone();
    let before = filled.store.range(&all())?;
    let (_, created) =
        store.apply_put(&store.buffer().begin(), &PutRequest::new("new", ""), &mut filled.leases)?;
    let delete = DeleteRangeRequest::prefix("k/");
    let (_, deleted) = store.apply_delete_range(&store.buffer().begin(), &delete, &mut filled.leases)?;
    let events: Vec<_> = created.iter().chain(&deleted).flat_map(|batch| &batch.events).collect();
    filled.lookups();
    let expected = std::iter::once(None).chain(before.kvs.records().map(Some));
    assert!(store.open_previous(0).read(&events, &|| {})?.into_iter().eq(expected));
    filled.assert_one_pass();

    store.compact(&store.buffer().begin(), store.revision())?;
    assert_eq!(store.open_previous(0).read(&events, &|| {})?, vec![None; KEYS + 1]);
    Ok(())
}

#[test]
fn scattered_records_take_one_pass_per_part() -> Result<()> {
    let filled = Filled::new(KEYS, 100)?;
    for (part_bytes, expected) in [(1 << 20, 3), (4 << 20, 1)] {
        filled.store.set_part_bytes(part_bytes);
        filled.store.range(&all())?;
        assert_eq!(filled.lookups().concat().chunk_by(|a, b| a < b).count(), expected);
    }
    Ok(())
}

#[test]
fn longer_scattered_records_take_smaller_parts_down_to_one_lookup() -> Result<()> {
    for (value_bytes, expected_mib) in [(500, 8), (2000, 4), (4000, 2), (50_000, 4)] {
        let filled = Filled::new(10_000_000 / value_bytes, value_bytes)?;
        filled.store.set_part_bytes(8 << 20);
        let part = filled.store.open_range(&all(), &|| {})?.next_part(&|| {})?.unwrap_or_default();
        assert_eq!((part.encoded_len() + (1 << 19)) >> 20, expected_mib, "values of {value_bytes} bytes");
    }
    Ok(())
}

#[test]
fn the_caller_limits_a_part() -> Result<()> {
    let filled = Filled::new(KEYS, 500)?;
    let mut reader = filled.store.open_range(&all(), &|| {})?;
    for (max_bytes, expected_kib) in [(64 << 10, 64), (3 << 20, 3 << 10), (1 << 20, 1 << 10)] {
        let part = reader.next_part_within(max_bytes, &|| {})?.unwrap_or_default();
        assert_eq!(part.encoded_len() >> 10, expected_kib);
    }
    Ok(())
}

/// The caller pauses between batches, so half-empty ones would prolong the compaction.
#[test]
fn compaction_batches_are_full_at_any_revision_size() -> Result<()> {
    for records_per_revision in [1, 30, 125] {
        let mut filled = Filled::new(0, 0)?;
        let store = &filled.store;
        for _ in 0..3000 / records_per_revision {
            let puts = (0..records_per_revision).map(|key| PutRequest::new(key.to_string(), ""));
            let txn = puts.fold(TxnRequest::default(), TxnRequest::and_then);
            store.apply_txn(&store.buffer().begin(), &txn, &mut filled.leases, Ranges::Skip)?;
        }
        let mut compaction = store.compact(&store.buffer().begin(), store.revision())?;
        let mut batches = 0;
        while compaction.run_batch(100)? == Progress::More {
            batches += 1;
        }
        assert!((29..=30).contains(&batches), "{records_per_revision}: {batches}");
    }
    Ok(())
}

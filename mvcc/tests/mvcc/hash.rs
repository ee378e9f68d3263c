//! The hash over all tables, and those over revisions where keys are deleted and put again at once. (For
//! others see the golden scripts.)

use bytes::Bytes;
use oxetcd_api::{
    Revision,
    etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, request_op::Request},
    mvccpb::KeyValue,
};
use oxetcd_mvcc::{NoLeases, Progress, Ranges, Store};
use oxetcd_storage::{Buffer, Memory, Table};
use proptest::prelude::*;
use prost::Message;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
};

#[test]
fn covers_all_tables_in_order_of_their_names() {
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let (store, _) = Store::open(buffer.clone(), &mut |_, _| {}).expect("memory cannot fail");
    let put = |table, key: &'static str, value: &'static str| {
        buffer.begin().put(table, Bytes::from(key), Bytes::from(value));
        store.hash().expect("memory cannot fail")
    };
    put(Table::Lease, "id", "lease");
    put(Table::Members, "m", "1");
    put(Table::MembersRemoved, "r", "2");
    put(Table::Meta, "confState", "{}");
    let all =
        "alarm auth authRoles authUsers cluster key lease id lease members m 1 members_removed r 2 meta";
    let expected = crc32c::crc32c(format!("{all} confState {{}}").replace(' ', "").as_bytes());
    for (ignored, value) in [("term", "t"), ("consistent_index", "i"), ("storageVersion", "3.7.0")] {
        assert_eq!(put(Table::Meta, ignored, value), expected);
    }
    for own in ["memberChanges", "leaseCheckpointTerm", "v2/index"] {
        assert_eq!(put(Table::Meta, own, "1"), expected, "{own}");
    }
    // The same keys are hashed in other tables.
    assert_ne!(put(Table::Cluster, "term", "t"), expected);
}

/// A transaction: whether it deletes every key first, and what it puts then. Without either it deletes the
/// first key.
type Change = (bool, BTreeSet<u8>);

fn apply(store: &Store, (delete_all, puts): &Change) {
    let op = |request| RequestOp { request: Some(request) };
    let zero = || Bytes::from_static(&[0]);
    let end = if *delete_all { zero() } else { Bytes::new() };
    let deletes = *delete_all || puts.is_empty();
    let delete = DeleteRangeRequest {
        key: if *delete_all { zero() } else { Bytes::from_static(b"k0") },
        range_end: end,
        prev_kv: false,
    };
    let put = |key: &u8| {
        op(Request::RequestPut(PutRequest { key: format!("k{key}").into(), ..Default::default() }))
    };
    let deletion = deletes.then(|| op(Request::RequestDeleteRange(delete)));
    let success = deletion.into_iter().chain(puts.iter().map(put)).collect();
    let txn = TxnRequest { success, ..Default::default() };
    let step = store.buffer().begin();
    store.apply_txn(&step, &txn, &mut NoLeases, Ranges::Skip).expect("memory cannot fail");
}

/// One record of the store.
struct Stored {
    main: i64,
    tombstone: bool,
    place: Vec<u8>,
    record: Vec<u8>,
}

/// The record of a key that etcd counts at `revision`: the newest record, unless it is a tombstone, of the
/// first generation that did not end before `revision`. A generation lasts from a creation to the next
/// deletion.
fn counted(records: &[Stored], of_key: &[usize], revision: i64) -> Option<usize> {
    let mut generations: Vec<&[usize]> = Vec::new();
    let mut rest = of_key;
    while let Some(end) = rest.iter().position(|at| records[*at].tombstone) {
        let (generation, behind) = rest.split_at(end + 1);
        generations.push(generation);
        rest = behind;
    }
    let is_current =
        |generation: &&&[usize]| generation.last().is_some_and(|at| records[*at].main >= revision);
    let generation = generations.iter().find(is_current).copied().unwrap_or(rest);
    let newest = generation.iter().rev().copied().find(|at| records[*at].main <= revision);
    newest.filter(|at| !records[*at].tombstone)
}

/// Computes the hash of `store` independently, by etcd's definition.
fn expected(store: &Store, revision: i64) -> u32 {
    let mut records = Vec::new();
    let mut keys = BTreeMap::<Bytes, Vec<usize>>::new();
    let mut visit = |place: &[u8], record: &[u8]| {
        let main = place.first_chunk().map_or(0, |main| i64::from_be_bytes(*main));
        let key = KeyValue::decode(record).expect("it is a record").key;
        keys.entry(key).or_default().push(records.len());
        let tombstone = place.len() > 17;
        let place = place.to_vec();
        let record = record.to_vec();
        records.push(Stored { main, tombstone, place, record });
        ControlFlow::Continue(())
    };
    store.buffer().scan(Table::Key, &[], None, &mut visit).expect("memory cannot fail");
    let compacted = store.compacted();
    let seen: BTreeSet<usize> =
        keys.values().filter_map(|of_key| counted(&records, of_key, revision)).collect();
    let mut crc = crc32c::crc32c(b"key");
    for (at, Stored { main, tombstone, place, record }) in records.iter().enumerate() {
        let is_gone = *main <= compacted && !seen.is_empty() && !seen.contains(&at);
        if *main <= revision && !is_gone && !(*main == compacted && *tombstone) {
            crc = crc32c::crc32c_append(crc32c::crc32c_append(crc, place), record);
        }
    }
    crc
}

proptest! {
    #[test]
    fn hash_of_recreated_key_matches_etcd(
        changes in prop::collection::vec((prop::bool::weighted(0.3), prop::collection::btree_set(0..5u8, 0..4)), 1..12),
        compact_at in any::<prop::sample::Index>(),
    ) {
        let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
        let (store, _) = Store::open(buffer.clone(), &mut |_, _| {}).expect("memory cannot fail");
        let mut revisions = Vec::new();
        for change in &changes {
            apply(&store, change);
            // etcd loses a key that was deleted and put again in the very revision that it compacts.
            if !change.0 || change.1.is_empty() {
                revisions.push(store.revision());
            }
        }
        if let Some(revision) = revisions.get(compact_at.index(revisions.len() + 1)).filter(|at| **at > 1) {
            let mut compaction = store.compact(&buffer.begin(), *revision).expect("it is the first one");
            while compaction.run_batch(100).expect("memory cannot fail") != Progress::Done {}
            // Reopen the store to bypass the compaction's cached hash.
            let (again, _) = Store::open(buffer, &mut |_, _| {}).expect("memory cannot fail");
            return compare(&again);
        }
        compare(&store)?;
    }
}

fn compare(store: &Store) -> Result<(), TestCaseError> {
    for revision in store.compacted().max(1)..=store.revision() {
        let (hash, _) = store.hash_kv(revision).expect("it can be read");
        prop_assert_eq!(hash.hash, expected(store, revision), "revision {}", revision);
    }
    Ok(())
}

/// Opens the store again, without its cached hashes.
fn reopen(store: &Store) -> Store {
    Store::open(store.buffer().clone(), &mut |_, _| {}).expect("memory cannot fail").0
}

fn compact_all(store: &Store) {
    let mut compaction = store.compact(&store.buffer().begin(), store.revision()).expect("a new revision");
    while compaction.run_batch(100).expect("memory cannot fail") != Progress::Done {}
}

/// A store that was restored with a bump to revision 100, and again to 200.
fn bumped() -> Store {
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let (mut store, _) = Store::open(buffer, &mut |_, _| {}).expect("memory cannot fail");
    for revision in [100, 200] {
        store.buffer().begin().put(Table::Key, Revision::new(revision, 0).to_bytes().to_vec(), Bytes::new());
        store = reopen(&store);
        compact_all(&store);
        apply(&store, &(false, [0, 1].into()));
    }
    compact_all(&store);
    reopen(&store)
}

#[test]
fn the_newest_bump_marker_survives_compactions_and_counts_as_in_etcd() {
    let store = bumped();
    let holds = |main| store.buffer().get(Table::Key, &Revision::new(main, 0).to_bytes()).unwrap().is_some();
    assert_eq!((holds(100), holds(200), store.live_keys()), (false, true, 2));
    apply(&store, &(true, [].into()));
    apply(&store, &(false, [3].into()));
    compare(&store).unwrap();
}

#[test]
fn a_store_that_lost_its_bump_marker_stays_comparable_and_gets_it_back() {
    let whole = bumped();
    let lacking = bumped();
    lacking.buffer().begin().delete(Table::Key, Revision::new(200, 0).to_bytes().to_vec());
    let lacking = reopen(&lacking);
    let hash = |store: &Store| store.hash_pair(store.revision(), &|| {}).unwrap().0;
    for change in [(false, [2].into()), (true, [].into()), (false, [3].into()), (false, [4].into())] {
        for step in [&(|store: &Store| apply(store, &change)) as &dyn Fn(&Store), &compact_all] {
            step(&whole);
            step(&lacking);
            assert_ne!(hash(&whole).etcd, hash(&lacking).etcd);
            assert_eq!(hash(&whole).legacy, hash(&lacking).etcd.hash);
        }
    }
    let restore = |revision| lacking.restore_bump_marker(&lacking.buffer().begin(), revision).unwrap();
    let in_use = lacking.revision();
    let not_compacted = lacking.revision() + 1;
    assert_eq!([in_use, not_compacted, 0, 200, 100].map(restore), [false, false, false, true, false]);
    assert_eq!(hash(&reopen(&lacking)), hash(&reopen(&whole)));
}

#[test]
fn hash_of_emptied_store_matches_across_compaction() {
    let plain = || Store::open(Arc::new(Buffer::new(Arc::new(Memory::new()))), &mut |_, _| {}).unwrap().0;
    for store in [plain(), bumped()] {
        apply(&store, &(false, [5, 6].into()));
        compact_all(&store);
        apply(&store, &(true, [].into()));
        let hash = || store.hash_pair(store.revision(), &|| {}).unwrap().0;
        let before = hash();
        compact_all(&store);
        let after = hash();
        assert_ne!(before.legacy, after.legacy);
        for (own, other) in [(before, after), (after, before)] {
            assert!(own.matches(other.etcd.hash) && own.matches(other.legacy));
            assert!(!own.matches(!other.legacy));
        }
    }
}

//! What members read from the database, and what they leave in it.

use crate::member::{CACHE_BYTES, Member, Replica, compaction, digest, entry, eventually, key, put, puts};
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{
        Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
        RequestOp, TxnRequest,
        compare::{CompareTarget, TargetUnion},
        request_op::Request,
    },
};
use oxetcd_mvcc::HistoryLimit;
use oxetcd_storage::{Engine, Memory, Table};
use oxetcd_storage_cached::{CachedEngine, Error, Options, Restore, memory::MemoryStore};
use std::{ops::ControlFlow, sync::Arc};

/// Enough keys for their values to fill the cache ten times.
const KEYS: usize = 10 * CACHE_BYTES / 1024;

/// A member with an empty cache on a database with all keys.
fn cold(database: &MemoryStore) -> Member {
    drop(Member::leader(database, &puts(0..KEYS)));
    Member::start(database, 1)
}

#[test]
fn starting_compacting_and_leases_read_no_values() {
    let database = MemoryStore::default();
    let leased = |number, lease| entry(|request| request.put = Some(PutRequest { lease, ..put(number) }));
    let mut entries = vec![entry(|request| request.lease_grant = Some(LeaseGrantRequest { id: 7, ttl: 60 }))];
    entries.extend((0..2 * KEYS).map(|number| leased(number % KEYS, 7)));
    drop(Member::leader(&database, &entries));

    let mut member = Member::start(&database, 1);
    member.engine.set_leader_term(Some(2));
    assert_eq!(member.machine.leases().lock().attached_len(), KEYS);
    let delete = DeleteRangeRequest { key: key(10).into(), range_end: key(20).into(), prev_kv: false };
    member.run(&[leased(0, 0), leased(1, 7), entry(|request| request.delete_range = Some(delete))]);
    assert_eq!(member.machine.leases().lock().attached_len(), KEYS - 11);
    member.run(&[entry(|request| request.lease_revoke = Some(LeaseRevokeRequest { id: 7 }))]);
    member.run(&puts(1..2));
    let revision = member.machine.store().revision();
    member.run(&[compaction(revision)]);
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == 2));
    assert_eq!(member.store.take_counts().fetches, 0);
}

#[test]
fn fresh_writes_are_cached_and_old_ones_are_not() {
    let member = Member::leader(&MemoryStore::default(), &puts(0..KEYS));
    for number in KEYS - 150..KEYS {
        assert_eq!(member.get(&key(number)).expect("read"), Some(put(number).value));
    }
    assert_eq!(member.store.take_counts().fetches, 0);
    for number in 0..KEYS {
        assert_eq!(member.get(&key(number)).expect("read"), Some(put(number).value));
    }
    assert!(member.store.take_counts().fetched_bytes >= KEYS * 1024 - CACHE_BYTES);
}

#[test]
fn scans_do_not_evict_the_working_set() {
    let member = cold(&MemoryStore::default());
    let read_working_set = || (0..100).for_each(|number| drop(member.get(&key(number * 7)).expect("read")));
    read_working_set();
    read_working_set();
    let store = member.machine.store();
    let all = RangeRequest { key: "a".into(), range_end: "z".into(), ..Default::default() };
    assert_eq!(store.range(&all).expect("read").kvs.decode().expect("valid").len(), KEYS);
    store.hash_kv(0).expect("hashed");
    digest(&*member.checkpoint());
    let counts = member.store.take_counts();
    assert!(counts.fetched_bytes < 3 * KEYS * 1100 && counts.fetches < 100 + KEYS / 16, "{counts:?}");
    read_working_set();
    assert_eq!(member.store.take_counts().fetches, 0);
}

#[test]
fn a_batch_of_entries_fetches_its_previous_values_at_once() {
    let mut member = cold(&MemoryStore::default());
    let op = |request| vec![RequestOp { request: Some(request) }];
    let update = |number: usize, target: CompareTarget, expected| {
        let key = put(number).key;
        let target = target as i32;
        let compare =
            vec![Compare { key: key.clone(), target, target_union: Some(expected), ..Default::default() }];
        let failure = op(Request::RequestRange(RangeRequest { key, ..Default::default() }));
        entry(|request| {
            request.txn = Some(TxnRequest { compare, success: op(Request::RequestPut(put(number))), failure })
        })
    };
    let entries = (0..20).map(|number| match number % 4 {
        0 => entry(|request| request.put = Some(PutRequest { prev_kv: true, ..put(number) })),
        1 => update(number, CompareTarget::Value, TargetUnion::Value(put(number).value)),
        2 => update(number, CompareTarget::Version, TargetUnion::Version(9)),
        _ => entry(|request| {
            request.delete_range =
                Some(DeleteRangeRequest { key: put(number).key, prev_kv: true, ..Default::default() })
        }),
    });
    member.apply(&entries.collect::<Vec<_>>());
    assert_eq!(member.store.take_counts().fetches, 1);

    // Kubernetes' update reads only if it fails.
    let entries = (100..120).map(|number| update(number, CompareTarget::Version, TargetUnion::Version(1)));
    member.apply(&entries.collect::<Vec<_>>());
    assert_eq!(member.store.take_counts().fetches, 0);
}

#[test]
fn a_batch_of_events_fetches_its_previous_values_at_once() {
    let mut member = cold(&MemoryStore::default());
    let from = member.machine.store().revision() + 1;
    member.apply(&puts(0..20));
    let store = member.machine.store();
    let limit = HistoryLimit { revisions: 100, bytes: usize::MAX };
    let (batches, _) = store.events(&KeyRange::From("a".into()), from, limit).expect("history");
    let events = || batches.iter().flat_map(|batch| &batch.events);
    store.prefetch_previous(&mut events()).expect("prefetched");
    assert_eq!(
        events().filter_map(|event| store.previous(&event.key, event.revision.main).expect("read")).count(),
        20
    );
    assert_eq!(member.store.take_counts().fetches, 1);
}

#[test]
fn the_history_of_a_narrow_range_is_fetched_at_once() {
    let member = cold(&MemoryStore::default());
    let range = KeyRange::Between(key(100).into(), key(120).into());
    let limit = HistoryLimit { revisions: 100, bytes: usize::MAX };
    let (batches, _) =
        member.machine.store().indexed_events(&range, 2, limit).expect("read").expect("narrow");
    assert_eq!((batches.len(), member.store.take_counts().fetches), (20, 1));
}

#[test]
fn compaction_bounds_table_size_under_updates() {
    let database = MemoryStore::default();
    let mut leader = Member::leader(&database, &[]);
    let mut follower = Member::start(&database, 2);
    for round in 1..=10 {
        let entries = [puts(0..500), vec![compaction(1 + 500 * round)]].concat();
        leader.run(&entries);
        follower.run(&entries);
        eventually("the deletions", || {
            database.with_tables(|tables| tables.records.len() == 500 && tables.log_deleted == leader.index)
        });
    }
    // Index, term, compaction and the revision of auth.
    assert_eq!(database.with_tables(|tables| tables.state.len()), 4);
    eventually("the size", || follower.engine.size().expect("a size").total_bytes < 500 * 1100);
    assert!(follower.engine.size().expect("a size").in_use_bytes > 500 * 1024);
}

#[test]
fn in_use_size_excludes_records_pinned_by_snapshot() {
    let database = MemoryStore::default();
    let mut leader = Member::leader(&database, &puts(0..100));
    let in_use_bytes = leader.engine.size().expect("a size").in_use_bytes;
    let _snapshot = leader.checkpoint();
    for round in 2..=5 {
        leader.run(&[puts(0..100), vec![compaction(1 + 100 * round)]].concat());
    }
    leader.await_flush();
    let size = leader.engine.size().expect("a size");
    assert!(size.total_bytes > 500 * 1024, "{size:?}");
    assert!(size.in_use_bytes.abs_diff(in_use_bytes) < 1024, "{size:?}, and {in_use_bytes} before");

    // A starting member loads all of them, and only then compacts.
    let mut late = Member::start(&database, 2);
    assert!(late.engine.size().expect("a size").in_use_bytes <= size.in_use_bytes);
    late.run(&[]);
    assert_eq!(late.engine.size().expect("a size").in_use_bytes, size.in_use_bytes);
}

#[test]
fn a_restored_database_shows_its_snapshot() {
    let mut source = Replica::open(Arc::new(Memory::new()));
    source.run(&[puts(0..5000), puts(0..100)].concat());
    // The snapshot is taken while this compaction is pending.
    source.apply(&[compaction(5050)]);
    let database = MemoryStore::default();
    let checkpoint = source.checkpoint();
    let copy = |restore: &mut Restore<'_>| {
        for table in Table::ALL {
            let mut put = |key: &[u8], value: &[u8]| {
                restore.put(table, key, value).expect("put");
                ControlFlow::Continue(())
            };
            checkpoint.scan(table, &[], &mut put).expect("scanned");
        }
    };
    let mut interrupted = Restore::begin(&database).expect("begun");
    copy(&mut interrupted);
    assert!(matches!(CachedEngine::open(database.connect(), Options::new(1)), Err(Error::Restoring)));
    let mut restore = Restore::begin(&database).expect("begun");
    assert!(matches!(interrupted.finish(), Err(Error::RestoreReplaced)));
    copy(&mut restore);
    restore.finish().expect("finished");
    assert!(matches!(Restore::begin(&database), Err(Error::NotEmpty)));

    let member = Member::leader(&database, &[]);
    source.run(&[]);
    assert_eq!(member.index, 0);
    assert_eq!(
        member.machine.store().hash().expect("hashed"),
        source.machine.store().hash().expect("hashed")
    );
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == 5100 - 49));
}

#[test]
fn a_restore_keeps_only_the_newest_bump_marker() {
    let database = MemoryStore::default();
    let mut restore = Restore::begin(&database).expect("begun");
    let markers = [100, 200].map(|main| oxetcd_api::Revision::new(main, 0));
    for marker in markers {
        restore.put(Table::Key, &marker.to_bytes(), &[]).expect("added");
    }
    restore.finish().expect("finished");
    assert!(database.with_tables(|tables| tables.records.keys().eq(&markers[1..])));
}

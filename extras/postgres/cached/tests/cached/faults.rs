//! Outages, silent members, and starts in the middle of a deletion.

use crate::member::{Member, compaction, digest, entry, eventually, key, put, puts};
use oxetcd_api::{
    KeyRange, Revision,
    etcdserverpb::{DeleteRangeRequest, PutRequest},
};
use oxetcd_datastore::Severity;
use oxetcd_mvcc::HistoryLimit;
use oxetcd_storage::{Remote, retrying};
use oxetcd_storage_cached::{
    CachedEngine, Error, Options,
    memory::{Fault, MemoryStore},
};
use std::{
    ops::ControlFlow,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
        mpsc,
    },
    time::Duration,
};

/// More than the cache holds.
const KEYS: usize = 1000;

/// Makes the calls that `is_failing` picks fail, and counts them.
fn fail(store: &MemoryStore, severity: Severity, is_failing: fn(&str) -> bool) -> Arc<AtomicUsize> {
    let failures = Arc::new(AtomicUsize::new(0));
    let counted = failures.clone();
    store.set_faults(move |call| {
        is_failing(call).then(|| counted.fetch_add(1, SeqCst)).map(|_| Fault::Fail(severity))
    });
    failures
}

fn is_unavailable<T>(result: oxetcd_mvcc::Result<T>) -> bool {
    matches!(result, Err(oxetcd_mvcc::Error::Storage(error)) if error.is_unavailable())
}

#[test]
fn in_an_outage_reads_fail_and_applying_waits() {
    let mut member = Member::leader(&MemoryStore::default(), &puts(0..KEYS));
    let store = member.store.clone();
    let failures = fail(&store, Severity::Transient, |_| true);
    assert!(is_unavailable(member.get(&key(0))) && is_unavailable(member.machine.store().hash_kv(0)));
    assert!(member.get(&key(KEYS - 1)).is_ok(), "it is cached");
    std::thread::scope(|scope| {
        let update = entry(|request| request.put = Some(PutRequest { prev_kv: true, ..put(0) }));
        let machine = &member.machine;
        let at = oxetcd_machine::meta::Applied { index: member.index + 1, term: 1 };
        let applying =
            scope.spawn(move || machine.begin(1).apply(at, update, &|_| true).map(|done| done.1.is_ok()));
        eventually("retries", || failures.load(SeqCst) > 20);
        assert!(!applying.is_finished());
        let can_renew = machine.leases().try_lock().is_some();
        store.set_unreachable(false);
        assert!(can_renew, "the lease book is not locked meanwhile");
        assert!(applying.join().expect("no panic").expect("applied"));
    });
    member.index += 1;
    member.commit();
    member.await_flush();
    assert!(member.get(&key(1)).is_ok() && member.fatal.lock().is_empty());
}

#[test]
fn a_failing_flush_holds_commits_back() {
    let store = MemoryStore::default().connect();
    let mut member = Member::start_with(store.clone(), 1, |options| options.backlog_bytes = 100 << 10);
    let failures = fail(&store, Severity::Refused, |call| call == "insert");
    member.engine.set_leader_term(Some(1));
    let commits = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for entries in puts(0..KEYS).chunks(50) {
                member.run(entries);
                commits.fetch_add(1, SeqCst);
            }
        });
        eventually("two commits", || commits.load(SeqCst) >= 2);
        failures.store(0, SeqCst);
        eventually("retries", || failures.load(SeqCst) > 50);
        let held = commits.load(SeqCst);
        store.set_unreachable(false);
        assert_eq!(held, 2);
    });
    member.await_flush();
    assert_eq!(store.with_tables(|tables| tables.records.len()), KEYS);
}

#[test]
fn close_cancels_retries_and_waiters() {
    let database = MemoryStore::default();
    drop(Member::leader(&database, &puts(0..KEYS)));
    let mut member = Member::start_with(database.connect(), 1, |options| options.backlog_bytes = 1);
    let failures = fail(&member.store, Severity::Transient, |_| true);
    member.run(&puts(1..2));
    member.apply(&puts(1..2));
    std::thread::scope(|scope| {
        let reading = scope.spawn(|| is_unavailable(retrying(|| member.get(&key(0)))));
        scope.spawn(|| member.commit());
        eventually("retries", || failures.load(SeqCst) > 20);
        member.engine.close();
        assert!(reading.join().expect("no panic"));
    });
    assert!(member.fatal.lock().is_empty());
}

#[test]
fn a_clean_stop_flushes_and_unregisters() {
    let database = MemoryStore::default();
    let mut member = Member::start_with(database.connect(), 1, |options| options.interval = Duration::MAX);
    assert_eq!(member.engine.readers(), [1]);
    member.engine.set_leader_term(Some(1));
    member.run(&puts(0..10));
    member.engine.close();
    assert_eq!(database.with_tables(|tables| (tables.progress.index, tables.readers.len())), (10, 0));
}

#[test]
fn a_second_process_replaces_the_first() {
    let database = MemoryStore::default();
    let first = Member::start(&database, 1);
    let second = Member::start(&database, 1);
    eventually("a fatal error", || matches!(first.fatal.lock()[..], [Error::Replaced]));
    drop(first);
    second.await_heartbeats(2);
    assert!(second.fatal.lock().is_empty() && second.engine.readers() == [1]);
}

#[test]
fn an_expired_member_stops_instead_of_skipping_history() {
    let database = MemoryStore::default();
    drop(Member::leader(&database, &[puts(0..KEYS), puts(0..KEYS)].concat()));
    let silent = [2, 3].map(|reader| Member::start(&database, reader));
    let _ =
        silent.each_ref().map(|member| fail(&member.store, Severity::Refused, |call| call == "heartbeat"));
    let timeout = Duration::from_millis(50);
    let mut leader = Member::start_with(database.connect(), 1, |options| options.reader_timeout = timeout);
    leader.engine.set_leader_term(Some(2));
    leader.run(&[puts(0..1), vec![compaction(2 + 2 * KEYS as i64)]].concat());
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == KEYS));
    let limit = HistoryLimit { revisions: 10, bytes: usize::MAX };
    assert!(is_unavailable(silent[0].machine.store().events(&KeyRange::From("a".into()), 2, limit)));
    assert!(is_unavailable(silent[1].get(&key(0))));
    assert!(silent.iter().all(|member| member.fatal.lock().is_empty()), "a read may be of a stale server");
    assert_eq!(leader.engine.readers(), [1]);
    for member in &silent {
        member.store.set_unreachable(false);
        eventually("a fatal error", || matches!(member.fatal.lock()[..], [Error::Expired]));
    }
}

#[test]
fn outage_expires_no_member() {
    let database = MemoryStore::default();
    // The other member reports after every fourth heartbeat of the leader, whatever the scheduler does.
    let store = database.connect();
    let is_away = Arc::new(AtomicBool::new(false));
    let beats = Arc::new(AtomicUsize::new(0));
    let tables = database.connect();
    let away = is_away.clone();
    let counted = beats.clone();
    database.with_tables(|tables| {
        tables.readers.insert(2, oxetcd_storage_cached::Reader { id: 2, ..Default::default() })
    });
    store.set_faults(move |call| {
        if away.load(SeqCst) {
            return Some(Fault::Fail(Severity::Transient));
        }
        if call == "heartbeat" && counted.fetch_add(1, SeqCst) % 4 == 3 {
            tables.with_tables(|tables| tables.readers.get_mut(&2).map(|reader| reader.beat += 1));
        }
        None
    });
    let timeout = Duration::from_millis(20);
    let leader = Member::start_with(store, 1, |options| options.reader_timeout = timeout);
    leader.engine.set_leader_term(Some(1));
    for _ in 0..6 {
        is_away.store(true, SeqCst);
        let began = std::time::Instant::now();
        eventually("a long outage", || began.elapsed() > 2 * timeout);
        let before = beats.load(SeqCst);
        is_away.store(false, SeqCst);
        eventually("heartbeats", || beats.load(SeqCst) > before + 4);
    }
    assert_eq!(leader.engine.readers(), [1, 2]);
}

#[test]
fn listing_that_races_with_deletion_shows_no_compacted_record() {
    let database = MemoryStore::default();
    let leader = with_pending_deletions(&database);
    let expected = digest(&*leader.checkpoint());
    let tables = database.connect();
    let may_delete = AtomicBool::new(false);
    // The session is checked after the first page was listed.
    leader.store.set_faults(move |call| {
        if call == "session" && !may_delete.swap(true, SeqCst) {
            eventually("the deletions", || tables.with_tables(|tables| tables.progress.compacted > 0));
            let beat = || tables.with_tables(|tables| tables.readers[&1].beat);
            let before = beat();
            eventually("a heartbeat", || beat() > before);
        }
        (call == "delete_records" && !may_delete.load(SeqCst)).then_some(Fault::Fail(Severity::Refused))
    });
    assert_eq!(digest(&*leader.checkpoint()), expected);
}

#[test]
fn a_checkpoint_keeps_its_records() {
    let database = MemoryStore::default();
    let mut member = Member::leader(&database, &puts(0..KEYS));
    let checkpoint = member.checkpoint();
    let first_pass = digest(&*checkpoint);
    member.run(&[puts(0..KEYS), vec![compaction(1 + 2 * KEYS as i64)]].concat());
    member.await_flush();
    member.await_heartbeats(5);
    assert_eq!(digest(&*checkpoint), first_pass);
    drop(checkpoint);
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == KEYS));
}

/// A leader that has compacted 6,000 puts and their tombstones away, and whose deletions fail.
fn with_pending_deletions(database: &MemoryStore) -> Member {
    let all = DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: false };
    let entries =
        [puts(0..6000), vec![entry(|request| request.delete_range = Some(all))], puts(0..1)].concat();
    let mut leader = Member::leader(database, &entries);
    fail(&leader.store, Severity::Refused, |call| call == "delete_records");
    leader.run(&[compaction(6003)]);
    leader.await_flush();
    leader
}

#[test]
fn records_stay_until_their_compaction_is_flushed() {
    let database = MemoryStore::default();
    let mut leader = Member::leader(&database, &[puts(0..10), puts(0..10)].concat());
    fail(&leader.store, Severity::Refused, |call| call == "flush");
    leader.run(&[compaction(21)]);
    leader.await_heartbeats(5);
    assert_eq!(database.with_tables(|tables| tables.records.len()), 20);
    leader.store.set_unreachable(false);
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == 10));
}

#[test]
fn a_failing_deletion_does_not_stop_flushes() {
    let mut leader = with_pending_deletions(&MemoryStore::default());
    leader.run(&puts(0..10));
    leader.await_flush();
}

#[test]
fn record_deletion_waits_for_starting_member() {
    let database = MemoryStore::default();
    let leader = with_pending_deletions(&database);
    let store = database.connect();
    let lists = AtomicUsize::new(0);
    let (paused, has_paused) = mpsc::channel();
    let (resume, resumed) = mpsc::channel::<()>();
    let resumed = parking_lot::Mutex::new(resumed);
    store.set_faults(move |call| {
        // The audit lists first.
        if call == "list" && lists.fetch_add(1, SeqCst) == 2 {
            let _ = (paused.send(()), resumed.lock().recv());
        }
        None
    });
    let starting = std::thread::spawn(move || Member::start_with(store, 2, |_| {}));
    has_paused.recv().expect("the second page");
    leader.store.set_unreachable(false);
    leader.await_heartbeats(20);
    assert_eq!(database.with_tables(|tables| tables.records.len()), 12_001, "nothing is deleted yet");
    drop(resume);
    let mut member = starting.join().expect("started");
    assert_eq!(member.machine.store().live_keys(), 1);

    // The new leader has learned which records remain to be deleted.
    leader.engine.set_leader_term(None);
    member.engine.set_leader_term(Some(2));
    member.run(&[]);
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == 1));
}

#[test]
fn a_deletion_that_one_shard_has_not_committed_resurrects_nothing() {
    let database = MemoryStore::default();
    let leader = with_pending_deletions(&database);
    database.with_tables(|tables| {
        tables.last_deleted =
            tables.records.range(..Revision::new(6003, 0)).map(|(revision, _)| *revision).collect();
        let deleted = tables.last_deleted.iter().map(|revision| tables.records[revision].data.len() as u64);
        tables.progress.record_bytes -= deleted.sum::<u64>();
        tables.records.retain(|_, record| !record.tombstone);
    });
    assert_eq!(Member::start(&database, 2).machine.store().live_keys(), 1);
    drop(leader);
}

#[test]
fn missing_record_is_corruption() {
    let database = MemoryStore::default();
    let member = Member::leader(&database, &puts(0..KEYS));
    database.with_tables(|tables| tables.records.pop_first());
    assert!(matches!(member.get(&key(0)), Err(oxetcd_mvcc::Error::Corrupt(_))));
}

#[test]
fn a_miss_does_not_stall_an_async_worker() {
    let member = Member::leader(&MemoryStore::default(), &puts(0..KEYS));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
    let handle = runtime.handle().clone();
    // The fetch succeeds only if the one worker runs another task meanwhile.
    member.store.set_faults(move |call| {
        let (ran, has_run) = mpsc::channel();
        let is_stalled = call == "fetch" && {
            handle.spawn(async move { ran.send(()) });
            has_run.recv_timeout(Duration::from_secs(30)).is_err()
        };
        is_stalled.then_some(Fault::Fail(Severity::Transient))
    });
    let read = runtime.block_on(runtime.spawn(async move { member.get(&key(0)) }));
    assert_eq!(read.expect("no panic").expect("read"), Some(put(0).value));
}

#[test]
fn a_lost_record_fails_a_start_even_beside_an_unfinished_flush() {
    let database = MemoryStore::default();
    drop(Member::leader(&database, &puts(0..10)));
    database.with_tables(|tables| {
        let mut unflushed = tables.records[&Revision::new(2, 0)].clone();
        unflushed.revision.main = 12;
        tables.progress.record_bytes += unflushed.data.len() as u64;
        tables.records.insert(unflushed.revision, unflushed);
    });
    drop(Member::start(&database, 1));
    let lost = database.with_tables(|tables| tables.records.remove(&Revision::new(5, 0))).expect("flushed");
    let engine = CachedEngine::open(database.connect(), Options::new(1)).expect("opened");
    let error = engine.scan_metadata(&mut |_, _, _| ControlFlow::Continue(())).expect_err("a record is lost");
    assert!(
        error.to_string().contains(&format!("{} bytes of records are missing", lost.data.len())),
        "{error}"
    );
}

#[test]
fn a_start_waits_for_a_commit_that_a_shard_has_yet_to_recover() {
    let database = MemoryStore::default();
    drop(Member::leader(&database, &puts(0..10)));
    let in_doubt = database.with_tables(|tables| {
        let mut record = tables.records[&Revision::new(2, 0)].clone();
        record.revision.main = 12;
        tables.progress.record_bytes += record.data.len() as u64;
        tables.recovery_time = Duration::from_secs(600);
        record
    });
    let store = database.connect();
    let shard = database.connect();
    let loads = AtomicUsize::new(0);
    store.set_faults(move |call| {
        // The first load is the start's own, and the second finds the record still missing.
        if call == "load" && loads.fetch_add(1, SeqCst) == 2 {
            shard.with_tables(|tables| tables.records.insert(in_doubt.revision, in_doubt.clone()));
        }
        None
    });
    let engine = CachedEngine::open(store, Options::new(1)).expect("opened");
    engine.scan_metadata(&mut |_, _, _| ControlFlow::Continue(())).expect("no record is lost");
}

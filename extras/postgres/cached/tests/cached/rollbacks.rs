//! A database that goes back in time, by a restore or a failover to an asynchronous standby.

use crate::member::{Member, compaction, eventually, puts};
use oxetcd_datastore::Severity;
use oxetcd_storage_cached::{
    Error,
    memory::{Fault, MemoryStore},
};
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

#[test]
fn database_rollback_is_detected() {
    let database = MemoryStore::default();
    let mut member = Member::leader(&database, &puts(0..10));
    let backup = database.with_tables(|tables| tables.clone());
    member.run(&puts(0..10));
    member.await_flush();
    database.with_tables(|tables| *tables = backup);
    eventually("a fatal error", || {
        matches!(member.fatal.lock()[..], [Error::WentBack { known: 20, found: 10 }])
    });
}

/// Simulates a failover to an asynchronous standby, which loses the first call of `lost` and fails the next
/// write.
fn fail_over_after(store: &MemoryStore, lost: &'static str) {
    let database = store.connect();
    let standby = Mutex::new(None);
    let has_failed_over = AtomicBool::new(false);
    store.set_faults(move |call| {
        if has_failed_over.load(SeqCst) || !["insert", "flush", "delete_records"].contains(&call) {
            return None;
        }
        let mut standby = standby.lock();
        let Some(promoted) = standby.take() else {
            *standby = (call == lost).then(|| database.with_tables(|tables| tables.clone()));
            return None;
        };
        database.with_tables(|tables| *tables = promoted);
        has_failed_over.store(true, SeqCst);
        Some(Fault::Fail(Severity::Transient))
    });
}

#[test]
fn a_flush_repeats_the_inserts_that_a_failover_has_lost() {
    let database = MemoryStore::default();
    let mut member = Member::start(&database, 1);
    member.run(&puts(0..10));
    fail_over_after(&member.store, "insert");
    member.engine.set_leader_term(Some(1));
    member.await_flush();
    assert_eq!(database.with_tables(|tables| tables.records.len()), 10);
}

#[test]
fn a_compaction_repeats_the_deletions_that_a_failover_has_lost() {
    let database = MemoryStore::default();
    let mut member = Member::leader(&database, &[puts(0..10), puts(0..10)].concat());
    fail_over_after(&member.store, "delete_records");
    member.run(&[compaction(21)]);
    eventually("the deletions", || database.with_tables(|tables| tables.progress.compacted == 21));
    assert_eq!(database.with_tables(|tables| tables.records.len()), 10);
}

#[test]
fn a_lost_flush_is_detected_before_the_next_one_hides_it() {
    let database = MemoryStore::default();
    // Longer than the pause after a failure, so that no heartbeat is due before the retry.
    let mut member =
        Member::start_with(database.connect(), 1, |options| options.interval = Duration::from_millis(250));
    let standby = Mutex::new(Some(database.with_tables(|tables| tables.clone())));
    member.engine.set_leader_term(Some(1));
    member.run(&puts(0..10));
    member.await_flush();
    let database = database.connect();
    member.store.set_faults(move |call| {
        let promoted = standby.lock().take_if(|_| call == "insert")?;
        database.with_tables(|tables| *tables = promoted);
        Some(Fault::Fail(Severity::Transient))
    });
    member.run(&puts(0..1));
    eventually("a fatal error", || {
        matches!(member.fatal.lock()[..], [Error::WentBack { known: 10, found: 0 }])
    });
}

//! Members that report to the database, but make no progress.

use crate::member::{Member, compaction, eventually, puts};
use oxetcd_storage_cached::memory::MemoryStore;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

#[test]
fn a_member_that_reports_no_progress_holds_up_a_compaction_only_until_the_timeout() {
    let database = MemoryStore::default();
    drop(Member::leader(&database, &puts(0..10)));
    // Members that report at each heartbeat of the leader. The second is still loading its state. The third
    // sends a snapshot while it is cut off from the leader, so it lacks the last entry.
    let store = database.connect();
    let tables = database.connect();
    let beats = Arc::new(AtomicUsize::new(0));
    for (id, beat, applied) in [(2, 1 << 62, 0), (3, 0, 0), (4, 1 << 62, 20)] {
        let reader = oxetcd_storage_cached::Reader { id, beat, applied, ..Default::default() };
        database.with_tables(|tables| tables.readers.insert(id, reader));
    }
    let counted = beats.clone();
    store.set_faults(move |call| {
        if call == "heartbeat" {
            counted.fetch_add(1, SeqCst);
            tables.with_tables(|tables| tables.readers.values_mut().for_each(|reader| reader.beat += 1));
        }
        None
    });
    let mut leader =
        Member::start_with(store, 1, |options| options.reader_timeout = Duration::from_millis(20));
    leader.engine.set_leader_term(Some(2));
    eventually("several timeouts", || beats.load(SeqCst) > 100);
    assert_eq!(leader.engine.readers(), [1, 2, 3, 4], "no compaction waits");
    leader.run(&[puts(0..10), vec![compaction(21)]].concat());
    assert_eq!(leader.index, 21);
    eventually("an expiry", || !leader.engine.readers().contains(&2));
    let expired_at = beats.load(SeqCst);
    eventually("several timeouts", || beats.load(SeqCst) > expired_at + 100);
    assert_eq!(leader.engine.readers(), [1, 3, 4]);
    database.with_tables(|tables| tables.readers.retain(|id, _| *id == 1));
    eventually("the deletions", || database.with_tables(|tables| tables.records.len() == 10));
}

//! Data that are lost under a running member.

use crate::member::{Member, compaction, digest, entry, eventually, key, puts};
use oxetcd_api::{KeyRange, Revision, etcdserverpb::DeleteRangeRequest};
use oxetcd_mvcc::HistoryLimit;
use oxetcd_storage::Table;
use oxetcd_storage_cached::memory::MemoryStore;
use std::ops::ControlFlow;

#[test]
fn a_backup_fails_if_rows_were_lost() {
    let database = MemoryStore::default();
    let deletion = DeleteRangeRequest { key: key(0).into(), ..Default::default() };
    let mut entries = [puts(0..3), puts(1..2)].concat();
    entries.push(entry(|request| request.delete_range = Some(deletion)));
    drop(Member::leader(&database, &entries));
    let mut member = Member::start(&database, 1);
    member.engine.set_leader_term(Some(2));
    let [compacted, put, tombstone] = [3, 5, 6].map(|main| Revision::new(main, 0));
    let revived = database.with_tables(|tables| tables.records[&compacted].clone());
    member.run(&[puts(3..5), vec![compaction(5)]].concat());
    eventually("the deletion", || database.with_tables(|tables| tables.progress.compacted == 5));
    member.await_flush();
    let whole = digest(&*member.checkpoint());

    for (lost, revives) in [(put, false), (tombstone, false), (put, true)] {
        let before = database.with_tables(|tables| {
            let before = tables.records.clone();
            tables.records.remove(&lost).expect("flushed");
            tables.records.extend(revives.then(|| (compacted, revived.clone())));
            before
        });
        let scanned = member.checkpoint().scan(Table::Key, &[], &mut |_, _| ControlFlow::Continue(()));
        let error = scanned.expect_err("a record is lost");
        assert!(error.to_string().contains("not those that were written"), "{error}");
        assert!(matches!(error, oxetcd_storage::Error::LostRecords { .. }), "{error}");
        database.with_tables(|tables| tables.records = before);
    }
    assert_eq!(digest(&*member.checkpoint()), whole);
    assert!(member.fatal.lock().is_empty());
}

/// Counts the events that a scan of the history finds from revision `from` on.
fn count_events(member: &Member, from: i64) -> oxetcd_mvcc::Result<usize> {
    let limit = HistoryLimit { revisions: usize::MAX, bytes: usize::MAX };
    let (batches, _) = member.machine.store().events(&KeyRange::From("a".into()), from, limit)?;
    Ok(batches.iter().map(|batch| batch.events.len()).sum())
}

#[test]
fn a_scan_of_the_history_fails_at_any_lost_row() {
    let database = MemoryStore::default();
    let deletion = DeleteRangeRequest { key: key(0).into(), range_end: key(3).into(), ..Default::default() };
    // Revisions 2 to 4 and 6 to 7 are puts, and revision 5 has three deletions.
    let entries = [puts(0..3), vec![entry(|request| request.delete_range = Some(deletion))], puts(3..5)];
    drop(Member::leader(&database, &entries.concat()));
    let member = Member::start(&database, 1);
    let rows = database.with_tables(|tables| tables.records.clone());
    assert_eq!(rows.len(), 8);
    for lost in rows.keys() {
        database.with_tables(|tables| tables.records.remove(lost));
        let error = count_events(&member, 2).expect_err("a record is lost");
        assert!(
            matches!(&error, oxetcd_mvcc::Error::Storage(oxetcd_storage::Error::LostRecords { .. })),
            "{error}"
        );
        let error = error.to_string();
        assert!(error.contains(&format!("revision {}.{} is missing", lost.main, lost.sub)), "{error}");
        count_events(&member, lost.main + 1).expect("the later history is whole");
        database.with_tables(|tables| tables.records.clone_from(&rows));
    }
    assert_eq!(count_events(&member, 2).expect("the history is whole"), 8);
    assert!(member.fatal.lock().is_empty());
    drop(member);

    // A loss that the operator has accepted is no error.
    database.with_tables(|tables| {
        for lost in [Revision::new(5, 1), Revision::new(6, 0)] {
            let record = tables.records.remove(&lost).expect("flushed");
            tables.progress.record_bytes -= record.data.len() as u64;
        }
    });
    assert_eq!(count_events(&Member::start(&database, 1), 2).expect("the loss is accepted"), 6);
}

#[test]
fn a_forced_member_is_remembered_until_it_returns_without_the_flag() {
    let database = MemoryStore::default();
    let other = Member::start(&database, 1);
    assert!(!other.engine.has_forced_reader());
    let forced = Member::start_with(database.connect(), 2, |options| options.is_forced = true);
    assert!(forced.engine.has_forced_reader());
    eventually("the flag to be seen", || other.engine.has_forced_reader());
    drop(forced);
    eventually("the member to leave", || other.engine.readers() == [1]);
    assert!(other.engine.has_forced_reader());
    let _plain = Member::start(&database, 2);
    eventually("the flag to be forgotten", || !other.engine.has_forced_reader());
}

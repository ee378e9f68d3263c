//! Data that are lost under a running member.

use crate::member::{Member, compaction, digest, entry, eventually, key, puts};
use oxetcd_api::{Revision, etcdserverpb::DeleteRangeRequest};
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
        database.with_tables(|tables| tables.records = before);
    }
    assert_eq!(digest(&*member.checkpoint()), whole);
    assert!(member.fatal.lock().is_empty());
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

//! Records, state and the fence.

use super::{flush, mains, progress, record, term};
use crate::{Fence, Fetched, Flush, Listed, Progress, Reader, Record, RecordStore, Stored};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_storage::{Op, Table};

pub(super) fn are_listed_in_order(store: &dyn RecordStore) {
    let mut records: Vec<Record> =
        (2..700).flat_map(|main| (0..3).map(move |sub| record(main, sub, 9))).collect();
    records.extend([record(1 << 40, 0, 0), record(1 << 40, 1 << 33, 100_000)]);
    assert!(store.insert(term(1), &records).expect("inserted"));
    let cases =
        [(0, 0, i64::MAX, 4096), (5, 1, 600, 100), (5, 3, 7, 100), (699, 2, 1 << 40, 2), (9, 0, 8, 5)];
    for (main, sub, last_main, limit) in cases {
        let from = Revision::new(main, sub);
        let within =
            records.iter().filter(|record| record.revision >= from && record.revision.main <= last_main);
        let listed = |Record { revision, tombstone, meta, data }| Listed {
            revision,
            tombstone,
            meta,
            len: data.len(),
        };
        let expected: Vec<Listed> = within.take(limit).cloned().map(listed).collect();
        assert_eq!(store.list(from, last_main, limit).expect("listed"), expected, "from {from:?}");
    }
}

pub(super) fn are_fetched_up_to_a_length(store: &dyn RecordStore) {
    let records =
        [record(2, 0, 0), record(2, 1, 10), record(3, 0, 11), record(3, 1, 7), record(4, 0, 12 << 20)];
    assert!(store.insert(term(1), &records).expect("inserted"));
    let wanted = [(4, 0), (2, 1), (2, 2), (3, 0), (2, 0), (9, 1)].map(|(main, sub)| Revision::new(main, sub));
    for len_max in [0, 10, 12 << 20] {
        let mut fetched = store.fetch(&wanted, len_max).expect("fetched");
        fetched.sort_by_key(|record| record.revision);
        let expected =
            records.iter().filter(|record| wanted.contains(&record.revision)).map(|record| Fetched {
                revision: record.revision,
                tombstone: record.tombstone,
                len: record.data.len(),
                data: Some(record.data.clone()).filter(|data| data.len() <= len_max),
            });
        assert!(fetched.into_iter().eq(expected), "up to {len_max} bytes");
    }
}

pub(super) fn inserts_can_be_repeated(store: &dyn RecordStore) {
    assert!(store.insert(term(1), &[record(2, 0, 10), record(4, 0, 20)]).expect("inserted"));
    assert!(store.insert(term(1), &[record(4, 0, 20), record(5, 0, 40)]).expect("inserted"));
    assert!(store.flush(term(1), &flush(9, 4)).expect("flushed"));
    // Revision 3 stands for a record that was compacted.
    assert!(store.insert(term(1), &[record(3, 0, 80), record(6, 0, 160)]).expect("inserted"));
    assert!(store.insert(term(1), &[record(3, 0, 80)]).expect("inserted"));
    assert_eq!(mains(store), [2, 4, 5, 6]);
    assert_eq!(progress(store), Progress { index: 9, revision: 4, compacted: 0, record_bytes: 230 });
}

pub(super) fn state_only_moves_forward(store: &dyn RecordStore) {
    assert_eq!(store.load().expect("loaded"), Stored::default());
    let long: Bytes = std::iter::repeat_with(|| fastrand::u8(..)).take(1 << 20).collect();
    let short = Bytes::from_static(b"\0'\xff");
    let op = |table, key: &Bytes, value: Option<&'static [u8]>| Op {
        table,
        key: key.clone(),
        value: value.map(Bytes::from),
    };
    let write = |index, revision, changes| {
        assert!(store.flush(term(1), &Flush { index, revision, changes }).expect("flushed"));
    };
    let others = || Table::ALL.into_iter().filter(|table| *table != Table::Key);
    write(5, 7, others().map(|table| op(table, &short, Some(b"old"))).collect());
    let changes = vec![
        op(Table::Meta, &short, Some(b"")),
        op(Table::Lease, &short, None),
        op(Table::Lease, &long, None),
        op(Table::AuthUsers, &long, Some(b"long")),
    ];
    write(6, 3, changes.clone());
    write(6, 3, changes);
    write(5, 9, vec![op(Table::Alarm, &short, None)]);
    let mut expected: Vec<_> =
        others().skip(2).map(|table| (table, short.clone(), Bytes::from("old"))).collect();
    expected.extend([(Table::Meta, short, Bytes::new()), (Table::AuthUsers, long, "long".into())]);
    let Stored { progress, mut state, .. } = store.load().expect("loaded");
    state.sort();
    expected.sort();
    assert!(state == expected);
    assert_eq!((progress.index, progress.revision), (6, 7));
}

pub(super) fn an_old_term_changes_nothing(store: &dyn RecordStore) {
    let reader = Reader { id: 1, session: 1, beat: 1, applied: 0, compacted: 9 };
    assert!(store.register(1, 1).expect("registered"));
    store.heartbeat(reader).expect("a status");
    assert!(store.insert(term(1), &[record(2, 0, 1)]).expect("inserted"));
    let before = store.load().expect("loaded");
    let absent = Revision::new(8, 0);
    let raises: [&dyn Fn(Fence) -> bool; 5] = [
        &|fence| store.insert(fence, &[record(2, 0, 1)]).expect("called"),
        &|fence| store.flush(fence, &flush(0, 0)).expect("called"),
        &|fence| store.delete_records(fence, 9, &[absent]).expect("called"),
        &|fence| store.delete_log(fence, 0).expect("called"),
        &|fence| store.expire(fence, Reader::default()).expect("called"),
    ];
    for (old, raise) in (1..).zip(raises) {
        assert!(raise(term(old + 1)));
        assert!(!store.insert(term(old), &[record(3, 0, 1)]).expect("called"));
        assert!(!store.flush(term(old), &flush(5, 5)).expect("called"));
        assert!(!store.delete_records(term(old), 9, &[Revision::new(2, 0)]).expect("called"));
        assert!(!store.delete_records(term(old), 9, &[]).expect("called"));
        assert!(!store.delete_log(term(old), 5).expect("called"));
        assert!(!store.expire(term(old), reader).expect("called"));
    }
    assert_eq!((store.load().expect("loaded"), mains(store)), (before, vec![2]));
    assert_eq!(store.session(1).expect("read"), Some(1));
}

pub(super) fn a_restore_excludes_all_others(store: &dyn RecordStore) {
    let first = Fence { term: 0, restore: u64::MAX, index: 0 };
    let second = Fence { term: 0, restore: 2, index: 0 };
    assert!(store.register(1, 1).expect("registered"));
    assert!(!store.begin_restore(first.restore).expect("called"), "a member is running");
    store.unregister(1, 1).expect("unregistered");
    assert!(store.begin_restore(first.restore).expect("begun"));
    assert!(store.insert(first, &[record(2, 0, 10)]).expect("inserted"));
    assert!(!store.register(1, 1).expect("called"));
    assert!(!store.insert(term(1), &[record(3, 0, 10)]).expect("called"));
    assert!(store.begin_restore(second.restore).expect("begun again"));
    assert!(!store.insert(first, &[record(4, 0, 10)]).expect("called"));
    assert!(!store.flush(first, &flush(0, 4)).expect("called"));
    assert!(store.insert(second, &[record(5, 0, 7)]).expect("inserted"));
    assert!(store.flush(second, &flush(0, 5)).expect("flushed"));
    assert!(!store.begin_restore(3).expect("called"), "it is not empty");
    assert!(!store.insert(second, &[record(6, 0, 7)]).expect("called"));
    assert!(store.register(1, 1).expect("registered"));
    assert_eq!(mains(store), [5]);
    assert_eq!(progress(store), Progress { index: 0, revision: 5, compacted: 0, record_bytes: 7 });
}

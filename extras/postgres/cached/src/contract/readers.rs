//! Readers, and the deletions that they hold back.

use super::{flush, mains, progress, record, term};
use crate::{Reader, RecordStore};
use oxetcd_api::Revision;
use oxetcd_datastore::Severity;

fn readers(store: &dyn RecordStore, reader: Reader) -> Vec<Reader> {
    let mut readers = store.heartbeat(reader).expect("a status").readers;
    readers.sort_by_key(|reader| reader.id);
    readers
}

pub(super) fn a_session_owns_its_reader(store: &dyn RecordStore) {
    let first = Reader { id: u64::MAX, session: u64::MAX - 1, beat: 3, applied: 1 << 40, compacted: 1 << 41 };
    let other = Reader { id: 7, session: 1, ..Reader::default() };
    assert_eq!(readers(store, first), []);
    assert!(store.register(first.id, first.session).expect("registered"));
    assert!(store.register(other.id, other.session).expect("registered"));
    assert_eq!(readers(store, first), [other, first]);
    assert!(store.flush(term(1), &flush(4, 3)).expect("flushed"));
    assert_eq!(store.heartbeat(first).expect("a status").progress, progress(store));

    assert!(store.register(first.id, 2).expect("registered"));
    store.unregister(first.id, first.session).expect("called");
    assert_eq!(readers(store, first), [other, Reader { id: first.id, session: 2, ..Reader::default() }]);
    assert_eq!(store.session(first.id).expect("read"), Some(2));
    store.unregister(first.id, 2).expect("unregistered");
    assert_eq!(store.session(first.id).expect("read"), None);
    assert_eq!(readers(store, first), [other]);
}

pub(super) fn only_a_silent_reader_expires(store: &dyn RecordStore) {
    let reader = Reader { id: 1, session: 2, beat: 5, ..Reader::default() };
    assert!(store.register(reader.id, reader.session).expect("registered"));
    store.heartbeat(reader).expect("a status");
    for seen in [Reader { beat: 4, ..reader }, Reader { session: 3, ..reader }, Reader { id: 2, ..reader }] {
        assert!(store.expire(term(1), seen).expect("called"));
        assert_eq!(store.session(1).expect("read"), Some(2));
    }
    assert!(store.expire(term(1), reader).expect("expired"));
    assert_eq!(readers(store, reader), []);
}

pub(super) fn hold_back_deletions(store: &dyn RecordStore) {
    let records = [record(2, 0, 1), record(3, 0, 2), record(3, 1, 4), record(4, 0, 8), record(4, 1, 16)];
    assert!(store.insert(term(1), &records).expect("inserted"));
    let older = [Revision::new(2, 0)];
    let newer = [Revision::new(3, 1), Revision::new(4, 0)];
    let delete = |compaction, revisions: &[Revision]| {
        store.delete_records(term(1), compaction, revisions).expect("called")
    };
    assert!(store.register(1, 1).expect("registered"));
    store.heartbeat(Reader { id: 1, session: 1, compacted: 4, ..Reader::default() }).expect("a status");
    assert!(!delete(5, &older) && !delete(5, &[]));
    assert_eq!((mains(store).len(), progress(store).compacted), (5, 0));

    assert!(delete(4, &older) && delete(4, &newer) && delete(4, &older));
    let stored = store.load().expect("loaded");
    assert_eq!((stored.progress.record_bytes, stored.progress.compacted), (18, 0));
    assert_eq!((stored.last_deleted, mains(store)), (newer.to_vec(), vec![3, 4]));
    assert!(delete(4, &[]) && delete(3, &[]));
    let stored = store.load().expect("loaded");
    assert_eq!((stored.progress.compacted, stored.last_deleted), (4, Vec::new()));
}

pub(super) fn no_deletion_follows_a_registration(store: &dyn RecordStore) {
    let records: Vec<_> = (1..=1000).map(|main| record(main, 0, 1)).collect();
    assert!(store.insert(term(1), &records).expect("inserted"));
    for round in records.chunks(100) {
        let (started, has_started) = std::sync::mpsc::channel();
        let loaded = std::thread::scope(|scope| {
            scope.spawn(move || {
                for record in round {
                    if !store.delete_records(term(1), 2000, &[record.revision]).expect("called") {
                        return;
                    }
                    let _ = started.send(());
                }
            });
            has_started.recv().expect("a deletion");
            assert!(store.register(1, 1).expect("registered"));
            progress(store)
        });
        assert_eq!(progress(store), loaded);
        store.unregister(1, 1).expect("unregistered");
    }
}

pub(super) fn a_closed_store_fails(store: &dyn RecordStore) {
    store.close();
    assert_eq!(store.load().expect_err("closed").severity, Severity::Fatal);
    assert_eq!(store.register(1, 1).expect_err("closed").severity, Severity::Fatal);
}

//! A reader is stopped between the index and the engine, while a writer replaces and compacts all that it
//! wants.

use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{Compare, RangeRequest, TxnRequest},
};
use oxetcd_mvcc::{HistoryLimit, NoLeases, Progress, Store};
use oxetcd_storage::{
    Batch, Buffer, Checkpoint, Durability, Engine, Memory, Result, Size, Table, Visit, VisitFound,
};
use std::{
    fmt::Debug,
    sync::{Arc, Mutex, mpsc},
    thread,
    time::Duration,
};

/// An engine that lets a writer overtake its next read.
#[derive(Default)]
struct Overtaken {
    engine: Memory,
    writer: Mutex<Option<Store>>,
}

impl Overtaken {
    fn before_read(&self) -> &Memory {
        let Some(store) = self.writer.lock().unwrap().take() else { return &self.engine };
        let (done, finished) = mpsc::channel();
        thread::spawn(move || {
            write(&store, "new");
            let mut compaction = store.compact(&store.buffer().begin(), store.revision()).unwrap();
            while compaction.run_batch(100).unwrap() == Progress::More {}
            store.buffer().commit(Durability::Buffered).unwrap();
            done.send(())
        });
        finished.recv_timeout(Duration::from_secs(60)).expect("the reader holds no lock that a writer needs");
        &self.engine
    }
}

impl Engine for Overtaken {
    fn name(&self) -> &'static str {
        "overtaken"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.before_read().get(table, key)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        self.before_read().get_many(table, keys, visit)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.before_read().scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.engine.commit(batch, durability)
    }

    fn size(&self) -> Result<Size> {
        self.engine.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.engine.checkpoint()
    }
}

fn write(store: &Store, value: &str) {
    let step = store.buffer().begin();
    let leases = &mut NoLeases;
    let mut txn = store.begin(&step, leases);
    for key in [b"k1", b"k2"] {
        txn.put(key, value.as_bytes(), 0).unwrap();
    }
    txn.end();
}

/// A store at revision 3, with all its records in `engine`.
fn filled(engine: Arc<Overtaken>) -> Store {
    let (store, _) = Store::open(Arc::new(Buffer::new(engine)), &mut |_, _| {}).unwrap();
    write(&store, "older");
    write(&store, "old");
    store.buffer().commit(Durability::Buffered).unwrap();
    store
}

/// Asserts that the overtaken `read` answers as it does before the writer, or as it does afterwards.
#[track_caller]
fn assert_atomic<T: Debug>(read: impl Fn(&Store) -> oxetcd_mvcc::Result<T>) {
    let engine = Arc::new(Overtaken::default());
    let store = filled(engine.clone());
    let answer = || format!("{:?}", read(&store));
    let before = answer();
    *engine.writer.lock().unwrap() = Some(store.clone());
    let overtaken = answer();
    let after = answer();
    assert_ne!(before, after, "the read has not reached the engine");
    assert!(overtaken == before || overtaken == after, "{overtaken}\nis neither {before}\nnor {after}");
}

#[test]
fn no_read_is_torn_by_a_compaction() {
    for revision in [0, 2] {
        for range in [RangeRequest::key("k1"), RangeRequest::prefix("k")] {
            let range = RangeRequest { revision, ..range };
            assert_atomic(|store| store.range(&range)?.to_message());
            assert_atomic(|store| store.open_range(&range, &|| {})?.next_part(&|| {})?.unwrap().decode());
            assert_atomic(|store| store.range_stream(range.clone())?.next_page(9)?.unwrap().kvs.decode());
            let txn =
                TxnRequest::when([Compare::value_eq("k2", "old")]).and_then(range.clone()).or_else(range);
            assert_atomic(|store| store.read_txn(&txn));
            assert_atomic(|store| {
                store.open_read_txn(&txn, &|| {})?.ranges[0].next_part(&|| {})?.unwrap().decode()
            });
        }
    }
    let watched = KeyRange::prefix("k".into());
    let limit = HistoryLimit { revisions: 9, bytes: 999 };
    assert_atomic(|store| store.events(&watched, 2, limit));
    assert_atomic(|store| store.indexed_events(&watched, 2, limit));
    assert_atomic(|store| store.hash_kv(0));
}

#[test]
fn a_transaction_is_invisible_until_it_ends() {
    let store = filled(Arc::default());
    let ranges = [RangeRequest::key("k1"), RangeRequest::prefix("k")];
    let read = || ranges.each_ref().map(|range| store.range(range).unwrap().to_message().unwrap());
    let before = read();
    let step = store.buffer().begin();
    let leases = &mut NoLeases;
    let mut txn = store.begin(&step, leases);
    txn.put(b"k1", b"new", 0).unwrap();
    txn.delete_range(b"k2", b"").unwrap();
    txn.put(b"k3", b"new", 0).unwrap();
    assert_eq!(read(), before);
    txn.end();
    assert_ne!(read(), before);
}

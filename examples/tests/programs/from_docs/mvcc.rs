//! The MVCC store alone, over an engine in memory.

use std::sync::Arc;

use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_mvcc::{NoLeases, Store};
use oxetcd_storage::{Buffer, Durability, Memory};

fn put(store: &Store, value: &'static str) {
    store.apply_put(&store.buffer().begin(), &PutRequest::new("key", value), &mut NoLeases).unwrap();
}

fn get(store: &Store) -> bytes::Bytes {
    let found = store.range(&RangeRequest::key("key")).unwrap();
    found.kvs.decode().unwrap().remove(0).value
}

#[test]
fn only_committed_writes_survive_reopening() {
    let engine = Arc::new(Memory::new());
    let open = || Store::open(Arc::new(Buffer::new(engine.clone())), &mut |_, _| {}).unwrap().0;
    let store = open();
    put(&store, "committed");
    store.buffer().commit(Durability::Synced).unwrap();
    put(&store, "pending");
    assert_eq!(get(&store), "pending");
    drop(store);

    let store = open();
    assert_eq!(get(&store), "committed");
    assert_eq!(store.revision(), 2);
}

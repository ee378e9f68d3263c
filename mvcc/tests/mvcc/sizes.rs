//! The sizes of a prefix, against the records that were written.

use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
use oxetcd_mvcc::{NoLeases, Store};
use oxetcd_storage::{Buffer, Memory};
use std::{collections::BTreeMap, sync::Arc};

const OVERHEAD_BYTES: u64 = 10;

#[test]
fn sizes_count_the_history_of_a_prefix_until_it_is_compacted() -> oxetcd_mvcc::Result<()> {
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let (store, _) = Store::open(buffer.clone(), &mut |_, _| {})?;
    let sizes = |revision| {
        let mut sizes = BTreeMap::new();
        let visited = store.visit_sizes(b"b/", revision, OVERHEAD_BYTES, &mut |key, bytes, is_live| {
            sizes.insert(key.to_vec(), (bytes, is_live));
        });
        visited.map(|()| sizes)
    };
    let mut all = BTreeMap::new();
    let mut newest = BTreeMap::new();
    // Each prefix spans several leaves of the index, and each key gets two versions.
    for number in 0..1800 {
        let key = format!("{}/{}", ["a", "b", "c"][number % 3], number % 900).into_bytes();
        store.apply_put(&buffer.begin(), &PutRequest::new(key.clone(), vec![0; number]), &mut NoLeases)?;
        if key.starts_with(b"b/") {
            let bytes = store.record_len(&key) as u64 + OVERHEAD_BYTES;
            all.entry(key.clone()).or_insert((0, true)).0 += bytes;
            newest.insert(key, (bytes, true));
        }
    }
    let before = store.revision();
    store.apply_delete_range(&buffer.begin(), &DeleteRangeRequest::key("b/1"), &mut NoLeases)?;
    assert_eq!(sizes(before)?, all);

    let _unfinished = store.compact(&buffer.begin(), before)?;
    let deleted = newest.get_mut(&b"b/1"[..]).unwrap();
    *deleted = (deleted.0 + 3 + OVERHEAD_BYTES, false);
    assert_eq!(sizes(store.revision())?, newest);
    assert!(sizes(before - 1).is_err());
    Ok(())
}

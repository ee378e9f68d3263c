//! More records than a start sorts at once, and than a range measures at once.

use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_mvcc::{NoLeases, Result, Store};
use oxetcd_storage::{Buffer, Memory};
use std::sync::Arc;

const KEYS: u64 = 560_000;

/// Scattered, and repeated after [`KEYS`].
fn key(number: u64) -> bytes::Bytes {
    (number * 7919 % KEYS).to_string().into()
}

#[test]
fn the_rebuilt_index_and_the_measured_length_are_exact() -> Result<()> {
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let (store, _) = Store::open(buffer.clone(), &mut |_, _| {})?;
    for first in (0..KEYS + 10_000).step_by(100) {
        let (step, mut leases) = (buffer.begin(), NoLeases);
        let mut txn = store.begin(&step, &mut leases);
        txn.delete_range(&key(first / 3), b"")?;
        for number in first..first + 100 {
            txn.put(&key(number), &[1; 200][..number as usize % 200], 0)?;
        }
        txn.end();
    }
    let (reopened, _) = Store::open(buffer, &mut |_, _| {})?;
    let all = RangeRequest::prefix("");
    for revision in [3000, 0] {
        let keys = RangeRequest { revision, keys_only: true, ..all.clone() };
        assert!(store.range(&keys)?.kvs.records().eq(reopened.range(&keys)?.kvs.records()), "at {revision}");
    }
    let whole = store.range(&all)?;
    assert!(whole.count > 1 << 19);
    let measured = reopened.range_stream(all)?.measure(&reopened.pin(whole.revision)?, &|| {})?;
    assert_eq!(measured.map(|(bytes, end)| (bytes, end.count)), Some((whole.kvs.encoded_len(), whole.count)));
    Ok(())
}

//! More records than a start sorts at once, and than a range measures at once.

use oxetcd_api::{KeyRange, etcdserverpb::RangeRequest};
use oxetcd_mvcc::{HistoryLimit, NoLeases, Result, Store};
use oxetcd_storage::{Buffer, Memory};
use std::sync::Arc;

const KEYS: u64 = 560_000;

/// Scattered, and repeated after [`KEYS`].
fn key(number: u64) -> bytes::Bytes {
    (number * 7919 % KEYS).to_string().into()
}

#[test]
#[ignore = "full tier"]
fn the_rebuilt_index_and_the_measured_length_are_exact() -> Result<()> {
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let (store, _) = Store::open(buffer.clone(), &mut |_, _| {})?;
    for first in (0..KEYS + 10_000).step_by(100) {
        let step = buffer.begin();
        let mut leases = NoLeases;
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
    let measured = reopened.open_range(&all, &|| {})?;
    assert_eq!((measured.remaining_len(), measured.totals().count), (whole.kvs.encoded_len(), whole.count));
    Ok(())
}

#[test]
fn the_events_of_a_narrow_range_are_found_without_a_scan() -> Result<()> {
    let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
    let (store, _) = Store::open(buffer.clone(), &mut |_, _| {})?;
    for number in 0..20_000 {
        let step = buffer.begin();
        let mut leases = NoLeases;
        let mut txn = store.begin(&step, &mut leases);
        txn.put(format!("all/{number}").as_bytes(), b"", 0)?;
        if number % 8 == 0 {
            txn.put(format!("hot/{}", number % 16).as_bytes(), b"", 0)?;
        }
        txn.end();
    }
    let limit = HistoryLimit { revisions: usize::MAX, bytes: usize::MAX };
    let calls_and_events = |range: KeyRange| -> Result<(usize, usize)> {
        let mut from = 1;
        let mut calls = 0;
        let mut revisions = Vec::new();
        while from <= store.revision() {
            let (batches, next) = store.indexed_events(&range, from, limit)?.expect("a narrow range");
            revisions.extend(batches.iter().map(|batch| batch.revision));
            (from, calls) = (next, calls + 1);
        }
        assert!(revisions.is_sorted_by(|a, b| a < b));
        Ok((calls, revisions.len()))
    };
    assert_eq!(calls_and_events(KeyRange::Single("all/19999".into()))?, (1, 1));
    assert_eq!(calls_and_events(KeyRange::prefix("all/1999".into()))?, (1, 11));
    assert_eq!(calls_and_events(KeyRange::prefix("hot/".into()))?, (2, 2500));
    assert_eq!(store.indexed_events(&KeyRange::prefix("all/".into()), 1, limit)?, None);
    Ok(())
}

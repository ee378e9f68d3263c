//! Compaction on engines that have reached their size limit.

use crate::Outcome;
use oxetcd_db::{Db, PutRequest, Result, TxnRequest};
use oxetcd_storage_lmdb::{self as lmdb, Lmdb};
use oxetcd_storage_sled::{self as sled, Sled};

const LIMIT: Option<u64> = Some(8 << 20);

/// The oldest records are live, and so are some among the superseded ones, whose pages therefore have to be copied.
fn fill_compact_and_write(open: impl Fn() -> Result<Db>) -> Outcome {
    let txn = |keys: Vec<String>, bytes| {
        keys.into_iter()
            .fold(TxnRequest::default(), |txn, key| txn.and_then(PutRequest::new(key, vec![1; bytes])))
    };
    open()?.grant(3600)?;
    open()?.txn(&txn((0..1100).map(|at| format!("live/{at}")).collect(), 1))?;
    for (keys, bytes) in [(100, 1200), (10, 1200), (1, 1200), (1, 1)] {
        let db = open()?;
        let key = |at| if at % 3 == 1 { format!("live/{}/{at}", db.revision()) } else { format!("hot/{at}") };
        assert!((0..50_000).any(|_| db.txn(&txn((0..keys).map(key).collect(), bytes)).is_err()));
    }
    let before = open()?.list("")?;
    open().and_then(|db| db.compact(db.revision()))?;
    let db = open()?;
    assert!(db.list("")? == before);
    db.put("new", vec![1; 100_000])?;
    Ok(())
}

#[test]
fn full_lmdb_recovers_after_compaction() -> Outcome {
    let dir = tempfile::tempdir()?;
    fill_compact_and_write(|| {
        Db::open(Lmdb::open(&dir, lmdb::Options { max_bytes: LIMIT, ..Default::default() })?)
    })
}

#[test]
fn full_sled_recovers_after_compaction() -> Outcome {
    let dir = tempfile::tempdir()?;
    fill_compact_and_write(|| {
        Db::open(Sled::open(&dir, sled::Options { max_bytes: LIMIT, ..Default::default() })?)
    })
}

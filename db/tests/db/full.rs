//! Compaction on engines that have reached their size limit.

use crate::Outcome;
use oxetcd_db::{Db, Error, PutRequest, Result, TxnRequest};
use oxetcd_storage_lmdb::{self as lmdb, Lmdb};
use oxetcd_storage_sled::{self as sled, Sled};

const LIMIT: Option<u64> = Some(8 << 20);

/// The oldest records are live, and so are some among the superseded ones, whose pages therefore have to be
/// copied.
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

/// Each revocation is a small batch that deletes, and adds a tombstone for each key.
fn fill_revoke_and_compact(open: impl Fn() -> Result<Db>) -> Outcome {
    let db = open()?;
    let mut leases = Vec::new();
    for owner in 0..40 {
        let lease = db.grant(3600)?;
        let put = |at| PutRequest::new(format!("{owner}/{at:0400}"), "").with_lease(lease);
        db.txn(&(0..50).map(put).fold(TxnRequest::default(), TxnRequest::and_then))?;
        leases.push(lease);
    }
    assert!((0..50_000).any(|_| db.put("key", vec![1; 20_000]).is_err()));
    drop(db);

    let db = open()?;
    let revoked = leases.iter().take_while(|lease| db.revoke(**lease).is_ok()).count();
    assert!(revoked < leases.len() / 2, "{revoked} revocations have used the reserve");
    assert!(matches!(db.get("key"), Err(Error::Storage(_))));
    drop(db);

    let db = open()?;
    assert_eq!(db.list("")?.len(), 1 + 50 * db.leases()?.len(), "a lease and its keys end together");
    db.compact(db.revision())?;
    leases[revoked..].iter().try_for_each(|lease| db.revoke(*lease))?;
    Ok(())
}

#[test]
fn revocations_leave_the_reserve_of_lmdb() -> Outcome {
    let dir = tempfile::tempdir()?;
    fill_revoke_and_compact(|| {
        Db::open(Lmdb::open(&dir, lmdb::Options { max_bytes: LIMIT, ..Default::default() })?)
    })
}

#[test]
#[ignore = "full tier"]
fn revocations_leave_the_reserve_of_sled() -> Outcome {
    let dir = tempfile::tempdir()?;
    fill_revoke_and_compact(|| {
        Db::open(Sled::open(&dir, sled::Options { max_bytes: Some(32 << 20), ..Default::default() })?)
    })
}

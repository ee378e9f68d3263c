//! The default engine on a full disk. The test has a process of its own, because its children briefly inherit
//! file locks.

use oxetcd_db::{Bolt, Db, PutRequest, Result, TxnRequest};
use std::{env, path::Path, process::Command};

/// Makes the test the child, which has a small file system at this directory.
const CHILD_DIR: &str = "OXETCD_SMALL_DISK";

fn fill_compact_and_write(dir: &Path) -> Result<()> {
    let open = || Db::open(Bolt::open(dir.join("db"))?);
    let db = open()?;
    for owner in 0..100 {
        let lease = db.grant(3600)?;
        let put = |at| PutRequest::new(format!("{owner}/{at:0400}"), "").with_lease(lease);
        db.txn(&(0..50).map(put).fold(TxnRequest::default(), TxnRequest::and_then))?;
    }
    drop(db);
    for (keys, bytes) in [(100, 1800), (5, 1800), (1, 1)] {
        let db = open()?;
        // Some records stay, so the compaction copies pages into the reserve.
        let key = |at| if at % 7 == 1 { format!("live/{}/{at}", db.revision()) } else { format!("hot/{at}") };
        let put = |txn: TxnRequest, at| txn.and_then(PutRequest::new(key(at), vec![1; bytes]));
        while db.txn(&(0..keys).fold(TxnRequest::default(), put)).is_ok() {}
    }
    // Tombstones must not use up the reserve, although their batch deletes a lease.
    let db = open()?;
    assert!(db.leases()?.into_iter().take(20).any(|lease| db.revoke(lease).is_err()));
    drop(db);
    let db = open()?;
    db.compact(db.revision())?;
    db.put("new", vec![1; 10_000]).map(drop)
}

#[test]
fn a_compaction_makes_room_for_writes() {
    if let Some(dir) = env::var_os(CHILD_DIR) {
        return fill_compact_and_write(dir.as_ref()).unwrap();
    }
    let dir = tempfile::tempdir().unwrap();
    let succeeds = |program: &Path| {
        let mut unshare = Command::new("unshare");
        unshare.args(["-rm", "sh", "-c", r#"mount -t tmpfs -o size=12m tmpfs "$0" && exec "$1""#]);
        unshare
            .args([dir.path(), program])
            .env(CHILD_DIR, dir.path())
            .status()
            .is_ok_and(|status| status.success())
    };
    if !succeeds("true".as_ref()) {
        return oxetcd_testkit::skip("cannot mount a small tmpfs in a user namespace");
    }
    assert!(succeeds(&env::current_exe().unwrap()));
}

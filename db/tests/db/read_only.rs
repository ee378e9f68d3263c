//! Backups that are opened, and read-only engines.

use crate::{Outcome, eventually};
use oxetcd_api::leasepb::Lease;
use oxetcd_db::{
    Bolt, Compare, Db, Engine, Error, Memory, RangeRequest, Retention, TxnRequest,
    storage::{self, Batch, Durability, Table},
};
use prost::Message;
use std::{fs, io::Write, path::Path, time::Duration};

const LEASE: i64 = 7;

/// Saves a backup with history, and with a lease of one second that had no time to expire.
fn save_backup(path: &Path) -> Outcome {
    let source = path.with_extension("source");
    let db = Db::open(Bolt::open(&source)?)?;
    db.put("key", "old")?;
    db.put("key", "new")?;
    db.close()?;
    let lease = Lease { id: LEASE, ttl: 1, ..Lease::default() }.encode_to_vec();
    Bolt::open(&source)?
        .commit(Batch::new().put(Table::Lease, LEASE.to_be_bytes().to_vec(), lease), Durability::Synced)?;
    Db::open(Bolt::open_read_only(&source)?)?.save_snapshot(path)?;
    Ok(())
}

#[test]
fn a_backup_stays_untouched_until_the_first_write() -> Outcome {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("backup");
    save_backup(&path)?;
    let before = fs::read(&path)?;
    for retention in [Retention::Revisions(0), Retention::Age(Duration::ZERO)] {
        let db = Db::builder().retention(retention).open(Bolt::open(&path)?)?;
        // A younger lease with the same TTL shows when the backup's would have expired.
        let clock = Db::open(Memory::new())?;
        clock.grant(1)?;
        eventually(|| clock.leases().unwrap().is_empty());
        db.renew(LEASE)?;
        assert!(!db.delete("absent")? && db.get_at("key", 2)?.is_some());
        db.close()?;
        assert!(fs::read(&path)? == before, "{retention:?}");
    }
    let db = Db::builder().retention(Retention::Revisions(0)).open(Bolt::open(&path)?)?;
    let revision = db.put("key", "written")?;
    eventually(|| db.leases().unwrap().is_empty() && db.compacted_revision() == revision);
    Ok(())
}

#[test]
fn a_backup_that_was_moved_while_open_is_not_written_again() -> Outcome {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("backup");
    save_backup(&path)?;
    let db = Db::open(Bolt::open(&path)?)?;
    fs::rename(&path, dir.path().join("older"))?;
    db.close()?;
    assert!(!path.exists());
    Ok(())
}

/// A snapshot of etcd has free pages, so that a write need not extend it.
#[test]
fn a_backup_that_was_written_is_not_replaced_by_the_next() -> Outcome {
    let file = tempfile::NamedTempFile::new()?;
    let open = || Db::open(Bolt::open(file.path())?);
    open()?.put("key", vec![1; 100_000])?;
    open().and_then(|db| db.compact(db.put("key", "")?))?;
    fs::File::options().append(true).open(&file)?.write_all(&[0; 32])?;
    assert!(Bolt::open(file.path())?.is_backup());
    open()?.put("key", "only here")?;
    assert!(matches!(Db::open(Memory::new())?.save_snapshot(&file), Err(Error::Snapshot { .. })));
    Ok(())
}

#[test]
fn read_only_databases_share_a_file_and_refuse_writes() -> Outcome {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("db");
    assert!(Bolt::open_read_only(&path).is_err() && !path.exists());
    let writer = Db::open(Bolt::open(&path)?)?;
    let lease = writer.grant(3600)?;
    writer.put_with_lease("key", "value", lease)?;
    assert!(matches!(Bolt::open_read_only(&path), Err(storage::Error::Locked(_))));
    writer.close()?;
    let size = Bolt::open(&path)?.size()?;
    let before = fs::read(&path)?;

    let engine = Bolt::open_read_only(&path)?;
    assert_eq!(engine.size()?, size);
    assert!(engine.commit(&Batch::new(), Durability::Synced).is_err() && engine.defragment().is_err());
    assert!(matches!(Bolt::open(&path), Err(storage::Error::Locked(_))));
    let db = Db::builder().retention(Retention::Revisions(0)).open(Bolt::open_read_only(&path)?)?;
    for error in [
        db.put("key", "").err(),
        db.delete("key").err(),
        db.grant(60).err(),
        db.renew(lease).err(),
        db.revoke(lease).err(),
        db.compact(2).err(),
    ] {
        assert!(matches!(error, Some(Error::ReadOnly)), "{error:?}");
    }
    assert!(
        db.txn(&TxnRequest::when([Compare::absent("other")]).and_then(RangeRequest::key("key")))?.succeeded
    );
    assert_eq!(db.value("key")?, Some("value".into()));
    db.close()?;
    assert!(fs::read(&path)? == before);
    Ok(())
}

//! Saving and restoring snapshots.

use crate::{
    Outcome, eventually,
    hooked::{Hooked, full},
};
use oxetcd_db::{
    Bolt, Db, Engine, Error, Memory,
    storage::{Batch, Durability, Table},
};
use oxetcd_storage_lmdb::Lmdb;
use std::{fs, sync::Arc, thread};

#[test]
fn a_snapshot_beside_a_writer_moves_history_and_leases_to_another_engine() -> Outcome {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("snapshot");
    let db = Db::open(Memory::new())?;
    db.save_snapshot(&path)?;
    let lease = db.grant(3600)?;
    db.put_with_lease("leased", "", lease)?;
    let compacted = db.put("key", "old")?;
    db.compact(compacted)?;
    let saved = thread::scope(|scope| {
        scope.spawn(|| (0..200).for_each(|number| _ = db.put("key", [number]).unwrap()));
        db.save_snapshot(&path)
    })?;
    let copy = Db::restore(&path, Lmdb::open(&dir, Default::default())?)?;
    assert_eq!((copy.revision(), copy.compacted_revision(), copy.leases()?), (saved, compacted, vec![lease]));
    for revision in compacted..=saved {
        assert_eq!(copy.get_at("key", revision)?, db.get_at("key", revision)?);
    }
    copy.revoke(lease)?;
    assert_eq!(copy.get("leased")?, None);
    Ok(())
}

#[test]
fn restore_keeps_users_but_not_members_or_alarms() -> Outcome {
    let dir = tempfile::tempdir()?;
    let [cluster, saved] = ["cluster", "saved"].map(|name| dir.path().join(name));
    let tables =
        [(Table::Auth, true), (Table::AuthUsers, true), (Table::Members, false), (Table::Alarm, false)];
    for (table, _) in tables {
        Bolt::open(&cluster)?.commit(Batch::new().put(table, "key", "value"), Durability::Synced)?;
    }
    Db::restore(cluster, Memory::new())?.save_snapshot(&saved)?;
    for (table, is_kept) in tables {
        assert_eq!(Bolt::open(&saved)?.get(table, b"key")?.is_some(), is_kept, "{table:?}");
    }
    Ok(())
}

#[test]
fn wrong_files_and_targets_are_refused() -> Outcome {
    let dir = tempfile::tempdir()?;
    let [live, path, missing] = ["live", "snapshot", "no/such"].map(|name| dir.path().join(name));
    let db = Db::open(Bolt::open(&live)?)?;
    for wrong in [&live, &missing, dir.path()] {
        assert!(matches!(db.save_snapshot(wrong), Err(Error::Snapshot { .. })));
        assert!(matches!(Db::restore(wrong, Memory::new()), Err(Error::Snapshot { .. })));
    }
    db.put("key", "value")?;
    db.save_snapshot(&path)?;
    drop(db);
    assert!(matches!(Db::restore(&path, Bolt::open(&live)?), Err(Error::NotEmpty)));
    let mut bytes = fs::read(&path)?;
    let value = bytes.windows(5).position(|part| part == b"value").unwrap();
    bytes[value] ^= 1;
    for length in [bytes.len(), bytes.len() - 1, 8192, 32, 0] {
        fs::write(&path, &bytes[..length])?;
        assert!(matches!(Db::restore(&path, Memory::new()), Err(Error::Snapshot { .. })), "{length}");
    }
    Ok(())
}

#[test]
fn an_interrupted_restore_does_not_open() -> Outcome {
    let file = tempfile::NamedTempFile::new()?;
    let db = Db::open(Memory::new())?;
    db.put("large", vec![1; 5 << 20])?;
    db.save_snapshot(&file)?;
    let engine = Arc::new(Hooked::default());
    let mut first = Some(());
    *engine.1.lock() = Some(Box::new(move || first.take().ok_or_else(full)));
    assert!(matches!(Db::builder().restore_dyn(&file, engine.clone()), Err(Error::Storage(_))));
    assert!(matches!(Db::open_dyn(engine), Err(Error::IncompleteRestore)));
    Ok(())
}

#[test]
fn an_open_backup_is_reported_as_in_use() -> Outcome {
    let file = tempfile::NamedTempFile::new()?;
    let db = Db::open(Memory::new())?;
    db.save_snapshot(&file)?;
    let backup = Db::open(Bolt::open(file.path())?)?;
    let error = db.save_snapshot(&file).unwrap_err();
    assert!(
        matches!(&error, Error::Snapshot { source, .. } if source.to_string().contains("in use")),
        "{error}"
    );
    backup.close()?;
    db.save_snapshot(&file)?;
    Ok(())
}

#[test]
fn close_waits_for_a_snapshot_in_progress() -> Outcome {
    let dir = tempfile::tempdir()?;
    let [live, path] = ["live", "snapshot"].map(|name| dir.path().join(name));
    let db = Db::open(Bolt::open(&live)?)?;
    db.put("large", vec![1; 5 << 20])?;
    thread::scope(|scope| {
        scope.spawn(|| db.save_snapshot(&path).unwrap());
        eventually(|| fs::read_dir(&dir).unwrap().count() > 1);
        db.clone().close()?;
        assert!(path.exists());
        Bolt::open(&live)?;
        Ok(())
    })
}

//! Expiry, sessions and locks.
#![expect(clippy::disallowed_methods, reason = "the database needs no runtime")]

use crate::{
    eventually,
    hooked::{Hooked, full},
};
use futures::{StreamExt, executor::block_on};
use oxetcd_db::{
    Db, Error, EventType, Memory, Retention, WatchCreateRequest,
    concurrency::{Leases, Session, contract},
};
use std::{sync::Arc, time::Instant};

#[test]
fn an_expired_lease_deletes_its_keys_in_one_revision() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    let watch = db.watch(WatchCreateRequest::prefix(""))?;
    let session = block_on(Session::new(db.kv(), 3)).unwrap();
    for key in ["b", "a", "kept"] {
        db.put_with_lease(key, "", session.lease())?;
    }
    let last = db.put("kept", "")?;
    let lease = session.orphan();
    let deleted = watch.map(Result::unwrap).filter(|event| event.r#type() == EventType::Delete).take(2);
    let deleted: Vec<_> = deleted.flat_map(|event| event.kv).map(|kv| (kv.key, kv.mod_revision)).collect();
    assert_eq!(deleted, [("a".into(), last + 1), ("b".into(), last + 1)]);
    assert!(db.get("kept")?.is_some() && matches!(db.renew(lease), Err(Error::LeaseNotFound)));
    Ok(())
}

#[test]
fn a_session_is_renewed_until_the_database_closes() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    let mut renewals = db.kv().keep_alive(db.grant(3600)?);
    let some: Vec<_> = block_on(renewals.by_ref().take(3).collect());
    assert!(some[0].valid_until < some[2].valid_until);
    drop(db);
    assert_eq!(block_on(renewals.next()), None);
    Ok(())
}

#[test]
fn the_handle_keeps_the_contract_of_concurrency() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    block_on(contract::kv(&db.kv()));
    block_on(contract::leases(&db.kv()));
    Ok(())
}

/// Opens and closes the database until a lease of 3600 seconds has aged by two, which no single run need
/// take.
fn aged_lease() -> Result<(Arc<Hooked>, i64), Error> {
    let engine = Arc::new(Hooked::default());
    let lease = Db::open_dyn(engine.clone())?.grant(3600)?;
    assert!((0..2100).any(|_| Db::open_dyn(engine.clone()).unwrap().time_to_live(lease).unwrap() < 3598));
    Ok((engine, lease))
}

#[test]
fn lease_expires_across_subsecond_restarts() -> Result<(), Error> {
    let engine = Arc::new(Memory::new());
    Db::open_dyn(engine.clone())?.grant(1)?;
    // Every run counts for a millisecond at least.
    assert!((0..1100).any(|_| Db::open_dyn(engine.clone()).unwrap().leases().unwrap().is_empty()));
    Ok(())
}

#[test]
fn lease_gets_full_ttl_if_remaining_time_was_not_saved() -> Result<(), Error> {
    let (engine, lease) = aged_lease()?;
    let db = Db::open_dyn(engine.clone())?;
    *engine.1.lock() = Some(Box::new(|| Err(full())));
    db.renew(lease)?;
    drop(db);
    *engine.1.lock() = None;
    let began = Instant::now();
    let remaining_s = Db::open_dyn(engine.clone())?.time_to_live(lease)?;
    assert!(remaining_s + began.elapsed().as_secs() as i64 >= 3599);
    // The previous run stored the leases' remaining times, which a full engine cannot delete.
    *engine.1.lock() = Some(Box::new(|| Err(full())));
    Db::open_dyn(engine)?.renew(lease)
}

#[test]
fn leases_do_not_age_during_the_compaction_of_an_open() -> Result<(), Error> {
    let engine = Arc::new(Hooked::default());
    let began = Instant::now();
    let db = Db::open_dyn(engine.clone())?;
    let lease = db.grant(3600)?;
    db.put("key", "")?;
    db.close()?;

    let gate = engine.gate();
    let open = std::thread::spawn({
        let engine = engine.clone();
        || Db::builder().retention(Retention::Revisions(0)).open_dyn(engine)
    });
    // The first commit deletes the stored times. The second, of the compaction, waits until another lease has
    // lived for a second.
    gate.recv().unwrap().send(Ok(())).unwrap();
    let held = gate.recv().unwrap();
    let held_since = Instant::now();
    let clock = Db::open(Memory::new())?;
    clock.grant(1)?;
    eventually(|| clock.leases().unwrap().is_empty());
    let held_for = held_since.elapsed();
    std::thread::spawn(move || [held].into_iter().chain(gate).for_each(|commit| drop(commit.send(Ok(())))));

    let db = open.join().unwrap()?;
    assert_eq!(db.compacted_revision(), 2);
    let remaining_s = db.time_to_live(lease)?;
    // A close rounds the age up by a millisecond or two, and the remaining time is rounded down.
    let aged_s = (began.elapsed().saturating_sub(held_for).as_millis() + 10) / 1000;
    assert!(remaining_s >= 3599 - i64::try_from(aged_s).unwrap(), "{remaining_s} s are left");
    Ok(())
}

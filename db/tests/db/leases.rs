//! Expiry, sessions and locks.
#![expect(clippy::disallowed_methods, reason = "the database needs no runtime")]

use futures::{StreamExt, executor::block_on};
use oxetcd_db::{
    Db, Error, EventType, Memory, WatchCreateRequest,
    concurrency::{Leases, Session, contract},
};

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

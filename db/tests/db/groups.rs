//! Group commit, and what continues while a commit is in progress.

use crate::{
    Outcome,
    hooked::{Hooked, full},
};
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, join_all},
};
use oxetcd_db::{
    Compare, Db, Error, Memory, PutRequest, Result, TxnRequest, TxnResponse, block_on,
    concurrency::{Kv, Leases},
};
use std::sync::Arc;

/// Polls a write once, which must neither block nor complete.
fn start<T>(mut write: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    assert!((&mut write).now_or_never().is_none());
    write
}

fn create(db: &Db, key: &str, lease: i64) -> BoxFuture<'static, Result<TxnResponse>> {
    let put = PutRequest::new(key.to_owned(), "").with_lease(lease);
    start(db.kv().txn(TxnRequest::when([Compare::absent(key.to_owned())]).and_then(put)))
}

#[test]
fn waiting_writes_share_a_commit_and_keep_their_own_outcomes() -> Outcome {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    let gate = engine.gate();
    let first = create(&db, "first", 0);
    let commit = gate.recv()?;
    let group = [("a", 0), ("a", 0), ("b", 7), ("b", 0)].map(|(key, lease)| create(&db, key, lease));
    commit.send(Ok(()))?;
    block_on(first)?;
    let commit = gate.recv()?;
    let group = group.map(start);
    assert_eq!(db.get("a")?, None);
    // Any further commit fails.
    drop(gate);
    commit.send(Ok(()))?;
    let outcomes = group.map(|write| block_on(write).map(|done| (done.succeeded, done.revision())));
    assert!(
        matches!(outcomes, [Ok((true, 3)), Ok((false, 3)), Err(Error::LeaseNotFound), Ok((true, 4))]),
        "{outcomes:?}"
    );
    Ok(())
}

#[test]
fn a_failed_commit_fails_its_group_and_all_that_wait() -> Outcome {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    let gate = engine.gate();
    drop(create(&db, "abandoned", 0));
    let commit = gate.recv()?;
    let mut writes = vec![create(&db, "a", 0), create(&db, "a", 0)];
    commit.send(Ok(()))?;
    let commit = gate.recv()?;
    writes.push(create(&db, "b", 0));
    commit.send(Err(full()))?;
    assert!(block_on(join_all(writes)).iter().all(|outcome| matches!(outcome, Err(Error::Storage(_)))));
    drop(db);
    assert_eq!(Db::open_dyn(engine)?.revision(), 2);
    Ok(())
}

#[test]
fn renewals_continue_during_a_commit_and_see_none_of_it() -> Outcome {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    let lease = db.grant(3600)?;
    let gate = engine.gate();
    let revoke = start(db.kv().revoke(lease));
    let commit = gate.recv()?;
    db.renew(lease)?;
    assert_eq!(block_on(db.kv().keep_alive(lease).take(3).count()), 3);
    assert!(db.leases()? == [lease] && db.time_to_live(lease)? > 0);
    commit.send(Ok(()))?;
    block_on(revoke)?;

    let grant = start(db.kv().grant(3600));
    let commit = gate.recv()?;
    assert!(db.leases()?.is_empty());
    commit.send(Ok(()))?;
    assert_eq!(vec![block_on(grant)?], db.leases()?);
    Ok(())
}

#[test]
fn an_async_handle_keeps_the_database_open_until_it_is_closed() -> Outcome {
    let db = Db::open(Memory::new())?;
    let kv = db.kv();
    drop(db.clone());
    db.put("key", "value")?;
    assert_eq!(format!("{db:?}"), r#"Db { engine: "memory", revision: 2, compacted_revision: -1, .. }"#);
    block_on(kv.grant(60))?;
    db.close()?;
    assert!(matches!(block_on(kv.grant(60)), Err(Error::Closed)));
    assert_eq!(kv.error_kind(&Error::Closed), oxetcd_db::concurrency::ErrorKind::Closed);

    let db = Db::open(Memory::new())?;
    let kv = db.kv();
    block_on(kv.grant(60))?;
    drop(db);
    let grant = kv.grant(60);
    drop(kv);
    block_on(grant)?;
    Ok(())
}

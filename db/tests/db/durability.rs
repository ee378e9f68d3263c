//! Visibility before a commit, and durability across failures and reopening.

use crate::hooked::{Hooked, full};
use oxetcd_db::{Db, Engine, Error, Memory, WatchCreateRequest};
use std::{
    sync::{Arc, Barrier},
    thread,
    time::Duration,
};

#[test]
fn a_write_that_fails_to_commit_is_never_seen() -> Result<(), Error> {
    let engine = Arc::new(Hooked::default());
    let barrier = Arc::new(Barrier::new(2));
    let db = Db::open_dyn(engine.clone())?;
    db.put("key", "old")?;
    let mut watch = db.watch(WatchCreateRequest::key("key"))?;
    let committer = barrier.clone();
    *engine.1.lock() = Some(Box::new(move || {
        committer.wait();
        committer.wait();
        Err(full())
    }));
    let (during, written) = thread::scope(|scope| {
        let writer = scope.spawn(|| db.put("key", "new"));
        barrier.wait();
        let during = (db.get("key"), db.get_at("key", 3), watch.next_timeout(Duration::ZERO));
        barrier.wait();
        (during, writer.join().unwrap())
    });
    assert!(
        matches!(&during, (Ok(Some(kv)), Err(Error::FutureRevision), None) if kv.value == "old"),
        "{during:?}"
    );
    for error in [written.err(), db.get("key").err(), db.put("other", "").err(), watch.next().unwrap().err()]
    {
        assert!(matches!(error, Some(Error::Storage(_))), "{error:?}");
    }
    assert!(watch.next().is_none());
    drop(db);
    assert_eq!(Db::open_dyn(engine)?.get("key")?.unwrap().value, "old");
    Ok(())
}

#[test]
fn a_panic_in_the_background_stops_the_database() -> Result<(), Error> {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    let mut watch = db.watch(WatchCreateRequest::key("key"))?;
    let caller = thread::current().id();
    *engine.1.lock() = Some(Box::new(move || {
        assert_eq!(thread::current().id(), caller, "injected");
        Ok(())
    }));
    db.grant(1)?;
    assert!(matches!(watch.next(), Some(Err(Error::Storage(_)))));
    assert!(matches!(watch.next_timeout(Duration::ZERO), Some(Err(Error::Storage(_)))));
    assert!(matches!(db.put("key", ""), Err(Error::Storage(_))));
    Ok(())
}

#[test]
fn dropping_releases_the_engine_and_ends_watches() -> Result<(), Error> {
    let engine = Arc::new(Memory::new());
    let db = Db::open_dyn(engine.clone())?;
    let lease = db.grant(3600)?;
    db.put_with_lease("leased", "", lease)?;
    let mut watch = db.watch(WatchCreateRequest::key("leased"))?;
    let watcher = thread::spawn(move || watch.next());
    drop(db);
    assert_eq!(Arc::strong_count(&engine), 1);
    assert!(matches!(watcher.join().unwrap(), Some(Err(Error::Closed))));

    let db = Db::open_dyn(engine)?;
    assert!(db.time_to_live(lease)? > 1800 && db.list("lease")?.len() == 1);
    db.revoke(lease)?;
    assert_eq!(db.get("leased")?, None);
    Ok(())
}

#[test]
fn an_interrupted_compaction_does_not_prevent_opening_and_is_finished_before_the_next() -> Result<(), Error> {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    let old = db.put("key", vec![1; 100_000])?;
    let new = db.put("key", "new")?;
    let mut outcomes = [Ok(()), Err(full())].into_iter();
    *engine.1.lock() = Some(Box::new(move || outcomes.next().unwrap_or(Ok(()))));
    assert!(matches!(db.compact(new), Err(Error::Storage(_))));
    drop(db);
    assert!(engine.size()?.in_use_bytes > 100_000);
    *engine.1.lock() = Some(Box::new(|| Err(full())));
    let db = Db::open_dyn(engine.clone())?;
    assert!(matches!(db.get_at("key", old), Err(Error::Compacted)));
    assert_eq!(db.get("key")?.unwrap().value, "new");
    *engine.1.lock() = None;
    assert!(matches!(db.compact(new), Err(Error::Compacted)));
    assert!(engine.size()?.in_use_bytes < 100_000);
    Ok(())
}

#[test]
fn close_ends_all_clones_and_returns_the_engines_error() -> Result<(), Error> {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    db.grant(3600)?;
    db.clone().close()?;
    assert!(matches!(db.get("key"), Err(Error::Closed)) && matches!(db.put("key", ""), Err(Error::Closed)));
    for fails_earlier in [false, true] {
        let db = Db::open_dyn(engine.clone())?;
        let mut failure = Some(full());
        *engine.1.lock() = Some(Box::new(move || failure.take().map_or(Ok(()), Err)));
        assert!(!fails_earlier || db.put("key", "").is_err());
        assert!(matches!(db.clone().close(), Err(Error::Storage(_))));
        assert_eq!(Arc::strong_count(&engine), 1);
        assert!(matches!(db.close(), Err(Error::Storage(_))));
    }
    Ok(())
}

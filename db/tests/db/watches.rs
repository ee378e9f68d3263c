//! Watchers that are slow, late or compacted.

use crate::hooked::Hooked;
use futures::StreamExt;
use oxetcd_db::{
    Db, DeleteRangeRequest, Error, Memory, PutRequest, TxnRequest, WatchCreateRequest, block_on,
    concurrency::Kv,
};
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    thread,
};

#[test]
fn slow_and_late_watchers_get_every_event_once() -> Result<(), Error> {
    // More than a watcher's queue holds.
    const PUTS: usize = 3000;
    let db = Db::open(Memory::new())?;
    let request = WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::prefix("k") };
    let check = |watch: oxetcd_db::Watch| {
        let mut previous = None;
        for (revision, event) in (2..).zip(watch.take(2 * PUTS).map(Result::unwrap)) {
            assert_eq!((event.kv.as_ref().unwrap().mod_revision, &event.prev_kv), (revision, &previous));
            previous = event.kv;
        }
        assert_eq!(previous.unwrap().version, 2 * PUTS as i64);
    };
    let slow = db.watch(request.clone())?;
    let concurrent = db.watch(request.clone())?;
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| (0..PUTS).for_each(|number| _ = db.put("key", number.to_string()).unwrap()));
        }
        check(concurrent);
    });
    check(slow);
    check(db.watch(WatchCreateRequest { start_revision: 1, ..request })?);
    Ok(())
}

#[test]
fn a_watch_of_compacted_revisions_ends_with_an_error() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    let start_revision = db.put("key", "old")?;
    db.compact(db.put("key", "new")?)?;
    let items: Vec<_> =
        db.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::key("key") })?.collect();
    assert!(matches!(items[..], [Err(Error::Compacted)]), "{items:?}");
    assert_eq!(db.compacted_revision(), start_revision + 1);
    Ok(())
}

#[test]
fn a_watch_ends_if_a_previous_value_is_compacted() -> Result<(), Error> {
    for (deletes, is_overtaken) in [(false, false), (false, true), (true, false), (true, true)] {
        let db = Db::open(Memory::new())?;
        let request = WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::key("key") };
        let mut watch = db.watch(request)?;
        let created = db.put("key", "old")?;
        db.compact(created)?;
        assert_eq!(watch.recv()?.prev_kv, None, "a new key has no previous value");
        let mut plain = db.watch(WatchCreateRequest::key("key"))?;
        if deletes {
            db.delete("key")?;
        } else {
            db.put("key", "new")?;
        }
        if is_overtaken {
            db.compact(created + 1)?;
            assert!(matches!(watch.next(), Some(Err(Error::Compacted))));
            assert!(watch.next().is_none());
        } else {
            assert_eq!(watch.recv()?.prev_kv.unwrap().value, "old");
        }
        assert_eq!(plain.recv()?.revision(), created + 1);
    }
    Ok(())
}

#[test]
fn a_key_that_is_created_and_deleted_in_one_revision_does_not_end_a_watch() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    let mut watch = db.watch(WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::key("key") })?;
    let create = TxnRequest::default().and_then(PutRequest::new("key", "value"));
    let delete = TxnRequest::default().and_then(DeleteRangeRequest::key("key"));
    db.txn(&TxnRequest::default().and_then(create).and_then(delete))?;
    for _ in 0..2 {
        let event = watch.recv()?;
        assert_eq!((event.revision(), event.prev_kv), (2, None));
    }
    Ok(())
}

const MIXED_KEYS: usize = 120;

/// Many short values, and then long ones among short ones: 20 MB in all.
fn mixed_value_bytes(number: usize) -> usize {
    if number >= MIXED_KEYS / 3 && number.is_multiple_of(2) { 500_000 } else { 1 }
}

/// Puts and deletes the mixed values. Returns a request for the deletions with their previous values.
fn delete_mixed_values(db: &Db, in_one_revision: bool) -> Result<WatchCreateRequest, Error> {
    for number in 0..MIXED_KEYS {
        db.put(format!("{number:03}"), vec![1; mixed_value_bytes(number)])?;
    }
    let start_revision = db.revision() + 1;
    if in_one_revision {
        db.txn(&TxnRequest::default().and_then(DeleteRangeRequest::prefix("")))?;
    } else {
        (0..MIXED_KEYS).try_for_each(|number| db.delete(format!("{number:03}")).map(drop))?;
    }
    Ok(WatchCreateRequest { prev_kv: true, start_revision, ..WatchCreateRequest::prefix("") })
}

#[test]
fn previous_values_are_read_in_bounded_parts() -> Result<(), Error> {
    for in_one_revision in [false, true] {
        let engine = Arc::new(Hooked::default());
        let db = Db::open_dyn(engine.clone())?;
        let request = delete_mixed_values(&db, in_one_revision)?;
        engine.3.bytes.store(0, Relaxed);
        let mut watch = db.watch(request)?;
        let mut received_bytes = 0;
        for number in 0..MIXED_KEYS {
            let previous = watch.recv()?.prev_kv.unwrap();
            assert_eq!(previous.key, format!("{number:03}"));
            assert_eq!(previous.value.len(), mixed_value_bytes(number));
            received_bytes += previous.value.len();
            assert!(engine.3.bytes.load(Relaxed) < received_bytes + (3 << 20), "read too far ahead");
        }
    }
    Ok(())
}

#[test]
fn a_response_has_whole_revisions_unless_it_is_a_fragment() -> Result<(), Error> {
    let db = Db::open(Memory::new())?;
    let request = delete_mixed_values(&db, true)?;
    for fragment in [false, true] {
        let mut responses = db.kv().watch(WatchCreateRequest { fragment, ..request.clone() });
        let mut events = 0;
        let mut count = 0;
        while events < MIXED_KEYS {
            let response = block_on(responses.next()).unwrap()?;
            events += response.events.len();
            count += 1;
            assert_eq!(response.fragment, events < MIXED_KEYS);
        }
        assert_eq!(count > 1, fragment);
    }
    Ok(())
}

#[test]
fn a_watch_fails_if_a_previous_value_cannot_be_read() -> Result<(), Error> {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    db.put("key", "old")?;
    let mut watch = db.watch(WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::key("key") })?;
    db.put("key", "new")?;
    engine.3.are_failing.store(true, Relaxed);
    assert!(matches!(watch.recv(), Err(Error::Storage(_))));
    Ok(())
}

//! Watchers that are slow, late or compacted.

use oxetcd_db::{Db, Error, Memory, WatchCreateRequest};
use std::thread;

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
    let (slow, concurrent) = (db.watch(request.clone())?, db.watch(request.clone())?);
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

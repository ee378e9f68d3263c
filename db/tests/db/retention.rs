//! Automatic compaction.

use crate::{
    Outcome, eventually,
    hooked::{Hooked, full},
};
use oxetcd_db::{Db, Error, Memory, Retention};
use std::{sync::Arc, time::Duration};

#[test]
fn the_last_revisions_are_kept() -> Outcome {
    let db = Db::builder().retention(Retention::Revisions(5)).open(Memory::new())?;
    db.put("old", "value")?;
    (3..=30).try_for_each(|_| db.put("key", "").map(drop))?;
    eventually(|| db.compacted_revision() == 25);
    assert!(db.get_at("old", 25)?.is_some() && matches!(db.get_at("old", 24), Err(Error::Compacted)));
    Ok(())
}

#[test]
fn age_retention_works_across_restarts() -> Outcome {
    let engine = Arc::new(Memory::new());
    let open = |retention| Db::builder().retention(retention).open_dyn(engine.clone()).unwrap();
    let revision = open(Retention::All).put("key", "")?;
    for long in [
        Retention::Age(Duration::from_secs(3600)),
        Retention::Age(Duration::MAX),
        Retention::Revisions(u64::MAX),
    ] {
        assert_eq!(open(long).compacted_revision(), -1);
    }
    let short = Retention::Age(Duration::from_millis(200));
    eventually(|| open(short).compacted_revision() == revision);
    let db = open(short);
    let revision = db.put("key", "")?;
    eventually(|| db.compacted_revision() == revision);
    Ok(())
}

#[test]
fn an_engine_without_any_space_stays_readable() -> Outcome {
    let engine = Arc::new(Hooked::default());
    Db::open_dyn(engine.clone())?.put("key", "")?;
    *engine.1.lock() = Some(Box::new(|| Err(full())));
    for retention in [Retention::Revisions(0), Retention::Age(Duration::ZERO)] {
        assert!(Db::builder().retention(retention).open_dyn(engine.clone())?.get("key")?.is_some());
    }
    Ok(())
}

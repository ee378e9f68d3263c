//! Automatic compaction.

use crate::{
    Outcome, eventually,
    hooked::{Hooked, full},
    records,
};
use oxetcd_db::{Db, DeleteRangeRequest, Error, Memory, PutRequest, Retention, TxnRequest};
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

/// Each transaction replaces all keys with new ones, so a tombstone that was removed too early would revive a
/// key.
#[test]
fn a_failure_at_any_commit_loses_no_write_and_leaves_no_garbage() -> Outcome {
    let engine = Arc::new(Hooked::default());
    let mut round = 0;
    for commits in 1..12 {
        let db = Db::builder().retention(Retention::Revisions(0)).open_dyn(engine.clone())?;
        let live = db.list("")?;
        assert!(round == 0 || live.len() == 300 && live == db.list(format!("{round}/"))?);
        assert!(records(&*engine) <= 600);
        let mut allowed = 0..commits;
        *engine.1.lock() = Some(Box::new(move || allowed.next().map(drop).ok_or_else(full)));
        loop {
            let clear = TxnRequest::default().and_then(DeleteRangeRequest::prefix(format!("{round}/")));
            let puts = (0..300).map(|key| PutRequest::new(format!("{}/{key}", round + 1), ""));
            let Ok(_) = db.txn(&puts.fold(clear, TxnRequest::and_then)) else { break };
            round += 1;
        }
        *engine.1.lock() = None;
    }
    Ok(())
}

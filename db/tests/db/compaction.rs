//! How much a compaction reads, what it commits, and transactions that it overtakes.

use crate::{Outcome, hooked::Hooked, records};
use oxetcd_db::{
    Db, Error, Memory, PutRequest, Retention, TxnRequest, block_on,
    concurrency::{self, Isolation, transact},
};
use std::{cell::Cell, sync::Arc, thread};

#[test]
fn a_compaction_removes_superseded_records_without_a_scan() -> Outcome {
    let engine = Arc::new(Hooked::default());
    let db = Db::open_dyn(engine.clone())?;
    for key in ["kept", "changed", "changed", "changed"] {
        db.put(key, "value")?;
    }
    let before = engine.key_scans();
    db.compact(db.revision())?;
    assert_eq!(engine.key_scans(), before);
    assert_eq!(records(&*engine), 2);
    Ok(())
}

#[test]
fn an_overtaken_transaction_runs_up_to_ten_times() -> Outcome {
    for (overtaken_runs, ignores_error) in [(1, true), (9, false), (10, false), (10, true)] {
        let db = &Db::open(Memory::new())?;
        db.put("from", "value")?;
        let runs = &Cell::new(0);
        let outcome = block_on(transact(&db.kv(), Isolation::default(), |stm| async move {
            stm.get("first").await?;
            if runs.replace(runs.get() + 1) < overtaken_runs {
                stm.put("discarded", "");
                db.compact(db.put("other", "")?)?;
            }
            let read = stm.get("from").await;
            let value = if ignores_error { read.unwrap_or_default() } else { read? };
            stm.put("to", value.unwrap_or_default());
            Ok::<_, concurrency::Error<Error>>(())
        }));
        let gives_up = overtaken_runs == 10;
        assert_eq!(runs.get(), 10.min(overtaken_runs + 1));
        assert_eq!(matches!(outcome, Err(concurrency::Error::Store(Error::Compacted))), gives_up);
        assert_eq!(db.value("to")?, (!gives_up).then(|| "value".into()));
        assert_eq!(db.get("discarded")?, None);
    }
    Ok(())
}

/// `Hooked` checks every batch.
#[test]
fn puts_share_no_commit_with_a_compactions_deletions() -> Outcome {
    let txn = (0..100)
        .map(|key| PutRequest::new(key.to_string(), ""))
        .fold(TxnRequest::default(), TxnRequest::and_then);
    for retention in [Retention::Revisions(1), Retention::All] {
        let db = Db::builder().retention(retention).open(Hooked::default())?;
        let write = || (0..40).for_each(|_| drop(db.txn(&txn).unwrap()));
        write();
        thread::scope(|scope| {
            for _ in 0..2 {
                drop(scope.spawn(write));
            }
            if retention == Retention::All { db.compact(db.revision()) } else { Ok(()) }
        })?;
        assert!(db.compacted_revision() > 0);
    }
    Ok(())
}

//! The iterator over a range.

use crate::{Outcome, records};
use oxetcd_db::{Db, Error, Memory, RangeRequest, SortOrder, SortTarget};
use std::sync::Arc;

const KEYS: u8 = 40;

/// Writes four pages of keys.
fn fill(db: &Db) -> Outcome {
    for number in 0..KEYS {
        db.put([b'k', number * 3 % KEYS], vec![number % 7; 100_000])?;
    }
    Ok(())
}

#[test]
fn an_iterator_equals_the_range_at_its_start() -> Outcome {
    let db = Db::open(Memory::new())?;
    let all = || RangeRequest::prefix("k");
    let descending = |target: SortTarget| RangeRequest {
        sort_order: SortOrder::Descend.into(),
        sort_target: target.into(),
        ..all()
    };
    for request in [
        RangeRequest { min_mod_revision: 9, ..all() },
        all(),
        descending(SortTarget::Key),
        descending(SortTarget::Mod),
        descending(SortTarget::Value),
        RangeRequest { limit: 25, ..all() },
        RangeRequest { revision: 30, ..all() },
        RangeRequest { keys_only: true, ..all() },
        RangeRequest { count_only: true, ..all() },
        RangeRequest::key("k\x01"),
        RangeRequest::prefix("none"),
    ] {
        fill(&db)?;
        let expected = db.range(&request)?.kvs;
        let iter = db.iter(&request)?;
        assert_eq!(iter.revision(), if request.revision > 0 { request.revision } else { db.revision() });
        db.delete([b'k', 20])?;
        db.put([b'k', 21], "changed")?;
        db.put([b'k', 21, 0], "new")?;
        assert!(iter.collect::<Result<Vec<_>, _>>()? == expected, "{request:?}");
    }
    assert!(matches!(db.iter(&RangeRequest { revision: i64::MAX, ..all() }), Err(Error::FutureRevision)));
    assert!(matches!(db.iter(&RangeRequest::key("")), Err(Error::Invalid(_))));
    Ok(())
}

#[test]
fn an_iterator_delays_neither_compaction_nor_close_and_reports_them() -> Outcome {
    let engine = Arc::new(Memory::new());
    let db = Db::open_dyn(engine.clone())?;
    fill(&db)?;
    let mut overtaken = db.iter(&RangeRequest::prefix(""))?;
    fill(&db)?;
    db.compact(db.revision())?;
    assert_eq!(records(&*engine), u64::from(KEYS));
    assert!(matches!(overtaken.find_map(Result::err), Some(Error::Compacted)));
    assert!(overtaken.next().is_none());

    let mut closed = db.iter(&RangeRequest::prefix(""))?;
    drop(db);
    assert_eq!(Arc::strong_count(&engine), 1);
    assert!(matches!(closed.find_map(Result::err), Some(Error::Closed)));
    Ok(())
}

/// A compaction overtakes the iterator, so the keys that it still yields are those that it has read ahead.
#[test]
fn an_iterator_reads_little_ahead_at_first() -> Outcome {
    let db = Db::open(Memory::new())?;
    for number in 0..100 {
        db.put([number], [0; 100])?;
    }
    let iter = db.iter(&RangeRequest::prefix(""))?;
    db.compact(db.put("later", "")?)?;
    assert!((1..20).contains(&iter.take_while(Result::is_ok).count()));
    Ok(())
}

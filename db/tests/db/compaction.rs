//! How much a compaction reads.

use crate::{Outcome, hooked::Hooked};
use oxetcd_db::{Db, Engine};
use oxetcd_storage::Table;
use std::{ops::ControlFlow, sync::Arc};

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
    let mut records = 0;
    engine.scan(Table::Key, b"", None, &mut |_, _| {
        records += 1;
        ControlFlow::Continue(())
    })?;
    assert_eq!(records, 2);
    Ok(())
}

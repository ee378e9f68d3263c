//! The syncs that make RocksDB's commits and files durable.

use oxetcd_storage::{Batch, Durability, Engine, Result, Table};
use oxetcd_storage_rocksdb::{Options, RocksDb};
use oxetcd_testkit::syncs::{Trace, step};

fn put(engine: &dyn Engine, durability: Durability) -> Result<()> {
    engine.commit(Batch::new().put(Table::Key, "key", "value"), durability)
}

#[test]
fn creation_commits_and_an_upgrade_are_synced() {
    let trace = Trace::of(|root| {
        step("create");
        let engine = RocksDb::open(root, Options::default())?;
        step("buffered, then empty");
        put(&engine, Durability::Buffered)?;
        engine.commit(&Batch::new(), Durability::Synced)?;
        step("synced");
        put(&engine, Durability::Synced)?;
        step("close");
        drop(engine);
        std::fs::write(root.join("db/format"), "oxetcd rocksdb 1\n")?;
        step("upgrade");
        RocksDb::open(root, Options::default())?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with(
        "create",
        &["write db.tmp/format", "sync db.tmp/format", "sync db.tmp", "rename db.tmp db", "sync ."],
    );
    trace.assert_ends_with("create", &["rename * db/CURRENT", "sync db/MANIFEST-*", "write db/manifest-sum"]);
    for commit in ["buffered, then empty", "synced"] {
        trace.assert_starts_with(commit, &["write *.log", "sync *.log", "write db/synced"]);
    }
    trace.assert_ends_with("upgrade", &["write db/format", "sync db/format"]);
}

//! The syncs that make LMDB's commits and files durable. The tests start child processes, and so are a
//! program of their own.

use oxetcd_storage::{Batch, Durability, Engine, Result, Table};
use oxetcd_storage_lmdb::{Lmdb, Options};
use oxetcd_testkit::syncs::{Trace, step};

fn put(engine: &dyn Engine, durability: Durability) -> Result<()> {
    engine.commit(Batch::new().put(Table::Key, "key", "value"), durability)
}

#[test]
fn commits_sync_their_pages_before_their_meta_page_also_after_a_defragmentation() {
    let trace = Trace::of(|root| {
        let engine = Lmdb::open(root, Options::default())?;
        for generation in 1..=2 {
            step(&format!("first {generation}"));
            put(&engine, Durability::Synced)?;
            step(&format!("buffered, then empty {generation}"));
            put(&engine, Durability::Buffered)?;
            engine.commit(&Batch::new(), Durability::Synced)?;
            step(&format!("synced {generation}"));
            put(&engine, Durability::Synced)?;
            step("defragment");
            put(&engine, Durability::Buffered)?;
            engine.defragment()?;
        }
        Ok(())
    });
    let Some(trace) = trace else { return };
    for generation in 1..=2 {
        for commit in ["first", "buffered, then empty", "synced"] {
            trace.assert_ends_with(
                &format!("{commit} {generation}"),
                &["write *.mdb", "sync *.mdb"].repeat(2),
            );
        }
    }
}

#[test]
fn a_file_is_synced_before_its_rename_and_its_name_afterwards() {
    let trace = Trace::of(|root| {
        step("create");
        let engine = Lmdb::open(root, Options::default())?;
        put(&engine, Durability::Synced)?;
        step("defragment");
        engine.defragment()?;
        drop(engine);
        step("reopen");
        Lmdb::open(root, Options::default())?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    let rename = "rename *.tmp *.mdb";
    trace.assert_ends_with("create", &["write *.tmp", "sync *.tmp", rename, "sync ."]);
    trace.assert_ends_with("defragment", &["write *.tmp", "sync *.tmp", rename]);
    trace.assert_starts_with(
        "defragment",
        &["create *.replacing", "sync .", rename, "sync .", "remove data.1.mdb", "sync ."],
    );
    trace.assert_starts_with("reopen", &["sync data.2.mdb"]);
}

/// sled and RocksDB create their directories by the same code.
#[test]
fn the_names_of_new_directories_are_synced() {
    let trace = Trace::of(|root| {
        step("create");
        Lmdb::open(root.join("a/b"), Options::default())?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("create", &["create a", "sync ."]);
    trace.assert_ends_with("create", &["create a/b", "sync a"]);
}

/// LMDB does not write the pages that a transaction has freed again. The engine then extends the file over
/// them.
#[test]
fn the_length_of_an_extended_file_is_synced() {
    let trace = Trace::of(|root| {
        let engine = Lmdb::open(root, Options::default())?;
        put(&engine, Durability::Synced)?;
        let mut batch = Batch::new();
        let keys = (0..1000).map(|number| format!("key{number:04}"));
        for key in keys.clone() {
            batch.put(Table::Key, key, vec![1; 500]);
        }
        for key in keys.rev() {
            batch.delete(Table::Key, key);
        }
        step("commit");
        engine.commit(&batch, Durability::Synced)?;
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    // The pages, the meta page, and the length.
    trace.assert_ends_with("commit", &["write *.mdb", "sync *.mdb"].repeat(3));
}

//! The syncs that make sled's commits and files durable. The tests start child processes, and so are a
//! program of their own.

use oxetcd_storage::{Batch, Durability, Engine, Result, Table};
use oxetcd_storage_sled::{Options, Sled};
use oxetcd_testkit::syncs::{Trace, step};
use std::fs;

fn put(engine: &dyn Engine, durability: Durability) -> Result<()> {
    engine.commit(Batch::new().put(Table::Key, "key", "value"), durability)
}

#[test]
fn creation_commits_defragmentation_and_closing_are_synced() {
    let trace = Trace::of(|root| {
        step("create");
        let engine = Sled::open(root, Options::default())?;
        step("buffered");
        put(&engine, Durability::Buffered)?;
        step("synced");
        put(&engine, Durability::Synced)?;
        step("defragment");
        engine.defragment()?;
        step("close");
        drop(engine);
        step("reopen");
        put(&Sled::open(root, Options::default())?, Durability::Synced)?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with(
        "create",
        &["write db.1.tmp/*", "sync db.1.tmp/*", "sync db.1.tmp", "rename db.1.tmp db.1", "sync ."],
    );
    trace
        .assert_ends_with("create", &["create db.1/journal", "sync db.1", "remove db.1/making", "sync db.1"]);
    // An empty synced commit relies on this, and so does the recovery.
    trace.assert_ends_with("buffered", &["write db.1/journal", "sync db.1/journal"]);
    trace.assert_ends_with("synced", &["write db.1/journal", "sync db.1/journal", "write db.1/synced"]);
    trace.assert_ends_with("defragment", &["write db.2/journal", "sync db.2/journal", "remove db.2/making"]);
    trace.assert_ends_with(
        "defragment",
        &["create *.replacing", "sync .", "remove db.2/making", "sync .", "remove *.replacing"],
    );
    trace.assert_ends_with(
        "defragment",
        &["sync db.2", "create db.1/making", "sync db.1", "remove *.replacing"],
    );
    trace.assert_ends_with("close", &["sync db.2/db", "sync db.2", "create db.2/closed"]);
    trace.assert_starts_with("reopen", &["remove db.2/closed", "sync db.2", "write db.2/journal"]);
}

#[test]
fn a_rewritten_journal_and_its_name_are_synced_before_the_mark_rises() {
    let trace = Trace::of(|root| {
        put(&Sled::open(root, Options::default())?, Durability::Synced)?;
        fs::write(root.join("db.1/journal"), "damaged")?;
        step("rewrite");
        let _engine = Sled::open(root, Options::default())?;
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    let rename = "rename db.1/journal.tmp db.1/journal";
    trace
        .assert_ends_with("rewrite", &["write db.1/synced", "sync db.1/synced", rename, "write db.1/synced"]);
    trace.assert_ends_with("rewrite", &["write db.1/journal.tmp", "sync db.1/journal.tmp", rename]);
    trace.assert_ends_with("rewrite", &[rename, "sync db.1", "write db.1/synced"]);
    trace.assert_ends_with("rewrite", &["sync db.1/format", rename, "write db.1/format", "sync db.1/format"]);
}

#[test]
fn a_recovery_syncs_the_journal_first_and_the_cut_of_a_torn_end_before_it_appends() {
    let trace = Trace::of(|root| {
        put(&Sled::open(root, Options::default())?, Durability::Synced)?;
        let journal = root.join("db.1/journal");
        fs::write(&journal, [fs::read(&journal)?, vec![1; 5]].concat())?;
        fs::remove_file(root.join("db.1/closed"))?;
        step("recover");
        let engine = Sled::open(root, Options::default())?;
        step("append");
        Ok(put(&engine, Durability::Synced)?)
    });
    let Some(trace) = trace else { return };
    trace.assert_starts_with("recover", &["sync db.1/journal", "remove db.1/db"]);
    trace.assert_starts_with("append", &["write db.1/journal", "sync db.1/journal"].repeat(2));
}

#[test]
fn a_tiny_commit_visits_few_files_and_the_size_follows_them_all() {
    const VALUES: u8 = 100;
    let trace = Trace::of(|root| {
        let engine = Sled::open(root, Options::default())?;
        for number in 0..VALUES {
            // Large enough for a file of its own. A value would be stored in pieces.
            let key = vec![number; 140_000];
            engine.commit(Batch::new().put(Table::Key, key, ""), Durability::Buffered)?;
        }
        step("tiny");
        for _ in 0..5 {
            engine.commit(Batch::new().put(Table::Meta, "key", "value"), Durability::Buffered)?;
            engine.size()?;
        }
        step("settle");
        for _ in 0..VALUES {
            engine.commit(Batch::new().put(Table::Meta, "key", "value"), Durability::Buffered)?;
        }
        let assert_measured = |engine: &Sled| {
            let files = ["db.1", "db.1/blobs"].into_iter().flat_map(|dir| fs::read_dir(root.join(dir)));
            let bytes: u64 =
                files.flatten().flatten().flat_map(|file| file.metadata()).map(|file| file.len()).sum();
            let total_bytes = engine.size().expect("a size").total_bytes;
            assert!(total_bytes.abs_diff(bytes) < bytes / 10, "{total_bytes} for files of {bytes}");
        };
        assert_measured(&engine);
        drop(engine);
        assert_measured(&Sled::open(root, Options::default())?);
        Ok(())
    });
    let Some(trace) = trace else { return };
    let visits = trace.count("tiny", "stat db.1/blobs");
    assert!((1..75).contains(&visits), "five commits have visited {visits} files");
}

#[test]
fn the_format_rises_durably_with_the_first_long_value_and_never_falls() {
    let trace = Trace::of(|root| {
        let format = || fs::read_to_string(root.join("db.1/format"));
        let engine = Sled::open(root, Options::default())?;
        engine.commit(Batch::new().put(Table::Key, "short", vec![1; 6000]), Durability::Synced)?;
        assert_eq!(format()?, "oxetcd sled 2\n");
        step("long");
        engine.commit(Batch::new().put(Table::Key, "long", vec![2; 6001]), Durability::Synced)?;
        step("close");
        assert_eq!(format()?, "oxetcd sled 3\n");
        drop(engine);

        // A directory in the way interrupts the rewrite of a damaged journal.
        fs::write(root.join("db.1/journal"), "damaged")?;
        fs::remove_file(root.join("db.1/synced"))?;
        fs::create_dir(root.join("db.1/synced"))?;
        assert!(Sled::open(root, Options::default()).is_err());
        assert_eq!(format()?, "oxetcd sled 3*");
        fs::remove_dir(root.join("db.1/synced"))?;
        let engine = Sled::open(root, Options::default())?;
        assert_eq!(engine.get(Table::Key, b"long")?.as_deref(), Some(&[2; 6001][..]));
        assert_eq!(format()?, "oxetcd sled 3\n");
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("long", &["write db.1/format", "sync db.1/format"]);
}

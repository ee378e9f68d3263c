//! The syncs that make bolt's commits and files durable. The tests start child processes, and so are a
//! program of their own.

use oxetcd_storage::{Batch, Durability, Engine, Result, Table};
use oxetcd_storage_bolt::Bolt;
use oxetcd_testkit::{
    poll,
    syncs::{Trace, step},
};
use std::{fs, os::unix::fs::symlink, path::Path, thread, time::Duration};

fn put(engine: &dyn Engine, durability: Durability) -> Result<()> {
    engine.commit(Batch::new().put(Table::Key, "key", "value"), durability)
}

#[test]
fn commits_sync_their_pages_before_their_meta_page() {
    let trace = Trace::of(|root| {
        let engine = Bolt::open(root.join("db"))?;
        put(&engine, Durability::Synced)?;
        step("buffered, then empty");
        put(&engine, Durability::Buffered)?;
        engine.commit(&Batch::new(), Durability::Synced)?;
        step("synced");
        put(&engine, Durability::Synced)?;
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    for commit in ["buffered, then empty", "synced"] {
        trace.assert_ends_with(commit, &["write db", "sync db"].repeat(2));
    }
}

#[test]
fn a_file_is_synced_before_its_rename_and_its_name_afterwards_also_behind_a_link() {
    let trace = Trace::of(|root| {
        let path = root.join("db");
        fs::create_dir(root.join("volume"))?;
        symlink(root.join("volume/db"), &path)?;
        put(&Bolt::open(root.join("received"))?, Durability::Synced)?;
        step("create");
        let engine = Bolt::open(&path)?;
        put(&engine, Durability::Synced)?;
        step("defragment");
        engine.defragment()?;
        step("restore");
        fs::remove_file(root.join("volume/db"))?;
        put(&engine, Durability::Synced)?;
        drop(engine);
        step("reopen");
        Bolt::open(&path)?;
        step("adopt");
        Bolt::adopt(&root.join("received"), &path)?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    let rename = "rename * volume/db";
    for name in ["create", "defragment", "restore"] {
        trace.assert_ends_with(
            name,
            &["write volume/tmp-db*", "sync volume/tmp-db*", rename, "sync volume", "sync ."],
        );
    }
    trace.assert_ends_with("reopen", &["sync volume", "sync .", "sync volume/db"]);
    trace.assert_ends_with("adopt", &["sync received", rename, "sync volume", "sync ."]);
}

/// Defragments `engine` and commits beside that. Returns whether the commit is known to have been replayed on
/// the copy.
fn defragment_beside_commit(engine: &Bolt, dir: &Path) -> bool {
    let has_copy = || {
        let mut files = fs::read_dir(dir).expect("the directory exists").flatten();
        files.any(|file| file.file_name().as_encoded_bytes().starts_with(b"tmp-db"))
    };
    thread::scope(|scope| {
        let defragmenting = scope.spawn(|| engine.defragment().expect("defragmented"));
        while !has_copy() && !defragmenting.is_finished() {
            thread::yield_now();
        }
        put(engine, Durability::Synced).expect("committed");
        has_copy()
    })
}

#[test]
fn commits_during_a_defragmentation_are_synced_on_the_copy_before_its_rename() {
    let trace = Trace::of(|root| {
        let engine = Bolt::open(root.join("db"))?;
        // Slows the copy down.
        engine.commit(Batch::new().put(Table::Key, "large", vec![0; 4 << 20]), Durability::Synced)?;
        step("defragment");
        let overlaps = || defragment_beside_commit(&engine, root);
        assert!(poll::until(Duration::from_secs(120), Duration::ZERO, overlaps), "no commit met a copy");
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("defragment", &["write tmp-db*", "sync tmp-db*", "rename * db"]);
}

#[test]
fn a_copy_into_a_mount_point_is_synced_before_its_source_is_removed() {
    let trace = Trace::with_mounted_file("db", |root| {
        let [received, path] = ["received", "db"].map(|name| root.join(name));
        Bolt::open(&received)?.commit(Batch::new().put(Table::Meta, "index", "1"), Durability::Synced)?;
        fs::copy(&received, &path)?;
        step("adopt");
        let _engine = Bolt::adopt(&received, &path)?;
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("adopt", &["write db", "sync db", "write db", "sync db", "remove received"]);
}

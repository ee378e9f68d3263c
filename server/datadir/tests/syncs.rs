//! The syncs that make the files of a data directory durable. The tests start child processes, and so are a
//! program of their own.

mod smb;

use oxetcd_datadir::{Finding, Marker, replace_file};
use oxetcd_fs::make_dir;
use oxetcd_testkit::syncs::{Trace, step};
use std::io::Write as _;

#[test]
fn directories_markers_and_replaced_files_are_synced() {
    let trace = Trace::of(|root| {
        let snap = root.join("member/snap");
        step("directories");
        make_dir(&snap)?;
        step("store marker");
        Marker::Diverged.store(&snap, "")?;
        step("clear marker");
        Marker::Diverged.clear(&snap)?;
        step("store finding");
        Finding::DiffersFromMajority.store(&snap)?;
        step("clear finding");
        Finding::DiffersFromMajority.clear(&snap)?;
        step("replace");
        Ok(replace_file(&snap.join("db"), |mut file| Ok(file.write_all(b"content")?))?)
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("directories", &["create member/snap", "sync member", "sync ."]);
    for kind in ["marker", "finding"] {
        trace.assert_ends_with(
            &format!("store {kind}"),
            &["create *", "sync member/snap/*", "sync member/snap"],
        );
        trace.assert_ends_with(&format!("clear {kind}"), &["remove *", "sync member/snap"]);
    }
    trace.assert_ends_with(
        "replace",
        &["write *", "sync member/snap/*", "rename * member/snap/db", "sync member/snap"],
    );
}

#[test]
#[cfg(feature = "lmdb")]
fn an_engine_is_synced_before_it_gets_its_name_and_before_an_old_export_is_removed() {
    use oxetcd_datadir::{DatadirError, EngineDir, EngineOptions, OldExport};
    use oxetcd_storage::{Batch, Durability, Engine, Table};

    let put =
        |engine: &dyn Engine| engine.commit(Batch::new().put(Table::Meta, "key", ""), Durability::Buffered);
    let trace = Trace::of(|root| {
        put(&oxetcd_storage_bolt::Bolt::open(root.join("db"))?)?;
        let home = EngineDir::for_engine("lmdb", root, EngineOptions { max_bytes: None })?;
        step("build");
        let opened = home.build(1, |engine| put(engine).map_err(DatadirError::Storage))?;
        step("remove export");
        put(&*opened.engine)?;
        OldExport::find(&home, &*opened.engine)?.expect("the file has no keys").remove();
        step("discard");
        drop(opened);
        Ok(home.discard(&home.generations()?[0])?)
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with(
        "build",
        &["write lmdb.tmp/*.mdb", "sync lmdb.tmp/*.mdb", "rename lmdb.tmp *", "sync ."],
    );
    trace.assert_ends_with("remove export", &["write *.mdb", "sync *.mdb", "remove db", "sync ."]);
    trace.assert_starts_with("discard", &["rename * lmdb.tmp", "sync .", "remove lmdb.tmp*"]);
}

#[test]
#[cfg(feature = "lmdb")]
fn an_old_export_that_is_a_mount_point_is_emptied_durably() {
    use oxetcd_datadir::{EngineDir, EngineOptions, OldExport};

    let trace = Trace::with_mounted_file("db", |root| {
        oxetcd_storage_bolt::Bolt::open(root.join("export"))?;
        std::fs::copy(root.join("export"), root.join("db"))?;
        let home = EngineDir::for_engine("lmdb", root, EngineOptions { max_bytes: None })?;
        let export = OldExport::find(&home, &*home.open_latest()?.engine)?.expect("the file has no keys");
        step("remove");
        export.remove();
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("remove", &["create db", "sync db"]);
}

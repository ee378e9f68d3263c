//! Replaces databases where a rename over an open file removes that file and then fails, as on an SMB share.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use oxetcd_datadir::replace_file;
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;
use std::{
    env,
    error::Error,
    fs::{self, File},
    io::Write as _,
    path::Path,
    process::Command,
    thread,
};

type Outcome = Result<(), Box<dyn Error>>;

/// Gives the inner run of a test its directory.
const SHARE_VARIABLE: &str = "SMB_TEST_SHARE";

/// Runs the calling test again with the `rename` of `rename.c`, where `work` gets the path of a database that
/// does not exist yet. It runs once with a target that vanishes at once, and once with one that stays
/// visible.
fn on_share(work: impl FnOnce(&Path) -> Outcome) -> Outcome {
    if let Some(share) = env::var_os(SHARE_VARIABLE) {
        return work(&Path::new(&share).join("db"));
    }
    if !oxetcd_testkit::require_program("cc", &["--version"]) {
        return Ok(());
    }
    let build = tempfile::tempdir()?;
    let source = build.path().join("rename.c");
    let library = build.path().join("rename.so");
    fs::write(&source, include_str!("rename.c"))?;
    assert!(
        Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status()?.success()
    );
    for is_deletion_deferred in [false, true] {
        let share = tempfile::tempdir()?;
        let mut test = Command::new(env::current_exe()?);
        test.args(["--exact", thread::current().name().ok_or("a test's thread has its name")?]);
        test.env("LD_PRELOAD", &library).env(SHARE_VARIABLE, share.path().canonicalize()?);
        if is_deletion_deferred {
            test.env("SMB_TEST_DEFERRED", "1");
        }
        let output = test.output()?;
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("ok. 1 passed"), "deferred: {is_deletion_deferred}: {report}");
    }
    Ok(())
}

fn put(engine: &dyn Engine, key: &'static str) -> Outcome {
    Ok(engine.commit(Batch::new().put(Table::Key, key, ""), Durability::Synced)?)
}

/// Checks that the database has the keys, and is alone in its directory.
fn assert_holds(path: &Path, keys: &[&str]) -> Outcome {
    let engine = Bolt::open(path)?;
    for key in keys {
        assert!(engine.get(Table::Key, key.as_bytes())?.is_some(), "{key}");
    }
    assert_eq!(fs::read_dir(path.with_file_name("."))?.count(), 1);
    Ok(())
}

#[test]
fn a_defragmentation_renames_its_copy_once_the_old_file_is_closed() -> Outcome {
    on_share(|path| {
        let engine = Bolt::open(path)?;
        put(&engine, "before")?;
        engine.defragment()?;
        engine.check_files()?;
        let reader = engine.checkpoint()?;
        engine.defragment()?;
        put(&engine, "while pending")?;
        assert!(engine.check_files().is_err());
        assert!(engine.defragment().is_err());
        drop(reader);
        put(&engine, "after")?;
        engine.check_files()?;
        drop(engine);
        assert_holds(path, &["before", "while pending", "after"])
    })
}

#[test]
fn a_policy_that_refuses_all_renames_leaves_the_database_in_place() -> Outcome {
    on_share(|path| {
        let denied = path.with_file_name("denied");
        put(&Bolt::open(path)?, "before")?;
        fs::hard_link(path, &denied)?;
        fs::remove_file(path)?;
        let engine = Bolt::open(&denied)?;
        assert!(engine.defragment().is_err());
        put(&engine, "after")?;
        drop(engine);
        assert_holds(&denied, &["before", "after"])
    })
}

#[test]
fn the_next_open_finishes_a_pending_rename() -> Outcome {
    on_share(|path| {
        let engine = Bolt::open(path)?;
        put(&engine, "before")?;
        let backup = File::open(path)?;
        engine.defragment()?;
        put(&engine, "while pending")?;
        drop(engine);
        assert!(!path.exists());
        drop(backup);
        assert_holds(path, &["before", "while pending"])
    })
}

#[test]
fn a_snapshot_replaces_an_open_database() -> Outcome {
    on_share(|path| {
        let old = Bolt::open(path)?;
        let received = path.with_file_name("received");
        put(&Bolt::open(&received)?, "received")?;
        let engine = Bolt::adopt(&received, path)?;
        drop(old);
        put(&engine, "after")?;
        engine.check_files()?;
        drop(engine);
        assert_holds(path, &["received", "after"])
    })
}

#[test]
fn a_replacement_keeps_its_copy_if_the_original_is_gone() -> Outcome {
    on_share(|path| {
        let _open = File::create(path)?;
        let error = replace_file(path, |mut file| Ok(file.write_all(b"new")?)).expect_err("the file is open");
        assert!(error.to_string().contains("db.pending-rename"), "{error}");
        assert_eq!(fs::read(path.with_extension("pending-rename"))?, b"new");
        Ok(())
    })
}

#[test]
#[cfg(feature = "sled")]
fn sled_replaces_its_open_journal() -> Outcome {
    use oxetcd_storage_sled::{Options, Sled};
    on_share(|path| {
        let open = || Sled::open(path, Options::default());
        put(&open()?, "key")?;
        // A damaged journal is written anew.
        fs::write(path.join("db.1/journal"), "damaged")?;
        let engine = open()?;
        engine.check_files()?;
        assert!(engine.get(Table::Key, b"key")?.is_some());
        Ok(())
    })
}

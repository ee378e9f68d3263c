//! The generations of an engine's directory.

use super::*;
use oxetcd_storage::{Batch, Durability, Table};

const OPTIONS: EngineOptions = EngineOptions { max_bytes: None };

fn refusal(name: &str, dir: &Path) -> String {
    let opened = home(name, dir).and_then(|home| home.open_latest());
    opened.err().map(|error| error.to_string()).unwrap_or_default()
}

fn home(name: &str, dir: &Path) -> Result<EngineDir, DatadirError> {
    EngineDir::for_engine(name, dir, OPTIONS)
}

fn put(engine: &dyn Engine, value: &'static [u8]) -> Result<(), DatadirError> {
    let mut batch = Batch::new();
    batch.put(Table::Meta, &b"key"[..], value);
    Ok(engine.commit(&batch, Durability::Synced)?)
}

fn value(opened: &Opened) -> Option<Vec<u8>> {
    opened.engine.get(Table::Meta, b"key").expect("it can be read").map(|value| value.to_vec())
}

#[test]
fn an_unknown_engine_is_refused_with_the_known_ones() {
    let error = refusal("clay", Path::new("/nonexistent"));
    assert!(error.contains("memory, lmdb, sled, rocksdb"), "{error}");
}

#[test]
#[cfg(not(feature = "rocksdb"))]
fn an_engine_that_was_not_compiled_in_names_its_feature() -> io::Result<()> {
    let error = refusal("rocksdb", tempfile::tempdir()?.path());
    assert!(error.contains("--features rocksdb"), "{error}");
    Ok(())
}

#[test]
fn data_of_another_engine_is_refused() -> io::Result<()> {
    for name in ["sled", "sled.000000000000002a"] {
        let dir = tempfile::tempdir()?;
        fs::create_dir(dir.path().join(name))?;
        let error = refusal("memory", dir.path());
        assert!(error.contains("--backend sled"), "{error}");
    }
    Ok(())
}

#[test]
#[cfg(all(feature = "lmdb", feature = "sled"))]
fn rebuilt_engine_replaces_old_one_at_next_start() -> Result<(), DatadirError> {
    for name in ["lmdb", "sled"] {
        let dir = tempfile::tempdir()?;
        let home = home(name, dir.path())?;
        let old = home.open_latest()?;
        put(&*old.engine, b"old")?;
        let failed = home.build(6, |engine| put(engine, b"half").and(Err(DatadirError::NoMembers)));
        assert!(matches!(failed, Err(DatadirError::NoMembers)));
        for (index, text) in [(7, &b"seven"[..]), (0x1f, b"thirty-one")] {
            let made = home.build(index, |engine| put(engine, text))?;
            assert_eq!(value(&made).as_deref(), Some(text));
            assert_eq!(value(&old).as_deref(), Some(&b"old"[..]), "the old data stays readable");
        }
        drop(old);
        fs::create_dir(dir.path().join(format!("{name}.tmp")))?;
        let again = home.open_latest()?;
        assert_eq!(value(&again).as_deref(), Some(&b"thirty-one"[..]));
        let left = fs::read_dir(dir.path())?;
        let left: Vec<_> = left.flatten().map(|entry| entry.file_name()).collect();
        assert_eq!(left, [format!("{name}.000000000000001f").as_str()]);
    }
    Ok(())
}

#[test]
fn memory_engine_is_rebuilt_without_files() -> Result<(), DatadirError> {
    let dir = tempfile::tempdir()?;
    let home = home("memory", dir.path())?;
    let made = home.build(7, |engine| put(engine, b"seven"))?;
    assert_eq!((value(&made).as_deref(), made.dir), (Some(&b"seven"[..]), None));
    Ok(())
}

//! RocksDB keeps the contract.

mod syncs;
mod token;

use oxetcd_storage::{Batch, Durability, Engine, Error, Result, Table, contract::Subject};
use oxetcd_storage_rocksdb::{Options, RocksDb};
use std::{
    collections::HashMap,
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    time::Duration,
};

struct OnRocksDb;

impl Subject for OnRocksDb {
    type Engine = RocksDb;

    fn open(&self, dir: &Path) -> Result<RocksDb> {
        // Small enough that some tests write sorted files and compact them.
        RocksDb::open(dir, Options { write_buffer_bytes: 1 << 20, ..Options::default() })
    }

    // Deletes are records, too, until they are compacted.
    fn reuses_room(&self) -> bool {
        false
    }
}

oxetcd_storage::engine_contract!(OnRocksDb, durable, strict, robust, bounded);

/// An engine with 4 MB of repetitive records in one SST file, and that file.
fn compacted(dir: &Path) -> (RocksDb, PathBuf) {
    let engine = OnRocksDb.open(dir).expect("it opens");
    let mut batch = Batch::new();
    for number in 0..4000_u32 {
        _ = batch.put(Table::Key, number.to_be_bytes().to_vec(), "value".repeat(200));
    }
    engine.commit(&batch, Durability::Synced).and_then(|()| engine.defragment()).expect("written");
    let files = fs::read_dir(dir.join("db")).expect("listed").flatten().map(|entry| entry.path());
    // The engine's own record has another file.
    let sorted = files.filter(|path| path.extension() == Some("sst".as_ref()));
    (engine, sorted.max_by_key(|path| path.metadata().expect("a file").len()).expect("a file"))
}

#[test]
fn records_are_compressed() {
    let dir = tempfile::tempdir().expect("a folder");
    assert!(compacted(dir.path()).1.metadata().expect("a file").len() < 1_000_000);
}

#[test]
fn a_long_scan_of_a_checkpoint_releases_replaced_files() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let engine = OnRocksDb.open(dir.path())?;
    for number in 0..20 {
        engine.commit(
            Batch::new().put(Table::Key, vec![number], vec![number; 1 << 20]),
            Durability::Buffered,
        )?;
    }
    engine.defragment()?;
    let before = engine.size()?.total_bytes;
    let mut totals = Vec::new();
    engine.checkpoint()?.scan(Table::Key, b"", &mut |key, _| {
        if key == [0] {
            engine.defragment().expect("defragmented");
        }
        totals.push(engine.size().expect("a size").total_bytes);
        ControlFlow::Continue(())
    })?;
    assert!(totals[0] > before * 3 / 2 && totals[19] < before * 3 / 2, "{totals:?} after {before}");
    Ok(())
}

/// Deletes every other record, after which a defragmentation shows what is really in use. Returns the figures
/// before and after it.
fn in_use_around_defragmentation(value_of: impl Fn(u64) -> Vec<u8>) -> Result<(u64, u64)> {
    const RECORDS: u64 = 1600;
    let dir = tempfile::tempdir()?;
    let engine = OnRocksDb.open(dir.path())?;
    for number in 0..RECORDS {
        let key = number.to_be_bytes().to_vec();
        engine.commit(Batch::new().put(Table::Key, key, value_of(number)), Durability::Buffered)?;
    }
    engine.defragment()?;
    for number in (0..RECORDS).step_by(2) {
        engine
            .commit(Batch::new().delete(Table::Key, number.to_be_bytes().to_vec()), Durability::Buffered)?;
        // A member measures after each commit.
        engine.size()?;
    }
    let before = engine.size()?.in_use_bytes;
    engine.defragment()?;
    Ok((before, engine.size()?.in_use_bytes))
}

#[test]
fn dropping_removed_records_does_not_raise_the_bytes_in_use() -> Result<()> {
    // The random percentage of the removed records and of the live ones, and how many neighbours have the
    // same random bytes.
    for (percents, alike) in [([0, 100], 1), ([10, 50], 1), ([30, 30], 1), ([100, 10], 1), ([100, 100], 2)] {
        let (before, after) = in_use_around_defragmentation(|number| {
            let mut random = fastrand::Rng::with_seed(number / alike);
            let mut value = vec![b'v'; if number % 800 < 2 { 300_000 } else { random.usize(1..8000) }];
            let random_bytes = value.len() * percents[number as usize % 2] / 100;
            random.fill(&mut value[..random_bytes]);
            value
        })?;
        assert!(after < before + before / 20, "{after} after {before}, with {percents:?}");
    }
    Ok(())
}

#[test]
fn later_removals_are_not_taken_for_those_under_an_earlier_checkpoint() -> Result<()> {
    const GROUP_BYTES: u64 = 600_000;
    let dir = tempfile::tempdir()?;
    let engine = OnRocksDb.open(dir.path())?;
    // Writes or removes a group of 30 records, and measures as a member does.
    let change = |group: u8, byte: Option<fn() -> u8>| {
        let mut batch = Batch::new();
        for key in (0..30).map(|number| vec![group, number]) {
            match byte {
                Some(byte) => {
                    batch.put(Table::Key, key, (0..GROUP_BYTES / 30).map(|_| byte()).collect::<Vec<_>>())
                }
                None => batch.delete(Table::Key, key),
            };
        }
        engine.commit(&batch, Durability::Buffered).and_then(|()| engine.size()).map(drop)
    };
    let [random, zero]: [fn() -> u8; 2] = [|| fastrand::u8(..), || 0];
    change(0, Some(random))?;
    change(1, Some(zero))?;
    change(2, Some(zero))?;
    engine.defragment()?;
    // This group stays in the memtable, so the next flush drops it and nothing else.
    change(3, Some(random))?;
    let checkpoint = engine.checkpoint()?;
    change(3, None)?;
    drop(checkpoint);
    change(2, None)?;
    // The first fills the memtable, and the second starts its flush.
    change(4, Some(zero))?;
    change(5, None)?;
    let is_flushed = || engine.size().is_ok_and(|size| size.total_bytes < 2 * GROUP_BYTES);
    assert!(oxetcd_testkit::poll::until(Duration::from_secs(60), Duration::from_millis(1), is_flushed));
    let size = engine.size()?;
    assert!(size.in_use_bytes > GROUP_BYTES, "{size:?}");
    Ok(())
}

#[test]
fn files_that_an_open_does_not_sample_count_in_full() -> Result<()> {
    const RANDOM_BYTES: usize = 20_000;
    let dir = tempfile::tempdir()?;
    drop(OnRocksDb.open(dir.path())?);
    let db = rocksdb::DB::open_default(dir.path().join("db")).expect("it opens");
    // Files that do not overlap are never merged. The sample is of the newest or the oldest, and those
    // compress well.
    for key in 0..80 {
        let value = match key {
            25..55 => (0..RANDOM_BYTES).map(|_| fastrand::u8(..)).collect(),
            _ => vec![key; RANDOM_BYTES],
        };
        db.put([Table::Key as u8, key], value).and_then(|()| db.flush()).expect("written");
    }
    drop(db);
    let size = OnRocksDb.open(dir.path())?.size()?;
    assert!(size.in_use_bytes >= 30 * RANDOM_BYTES as u64, "{size:?}");
    Ok(())
}

#[test]
fn defragmenting_a_damaged_file_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let (engine, path) = compacted(dir.path());
    let mut bytes = fs::read(&path).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).expect("written");
    let outcome = engine.defragment();
    assert!(matches!(&outcome, Err(Error::Corrupt(text)) if text.contains(".sst")), "{outcome:?}");
}

#[test]
fn a_database_of_format_1_is_measured_and_upgraded() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("db");
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    let old = rocksdb::DB::open(&options, &path).expect("created");
    old.put([Table::Key as u8, b'k'], [7; 998]).expect("written");
    drop(old);
    fs::write(path.join("format"), "oxetcd rocksdb 1\n").expect("written");
    let engine = OnRocksDb.open(dir.path()).expect("it opens");
    assert_eq!(engine.get(Table::Key, b"k").expect("read").as_deref(), Some(&[7; 998][..]));
    assert_eq!(engine.size().expect("a size").in_use_bytes, 1000);
    assert_eq!(fs::read(path.join("format")).expect("read"), b"oxetcd rocksdb 2\n");
}

#[test]
fn only_an_unused_temporary_database_is_removed() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let temporary = dir.path().join("db.tmp");
    drop(OnRocksDb.open(dir.path())?);
    fs::rename(dir.path().join("db"), &temporary)?;
    assert!(OnRocksDb.open(dir.path()).is_err());
    fs::remove_file(temporary.join("synced"))?;
    OnRocksDb.open(dir.path()).map(drop)
}

#[test]
fn files_of_another_engine_block_creation() -> Result<()> {
    let [new, existing] = [tempfile::tempdir()?, tempfile::tempdir()?];
    drop(OnRocksDb.open(existing.path())?);
    for dir in [&new, &existing] {
        fs::write(dir.path().join("data.1.mdb"), "")?;
    }
    assert!(OnRocksDb.open(new.path()).is_err_and(|error| error.to_string().contains("of lmdb")));
    OnRocksDb.open(existing.path()).map(drop)
}

/// The number of SST files that stay open after a read from each of `files`.
#[cfg(target_os = "linux")]
fn open_after_reading(files: u8, extra_files: u16) -> usize {
    let dir = tempfile::tempdir().expect("a folder");
    drop(OnRocksDb.open(dir.path()).expect("it opens"));
    let db = rocksdb::DB::open_default(dir.path().join("db")).expect("it opens");
    // Files that do not overlap are moved between levels, and never merged.
    for key in 0..files {
        db.put([Table::Key as u8, key], "value").and_then(|()| db.flush()).expect("written");
    }
    assert_eq!(db.live_files().expect("listed").len(), usize::from(files));
    drop(db);
    let engine = RocksDb::open(dir.path(), Options { extra_files, ..Options::default() }).expect("it opens");
    for key in 0..files {
        assert!(engine.get(Table::Key, &[key]).expect("read").is_some());
    }
    let descriptors = fs::read_dir("/proc/self/fd").expect("listed").flatten();
    let open = descriptors.flat_map(|descriptor| fs::read_link(descriptor.path()));
    open.filter(|path| path.starts_with(dir.path()) && path.extension() == Some("sst".as_ref())).count()
}

#[test]
#[cfg(target_os = "linux")]
fn files_stay_open_up_to_the_limit() {
    assert_eq!(open_after_reading(50, 0), 50);
    assert_eq!(open_after_reading(80, 0), 54, "RocksDB keeps 10 of the 64 for other files");
    assert_eq!(open_after_reading(80, 20), 74);
}

/// Like a member, each commit appends records and updates the applied index. If compactions rewrite the older
/// records each time, they fall behind, and RocksDB stalls the writes.
#[test]
fn appended_records_are_rewritten_a_few_times_into_large_files() -> Result<()> {
    const RECORDS: u64 = 2000;
    const VALUE_BYTES: u64 = 20_000;
    let dir = tempfile::tempdir()?;
    let engine = RocksDb::open(dir.path(), Options { write_buffer_bytes: 64 << 10, ..Options::default() })?;
    // It does not compress, and fills a block alone.
    let value: Vec<u8> = (0..VALUE_BYTES).map(|_| fastrand::u8(..)).collect();
    let mut file_sizes = HashMap::new();
    for number in 0..RECORDS {
        let mut batch = Batch::new();
        batch.put(Table::Key, number.to_be_bytes().to_vec(), value.clone());
        batch.put(Table::Meta, "index", number.to_string());
        engine.commit(&batch, Durability::Buffered)?;
        let files = fs::read_dir(dir.path().join("db"))?.flatten().map(|entry| entry.path());
        let sorted = files.filter(|path| path.extension() == Some("sst".as_ref()));
        file_sizes.extend(sorted.flat_map(|path| path.metadata().map(|metadata| (path, metadata.len()))));
    }
    let amplification = file_sizes.values().sum::<u64>() as f64 / (RECORDS * VALUE_BYTES) as f64;
    println!("each record was written to {amplification:.1} files");
    assert!((1.0..6.0).contains(&amplification));
    // Files of a single memtable would be too many to stay open in a large store.
    let files = file_sizes.keys().filter(|path| path.exists()).count() as u64;
    assert!(files < RECORDS * VALUE_BYTES / (128 << 10), "{files} files");
    Ok(())
}

#[test]
fn a_bound_that_cannot_be_read_stops_the_open_before_the_recovery() {
    for name in ["manifest-sum", "synced"] {
        let dir = tempfile::tempdir().expect("a folder");
        drop(OnRocksDb.open(dir.path()).expect("it opens"));
        let [bound, current] = [name, "CURRENT"].map(|name| dir.path().join("db").join(name));
        fs::remove_file(&bound).and_then(|()| fs::create_dir(&bound)).expect("replaced");
        let manifest = fs::read(&current).expect("read");
        assert!(matches!(OnRocksDb.open(dir.path()), Err(Error::Io(_))), "{name}");
        assert_eq!(fs::read(&current).expect("read"), manifest, "{name}");
    }
}

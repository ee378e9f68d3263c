//! Retention under 16 writers.
//!
//! `OXETCD_RETENTION_S` makes the test run for so many seconds with a longer history, and
//! `OXETCD_RETENTION_ENGINE` selects `memory`, `bolt`, `lmdb`, `sled` or, with the feature `_test-rocksdb`,
//! `rocksdb`.

use crate::{Outcome, records};
use oxetcd_db::{Bolt, Db, Engine, Memory, PutRequest, Retention, TxnRequest};
use oxetcd_storage_lmdb::Lmdb;
use oxetcd_storage_sled::Sled;
use std::{
    env, fs,
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

const WRITERS: u64 = 16;
/// Each writer overwrites its own keys, all in one transaction.
const KEYS: u64 = 100;
const VALUE_BYTES: usize = 100;
/// Transactions of each writer in the short form, which writes ten times the bound.
const ROUNDS: usize = 80;
/// Lines that the long form prints.
const REPORTS: u32 = 20;

fn open_engine(dir: &Path) -> Outcome<Arc<dyn Engine>> {
    Ok(match env::var("OXETCD_RETENTION_ENGINE").as_deref().unwrap_or("bolt") {
        "memory" => Arc::new(Memory::new()),
        "bolt" => Arc::new(Bolt::open(dir.join("db"))?),
        "lmdb" => Arc::new(Lmdb::open(dir, Default::default())?),
        "sled" => Arc::new(Sled::open(dir, Default::default())?),
        #[cfg(feature = "_test-rocksdb")]
        "rocksdb" => Arc::new(oxetcd_storage_rocksdb::RocksDb::open(dir, Default::default())?),
        other => return Err(format!("no engine {other} in this build").into()),
    })
}

/// The length of all files below `path`. The engine may remove some meanwhile.
fn file_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| file_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// The values are random, so that no engine compresses them.
fn overwrite(db: &Db, writer: u64) {
    let put = |key| {
        let mut value = vec![0; VALUE_BYTES];
        fastrand::Rng::new().fill(&mut value);
        PutRequest::new(format!("{writer}/{key}"), value)
    };
    db.txn(&(0..KEYS).map(put).fold(TxnRequest::default(), TxnRequest::and_then)).unwrap();
}

#[test]
#[ignore = "full tier"]
fn history_stays_bounded_under_16_writers() -> Outcome {
    let duration =
        env::var("OXETCD_RETENTION_S").ok().map(|s| s.parse()).transpose()?.map(Duration::from_secs);
    let revisions = if duration.is_some() { 1000 } else { 20 };
    // The bound that `Retention` documents.
    let records_max = WRITERS * KEYS + (revisions * 12 / 10 + 4 * WRITERS) * KEYS + 2000;
    let dir = tempfile::tempdir()?;
    let engine = open_engine(dir.path())?;
    let db = &Db::builder().retention(Retention::Revisions(revisions)).open_dyn(engine.clone())?;
    let began = Instant::now();
    let continues = &|round: &usize| duration.map_or(*round < ROUNDS, |duration| began.elapsed() < duration);
    thread::scope(|scope| {
        let spawn =
            |writer| scope.spawn(move || (0..).take_while(continues).for_each(|_| overwrite(db, writer)));
        let writers: Vec<_> = (0..WRITERS).map(spawn).collect();
        loop {
            thread::sleep(duration.map_or(Duration::from_millis(50), |duration| duration / REPORTS));
            let held = records(&*engine);
            println!(
                "{:4} s: {:9} records written, {held:6} held, files {:4} MiB, memory {:4} MiB",
                began.elapsed().as_secs(),
                (db.revision() - 1) as u64 * KEYS,
                file_bytes(dir.path()) >> 20,
                oxetcd_testkit::usage::resident_kib(std::process::id()).unwrap_or(0) >> 10,
            );
            assert!(held <= records_max, "{held} records are held, the bound is {records_max}");
            if writers.iter().all(|writer| writer.is_finished()) {
                break;
            }
        }
    });
    assert!(db.compacted_revision() <= (db.revision() - revisions as i64).max(-1));
    assert_eq!(db.list("")?.len() as u64, WRITERS * KEYS);
    Ok(())
}

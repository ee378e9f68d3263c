//! The `Engine` implementation.

use crate::{
    Options,
    error::{NAME, engine, from_rocksdb},
    files::{self, Dir},
    open,
    space::Space,
};
use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Error, Result, Size, SyncedMark, Table, Visit, VisitFound,
};
use parking_lot::Mutex;
use rocksdb::{
    BottommostLevelCompaction, CompactOptions, DB, DBRawIterator, DEFAULT_COLUMN_FAMILY_NAME, ReadOptions,
    Snapshot, WaitForCompactOptions, WriteBatch, WriteOptions,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// Key of the total size of all keys and values. RocksDB's estimate counts deleted records until it compacts them.
const LIVE: &[u8] = b"\xfflive";
/// Keys per multi-get: few enough to stop early, enough to read their blocks together.
const LOOKUP_KEYS: usize = 64;

/// The RocksDB engine over one directory.
pub struct RocksDb {
    shared: Arc<Shared>,
    options: Options,
    writer: Mutex<SyncedMark>,
    /// Cached value of the record [`LIVE`].
    live_bytes: AtomicU64,
}

/// The database and the lock on its directory, kept as long as any reader exists.
struct Shared {
    // Before `_dir`: fields drop in order, and the database closes before the directory is unlocked.
    db: DB,
    path: PathBuf,
    _dir: Dir,
}

/// A key with its table's byte in front.
fn full_key(table: Table, key: &[u8]) -> Vec<u8> {
    let mut full = Vec::with_capacity(key.len() + 1);
    full.push(table as u8);
    full.extend_from_slice(key);
    full
}

impl RocksDb {
    /// Opens the engine in the directory `path`, creating it if necessary.
    ///
    /// # Errors
    /// [`Locked`](oxetcd_storage::Error::Locked) while another process, or another engine of this one, uses the
    /// directory; [`Corrupt`](oxetcd_storage::Error::Corrupt) for files that are not ours, of a newer format or
    /// damaged.
    /// It creates no database in a directory that holds another engine's.
    pub fn open(path: impl AsRef<Path>, options: Options) -> Result<Self> {
        let dir = Dir::lock(path.as_ref())?;
        let path = dir.database(|path| open::open(path, &options, true).map(drop))?;
        open::check(&path, &options)?;
        files::raise_format(&path)?;
        let (db, synced) = (open::open(&path, &options, false)?, SyncedMark::open(&path)?);
        let shared = Arc::new(Shared { db, path, _dir: dir });
        let live_bytes = AtomicU64::new(shared.read_live_bytes()?);
        Ok(RocksDb { shared, options, writer: Mutex::new(synced), live_bytes })
    }

    /// The changes of `batch`, and the size of all records after them.
    fn encode(&self, batch: &Batch) -> Result<(WriteBatch, u64)> {
        let last: BTreeMap<_, _> =
            batch.ops().iter().map(|op| (full_key(op.table, &op.key), &op.value)).collect();
        let (mut changes, mut live_bytes) = (WriteBatch::default(), self.live_bytes.load(Ordering::Relaxed));
        for (key, value) in last {
            let old = self.shared.db.get_pinned(&key).map_err(|error| self.shared.failed(error))?;
            live_bytes = live_bytes.saturating_sub(old.map_or(0, |old| (key.len() + old.len()) as u64));
            match value {
                Some(value) => {
                    live_bytes += (key.len() + value.len()) as u64;
                    changes.put(key, value);
                }
                None => changes.delete(key),
            }
        }
        changes.put(LIVE, live_bytes.to_be_bytes());
        Ok((changes, live_bytes))
    }

    /// Checks that there is space for `batch`. A running compaction temporarily doubles its files, so a failed check is
    /// repeated after it.
    fn check_space(&self, batch: &Batch) -> Result<()> {
        match self.space()?.check(batch) {
            Err(Error::Full(_)) => {}
            outcome => return outcome,
        }
        let shared = &self.shared;
        let options = WaitForCompactOptions::default();
        shared.db.wait_for_compact(&options).map_err(|error| shared.failed(error))?;
        self.space()?.check(batch)
    }

    fn space(&self) -> Result<Space<'_>> {
        Ok(Space {
            path: &self.shared.path,
            size_bytes: self.shared.size_bytes()?,
            write_buffer_bytes: self.options.write_buffer_bytes as u64,
            max_bytes: self.options.max_bytes,
        })
    }
}

impl Shared {
    fn failed(&self, error: rocksdb::Error) -> oxetcd_storage::Error {
        from_rocksdb(&error, &self.path)
    }

    fn property(&self, name: &str) -> Result<u64> {
        let value = self.db.property_int_value(name).map_err(|error| self.failed(error))?;
        value.ok_or_else(|| engine(format!("does not know its {name}")))
    }

    /// Size of the SST files and the memtables.
    fn size_bytes(&self) -> Result<u64> {
        let sst_bytes = || self.property("rocksdb.total-sst-files-size");
        loop {
            let (files, memtables) = (sst_bytes()?, self.property("rocksdb.size-all-mem-tables")?);
            // A memtable whose flush ends between the two reads is in neither.
            if sst_bytes()? == files {
                return Ok(files + memtables);
            }
        }
    }

    /// The record [`LIVE`]. A database of format 1 lacks it, and is scanned.
    fn read_live_bytes(&self) -> Result<u64> {
        let stored = self.db.get(LIVE).map_err(|error| self.failed(error))?;
        if let Some(stored) = stored.and_then(|stored| stored.try_into().ok()) {
            return Ok(u64::from_be_bytes(stored));
        }
        let mut bytes = 0;
        self.visit(self.db.raw_iterator(), b"", &mut |key, value| {
            bytes += (1 + key.len() + value.len()) as u64;
            ControlFlow::Continue(())
        })?;
        Ok(bytes)
    }

    fn sst_files(&self) -> Result<BTreeSet<String>> {
        Ok(self
            .db
            .live_files()
            .map_err(|error| self.failed(error))?
            .into_iter()
            .map(|file| file.name)
            .collect())
    }

    /// Read options for a range.
    fn range(table: Table, to: Option<&[u8]>) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(to.map_or_else(|| vec![table as u8 + 1], |to| full_key(table, to)));
        options
    }

    fn visit(&self, mut records: DBRawIterator<'_>, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        records.seek(from);
        while let Some((key, value)) = records.item() {
            if visit(&key[1..], value).is_break() {
                return Ok(());
            }
            records.next();
        }
        records.status().map_err(|error| self.failed(error))
    }
}

impl Engine for RocksDb {
    fn name(&self) -> &'static str {
        NAME
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        let found =
            self.shared.db.get_pinned(full_key(table, key)).map_err(|error| self.shared.failed(error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        let db = &self.shared.db;
        let family =
            db.cf_handle(DEFAULT_COLUMN_FAMILY_NAME).ok_or_else(|| engine("has no default column family"))?;
        let snapshot = db.snapshot();
        let mut options = ReadOptions::default();
        options.set_snapshot(&snapshot);
        let mut at = 0;
        for keys in keys.chunks(LOOKUP_KEYS) {
            let keys: Vec<_> = keys.iter().map(|key| full_key(table, key)).collect();
            for found in db.batched_multi_get_cf_opt(family, &keys, false, &options) {
                let found = found.map_err(|error| self.shared.failed(error))?;
                if visit(at, found.as_deref()).is_break() {
                    return Ok(());
                }
                at += 1;
            }
        }
        Ok(())
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        if to.is_some_and(|to| to <= from) {
            return Ok(());
        }
        let records = self.shared.db.raw_iterator_opt(Shared::range(table, to));
        self.shared.visit(records, &full_key(table, from), visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        if batch.ops().iter().any(|op| op.key.is_empty()) {
            return Err(engine("a key must not be empty"));
        }
        let shared = &self.shared;
        let (synced, is_synced) = (self.writer.lock(), durability == Durability::Synced);
        if batch.is_empty() {
            shared.db.flush_wal(is_synced).map_err(|error| shared.failed(error))?;
        } else {
            self.check_space(batch)?;
            let (changes, live_bytes) = self.encode(batch)?;
            let mut options = WriteOptions::default();
            options.set_sync(is_synced);
            shared.db.write_opt(changes, &options).map_err(|error| shared.failed(error))?;
            self.live_bytes.store(live_bytes, Ordering::Relaxed);
        }
        if is_synced {
            synced.raise(shared.db.latest_sequence_number());
        }
        Ok(())
    }

    fn size(&self) -> Result<Size> {
        // Both are upper bounds: the files hold deleted records, and the records are counted uncompressed.
        let total_bytes = self.shared.size_bytes()?;
        Ok(Size { total_bytes, in_use_bytes: self.live_bytes.load(Ordering::Relaxed).min(total_bytes) })
    }

    fn defragment(&self) -> Result<()> {
        let shared = &self.shared;
        let memtable_bytes = shared.property("rocksdb.cur-size-all-mem-tables")?;
        self.space()?.check_defragment(self.size()?.in_use_bytes, memtable_bytes)?;
        shared.db.flush().map_err(|error| shared.failed(error))?;
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        let before = shared.sst_files()?;
        shared.db.compact_range_opt(None::<&[u8]>, None::<&[u8]>, &options);
        // `compact_range_opt` returns no status. A success rewrites every file, so a surviving file means failure.
        let after = shared.sst_files()?;
        if let Some(kept) = before.intersection(&after).next() {
            // Returns the error that has stopped RocksDB, if there is one.
            shared
                .db
                .wait_for_compact(&WaitForCompactOptions::default())
                .map_err(|error| shared.failed(error))?;
            return Err(engine(format!(
                "cannot compact {}{kept}: see the file LOG there",
                shared.path.display()
            )));
        }
        after.iter().try_for_each(|name| files::keep_ownership(&shared.path, name))
    }

    fn check_files(&self) -> Result<()> {
        oxetcd_storage::folder::check_present(&self.shared.path.join("CURRENT"))
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(RocksCheckpoint(Held::new(self.shared.clone(), |shared| shared.db.snapshot()))))
    }
}

self_cell::self_cell!(
    /// A snapshot together with its database.
    struct Held {
        owner: Arc<Shared>,

        #[not_covariant]
        dependent: Snapshot,
    }
);

struct RocksCheckpoint(Held);

impl Checkpoint for RocksCheckpoint {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.0.with_dependent(|shared, snapshot| {
            let records = snapshot.raw_iterator_opt(Shared::range(table, None));
            shared.visit(records, &full_key(table, from), visit)
        })
    }
}

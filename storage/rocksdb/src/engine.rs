//! The RocksDB engine.
//!
//! All tables share one column family, in which each key is prefixed with its table's number. A commit is one
//! RocksDB write batch. It also updates two records of our own: the total size of all records, and the token
//! of the index cache.

use crate::{
    Options,
    checkpoint::RocksCheckpoint,
    error::{NAME, engine},
    files::{self, Dir},
    lookup, open,
    shared::{Shared, full_key},
    size::{self, Pinned},
    space::Space,
    token::Session,
};
use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Error, Result, Size, Table, Visit, VisitFound,
    internal::{Resumable, SyncedMark},
};
use parking_lot::Mutex;
use rocksdb::{BottommostLevelCompaction, CompactOptions, WaitForCompactOptions, WriteBatch, WriteOptions};
use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// Key of the total size of all keys and values. RocksDB's estimate counts deleted records until it compacts
/// them.
const LIVE: &[u8] = b"\xfflive";
/// An upper bound on what a write batch stores with a change, besides its key and value.
const CHANGE_BYTES: usize = 16;

/// The RocksDB engine over one directory.
pub struct RocksDb {
    shared: Arc<Shared>,
    options: Options,
    writer: Mutex<Writer>,
    /// The state at an open that found a token, until [`Resumable::finish_open`] has read it.
    unchecked: Mutex<Option<RocksCheckpoint>>,
    /// Cached value of the record [`LIVE`].
    live_bytes: AtomicU64,
    pinned: Mutex<Pinned>,
}

impl std::fmt::Debug for RocksDb {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RocksDb").finish_non_exhaustive()
    }
}

/// The writer's state.
struct Writer {
    synced: SyncedMark,
    session: Option<Session>,
    /// Stored with each write.
    token: Option<u128>,
}

impl RocksDb {
    /// Opens the engine in the directory `path`, creating it if necessary.
    ///
    /// # Errors
    /// [`Locked`](oxetcd_storage::Error::Locked) while another process, or another engine of this one, uses
    /// the directory; [`Corrupt`](oxetcd_storage::Error::Corrupt) for files that are not ours, of a newer
    /// format or damaged. It creates no database in a directory that holds another engine's.
    pub fn open(path: impl AsRef<Path>, options: Options) -> Result<Self> {
        let dir = Dir::lock(path.as_ref())?;
        let path = dir.database(|path| open::open(path, &options, 0, true).map(drop))?;
        // This must precede the real open, whose recovery would delete whatever follows damage in the WAL.
        open::check(&path, &options)?;
        files::raise_format(&path)?;
        // The token is valid only if the previous open wrote it, and opening creates a new session.
        let previous = Session::latest(&path)?.filter(|_| options.keeps_token);
        let db = open::open(&path, &options, options.extra_files, false)?;
        let token = previous.map_or(Ok(None), |previous| previous.read_token(&db))?;
        let writer =
            Writer { synced: SyncedMark::open(&path)?, session: Session::latest(&path)?, token: None };
        let shared = Arc::new(Shared::new(db, path, dir));
        let engine = RocksDb {
            options,
            writer: Mutex::new(writer),
            unchecked: Mutex::new(token.map(|_| RocksCheckpoint::of(&shared))),
            live_bytes: AtomicU64::new(read_live_bytes(&shared)?),
            pinned: Mutex::default(),
            shared,
        };
        if token.is_some() {
            engine.set_token(token)?;
        }
        Ok(engine)
    }

    /// Writes `batch`, and the token with it. Every write must use this method, because any other would
    /// invalidate the token.
    fn write(&self, writer: &Writer, batch: &Batch, durability: Durability) -> Result<()> {
        let shared = &self.shared;
        let (mut changes, live_bytes) = self.encode(batch)?;
        if let (Some(session), Some(token)) = (writer.session, writer.token) {
            session.append_token(token, &shared.db, &mut changes);
        }
        let mut options = WriteOptions::default();
        options.set_sync(durability == Durability::Synced);
        shared.db.write_opt(changes, &options).map_err(|error| shared.failed(error))?;
        self.live_bytes.store(live_bytes, Ordering::Relaxed);
        Ok(())
    }

    /// The changes of `batch`, and the size of all records after them.
    fn encode(&self, batch: &Batch) -> Result<(WriteBatch, u64)> {
        let last: BTreeMap<_, _> =
            batch.ops().iter().map(|op| (full_key(op.table, &op.key), &op.value)).collect();
        // A batch that grows is copied, into fresh pages each time. The spare room is for our own two records.
        let bytes =
            last.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len) + CHANGE_BYTES);
        let mut changes = WriteBatch::with_capacity_bytes(bytes.sum::<usize>() + 256);
        let mut live_bytes = self.live_bytes.load(Ordering::Relaxed);
        let has_checkpoint = size::has_checkpoint(&self.shared);
        for (key, value) in last {
            let old = self.shared.db.get_pinned(&key).map_err(|error| self.shared.failed(error))?;
            let old_bytes = old.map_or(0, |old| (key.len() + old.len()) as u64);
            live_bytes = live_bytes.saturating_sub(old_bytes);
            if has_checkpoint {
                self.pinned.lock().bytes += old_bytes;
            }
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

    /// Checks that there is space for `batch`. A running compaction temporarily doubles its files, so a
    /// failed check is repeated after it.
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
            size_bytes: size::total_bytes(&self.shared)?,
            write_buffer_bytes: self.options.write_buffer_bytes as u64,
            max_bytes: self.options.max_bytes,
        })
    }
}

/// The record [`LIVE`]. A database of format 1 lacks it, and is scanned.
fn read_live_bytes(shared: &Shared) -> Result<u64> {
    let stored = shared.db.get(LIVE).map_err(|error| shared.failed(error))?;
    if let Some(stored) = stored.and_then(|stored| stored.try_into().ok()) {
        return Ok(u64::from_be_bytes(stored));
    }
    let mut bytes = 0;
    shared.visit(shared.db.raw_iterator(), b"", &mut |key, value| {
        bytes += (1 + key.len() + value.len()) as u64;
        ControlFlow::Continue(())
    })?;
    Ok(bytes)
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
        lookup::get_many(&self.shared, table, keys, visit)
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
        let writer = self.writer.lock();
        let is_synced = durability == Durability::Synced;
        if batch.is_empty() {
            shared.db.flush_wal(is_synced).map_err(|error| shared.failed(error))?;
        } else {
            self.check_space(batch)?;
            self.write(&writer, batch, durability)?;
        }
        if is_synced {
            writer.synced.raise(shared.db.latest_sequence_number());
        }
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        self.commit(&Batch::new(), Durability::Synced)
    }

    fn size(&self) -> Result<Size> {
        size::measure(&self.shared, self.live_bytes.load(Ordering::Relaxed), &self.pinned)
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
        // `compact_range_opt` returns no status. A success rewrites every file, so a surviving file means
        // failure.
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
        oxetcd_storage::internal::engine_dir::check_present(&self.shared.path.join("CURRENT"))
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(RocksCheckpoint::of(&self.shared)))
    }

    fn resumable(&self) -> Option<&dyn Resumable> {
        Some(self)
    }
}

impl Resumable for RocksDb {
    fn token(&self) -> Option<u128> {
        self.writer.lock().token
    }

    /// Stores the token with one synced write. That is enough, because the WAL is replayed in order, so the
    /// token cannot survive a crash without the earlier commits. For `None`, the write still takes a sequence
    /// number, which invalidates the stored token. Its few bytes fit into the reserve for deletions.
    fn set_token(&self, token: Option<u128>) -> Result<()> {
        let mut writer = self.writer.lock();
        writer.token = token;
        self.write(&writer, &Batch::new(), Durability::Synced).inspect_err(|_| writer.token = None)?;
        writer.synced.raise(self.shared.db.latest_sequence_number());
        Ok(())
    }

    fn finish_open(&self, visit: &mut Visit<'_>) -> Result<bool> {
        let mut unchecked = self.unchecked.lock();
        let Some(checkpoint) = &*unchecked else { return Ok(false) };
        let mut is_complete = true;
        checkpoint.scan(Table::Key, b"", &mut |key, value| {
            let flow = visit(key, value);
            is_complete = flow.is_continue();
            flow
        })?;
        if is_complete {
            *unchecked = None;
        }
        Ok(is_complete)
    }
}

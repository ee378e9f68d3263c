//! One open sled database, which holds all tables of one generation.
//!
//! sled 0.34 has neither reliable durability nor snapshots, so this type adds both. Each batch is first
//! appended to the *journal*, from which sled's files are rebuilt after a crash. The *undo log* keeps the old
//! values that open views need. All tables share one sled tree, in which each key is prefixed with its
//! table's number. Keys that begin with 0xfd or above are our own bookkeeping.

use crate::{
    Options,
    cleaner::Cleaner,
    durable::{self, Closing, Found},
    error::{catch, from_io, from_sled},
    files::{Cleanup, Dir, set_has_journal, set_has_pieces},
    journal::{JOURNAL, Journal},
    undo::{Undo, View},
    values,
};
use bytes::Bytes;
use oxetcd_storage::{
    Batch, Error, Op, Result, Table, Visit,
    internal::{SyncedMark, engine_dir},
};
use parking_lot::{Mutex, RwLock};
use sled::{Db, IVec};
use std::{
    collections::BTreeMap,
    fs::{self, ReadDir},
    io,
    ops::{Bound, ControlFlow},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

/// How long a check of the journal's file waits for a writer. A rewrite takes longer than a health check may.
const CHECK_TIMEOUT: Duration = Duration::from_millis(500);
/// A record that every database has. sled treats unreadable files as empty, which its absence reveals.
const MARK: &[u8] = &[0xff, b'm', b'a', b'r', b'k'];
/// Key of the total size of all keys and values, which sled does not track.
const LIVE: &[u8] = &[0xff, b'l', b'i', b'v', b'e'];

/// How long sled's threads may take to end.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_POLL: Duration = Duration::from_millis(5);

/// The journal is rewritten when it exceeds one and a half times the data's size by this much.
const JOURNAL_SLACK_BYTES: u64 = 16 << 20;

/// Limits of one chunk of a copy: records, and bytes of keys and values.
const CHUNK_RECORDS: usize = 1000;
const CHUNK_BYTES: usize = 1 << 20;

/// A replay flushes sled after this many changes, or this many bytes of keys and values.
const REPLAY_FLUSH_CHANGES: usize = 1000;
const REPLAY_FLUSH_BYTES: usize = 256 << 10;

/// An open database.
pub(crate) struct Store {
    /// Declared before `db`, because it also keeps sled's files open.
    cleaner: Cleaner,
    db: Db,
    undo: Arc<Undo>,
    /// Write-locked while a batch is applied, so that no read or new view sees only a part of it.
    batch_lock: RwLock<()>,
    /// Cached value of the record [`LIVE`].
    live: AtomicU64,
    path: PathBuf,
    blobs: Blobs,
    journal: Mutex<Journal>,
    synced: SyncedMark,
    /// Length of the journal after the last attempt to rewrite it.
    rewritten_bytes: AtomicU64,
    /// Whether sled's contents may differ from the durable part of the journal.
    is_dirty: AtomicBool,
    /// Whether the format version is known to allow values in pieces.
    allows_pieces: AtomicBool,
    /// Declared after `db`, so that it is dropped later.
    closing: Closing,
    /// Whether to remove the files when the last reader is gone.
    is_replaced: AtomicBool,
    /// Removes the files of a replaced database. Declared after `db`, so that it is dropped later.
    cleanup: Cleanup,
    /// Keeps the directory locked until the fields above have been dropped.
    _dir: Arc<Dir>,
}

/// A key, prefixed with its table's byte.
pub(crate) fn full_key(table: Table, key: &[u8]) -> Vec<u8> {
    let mut full = Vec::with_capacity(key.len() + 1);
    full.push(table as u8);
    full.extend_from_slice(key);
    full
}

impl Store {
    /// Creates a database in the new directory `path`.
    pub(crate) fn create(dir: Arc<Dir>, path: &Path, options: &Options) -> Result<Self> {
        Store::load(dir, path, Found::Journal, options)
    }

    /// Opens the existing database at `path`, and recovers it if necessary.
    pub(crate) fn open(dir: Arc<Dir>, path: &Path, options: &Options) -> Result<Self> {
        let found = durable::prepare(path)?;
        let store = Store::load(dir, path, found, options)?;
        // A store that was rebuilt from the journal stays dirty until its first commit. If there is none, the
        // next open replays the journal again, which an operator may have repaired meanwhile.
        store.is_dirty.store(found == Found::Journal, Ordering::Relaxed);
        Ok(store)
    }

    /// Opens sled and the journal, and rebuilds whichever of them is not valid from the other.
    fn load(dir: Arc<Dir>, path: &Path, found: Found, options: &Options) -> Result<Self> {
        let failed = |error| from_sled(error, path);
        let (db, live) = catch(path, || {
            let db = open_with_retries(path, options)?;
            if found == Found::Journal {
                db.insert(MARK, &[]).map_err(failed)?;
                db.flush().map_err(failed)?;
            } else if db.get(MARK).map_err(failed)?.is_none() {
                return Err(Error::Corrupt(format!("{}: damaged, or not of oxetcd", path.display())));
            }
            let live = db.get(LIVE).map_err(failed)?.and_then(|live| live[..].try_into().ok());
            Ok((db, live.map_or(0, u64::from_be_bytes)))
        })?;
        let store = Store {
            cleaner: catch(path, || Cleaner::open(&db).map_err(failed))?,
            db,
            undo: Arc::default(),
            batch_lock: RwLock::new(()),
            live: AtomicU64::new(live),
            path: path.to_owned(),
            blobs: Blobs::measure(path.join("blobs")).map_err(|error| from_io(&error, path))?,
            journal: Mutex::new(Journal::open(path.join(JOURNAL))?),
            synced: SyncedMark::open(path)?,
            rewritten_bytes: AtomicU64::new(0),
            is_dirty: AtomicBool::new(true),
            allows_pieces: AtomicBool::new(false),
            closing: Closing::default(),
            is_replaced: AtomicBool::new(false),
            cleanup: Cleanup::default(),
            _dir: dir,
        };
        match found {
            Found::Both => {}
            Found::Journal => store.replay_journal()?,
            Found::Sled => {
                store.rewrite_journal()?;
                set_has_journal(path, true).map_err(|error| from_io(&error, path))?;
            }
        }
        store.flush()?;
        store.mark_synced();
        Ok(store)
    }

    /// Rebuilds sled's contents from the journal, with regular flushes that keep sled's write queue short.
    ///
    /// sled 0.34 deadlocks if that queue is long. It queues log writes and file truncations for a pool of
    /// seven threads, and each write ends by locking the segment accountant. A thread that extends the file
    /// holds that lock while it waits for the pending truncation, which never starts if seven writes are
    /// ahead of it. A write covers up to 512 KiB. The flushes make such a backlog unlikely, but cannot rule
    /// it out, because sled also writes the pages that it moves.
    ///
    /// Flushing after every batch would be too slow for a journal of small commits.
    fn replay_journal(&self) -> Result<()> {
        let mut changes = 0;
        let mut bytes = 0;
        self.journal.lock().replay(|ops| {
            // A batch may be applied in parts, since the store has no readers yet.
            let mut applied = 0;
            for (at, op) in ops.iter().enumerate() {
                changes += 1;
                bytes += op.key.len() + op.value.as_ref().map_or(0, Bytes::len);
                if changes >= REPLAY_FLUSH_CHANGES || bytes >= REPLAY_FLUSH_BYTES {
                    self.apply_to_sled(&ops[applied..=at])?;
                    self.db.flush().map_err(|error| self.failed(error))?;
                    applied = at + 1;
                    changes = 0;
                    bytes = 0;
                }
            }
            self.apply_to_sled(&ops[applied..])
        })
    }

    /// Rewrites the journal if much of it is obsolete. The caller is the only writer.
    pub(crate) fn shorten_journal(&self) -> Result<()> {
        let bytes = self.journal.lock().bytes();
        let needed = (self.live_bytes() * 3 / 2).max(self.rewritten_bytes.load(Ordering::Relaxed));
        if bytes <= needed + JOURNAL_SLACK_BYTES {
            return Ok(());
        }
        let rewritten = self.rewrite_journal();
        self.rewritten_bytes.store(self.journal.lock().bytes(), Ordering::Relaxed);
        match rewritten {
            // The old journal is intact. A full disk must not fail the commit, or deletions would become
            // impossible.
            Err(Error::Full(_)) => Ok(()),
            done => done,
        }
    }

    fn rewrite_journal(&self) -> Result<()> {
        // The new journal is shorter, so the old mark would make it look truncated after a crash.
        self.synced.clear()?;
        self.journal.lock().rewrite(|new| self.each_chunk(&self.view(), |chunk| new.append(chunk.ops())))?;
        self.mark_synced();
        Ok(())
    }

    /// Records the journal's length as synced. From now on, a recovery that ends before it fails instead of
    /// silently losing commits.
    pub(crate) fn mark_synced(&self) {
        self.synced.raise(self.journal.lock().bytes());
    }

    /// Where the files are.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Checks that the open journal is the file at its path. While a writer holds the journal, it checks only
    /// that the path exists.
    pub(crate) fn check_journal(&self) -> Result<()> {
        let path = self.path.join(JOURNAL);
        match self.journal.try_lock_for(CHECK_TIMEOUT) {
            Some(journal) => engine_dir::check_same_file(&path, journal.file()),
            None => engine_dir::check_present(&path),
        }
    }

    /// Marks the files for removal when the last reader is dropped.
    pub(crate) fn replaced(&self) {
        self.is_replaced.store(true, Ordering::Release);
    }

    pub(crate) fn failed(&self, error: sled::Error) -> Error {
        from_sled(error, &self.path)
    }

    /// The value of `key`.
    pub(crate) fn get(&self, table: Table, key: &[u8]) -> Result<Option<IVec>> {
        let _between_batches = self.batch_lock.read();
        values::get(&self.db, &full_key(table, key)).map_err(|error| self.failed(error))
    }

    /// The total length of the values in pieces that `ops` would delete or overwrite. The caller is the only
    /// writer.
    pub(crate) fn removed_piece_bytes(&self, ops: &[Op]) -> Result<u64> {
        let lengths = ops.iter().map(|op| values::bytes_in_pieces(&self.db, &full_key(op.table, &op.key)));
        lengths.sum::<sled::Result<usize>>().map(|bytes| bytes as u64).map_err(|error| self.failed(error))
    }

    /// Opens a view of the current state. Waits while a batch is applied.
    pub(crate) fn view(&self) -> View {
        let _between_batches = self.batch_lock.read();
        self.undo.view()
    }

    /// Applies the changes of a batch, all at once for readers and for recovery. They are not flushed yet.
    /// The caller is the only writer.
    pub(crate) fn apply(&self, ops: &[Op]) -> Result<()> {
        self.is_dirty.store(true, Ordering::Relaxed);
        self.journal.lock().append(ops)?;
        self.apply_to_sled(ops)
    }

    /// Applies the changes one by one. A sled batch would keep sled from reusing any space until the batch
    /// ends. Its atomicity is not needed, because `batch_lock` excludes readers, and a recovery uses only the
    /// journal.
    fn apply_to_sled(&self, ops: &[Op]) -> Result<()> {
        let failed = |error| self.failed(error);
        let changes: BTreeMap<Vec<u8>, Option<&[u8]>> =
            ops.iter().map(|op| (full_key(op.table, &op.key), op.value.as_deref())).collect();
        if changes.values().flatten().any(|value| values::is_long(value)) {
            self.allow_pieces()?;
        }
        let applying = self.batch_lock.write();
        let mut old_values = Vec::new();
        if self.undo.has_views() {
            for key in changes.keys() {
                old_values.push((IVec::from(&key[..]), values::get(&self.db, key).map_err(failed)?));
            }
        }
        self.undo.begin(old_values.into_iter());
        let mut live = self.live_bytes();
        for (key, new) in changes {
            let old_bytes = values::set(&self.db, &key, new).map_err(failed)?;
            let record_bytes = |value_bytes: usize| (key.len() + value_bytes) as u64;
            live = live.saturating_sub(old_bytes.map_or(0, record_bytes));
            live += new.map_or(0, |new| record_bytes(new.len()));
        }
        self.db.insert(LIVE, &live.to_be_bytes()).map_err(failed)?;
        self.live.store(live, Ordering::Relaxed);
        drop(applying);
        self.blobs.follow(ops);
        self.cleaner.follow(ops).map_err(failed)
    }

    /// Raises the format version before the first value in pieces, which older releases would read as empty.
    fn allow_pieces(&self) -> Result<()> {
        if !self.allows_pieces.load(Ordering::Relaxed) {
            set_has_pieces(&self.path).map_err(|error| from_io(&error, &self.path))?;
            self.allows_pieces.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Makes the applied batches durable.
    pub(crate) fn flush(&self) -> Result<()> {
        self.db.flush().map_err(|error| self.failed(error))?;
        self.journal.lock().sync()?;
        self.is_dirty.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Visits a range as `view` sees it. It walks sled's current records, and substitutes the undo log's old
    /// value for each key that has changed since the view was opened, including keys that are deleted now.
    pub(crate) fn scan(
        &self,
        view: &View,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        let from = full_key(table, from);
        let to = to.map_or_else(|| vec![table as u8 + 1], |to| full_key(table, to));
        let mut records = self.db.range::<&[u8], _>((Bound::Included(&from[..]), Bound::Excluded(&to[..])));
        let mut last = Bound::Included(IVec::from(from));
        loop {
            let between_batches = self.batch_lock.read();
            let record = records.next().transpose().map_err(|error| self.failed(error))?;
            let after = last.as_ref().map(|key| &key[..]);
            let found = record.as_ref().map(|(key, _)| &key[..]);
            let changed = view.changed(after, found, table as u8);
            // If the record has changed since the view, its pieces belong to a later value or are gone. The
            // undo log has the whole old value.
            let is_changed = changed.last().is_some_and(|(key, _)| Some(&key[..]) == found);
            let unchanged = record.as_ref().filter(|_| !is_changed);
            let value = unchanged.map(|(key, stored)| values::assemble(&self.db, key, stored.clone()));
            let value = value.transpose().map_err(|error| self.failed(error))?;
            // The visitor may take long, and may itself read.
            drop(between_batches);
            for (key, old) in changed.into_iter().take_while(|(key, _)| key[..] < to[..]) {
                if old.is_some_and(|old| visit(&key[1..], &old).is_break()) {
                    return Ok(());
                }
            }
            let Some((key, _)) = record else { return Ok(()) };
            if value.is_some_and(|value| visit(&key[1..], &value).is_break()) {
                return Ok(());
            }
            last = Bound::Excluded(key);
        }
    }

    /// Hands all records that `view` sees to `take`, in batches of bounded size.
    pub(crate) fn each_chunk(&self, view: &View, mut take: impl FnMut(&Batch) -> Result<()>) -> Result<()> {
        let mut chunk = Batch::new();
        let mut bytes = 0;
        for table in Table::ALL {
            let mut taken = Ok(());
            self.scan(view, table, b"", None, &mut |key, value| {
                chunk.put(table, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
                bytes += key.len() + value.len();
                if chunk.ops().len() >= CHUNK_RECORDS || bytes >= CHUNK_BYTES {
                    (taken, bytes) = (take(&std::mem::take(&mut chunk)), 0);
                }
                if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            taken?;
        }
        take(&chunk)
    }

    /// As [`Store::size_bytes`], without a lag. It visits every blob.
    pub(crate) fn exact_size_bytes(&self) -> Result<u64> {
        self.blobs.refresh().map_err(|error| from_io(&error, &self.path))?;
        self.size_bytes()
    }

    /// Bytes of the files.
    pub(crate) fn size_bytes(&self) -> Result<u64> {
        let log = self.path.join("db").metadata().map_err(|error| from_io(&error, &self.path))?;
        Ok(log.len() + self.blobs.bytes() + self.journal.lock().bytes())
    }

    /// Bytes of all keys and values.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.live.load(Ordering::Relaxed)
    }
}

/// Opens the database, retrying while it is locked: sled's threads release the files shortly after the last
/// handle is dropped. No other process can hold them, since we have the directory lock.
fn open_with_retries(path: &Path, options: &Options) -> Result<Db> {
    let config = sled::Config::new().path(path).cache_capacity(options.cache_bytes);
    let config = config.mode(sled::Mode::HighThroughput);
    let mut waited = Duration::ZERO;
    loop {
        match config.open() {
            Err(sled::Error::Io(error)) if error.to_string().contains("could not acquire lock") => {
                if waited >= LOCK_TIMEOUT {
                    return Err(Error::Locked(format!("{}: {error}", path.display())));
                }
            }
            result => return result.map_err(|error| from_sled(error, path)),
        }
        std::thread::sleep(LOCK_POLL);
        waited += LOCK_POLL;
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // The fields do this work when they are dropped, after sled's handle.
        if self.is_replaced.load(Ordering::Acquire) {
            self.cleanup.0 = Some(self.path.clone());
        } else if !self.is_dirty.load(Ordering::Relaxed) && self.db.flush().is_ok() {
            self.closing.0 = Some(self.path.as_path().into());
        }
    }
}

// The size of sled's blobs: the pages above 128 KiB, each of which has a file. Only very long keys, and
// values that were stored in format 2, make such pages.
//
// sled does not track that size, and its `size_on_disk` reads the metadata of every file. So each batch here
// continues a walk through the directory by a few files, in proportion to the batch's size. The result of
// the last complete walk is reported, which for a large store lags by a few percent. That is harmless: the
// quota does not depend on it, and the check for disk space asks the file system.

/// A batch visits this many files, one more for each change, and one more for each [`BYTES_PER_FILE`] of its
/// values.
const MIN_FILES: usize = 8;
const BYTES_PER_FILE: usize = 8 << 10;

/// The directory of the blobs.
pub(crate) struct Blobs {
    dir: PathBuf,
    /// The sum of the last whole walk.
    bytes: AtomicU64,
    unfinished: Mutex<Option<Walk>>,
}

struct Walk {
    files: ReadDir,
    bytes: u64,
}

impl Blobs {
    /// Measures all files in `dir`.
    pub(crate) fn measure(dir: PathBuf) -> io::Result<Self> {
        let blobs = Blobs { dir, bytes: AtomicU64::new(0), unfinished: Mutex::new(None) };
        blobs.refresh().map(|()| blobs)
    }

    /// Measures all files again.
    pub(crate) fn refresh(&self) -> io::Result<()> {
        self.walk(usize::MAX)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Continues the walk after `ops` were applied.
    pub(crate) fn follow(&self, ops: &[Op]) {
        let value_bytes: usize = ops.iter().flat_map(|op| &op.value).map(|value| value.len()).sum();
        // The batch is written by now. After a failure the last sum stays, and the next batch tries again.
        let _ = self.walk(MIN_FILES + ops.len() + value_bytes / BYTES_PER_FILE);
    }

    /// Visits up to `count` files: the rest of the unfinished walk, which may miss the newest, and then those
    /// of a new one.
    fn walk(&self, mut count: usize) -> io::Result<()> {
        let mut unfinished = self.unfinished.lock();
        *unfinished = unfinished.take().and_then(|walk| self.advance(walk, &mut count));
        if unfinished.is_none() {
            *unfinished = self.advance(Walk { files: fs::read_dir(&self.dir)?, bytes: 0 }, &mut count);
        }
        Ok(())
    }

    /// Visits files until `count` is used up. If `walk` ends first, publishes its sum and returns `None`.
    fn advance(&self, mut walk: Walk, count: &mut usize) -> Option<Walk> {
        while *count > 0 {
            let Some(file) = walk.files.next() else {
                self.bytes.store(walk.bytes, Ordering::Relaxed);
                return None;
            };
            // sled's threads may have removed the file.
            walk.bytes += file.and_then(|file| file.metadata()).map_or(0, |file| file.len());
            *count -= 1;
        }
        Some(walk)
    }
}

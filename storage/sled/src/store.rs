//! One open sled database: the tables of one generation.

use crate::{
    Options,
    blobs::Blobs,
    durable::{self, Closing, Found},
    error::{catch, from_io, from_sled},
    files::{Cleanup, Dir, set_has_journal},
    journal::{JOURNAL, Journal},
    undo::{Undo, View},
};
use bytes::Bytes;
use oxetcd_storage::{Batch, Error, Op, Result, SyncedMark, Table, Visit, folder};
use parking_lot::{Mutex, RwLock};
use sled::{Db, IVec};
use std::{
    collections::BTreeMap,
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
/// A sentinel record, because sled treats unreadable files as empty.
const MARK: &[u8] = &[0xff, b'm', b'a', b'r', b'k'];
/// Key of the total size of all keys and values, which sled does not track.
const LIVE: &[u8] = &[0xff, b'l', b'i', b'v', b'e'];

/// How long sled's threads may take to end.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_POLL: Duration = Duration::from_millis(5);

/// The journal is rewritten when it exceeds twice the data's size by this much.
const JOURNAL_SLACK_BYTES: u64 = 64 << 20;

/// Limits of one chunk of a copy: records, and bytes of keys and values.
const CHUNK_RECORDS: usize = 1000;
const CHUNK_BYTES: usize = 1 << 20;

/// An open database.
pub(crate) struct Store {
    db: Db,
    undo: Arc<Undo>,
    /// Write-locked while a batch is applied, so that views start before or after it.
    gate: RwLock<()>,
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
    /// Declared after `db`, so that it is dropped later.
    closing: Closing,
    /// Whether to remove the files when the last reader is gone.
    is_replaced: AtomicBool,
    /// Removes the files of a replaced database. Declared after `db`, so that it is dropped later.
    cleanup: Cleanup,
    /// Keeps the directory locked until the fields above have been dropped.
    _dir: Arc<Dir>,
}

/// A change with the previous value.
struct Change<'v> {
    key: IVec,
    old: Option<IVec>,
    new: Option<&'v Bytes>,
}

/// A key, prefixed with its table's byte.
pub(crate) fn full_key(table: Table, key: &[u8]) -> Vec<u8> {
    let mut full = Vec::with_capacity(key.len() + 1);
    full.push(table as u8);
    full.extend_from_slice(key);
    full
}

impl Store {
    /// Opens the database at `path`; `is_new` if there is none yet.
    pub(crate) fn open(dir: Arc<Dir>, path: &Path, is_new: bool, options: &Options) -> Result<Self> {
        let failed = |error| from_sled(error, path);
        let found = if is_new { Found::Journal } else { durable::prepare(path)? };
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
            db,
            undo: Arc::default(),
            gate: RwLock::new(()),
            live: AtomicU64::new(live),
            path: path.to_owned(),
            blobs: Blobs::measure(path.join("blobs")).map_err(|error| from_io(&error, path))?,
            journal: Mutex::new(Journal::open(path.join(JOURNAL))?),
            synced: SyncedMark::open(path)?,
            rewritten_bytes: AtomicU64::new(0),
            is_dirty: AtomicBool::new(true),
            closing: Closing::default(),
            is_replaced: AtomicBool::new(false),
            cleanup: Cleanup::default(),
            _dir: dir,
        };
        match found {
            Found::Both => {}
            Found::Journal => store.journal.lock().replay(|ops| store.apply_to_sled(ops))?,
            Found::Sled => {
                store.rewrite_journal()?;
                set_has_journal(path, true).map_err(|error| from_io(&error, path))?;
            }
        }
        store.flush()?;
        store.mark_synced();
        // A store rebuilt from the journal stays dirty until its first commit. The next open then replays the journal
        // again, which an operator may have repaired meanwhile.
        store.is_dirty.store(found == Found::Journal && !is_new, Ordering::Relaxed);
        Ok(store)
    }

    /// Rewrites the journal if most of it is obsolete. The caller is the only writer.
    pub(crate) fn shorten_journal(&self) -> Result<()> {
        let bytes = self.journal.lock().bytes();
        let needed = (2 * self.live_bytes()).max(self.rewritten_bytes.load(Ordering::Relaxed));
        if bytes <= needed + JOURNAL_SLACK_BYTES {
            return Ok(());
        }
        let rewritten = self.rewrite_journal();
        self.rewritten_bytes.store(self.journal.lock().bytes(), Ordering::Relaxed);
        match rewritten {
            // The old journal is intact, and deletions must remain possible.
            Err(Error::Full(_)) => Ok(()),
            done => done,
        }
    }

    fn rewrite_journal(&self) -> Result<()> {
        self.synced.clear()?;
        self.journal.lock().rewrite(|new| self.each_chunk(&self.view(), |chunk| new.append(chunk.ops())))?;
        self.mark_synced();
        Ok(())
    }

    /// From now on a recovery fails instead of losing flushed data.
    pub(crate) fn mark_synced(&self) {
        self.synced.raise(self.journal.lock().bytes());
    }

    /// Where the files are.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Checks that the open journal is the file at its path; while it is busy, only that there is one.
    pub(crate) fn check_journal(&self) -> Result<()> {
        let path = self.path.join(JOURNAL);
        match self.journal.try_lock_for(CHECK_TIMEOUT) {
            Some(journal) => folder::check_same_file(&path, journal.file()),
            None => folder::check_present(&path),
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
        self.db.get(full_key(table, key)).map_err(|error| self.failed(error))
    }

    /// Opens a view of the current state. Waits while a batch is applied.
    pub(crate) fn view(&self) -> View {
        let _gate = self.gate.read_recursive();
        self.undo.view()
    }

    /// Applies the changes of a batch, all at once for readers and for recovery. They are not flushed yet. The
    /// caller is the only writer.
    pub(crate) fn apply(&self, ops: &[Op]) -> Result<()> {
        self.is_dirty.store(true, Ordering::Relaxed);
        self.journal.lock().append(ops)?;
        self.apply_to_sled(ops)
    }

    fn apply_to_sled(&self, ops: &[Op]) -> Result<()> {
        let mut changes = BTreeMap::new();
        for Op { table, key, value } in ops {
            changes.insert(full_key(*table, key), value.as_ref());
        }
        let changes = self.with_old(changes)?;
        let mut batch = sled::Batch::default();
        let mut live = self.live_bytes();
        let bytes = |key: &IVec, value: usize| (key.len() + value) as u64;
        for Change { key, old, new } in &changes {
            live = live.saturating_sub(old.as_ref().map_or(0, |old| bytes(key, old.len())));
            match new {
                Some(new) => {
                    live += bytes(key, new.len());
                    batch.insert(key, &new[..]);
                }
                None => batch.remove(key),
            }
        }
        batch.insert(LIVE, &live.to_be_bytes());
        let gate = self.gate.write();
        self.undo.begin(changes.into_iter().map(|change| (change.key, change.old)));
        self.db.apply_batch(batch).map_err(|error| self.failed(error))?;
        self.live.store(live, Ordering::Relaxed);
        drop(gate);
        self.blobs.follow(ops);
        Ok(())
    }

    /// Looks up the values that the changes overwrite.
    fn with_old<'v>(&self, changes: BTreeMap<Vec<u8>, Option<&'v Bytes>>) -> Result<Vec<Change<'v>>> {
        let mut last: Option<(u8, Option<IVec>)> = None;
        let mut out = Vec::with_capacity(changes.len());
        for (key, new) in changes {
            let table = key[0];
            let last_key = match &mut last {
                Some((of, key)) if *of == table => key,
                last => {
                    let found = self.db.get_lt([table + 1]).map_err(|error| self.failed(error))?;
                    let key = found.map(|(key, _)| key).filter(|key| key[0] == table);
                    &mut last.insert((table, key)).1
                }
            };
            // New revisions sort after all existing keys, so they need no lookup.
            let is_new = last_key.as_ref().is_none_or(|last| last[..] < key[..]);
            let old = if is_new { None } else { self.db.get(&key).map_err(|error| self.failed(error))? };
            out.push(Change { key: key.into(), old, new });
        }
        Ok(out)
    }

    /// Makes the applied batches durable.
    pub(crate) fn flush(&self) -> Result<()> {
        self.db.flush().map_err(|error| self.failed(error))?;
        self.journal.lock().sync()?;
        self.is_dirty.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Visits a range as `view` sees it.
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
            let record = records.next().transpose().map_err(|error| self.failed(error))?;
            let after = last.as_ref().map(|key| &key[..]);
            let found = record.as_ref().map(|(key, _)| &key[..]);
            let mut is_changed = false;
            for (key, old) in view.changed(after, found, table as u8) {
                if key[..] >= to[..] {
                    break;
                }
                is_changed = Some(&key[..]) == found;
                if old.is_some_and(|old| visit(&key[1..], &old).is_break()) {
                    return Ok(());
                }
            }
            let Some((key, value)) = record else { return Ok(()) };
            if !is_changed && visit(&key[1..], &value).is_break() {
                return Ok(());
            }
            last = Bound::Excluded(key);
        }
    }

    /// Hands all records that `view` sees to `take`, in batches of bounded size.
    pub(crate) fn each_chunk(&self, view: &View, mut take: impl FnMut(&Batch) -> Result<()>) -> Result<()> {
        let (mut chunk, mut bytes) = (Batch::new(), 0);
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

/// Opens the database, retrying while it is locked: sled's threads release the files shortly after the last handle is
/// dropped. No other process can hold them, since we have the directory lock.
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
        if self.is_replaced.load(Ordering::Acquire) {
            self.cleanup.0 = Some(self.path.clone());
        } else if !self.is_dirty.load(Ordering::Relaxed) && self.db.flush().is_ok() {
            self.closing.0 = Some(self.path.as_path().into());
        }
    }
}

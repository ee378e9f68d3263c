//! The LMDB engine, which tracks the current data file and serialises writers.
//!
//! An LMDB commit writes its pages, syncs them, and then writes a meta page that points to them. A synced
//! commit also syncs that meta page. A buffered one leaves that to the next commit, so a power cut may undo
//! it, but only as a whole.
//!
//! Data files are numbered, and each is called a *generation*. A defragmentation copies the records into the
//! next generation while commits continue, replays those commits on the copy, and then switches to it.

use crate::{
    Options, copy,
    env::{Env, Usage},
    error::{NAME, engine, from_code},
    files::Dir,
    long_keys, open,
    raw::{self, ReadTxn, WriteTxn},
    reader::Reader,
    rest::Values,
    space::{Demand, Space},
};
use bytes::Bytes;
use lmdb::Error as Code;
use oxetcd_storage::{
    Batch, Checkpoint, DefragBacklog, Durability, Engine, Error, Op, Result, Size, Table, Visit, VisitFound,
    catch_up,
};
use parking_lot::{Condvar, Mutex, RwLock};
use std::{path::Path, sync::Arc};

/// Estimated mapped bytes per change in the middle of a table: the kernel also maps neighbouring pages.
const SEEK_BYTES: usize = 64 << 10;

/// The LMDB engine over one directory.
///
/// # Examples
/// ```
/// use oxetcd_storage::{Batch, Durability, Engine, Table};
/// use oxetcd_storage_lmdb::Lmdb;
///
/// let dir = tempfile::tempdir()?;
/// let open = || Lmdb::open(dir.path(), Default::default());
/// open()?.commit(Batch::new().put(Table::Key, "job", "queued"), Durability::Synced)?;
/// assert_eq!(open()?.get(Table::Key, b"job")?, Some("queued".into()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Lmdb {
    dir: Arc<Dir>,
    options: Options,
    /// Replaced by defragmentation; existing readers keep the old one.
    env: RwLock<Arc<Env>>,
    writer: Mutex<Writer>,
    /// Signalled when the backlog is drained or the defragmentation is aborted.
    caught_up: Condvar,
    /// Held during a defragmentation, so that only one runs at a time.
    copying: Mutex<()>,
    /// Cached free bytes as of a commit, since computing them walks the free list.
    free: Mutex<Option<(Usage, u64)>>,
}

impl std::fmt::Debug for Lmdb {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lmdb").finish_non_exhaustive()
    }
}

/// The writer's state.
struct Writer {
    generation: u64,
    space: Space,
    /// The environment's current sync mode.
    durability: Durability,
    /// Whether a commit has failed with an I/O error. It is then unknown what the disk holds of that commit
    /// and of the previous one. Another commit could overwrite pages that a power cut would bring back into
    /// use.
    is_failed: bool,
    /// During a defragmentation: the commits since its view was taken.
    backlog: Option<DefragBacklog>,
}

impl Lmdb {
    /// Opens the engine in the directory `path`, creating it if necessary.
    ///
    /// # Errors
    /// [`Error::Locked`] while another engine, in any process, uses the directory; [`Error::Corrupt`] for a
    /// file that is not oxetcd's, has a newer format or is truncated. It creates no database in a directory
    /// that holds another engine's. [`Error::Engine`] on macOS and Apple's other systems, where LMDB cannot
    /// survive a power cut.
    pub fn open(path: impl AsRef<Path>, options: Options) -> Result<Self> {
        open::check_os(std::env::consts::OS)?;
        open::check_library(crate::raw::version())?;
        let dir = Arc::new(Dir::lock(path.as_ref())?);
        let (generation, env) = match dir.current()? {
            Some(current) => {
                let env = Env::open(dir.clone(), &dir.data_path(current.number), None, &options)?;
                // Finish a defragmentation that a crash has interrupted. The old generation is removed only
                // now that the new one has opened.
                if let Some(replaced) = current.replaced {
                    drop(dir.remove(&dir.data_path(replaced)));
                }
                dir.end_replacing(current.number);
                dir.end_replacing(current.number + 1);
                (current.number, env)
            }
            None => {
                let mut env = Env::open(dir.clone(), &dir.temporary_path(1), Some(1), &options)?;
                env.renamed(dir.publish(1)?);
                (1, env)
            }
        };
        let writer = Writer::new(generation, Space::new(&env)?);
        Ok(Lmdb {
            dir,
            options,
            env: RwLock::new(Arc::new(env)),
            writer: Mutex::new(writer),
            caught_up: Condvar::new(),
            copying: Mutex::new(()),
            free: Mutex::default(),
        })
    }

    fn env(&self) -> Arc<Env> {
        self.env.read().clone()
    }

    /// Writes a compact copy of what `reader` sees in `old` to the temporary file of the next generation.
    fn copy_to_temporary(&self, old: &Env, reader: &Reader<'_>, generation: u64) -> Result<(Env, Writer)> {
        let path = self.dir.temporary_path(generation);
        let new = Env::open(self.dir.clone(), &path, Some(generation), &self.options)?;
        let mut space = Space::new(&new)?;
        space.take_for_copy(&new, old.usage()?.total_bytes.saturating_sub(old.free_bytes(None)?))?;
        copy::copy(old, reader.txn(), &new, self.options.map_limit_bytes())?;
        space.cover(&new)?;
        space.trim(&new)?;
        Ok((new, Writer::new(generation, space)))
    }

    /// Replaces `old` with a compact copy. `reader` was opened when the backlog began.
    fn replace(&self, old: &Env, reader: Reader<'_>, generation: u64) -> Result<()> {
        let (mut new, mut next) = self.copy_to_temporary(old, &reader, generation)?;
        // From here on the old file's free pages may be used again.
        drop(reader);
        let repeat = |batch: &Batch| {
            let demand = Demand::of(batch, new.page_bytes());
            next.space.take(&new, demand, self.options.max_bytes)?;
            next.commit(&new, batch.ops(), demand, &self.options)
        };
        let mut writer = catch_up(&self.writer, &self.caught_up, repeat, || new.sync())?;
        // Commits are blocked from here on. The copy was written without syncs, and must be durable before it
        // gets its name.
        new.set_sync(true)?;
        new.sync()?;
        self.dir.copy_ownership(old.path(), generation)?;
        let path = self.dir.data_path(generation);
        let was_free = !path.exists();
        // A failed `publish` removes the copy again. If even that fails, the next open would prefer the copy,
        // and lose later commits to the old file. So no more commits are allowed then.
        let published =
            self.dir.publish(generation).inspect_err(|_| writer.is_failed |= was_free && path.exists());
        new.renamed(published?);
        *writer = next;
        *self.env.write() = Arc::new(new);
        *self.free.lock() = None;
        Ok(())
    }
}

impl AsMut<Option<DefragBacklog>> for Writer {
    fn as_mut(&mut self) -> &mut Option<DefragBacklog> {
        &mut self.backlog
    }
}

impl Writer {
    fn new(generation: u64, space: Space) -> Self {
        Writer { generation, space, durability: Durability::Synced, is_failed: false, backlog: None }
    }

    fn set_durability(&mut self, env: &Env, durability: Durability) -> Result<()> {
        if self.durability != durability {
            env.set_meta_sync(durability == Durability::Synced)?;
            self.durability = durability;
        }
        Ok(())
    }

    /// Writes `ops` in one transaction, and repeats it with a larger map if the map was too small.
    fn commit(&mut self, env: &Env, ops: &[Op], demand: Demand, options: &Options) -> Result<()> {
        // On a nearly full disk, shrink the map to the allocated space. LMDB then refuses a batch that does
        // not fit before it writes anything.
        let limit = self.space.limit(env, demand)?;
        if let Some(limit) = limit {
            env.remap(limit.min(options.map_limit_bytes()))?;
        }
        loop {
            match env.write(|txn| apply(txn, env, ops)) {
                Ok(()) => break,
                Err(Code::MapFull) if limit.is_some() => return Err(env.error(Code::Other(libc::ENOSPC))),
                Err(Code::MapFull) if env.grow(options.map_limit_bytes())? => {}
                Err(code) => {
                    let error = self.explain(env, code, demand);
                    self.is_failed |= is_disk_failure(code, &error);
                    return Err(error);
                }
            }
        }
        self.space.cover(env)
    }

    /// Converts the error of a commit. LMDB reports a short write as `EIO`, which may only mean a full disk.
    fn explain(&self, env: &Env, code: Code, demand: Demand) -> Error {
        let is_exhausted = || self.space.is_exhausted(env, demand).unwrap_or(false);
        if code == Code::Other(libc::EIO) && is_exhausted() {
            return from_code(Code::Other(libc::ENOSPC), env.path());
        }
        env.error(code)
    }
}

/// Whether a failed commit leaves everything since the last sync in an unknown state. The file size limit, a
/// short write to a full disk and LMDB's own errors do not. Any other error of the system does, even
/// `ENOSPC`, because a sync may have reported it.
fn is_disk_failure(code: Code, error: &Error) -> bool {
    match code {
        Code::Other(libc::EFBIG) => false,
        Code::Other(libc::EIO) => !matches!(error, Error::Full(_)),
        Code::Other(_) => true,
        _ => false,
    }
}

/// Writes a batch. Keys that sort after all existing ones, as revisions do, are appended, which is faster and
/// fills pages completely.
fn apply(txn: &mut WriteTxn<'_>, env: &Env, ops: &[Op]) -> raw::Result<()> {
    let mut appends = [true; Table::ALL.len()];
    let mut values = Values::new(txn, env.dbis(), env.page_bytes() as usize)?;
    for op in ops {
        let has_appended = appends[op.table.index()] && op.value.is_some();
        env.touched_by_writer(if has_appended { op.key.len() } else { SEEK_BYTES });
        let dbi = env.dbis().part(op.table.into());
        let appends = &mut appends[op.table.index()];
        match (long_keys::tail(&op.key), &op.value) {
            (Some(tail), value) => {
                let head = long_keys::head(&op.key);
                let bucket = txn.get(dbi, head)?.unwrap_or_default();
                match long_keys::edit(&bucket, tail, value.as_deref())? {
                    bucket if bucket.is_empty() => txn.delete(dbi, head).map(drop)?,
                    bucket => txn.put(dbi, head, &bucket)?,
                }
            }
            (None, None) => values.delete(txn, op.table, &op.key)?,
            (None, Some(value)) => {
                *appends = values.put(txn, (op.table, &op.key), value, *appends)?;
            }
        }
    }
    Ok(())
}

impl Engine for Lmdb {
    fn name(&self) -> &'static str {
        NAME
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        let env = self.env();
        let mut reader = env.read()?;
        let value = reader.lookup(table)?.find(key)?.map(Bytes::copy_from_slice);
        Ok(value)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        let env = self.env();
        let mut reader = env.read()?;
        let mut lookup = reader.lookup(table)?;
        for (at, key) in keys.iter().enumerate() {
            if visit(at, lookup.find(key)?).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        if to.is_some_and(|to| to <= from) {
            return Ok(());
        }
        let env = self.env();
        let reader = env.read()?;
        env.scan(reader.txn(), table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        if batch.ops().iter().any(|op| op.key.is_empty()) {
            return Err(engine("a key must not be empty"));
        }
        let mut writer = self.writer.lock();
        while writer.backlog.as_ref().is_some_and(DefragBacklog::is_full) {
            self.caught_up.wait(&mut writer);
        }
        if writer.is_failed {
            return Err(engine("a commit has failed; the engine must be opened again"));
        }
        let env = self.env();
        if batch.is_empty() {
            let synced = if durability == Durability::Synced { env.sync() } else { Ok(()) };
            return synced.inspect_err(|_| {
                writer.is_failed = true;
                self.dir.note_failure();
            });
        }
        let demand = Demand::of(batch, env.page_bytes());
        let taken = writer.space.take(&env, demand, self.options.max_bytes);
        let done = taken
            .and_then(|()| writer.set_durability(&env, durability))
            .and_then(|()| writer.commit(&env, batch.ops(), demand, &self.options));
        if writer.is_failed {
            self.dir.note_failure();
        }
        done?;
        if let Some(backlog) = &mut writer.backlog {
            backlog.note(batch);
        }
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        self.commit(&Batch::new(), Durability::Synced)
    }

    fn size(&self) -> Result<Size> {
        let env = self.env();
        let usage = env.usage()?;
        let mut free = self.free.lock();
        let free_bytes = match *free {
            Some((as_of, bytes)) if as_of == usage => bytes,
            _ => env.idle_bytes()?,
        };
        *free = Some((usage, free_bytes));
        let total_bytes = usage.total_bytes;
        Ok(Size { total_bytes, in_use_bytes: total_bytes.saturating_sub(free_bytes) })
    }

    fn defragment(&self) -> Result<()> {
        let _copying = self.copying.lock();
        let old = self.env();
        // The reader and the backlog begin under one lock, so that each commit is in exactly one of them.
        let (reader, generation) = {
            let mut writer = self.writer.lock();
            let reader = old.read()?;
            writer.backlog = Some(DefragBacklog::spooled_in(old.path().with_file_name(".")));
            (reader, writer.generation + 1)
        };
        let replaced = self.replace(&old, reader, generation);
        if replaced.is_err() {
            self.writer.lock().backlog = None;
            drop(self.dir.remove(&self.dir.temporary_path(generation)));
        }
        self.caught_up.notify_all();
        if replaced.is_ok() {
            old.replaced(&self.dir);
        }
        self.dir.end_replacing(generation);
        replaced
    }

    fn check_files(&self) -> Result<()> {
        // The lock keeps a defragmentation from removing the file meanwhile.
        let env = self.env.read();
        oxetcd_storage::internal::engine_dir::check_same_file(env.path(), env.pages().file())
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(LmdbCheckpoint::new(self.env())?))
    }
}

// A checkpoint: a long-lived read transaction. Commits continue, but the pages that it references are not
// reused until it is dropped, so the file may grow. They do not count as in use.

pub(crate) struct LmdbCheckpoint {
    // Before `env`: fields drop in order, and the transaction must end before the environment closes.
    txn: ReadTxn,
    env: Arc<Env>,
}

impl LmdbCheckpoint {
    pub(crate) fn new(env: Arc<Env>) -> Result<Self> {
        let txn = env.begin_read()?;
        env.view_begins(txn.snapshot());
        Ok(LmdbCheckpoint { txn, env })
    }
}

impl Drop for LmdbCheckpoint {
    fn drop(&mut self) {
        self.env.view_ends(self.txn.snapshot());
    }
}

impl Checkpoint for LmdbCheckpoint {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.env.scan(&self.txn, table, from, None, visit)
    }
}

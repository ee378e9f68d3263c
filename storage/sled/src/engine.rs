//! The sled engine, which tracks the current database and serialises writers.
//!
//! Databases are numbered, and each is called a *generation*. A defragmentation copies the records into the
//! next generation while commits continue, replays those commits on the copy, and then switches to it. Every
//! commit syncs the journal, even a buffered one.

use crate::{
    Options,
    error::{NAME, engine},
    files::Dir,
    space,
    store::Store,
    undo::View,
};
use bytes::Bytes;
use oxetcd_fs::SyncPace;
use oxetcd_storage::{
    Batch, Checkpoint, DefragBacklog, Durability, Engine, Result, Size, Table, Visit, catch_up,
};
use parking_lot::{Condvar, Mutex, RwLock};
use std::{path::Path, sync::Arc};

/// The sled engine over one directory.
///
/// # Examples
/// ```
/// use oxetcd_storage::{Batch, Durability, Engine, Table};
/// use oxetcd_storage_sled::Sled;
///
/// let dir = tempfile::tempdir()?;
/// let open = || Sled::open(dir.path(), Default::default());
/// open()?.commit(Batch::new().put(Table::Key, "job", "queued"), Durability::Synced)?;
/// assert_eq!(open()?.get(Table::Key, b"job")?, Some("queued".into()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Sled {
    dir: Arc<Dir>,
    options: Options,
    /// Replaced by defragmentation; existing readers keep the old one.
    store: RwLock<Arc<Store>>,
    writer: Mutex<Writer>,
    /// Signalled when the backlog is drained or the defragmentation is aborted.
    caught_up: Condvar,
    /// Held during a defragmentation, so that only one runs at a time.
    copying: Mutex<()>,
}

impl std::fmt::Debug for Sled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sled").finish_non_exhaustive()
    }
}

/// The writer's state.
struct Writer {
    generation: u64,
    /// A commit failed part-way, so no more writes are accepted.
    is_failed: bool,
    /// During a defragmentation: the commits since its view was taken.
    backlog: Option<DefragBacklog>,
}

impl AsMut<Option<DefragBacklog>> for Writer {
    fn as_mut(&mut self) -> &mut Option<DefragBacklog> {
        &mut self.backlog
    }
}

impl Sled {
    /// Opens the engine in the directory `path`, creating it if necessary.
    ///
    /// # Errors
    /// [`Locked`](oxetcd_storage::Error::Locked) while another process, or another engine of this one, uses
    /// the directory; [`Corrupt`](oxetcd_storage::Error::Corrupt) for files that are not ours, of a newer
    /// format or damaged. It creates no database in a directory that holds another engine's.
    pub fn open(path: impl AsRef<Path>, options: Options) -> Result<Self> {
        let dir = Arc::new(Dir::lock(path.as_ref())?);
        let (generation, store) = match dir.current()? {
            Some(current) => {
                let store = Store::open(dir.clone(), &dir.db_path(current.number), &options)?;
                // Finish a defragmentation that a crash has interrupted. The old generation is removed only
                // now that the new one has opened.
                if let Some(replaced) = current.replaced {
                    dir.retire(replaced);
                    dir.abort(replaced);
                }
                dir.end_replacing(current.number);
                dir.end_replacing(current.number + 1);
                (current.number, store)
            }
            None => {
                let path = dir.make(1)?;
                let store = Store::create(dir.clone(), &path, &options)?;
                dir.finish(1)?;
                (1, store)
            }
        };
        let writer = Writer { generation, is_failed: false, backlog: None };
        Ok(Sled {
            dir,
            options,
            store: RwLock::new(Arc::new(store)),
            writer: Mutex::new(writer),
            caught_up: Condvar::new(),
            copying: Mutex::new(()),
        })
    }

    fn store(&self) -> Arc<Store> {
        self.store.read().clone()
    }

    /// Replaces `old` with a copy of what `view` sees.
    fn replace(&self, old: &Store, view: View, generation: u64) -> Result<()> {
        let path = self.dir.make(generation)?;
        let new = Store::create(self.dir.clone(), &path, &self.options)?;
        copy(old, &view, &new)?;
        // Releases the view's undo entries.
        drop(view);
        let repeat = |batch: &Batch| {
            space::check(&new, batch, self.options.max_bytes)?;
            new.apply(batch.ops())
        };
        let mut writer = catch_up(&self.writer, &self.caught_up, repeat, || new.flush())?;
        // Commits are blocked from here on. The copy must be durable before it is marked as complete.
        new.flush()?;
        new.mark_synced();
        if let Err(error) = self.dir.finish(generation) {
            // If the copy is marked as complete all the same, the next open would prefer it, and lose later
            // commits to the old database. So no more commits are allowed then.
            writer.is_failed |= self.dir.is_complete(generation);
            return Err(error);
        }
        writer.generation = generation;
        writer.backlog = None;
        *self.store.write() = Arc::new(new);
        Ok(())
    }
}

/// Copies every table from `old`, as `view` sees it, to the empty `new`, and flushes it.
fn copy(old: &Store, view: &View, new: &Store) -> Result<()> {
    let mut pace = SyncPace::default();
    old.each_chunk(view, |chunk| {
        space::check(new, chunk, None)?;
        let before = new.live_bytes();
        new.apply(chunk.ops())?;
        pace.sync_and_rest((new.live_bytes() - before) as usize, || new.flush())
    })?;
    new.flush()
}

impl Engine for Sled {
    fn name(&self) -> &'static str {
        NAME
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.store().get(table, key)?.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn get_many(
        &self,
        table: Table,
        keys: &[&[u8]],
        visit: &mut oxetcd_storage::VisitFound<'_>,
    ) -> Result<()> {
        let store = self.store();
        for (at, key) in keys.iter().enumerate() {
            if visit(at, store.get(table, key)?.as_deref()).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        if to.is_some_and(|to| to <= from) {
            return Ok(());
        }
        let store = self.store();
        store.scan(&store.view(), table, from, to, visit)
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
        let store = self.store();
        // Only `Synced` commits raise the synced mark. A member can replay `Buffered` commits from its own
        // log, so losing them must not keep it from starting.
        let mark = || (durability == Durability::Synced).then(|| store.mark_synced());
        if batch.is_empty() {
            mark();
            return Ok(());
        }
        space::check(&store, batch, self.options.max_bytes)?;
        let result =
            store.apply(batch.ops()).and_then(|()| store.flush()).and_then(|()| store.shorten_journal());
        writer.is_failed = result.is_err();
        if let (Ok(()), Some(backlog)) = (&result, &mut writer.backlog) {
            backlog.note(batch);
        }
        result.inspect(|()| _ = mark())
    }

    fn sync(&self) -> Result<()> {
        self.commit(&Batch::new(), Durability::Synced)
    }

    fn size(&self) -> Result<Size> {
        let store = self.store();
        let total_bytes = store.size_bytes()?;
        Ok(Size { total_bytes, in_use_bytes: store.live_bytes().min(total_bytes) })
    }

    fn defragment(&self) -> Result<()> {
        let _copying = self.copying.lock();
        // The view and the backlog begin under one lock, so that each commit is in exactly one of them.
        let (old, view, generation) = {
            let mut writer = self.writer.lock();
            if writer.is_failed {
                return Err(engine("a commit has failed; the engine must be opened again"));
            }
            let old = self.store();
            writer.backlog = Some(DefragBacklog::spooled_in(old.path().with_file_name(".")));
            (old.clone(), old.view(), writer.generation + 1)
        };
        let replaced = self.replace(&old, view, generation);
        if replaced.is_err() {
            self.writer.lock().backlog = None;
            self.dir.abort(generation);
        }
        self.caught_up.notify_all();
        if replaced.is_ok() {
            self.dir.retire(generation - 1);
            old.replaced();
        }
        self.dir.end_replacing(generation);
        replaced
    }

    fn check_files(&self) -> Result<()> {
        // A replaced database is removed only after its last handle is dropped.
        self.store().check_journal()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        let store = self.store();
        Ok(Box::new(SledCheckpoint { view: store.view(), store }))
    }
}

struct SledCheckpoint {
    view: View,
    store: Arc<Store>,
}

impl Checkpoint for SledCheckpoint {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.store.scan(&self.view, table, from, None, visit)
    }
}

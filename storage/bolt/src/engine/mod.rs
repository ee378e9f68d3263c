//! The bolt storage engine, which works directly on etcd's database file.
//!
//! The file is a copy-on-write B+ tree. This module connects its one writer with its readers:
//!
//! * The [`Store`](self::store::Store) is the writer. It writes one commit at a time to unused pages.
//! * After each commit, the engine *publishes* the new tree, so that later readers see it.
//! * A [`View`](self::view::View) is a reader of one published commit. It never waits for the writer, and the
//!   pages of its tree are not reused while it exists.
//!
//! # Defragmentation
//! 1. Under the writer lock, it opens a view and starts a *backlog*, which collects all later batches.
//! 2. It writes the view's records to a new file without free pages, while commits continue.
//! 3. It replays the backlog on that copy, the last part under the writer lock, and syncs the copy.
//! 4. Still under the lock, it renames the copy over the original, syncs the directory, and switches to the
//!    copy. Open views go on reading the old file.
//!
//! A crash before the rename leaves the original, which has every commit. No commit goes to the copy alone
//! before the rename is durable. The same procedure restores a file that another program has removed or
//! replaced while it was open.
//!
//! A replaced file is marked as *retired*. If it has no name left and a bbolt program is waiting for its
//! lock, closing it destroys its meta pages, so that the program cannot go on with stale data.
//!
//! The lock order is `copying`, `writer`, `current`.

mod adopt;
mod cache;
mod change;
mod cold;
mod copy;
mod dense;
mod edits;
mod error;
mod file;
mod free;
mod lookup;
mod name;
mod node;
mod read_only;
mod saved_free;
mod space;
mod store;
mod sweep;
mod view;

pub use read_only::ReadOnlyBolt;

use crate::{LockedFile, ReadAt, Reader, meta::Meta};
use bytes::Bytes;
use edits::Edits;
use error::{NAME, failed};
use name::Name;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::{
    Batch, Checkpoint, DefragBacklog, Durability, Engine, Op, Result, Size, Table, Visit, VisitFound,
    catch_up,
    internal::{Resumable, engine_dir},
};
use parking_lot::{Condvar, Mutex, RwLock};
use std::{
    cell::RefCell,
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use store::{CommitOptions, Store};
use sweep::Sweep;
use view::{Published, View};

/// Maximum size of a batch that may use the space reserved for deletions.
const SMALL_BYTES: usize = 64 << 10;
/// Maximum deletions replayed on a copy per commit. Each deletion may rewrite a page, and the old pages are
/// freed only after the commit, so without this limit a small file could double in size.
const CATCH_UP_DELETIONS: usize = 500;
/// Maximum bytes replayed on a copy per commit, because the backlog may not fit into memory.
const CATCH_UP_BYTES: usize = 8 << 20;

/// The engine over one database file.
///
/// # Examples
/// ```
/// use oxetcd_storage::{Batch, Durability, Engine, Table};
/// use oxetcd_storage_bolt::Bolt;
///
/// let dir = tempfile::tempdir()?;
/// let open = || Bolt::open(dir.path().join("db"));
/// open()?.commit(Batch::new().put(Table::Key, "job", "queued"), Durability::Synced)?;
/// assert_eq!(open()?.get(Table::Key, b"job")?, Some("queued".into()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Bolt {
    /// The file's path, and the logic that replaces the file there.
    name: Arc<Name>,
    /// The newest commit, for readers. A defragmentation replaces it, and existing readers keep the old one.
    current: RwLock<Arc<Published>>,
    writer: Mutex<Writer>,
    /// Signalled when the backlog is drained or the defragmentation is aborted.
    caught_up: Condvar,
    /// Held during a defragmentation, so that only one runs at a time.
    copying: Mutex<()>,
    /// Whether the last attempt to restore an unlinked file has failed.
    is_restore_failing: AtomicBool,
    cache_limit_bytes: u64,
    /// After [`Bolt::resume`]: a view of the commit at opening. It keeps that commit's pages from being
    /// reused until [`Resumable::finish_open`] has checked them and found the free ones.
    unswept: Mutex<Option<View>>,
}

impl std::fmt::Debug for Bolt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Bolt").finish_non_exhaustive()
    }
}

/// The state that the writer lock protects.
struct Writer {
    store: Store,
    /// During a defragmentation: the commits since its view was taken.
    backlog: Option<DefragBacklog>,
}

impl AsMut<Option<DefragBacklog>> for Writer {
    fn as_mut(&mut self) -> &mut Option<DefragBacklog> {
        &mut self.backlog
    }
}

impl Bolt {
    /// Opens or creates the database at `path`, taking bbolt's exclusive lock. A snapshot loses its checksum
    /// at the first commit or defragmentation.
    ///
    /// # Errors
    /// [`oxetcd_storage::Error::Locked`] while another program has it open;
    /// [`oxetcd_storage::Error::Corrupt`] when it is damaged or not a bbolt file. It creates no database in a
    /// directory that holds another engine's.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self> {
        Bolt::open_with(path.into(), Store::open)
    }

    fn open_with(path: PathBuf, open: fn(LockedFile) -> crate::Result<Store>) -> Result<Self> {
        let failed = |error| error::failed_at(&path, error);
        // A database that still has the name of a pending rename must not be taken for a missing one.
        Name::recover(&path)?;
        // A new database is about to be created. It would hide another engine's data, or overwrite a
        // temporary copy that is the only one left.
        if !path.metadata().is_ok_and(|file| file.len() > 0)
            && let Some(dir) = std::path::absolute(&path)?.parent().filter(|dir| dir.is_dir())
        {
            engine_dir::refuse_other_engines(NAME, dir)?;
            Name::keep_orphans(&path)?;
        }
        let mut locked = LockedFile::open_or_create(&path).map_err(failed)?;
        let name = Name::new(&path)?;
        let temporary = name.temporary(&locked)?;
        if locked.total_bytes()? == 0 {
            // Write the empty database under a temporary name, so that a crash cannot leave half of one.
            let made = dense::write(&temporary, None).map_err(failed)?;
            name.replace(&temporary, &made, &locked)?;
            std::mem::replace(&mut locked, made).set_retired();
            name.finish_rename(&locked)?;
        } else {
            // Remove the copy that a killed defragmentation may have left behind. Its name has this file's
            // inode number, so its original is here, with every commit.
            let _ = fs::remove_file(temporary);
        }
        // The previous process may have been killed between a rename and its sync. Commits to this file would
        // be lost if a power cut undid that rename.
        name.sync()?;
        Ok(Bolt::over(open(locked).map_err(failed)?, name))
    }

    /// Opens the engine on a reader from [`Reader::open_alone`], keeping its lock. `path` is the reader's
    /// file.
    ///
    /// # Errors
    /// As [`Bolt::open`].
    pub fn from_reader(reader: Reader, path: impl Into<PathBuf>) -> Result<Self> {
        Ok(Bolt::over(Store::open(reader.into_source()).map_err(failed)?, Name::new(&path.into())?))
    }

    fn over(store: Store, name: Arc<Name>) -> Self {
        let current = Published::new(&store);
        Bolt {
            name,
            unswept: Mutex::new(store.token().map(|_| current.view())),
            current: RwLock::new(current),
            writer: Mutex::new(Writer { store, backlog: None }),
            caught_up: Condvar::new(),
            copying: Mutex::default(),
            is_restore_failing: AtomicBool::new(false),
            cache_limit_bytes: u64::MAX,
        }
    }

    /// Limits the cache of pages, which otherwise takes up to 56 MiB. The kernel's page cache is not
    /// affected.
    #[must_use]
    pub fn with_cache_limit(mut self, bytes: u64) -> Self {
        self.cache_limit_bytes = bytes;
        self.writer.get_mut().store.file.cache.limit(bytes);
        self
    }

    fn view(&self) -> View {
        self.current.read().view()
    }

    /// Performs steps 2 to 4 of a defragmentation: copies `view` to `temporary`, replays the backlog, and
    /// switches to the copy.
    fn replace(&self, view: View, temporary: &Path) -> Result<()> {
        let is_ours = view.reader().is_last_commit_ours().map_err(failed)?;
        #[cfg(feature = "failpoints")]
        fail_at("defragOpenFileError")?;
        let copy = dense::write(temporary, Some(&view.reader())).map_err(failed)?;
        #[cfg(feature = "failpoints")]
        fail_at("defragdbFail")?;
        // From here on, commits to the original may reuse the view's pages.
        drop(view);
        let store = Store::open(copy).map_err(failed)?;
        store.file.cache.limit(self.cache_limit_bytes);
        // A signed meta page tells startup that etcd has not written the file since we did. The copy must
        // give the same answer as the original, so it is signed only if the original was.
        if is_ours {
            // This overwrites the newest meta page in place, which is safe only because a crash discards the
            // copy. The last `flush` syncs it.
            store.write_meta(store.meta())?;
        }
        // The backlog's batches are merged into larger commits. With one commit per batch, the copy would be
        // no faster than the original, and could never catch up.
        let file = store.file.clone();
        let copy = RefCell::new(DefragCopy { store, missed: Vec::new(), deletions: 0, bytes: 0 });
        let flush = || copy.borrow_mut().flush();
        let mut writer =
            catch_up(&self.writer, &self.caught_up, |batch| copy.borrow_mut().repeat(batch), flush)?;
        // Commits are blocked from here on, so this makes the copy complete and durable.
        flush()?;
        // A commit that has failed is not in the backlog, although a part of it may be in the original.
        // Switching to the copy would also clear that failure, and let commits continue.
        writer.store.check_usable().map_err(failed)?;
        // The copy has the same records, so the cache of their index stays valid.
        copy.borrow_mut().store.set_token(writer.store.token()).map_err(failed)?;
        #[cfg(feature = "failpoints")]
        oxetcd_hooks::failpoints::hit("defragBeforeRename");
        if !self.name.replace(temporary, &file.locked, &writer.store.file.locked)? {
            // Another engine has taken over the path with newer data, which this copy must not replace.
            return Ok(());
        }
        // If the sync fails, a power cut may leave either file at the path. A further commit could go to the
        // wrong one, so none is allowed.
        self.name.sync().inspect_err(|_| writer.store.is_failed = true)?;
        let store = copy.into_inner().store;
        *self.current.write() = Published::new(&store);
        let old = std::mem::replace(&mut writer.store, store);
        old.file.locked.set_retired();
        // Closing the old file may take a while.
        drop(writer);
        Ok(())
    }

    /// Repeats the rename of a defragmented copy, if an earlier attempt has failed.
    fn finish_rename(&self) -> std::io::Result<()> {
        if !self.name.is_pending() {
            return Ok(());
        }
        self.name.finish_rename(&self.writer.lock().store.file.locked)
    }

    /// Rewrites the file if another program has removed, moved or replaced it. The open file is then the only
    /// good copy, and the next startup would not find it. For the same reason, a failure here is only logged:
    /// stopping the member would lose that copy.
    fn restore_if_unlinked(&self) {
        // A pending rename fails while readers have the old file open. That can be ignored, because the data
        // has another name meanwhile, and the first failure was logged.
        let _ = self.finish_rename();
        if self.name.is_pending() {
            return;
        }
        // A failed store is not restored, because a defragmentation refuses to switch to a copy of it.
        let is_unlinked = {
            let store = &self.writer.lock().store;
            !store.is_failed
                && store.file.locked.file().metadata().is_ok_and(|file| self.name.has_lost(&file))
        };
        // A superseded engine has lost its path to a received snapshot, which must stay there.
        if !is_unlinked || self.name.is_superseded() {
            return;
        }
        let path = self.name.path().display();
        tracing::warn!(%path, "the open database file was removed or replaced; writing it again");
        let restored = self.defragment();
        if let Err(error) = &restored {
            tracing::error!(%path, %error, "cannot restore the database file; save a snapshot before this member stops");
        }
        self.is_restore_failing.store(restored.is_err(), Ordering::Relaxed);
    }
}

/// A defragmented copy, and the changes not yet committed to it.
struct DefragCopy {
    store: Store,
    missed: Vec<Op>,
    /// The number of deletions in `missed`, and the memory that `missed` takes.
    deletions: usize,
    bytes: usize,
}

impl DefragCopy {
    /// Adds a batch of the backlog, and commits the collected changes once there are enough.
    fn repeat(&mut self, batch: &Batch) -> Result<()> {
        self.missed.extend_from_slice(batch.ops());
        self.deletions += batch.ops().iter().filter(|op| op.value.is_none()).count();
        self.bytes += bytes(batch) + size_of_val(batch.ops());
        let is_full = self.deletions >= CATCH_UP_DELETIONS
            || self.bytes >= Limit::DefragReplayBytes.cap(CATCH_UP_BYTES);
        if CodePath::DefragReplayCommitted.taken_if(is_full) { self.flush() } else { Ok(()) }
    }

    /// Commits the collected changes to the copy, and syncs it.
    fn flush(&mut self) -> Result<()> {
        self.deletions = 0;
        self.bytes = 0;
        let mut edits = Edits::of(&self.missed.drain(..).collect())?.in_any_pieces();
        // The copy has no readers, and is discarded if this fails, so it needs no reserve for deletions.
        let options = CommitOptions { may_use_reserve: true, durability: Durability::Buffered };
        while !edits.is_empty() {
            self.store.commit(&mut edits, &[], options).map_err(failed)?;
        }
        self.store.sync().map_err(failed)
    }
}

impl Engine for Bolt {
    fn name(&self) -> &'static str {
        NAME
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.view().get(table, key).map_err(failed)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        self.view().get_many(table, keys, visit).map_err(failed)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.view().visit_until(table, from, to, visit).map_err(failed)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        let mut edits = Edits::of(batch)?;
        // Restoring copies the whole file, so after a failure it is not tried at every commit. But a synced
        // commit allows the WAL to be trimmed, so it is worth another attempt.
        if durability == Durability::Synced || !self.is_restore_failing.load(Ordering::Relaxed) {
            self.restore_if_unlinked();
        }
        let mut writer = self.writer.lock();
        // A running defragmentation has to keep this batch too. Wait until its backlog has room.
        while writer.backlog.as_ref().is_some_and(DefragBacklog::is_full) {
            self.caught_up.wait(&mut writer);
        }
        let is_synced = durability == Durability::Synced;
        if batch.is_empty() {
            return if is_synced { writer.store.sync().map_err(failed) } else { Ok(()) };
        }
        let current = self.current.read().clone();
        let may_use_reserve = batch.may_use_reserve() && bytes(batch) <= SMALL_BYTES;
        let options = CommitOptions { may_use_reserve, durability };
        // One pass normally commits all edits. The loop repeats if the store has committed only a piece of a
        // compaction, or if the disk was full and there is something else to try. A reader that opens after
        // `views` has listed them gets the newest tree, and the commit overwrites no page of that tree.
        while !edits.is_empty() {
            let Err(error) = writer.store.commit(&mut edits, &current.views(), options).map_err(failed)
            else {
                // Each piece is published at once. The next piece reuses the pages that this one has
                // replaced, so no new reader may get the previous tree.
                current.publish(&writer.store);
                continue;
            };
            // A full disk leaves the file intact, unless it was a sync or the meta page that failed.
            let is_full = matches!(error, oxetcd_storage::Error::Full(_)) && !writer.store.is_failed;
            if !is_full {
                return Err(error);
            }
            if writer.store.make_room().map_err(failed)? {
                continue;
            }
            // The free space may consist of single pages, where a leaf of several pages has no place.
            // Splitting that leaf adds pages, so it is the last resort: it is tried once, only for a small
            // batch that deletes, and only if the caller cannot divide the batch any further.
            if !may_use_reserve || batch.allows_pieces() || edits.splits_all {
                return Err(error);
            }
            edits.splits_all = true;
        }
        // A batch that fails is not noted, even if some of its pieces were committed. Those hold only
        // deletions of a compaction, which the caller or the next startup repeats, so the copy may lack them.
        if let Some(backlog) = &mut writer.backlog {
            backlog.note(batch);
        }
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        self.commit(&Batch::new(), Durability::Synced)
    }

    fn size(&self) -> Result<Size> {
        let writer = self.writer.lock();
        Ok(size(writer.store.meta(), writer.store.unused_pages()))
    }

    fn defragment(&self) -> Result<()> {
        let _copying = self.copying.lock();
        self.name.check_dir()?;
        self.finish_rename()?;
        // The view and the backlog begin under one lock, so that each commit is in exactly one of them.
        let (view, temporary) = {
            let mut writer = self.writer.lock();
            let temporary = self.name.temporary(&writer.store.file.locked)?;
            writer.backlog = Some(DefragBacklog::spooled_in(temporary.with_file_name(".")));
            (self.view(), temporary)
        };
        let replaced = self.replace(view, &temporary);
        self.writer.lock().backlog = None;
        if self.name.is_pending() {
            // The copy is the database now, and must not be removed. Its rename may succeed now that the old
            // file is closed. If not, a later commit tries again.
            let _ = self.finish_rename();
        } else {
            // The file still exists only if the defragmentation was aborted.
            let _ = fs::remove_file(temporary);
        }
        self.caught_up.notify_all();
        replaced
    }

    fn check_files(&self) -> Result<()> {
        let is_missing = || {
            let current = self.current.read().clone();
            self.name.is_missing(current.file())
        };
        // Between its rename and its switch to the copy, a defragmentation makes the file look replaced. It
        // holds the writer lock for that time, so check again under the lock.
        let is_confirmed = || {
            let _writer = self.writer.lock();
            is_missing()
        };
        if is_missing() && is_confirmed() { Err(engine_dir::lost(self.name.path())) } else { Ok(()) }
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(self.view()))
    }

    fn is_backup(&self) -> bool {
        self.writer.lock().store.has_checksum()
    }

    fn resumable(&self) -> Option<&dyn Resumable> {
        Some(self)
    }
}

impl Drop for Bolt {
    fn drop(&mut self) {
        // Do not restore a backup that was only read. It holds nothing new, and a newer backup may have taken
        // its name.
        if !self.is_backup() {
            self.restore_if_unlinked();
        }
        // Closing need not sync: the last buffered commit stays as durable as its caller asked for, and the
        // next open syncs the file.
        let store = &mut self.writer.get_mut().store;
        if self.name.is_superseded() {
            store.file.locked.set_retired();
        } else if let Err(error) = store.close() {
            tracing::warn!(%error, "cannot save the list of free pages; the next start will search for them");
        }
    }
}

#[cfg(feature = "failpoints")]
fn fail_at(point: &str) -> std::io::Result<()> {
    oxetcd_hooks::failpoints::returned(point).map_or(Ok(()), |text| Err(std::io::Error::other(text)))
}

fn size(meta: Meta, unused_pages: u64) -> Size {
    let used = meta.high_water.saturating_sub(unused_pages);
    Size { total_bytes: meta.high_water * meta.page_bytes, in_use_bytes: used * meta.page_bytes }
}

fn bytes(batch: &Batch) -> usize {
    batch.ops().iter().map(|op| op.key.len() + op.value.as_ref().map_or(0, Bytes::len)).sum()
}

// Opens a file without reading its trees, for a member that has a cache of its key index.
//
// The meta page's *token* tells the member that its cache describes this file. The checks and the search for
// free pages, which an ordinary open does first, are done later by [`Resumable::finish_open`].

impl Bolt {
    /// As [`Bolt::open`], but keeps the file's token, which `open` erases with its first commit. If there is
    /// a token, no tree is read. Call [`Resumable::finish_open`] soon, because the file grows until then: the
    /// pages of the commit at opening are not reused, and unless the file was closed cleanly, neither are its
    /// free pages.
    ///
    /// # Errors
    /// As [`Bolt::open`].
    #[doc(hidden)]
    pub fn resume(path: impl Into<PathBuf>) -> Result<Self> {
        Bolt::open_with(path.into(), Store::resume)
    }
}

impl Resumable for Bolt {
    fn token(&self) -> Option<u128> {
        self.writer.lock().store.token()
    }

    fn set_token(&self, token: Option<u128>) -> Result<()> {
        let mut writer = self.writer.lock();
        writer.store.set_token(token).map_err(failed)?;
        // A new token is a commit too, and readers must have each commit before the next one frees pages.
        self.current.read().publish(&writer.store);
        Ok(())
    }

    fn finish_open(&self, visit: &mut Visit<'_>) -> Result<bool> {
        let mut unswept = self.unswept.lock();
        // Without a view, the file had no token or was swept before, and its free pages are known. `false`
        // only says that `visit` has not seen the records.
        let Some(view) = &*unswept else { return Ok(false) };
        // Commits continue meanwhile. They use none of the pages that were free at opening unless the store
        // knows those already, so the result is still valid when it is added.
        let swept = Sweep::plan(view.reader()).and_then(|sweep| sweep.find_free_pages(visit));
        let Some(free) = swept.map_err(failed)? else { return Ok(false) };
        // The store ignores these pages if it already knows its free ones, from a saved list or because it is
        // now a defragmented copy.
        self.writer.lock().store.add_free_pages(free);
        *unswept = None;
        Ok(true)
    }
}

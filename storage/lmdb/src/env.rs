//! One open data file.
//!
//! LMDB maps the whole file. The map is reserved far larger than the file, since address space is free and
//! the file is not extended by it, so in practice it never moves. Where less address space is available, or
//! after the disk was nearly full, [`Env::grow`] remaps it. Readers are hardly affected: they use `pread`,
//! not the map.
//!
//! Read transactions are pooled: each keeps its slot in LMDB's reader table, so reusing one costs two atomic
//! writes instead of a lock.

use crate::{
    Options,
    error::{engine, from_code, from_io},
    files::{self, Dir},
    long_keys,
    lookup::Scratch,
    open, os,
    pages::{Pages, Tree},
    part::Part,
    raw::{self, Dbis, ReadTxn, View, WriteTxn},
    resident::Resident,
    rest,
    scan::Scan,
};
use lmdb::{Environment, Error as Code};
use oxetcd_storage::{Error, Result, Table, UnlinkedFile, Visit};
use parking_lot::{Mutex, RecursiveRwLock, RwLock};
use std::{
    fs::File,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

/// Capacity of the pool of read transactions.
const POOLED_MAX: usize = 64;

/// An open data file and its tables.
pub(crate) struct Env {
    // Before `env`: fields drop in order, and transactions must end before the environment closes.
    idle: Mutex<Vec<Idle>>,
    env: Environment,
    dbis: Dbis,
    /// Read-locked while the map is accessed, write-locked while it is remapped.
    map: RecursiveRwLock<()>,
    resident: Resident,
    pages: Pages,
    /// Cached tree roots of the newest commit that was read.
    trees: RwLock<[Option<Tree>; Part::COUNT]>,
    /// The commits that long-lived readers see.
    views: Mutex<Vec<usize>>,
    path: PathBuf,
    page_bytes: u64,
    /// Set once the file is replaced. Declared after all users of the file, so that its space is freed last.
    unlinked: OnceLock<UnlinkedFile>,
    /// The directory stays locked until the last reader of this file is gone.
    _dir: Arc<Dir>,
}

/// A pooled read transaction with its buffers.
pub(crate) struct Idle {
    pub(crate) txn: ReadTxn,
    pub(crate) scratch: Scratch,
    /// For further pieces of long values.
    pub(crate) rest: Scratch,
}

/// How much of the file is used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Number of the last commit.
    pub(crate) commit: usize,
    /// Bytes up to the last page ever used.
    pub(crate) total_bytes: u64,
}

impl Env {
    /// Opens the file at `path`, or creates it as `new_generation`.
    pub(crate) fn open(
        dir: Arc<Dir>,
        path: &Path,
        new_generation: Option<u64>,
        options: &Options,
    ) -> Result<Self> {
        if new_generation.is_some() {
            oxetcd_storage::internal::engine_dir::refuse_existing(crate::error::NAME, path)?;
        } else {
            open::settle(path, dir.has_failed())?;
            dir.forget_failure()?;
            open::check_file(path)?;
        }
        files::prepare_lock_file(path)?;
        let env = open::open_reserved(path, options)?;
        let file = File::open(path).map_err(|error| from_io(&error, path))?;
        let page_bytes = env.stat().map_err(|code| from_code(code, path))?.page_size();
        let resident = Resident::new(os::find_map(&file), options.resident_bytes);
        let pages = Pages::new(file, page_bytes as usize);
        let dbis = open::open_tables(&env, path, new_generation)?;
        Ok(Env {
            idle: Mutex::default(),
            env,
            dbis,
            map: RecursiveRwLock::new(()),
            resident,
            pages,
            trees: RwLock::default(),
            views: Mutex::default(),
            path: path.to_owned(),
            page_bytes: page_bytes.into(),
            unlinked: OnceLock::new(),
            _dir: dir,
        })
    }

    /// Handles of its parts.
    pub(crate) fn dbis(&self) -> &Dbis {
        &self.dbis
    }

    /// Where the file is.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Updates the path after a rename.
    pub(crate) fn renamed(&mut self, path: PathBuf) {
        self.path = path;
    }

    /// Unlinks this replaced file. Its space is freed when the last reader ends.
    pub(crate) fn replaced(&self, dir: &Dir) {
        if let Some(unlinked) = dir.remove(&self.path) {
            // A file is replaced only once.
            let _ = self.unlinked.set(unlinked);
        }
    }

    /// The page size in bytes.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.page_bytes
    }

    /// Converts an LMDB error code.
    pub(crate) fn error(&self, code: Code) -> Error {
        from_code(code, &self.path)
    }

    /// A read transaction for an owner that keeps this environment alive.
    pub(crate) fn begin_read(&self) -> Result<ReadTxn> {
        Ok(self.begin()?.txn)
    }

    /// A transaction that sees the newest commit, out of the pool if there is one.
    pub(crate) fn begin(&self) -> Result<Idle> {
        let idle = self.idle.lock().pop();
        // LMDB reads the meta page through the map.
        let _map = self.map.read();
        let begun = match idle {
            Some(mut idle) => idle.txn.renew().map(|()| idle),
            None => ReadTxn::begin(&self.env).map(|txn| Idle {
                txn,
                scratch: Scratch::default(),
                rest: Scratch::default(),
            }),
        };
        begun.map_err(|code| self.error(code))
    }

    /// Returns a reset transaction to the pool.
    pub(crate) fn end(&self, idle: Idle) {
        let mut all = self.idle.lock();
        if all.len() < POOLED_MAX {
            all.push(idle);
        }
    }

    /// The file's pages, for lookups.
    pub(crate) fn pages(&self) -> &Pages {
        &self.pages
    }

    /// Locks the map for reading through `txn`.
    pub(crate) fn view<'v>(&'v self, txn: &'v ReadTxn) -> View<'v> {
        View::new(txn, &self.map)
    }

    /// The root of a part's tree as of `txn`.
    pub(crate) fn tree(&self, txn: &ReadTxn, part: Part) -> Result<Tree> {
        let snapshot = txn.snapshot();
        match self.trees.read()[part.index()] {
            Some(tree) if tree.snapshot == snapshot => return Ok(tree),
            _ => {}
        }
        let view = self.view(txn);
        let found = || Tree::parse(snapshot, view.describe(part.name())?.ok_or(Code::Corrupted)?);
        let tree = found().map_err(|code| self.error(code))?;
        let mut trees = self.trees.write();
        let known = &mut trees[part.index()];
        // Cache only the newest tree: a checkpoint's older one is of no use to other readers.
        if known.is_none_or(|known| known.snapshot < snapshot) {
            *known = Some(tree);
        }
        Ok(tree)
    }

    /// A scan of a part from the first record at or after `from`, as of `txn`. Buckets of long keys and first
    /// pieces of long values appear as ordinary records.
    pub(crate) fn walk(&self, txn: &ReadTxn, part: Part, from: &[u8]) -> Result<Scan<'_>> {
        let tree = self.tree(txn, part)?;
        Scan::new(&self.pages, tree, from).map_err(|code| self.error(code))
    }

    /// Visits a range of what `txn` sees.
    pub(crate) fn scan(
        &self,
        txn: &ReadTxn,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        let failed = |code| self.error(code);
        let mut records = self.walk(txn, table.into(), long_keys::head(from))?;
        let mut whole = Vec::new();
        let mut scratch = Scratch::default();
        let page_bytes = self.pages.page_bytes();
        while let Some((key, value)) = records.next().map_err(failed)? {
            let flow = if long_keys::is_bucket(key) {
                long_keys::scan(key, value, from, to, visit).map_err(failed)?
            } else if to.is_some_and(|to| key >= to) {
                ControlFlow::Break(())
            } else if rest::may_follow(key, value.len(), page_bytes) {
                whole.clear();
                whole.extend_from_slice(value);
                let tree = self.tree(txn, Part::Rest)?;
                rest::read(&self.pages, tree, (table, key), &mut whole, &mut scratch).map_err(failed)?;
                visit(key, &whole)
            } else {
                visit(key, value)
            };
            if flow.is_break() {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Runs `write` in the write transaction and commits. The caller is the only writer.
    pub(crate) fn write<T>(&self, write: impl FnOnce(&mut WriteTxn<'_>) -> raw::Result<T>) -> raw::Result<T> {
        let mut txn = WriteTxn::begin(&self.env)?;
        let out = write(&mut txn)?;
        txn.commit()?;
        Ok(out)
    }

    /// Records that a commit touched about `bytes` of the map.
    pub(crate) fn touched_by_writer(&self, bytes: usize) {
        let _map = self.map.read();
        self.resident.touched(bytes);
    }

    /// Sets whether a commit syncs its meta page too, or leaves that to the next one.
    pub(crate) fn set_meta_sync(&self, on: bool) -> Result<()> {
        raw::set_meta_sync(&self.env, on).map_err(|code| self.error(code))
    }

    /// Turns the syncing of commits on or off.
    pub(crate) fn set_sync(&self, on: bool) -> Result<()> {
        raw::set_sync(&self.env, on).map_err(|code| self.error(code))
    }

    /// Syncs all commits.
    pub(crate) fn sync(&self) -> Result<()> {
        self.env.sync(true).map_err(|code| self.error(code))
    }

    /// How much of the file is used.
    pub(crate) fn usage(&self) -> Result<Usage> {
        let _map = self.map.read();
        let info = self.env.info().map_err(|code| self.error(code))?;
        let total_bytes = (info.last_pgno() as u64 + 1) * self.page_bytes;
        Ok(Usage { commit: info.last_txnid(), total_bytes })
    }

    /// Registers a long-lived reader of a commit: its pages are not free until the reader ends.
    pub(crate) fn view_begins(&self, commit: usize) {
        self.views.lock().push(commit);
    }

    /// Unregisters a reader of [`Env::view_begins`].
    pub(crate) fn view_ends(&self, commit: usize) {
        let mut views = self.views.lock();
        if let Some(at) = views.iter().position(|view| *view == commit) {
            views.swap_remove(at);
        }
    }

    /// The oldest commit that has a long-lived reader.
    pub(crate) fn oldest_view(&self) -> Option<usize> {
        self.views.lock().iter().min().copied()
    }

    /// Doubles the map, up to `limit_bytes`; `false` if it is at the limit. The caller is the only writer.
    /// Waits for readers to release the map.
    pub(crate) fn grow(&self, limit_bytes: u64) -> Result<bool> {
        let old = self.map_bytes()?;
        let new = open::map_size(old.saturating_mul(2), limit_bytes);
        Ok(new > old && self.remap(new)?)
    }

    fn map_bytes(&self) -> Result<u64> {
        Ok(self.env.info().map_err(|code| self.error(code))?.map_size() as u64)
    }

    /// Sets the size of the map, which always covers the used pages. Returns whether it has changed. The
    /// caller is the only writer.
    pub(crate) fn remap(&self, bytes: u64) -> Result<bool> {
        let bytes = bytes.max(self.usage()?.total_bytes);
        let (true, Ok(bytes)) = (bytes != self.map_bytes()?, usize::try_from(bytes)) else {
            return Ok(false);
        };
        let map = self.map.write();
        // LMDB unmaps before it maps again; a failure in between would leave readers without a map.
        if !os::can_map(bytes) {
            return Err(engine(format!(
                "{}: no address space for a map of {bytes} bytes",
                self.path.display()
            )));
        }
        self.env.set_map_size(bytes).map_err(|code| self.error(code))?;
        let file = File::open(&self.path).map_err(|error| from_io(&error, &self.path))?;
        self.resident.moved(os::find_map(&file));
        drop(map);
        Ok(true)
    }
}

//! Reads an engine's directory without changing it.
//!
//! Opening LMDB, sled or RocksDB writes: lock tables, recovery, clean-up. So the directory is copied to
//! `$TMPDIR` and the copy is opened, while a shared lock keeps members away from the original.

use crate::DatadirError;
use bytes::Bytes;
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Error, Result, Size, Table, Visit, VisitFound};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use std::{
    fs::{self, File, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::Path,
    sync::Arc,
};
use tempfile::TempDir;

/// A private copy of an engine's directory, removed when dropped.
pub(crate) struct Scratch {
    dir: TempDir,
    lock: Option<File>,
}

impl Scratch {
    /// Locks and copies the directory at `path`.
    pub(crate) fn copy(path: &Path) -> std::result::Result<Self, DatadirError> {
        let lock = lock(&path.join("lock"))?;
        let dir =
            tempfile::Builder::new().prefix("oxetcd-").permissions(Permissions::from_mode(0o700)).tempdir();
        let dir = dir.map_err(|source| DatadirError::Copy { path: path.to_owned(), source })?;
        copy_contents(path, dir.path())?;
        Ok(Scratch { dir, lock })
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Wraps `engine`, which is open on the copy, as a read-only engine. The copy is kept until the wrapper
    /// and its checkpoints are dropped.
    pub(crate) fn hold(self, engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
        Arc::new(OnScratch { inner: engine, scratch: Arc::new(self) })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Unlocks explicitly: closing does not release the lock while a forked child has the descriptor.
        let _ = self.lock.as_ref().map(|lock| flock(lock, FlockOperation::Unlock));
    }
}

/// Takes a shared lock on an engine's lock file. No engine runs in a directory without one.
fn lock(path: &Path) -> std::result::Result<Option<File>, DatadirError> {
    let unreadable = |source| DatadirError::Read { path: path.to_owned(), source };
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(unreadable)?,
    };
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::WOULDBLOCK) => Err(DatadirError::Storage(Error::Locked(path.display().to_string()))),
        Err(errno) => Err(unreadable(errno.into())),
    }
}

fn copy_contents(from: &Path, to: &Path) -> std::result::Result<(), DatadirError> {
    let unreadable = |path: &Path, source| DatadirError::Read { path: path.to_owned(), source };
    for entry in fs::read_dir(from).map_err(|source| unreadable(from, source))? {
        let name = entry.map_err(|source| unreadable(from, source))?.file_name();
        let from = from.join(&name);
        let to = to.join(&name);
        let uncopied = |source| DatadirError::Copy { path: from.clone(), source };
        let kind = from.metadata().map_err(|source| unreadable(&from, source))?.file_type();
        if kind.is_file() {
            let mut file = File::open(&from).map_err(|source| unreadable(&from, source))?;
            File::create_new(to).and_then(|mut copy| io::copy(&mut file, &mut copy)).map_err(uncopied)?;
        } else if kind.is_dir() && name != oxetcd_fs::LOST_AND_FOUND {
            fs::create_dir(&to).map_err(uncopied)?;
            copy_contents(&from, &to)?;
        }
    }
    Ok(())
}

/// An engine or checkpoint with the copy that it reads. Fields drop in order, so it is closed before its
/// files are removed.
struct OnScratch<T> {
    inner: T,
    scratch: Arc<Scratch>,
}

impl Engine for OnScratch<Arc<dyn Engine>> {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.inner.get(table, key)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        self.inner.get_many(table, keys, visit)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.inner.scan(table, from, to, visit)
    }

    fn commit(&self, _batch: &Batch, _durability: Durability) -> Result<()> {
        Err(self.read_only())
    }

    fn size(&self) -> Result<Size> {
        self.inner.size()
    }

    fn defragment(&self) -> Result<()> {
        Err(self.read_only())
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(OnScratch { inner: self.inner.checkpoint()?, scratch: self.scratch.clone() }))
    }
}

impl OnScratch<Arc<dyn Engine>> {
    fn read_only(&self) -> Error {
        Error::Engine { engine: self.name(), message: "it is open for reading only".to_owned() }
    }
}

impl Checkpoint for OnScratch<Box<dyn Checkpoint>> {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.inner.scan(table, from, visit)
    }
}

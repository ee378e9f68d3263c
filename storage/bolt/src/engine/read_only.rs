//! The engine over a file that is only read.

use super::{
    Bolt,
    cache::Cache,
    error::{NAME, failed, failed_at},
    file::DbFile,
    store::used_pages,
    view::Published,
};
use crate::{LockedFile, Reader, meta::Meta};
use bytes::Bytes;
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Error, Result, Size, Table, Visit, VisitFound};
use std::{path::Path, sync::Arc};

/// An engine that refuses commits and defragmentation; see [`Bolt::open_read_only`].
pub struct ReadOnlyBolt {
    published: Arc<Published>,
    size: Size,
}

impl std::fmt::Debug for ReadOnlyBolt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReadOnlyBolt").finish_non_exhaustive()
    }
}

impl Bolt {
    /// Opens an existing database or snapshot for reading, which needs no permission to write. It takes
    /// bbolt's shared lock: other readers may have the file open, but no writer. A snapshot's checksum is not
    /// verified.
    ///
    /// # Errors
    /// [`Error::Locked`] while a writer has the file open; [`Error::Corrupt`] when it is damaged or not a
    /// bbolt file; [`Error::Io`] when it is missing.
    pub fn open_read_only(path: impl AsRef<Path>) -> Result<ReadOnlyBolt> {
        let path = path.as_ref();
        ReadOnlyBolt::open(path).map_err(|error| failed_at(path, error))
    }
}

impl ReadOnlyBolt {
    fn open(path: &Path) -> crate::Result<Self> {
        let locked = LockedFile::open(path)?;
        let meta = Meta::newest(&locked)?;
        let mut unused_pages = 0;
        used_pages(&Reader::at(&locked, meta))?
            .missing(2..meta.high_water, |_, length| unused_pages += length);
        let file = Arc::new(DbFile { locked, cache: Cache::new(meta.page_bytes) });
        Ok(ReadOnlyBolt {
            published: Published::at(file, meta, unused_pages),
            size: super::size(meta, unused_pages),
        })
    }
}

fn refused() -> Error {
    Error::Engine { engine: NAME, message: "the file is open for reading only".into() }
}

impl Engine for ReadOnlyBolt {
    fn name(&self) -> &'static str {
        NAME
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.published.view().get(table, key).map_err(failed)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        self.published.view().get_many(table, keys, visit).map_err(failed)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.published.view().visit_until(table, from, to, visit).map_err(failed)
    }

    fn commit(&self, _: &Batch, _: Durability) -> Result<()> {
        Err(refused())
    }

    fn size(&self) -> Result<Size> {
        Ok(self.size)
    }

    fn defragment(&self) -> Result<()> {
        Err(refused())
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(self.published.view()))
    }

    fn is_read_only(&self) -> bool {
        true
    }
}

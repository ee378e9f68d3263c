//! The open database file: its lock and its cached pages.

use super::cache::Cache;
use crate::{
    LockedFile, ReadAt, Result,
    meta::Meta,
    page::{Bounds, Page},
};
use std::{collections::BTreeMap, fs::File, io, os::unix::fs::FileExt, sync::Arc};

/// Adjacent pages are collected up to this size, which stays in the CPU's cache.
const WRITE_BYTES: usize = 256 << 10;
/// A run of this size is written from its own buffer: copying it costs more than a system call.
const UNBUFFERED_BYTES: usize = 64 << 10;
/// Maximum size of a page-cache folio. The kernel evicts only whole folios.
const FOLIO_BYTES: u64 = 2 << 20;

/// What the leaves of a tree hold.
#[derive(Clone, Copy)]
pub(super) enum Holds {
    Buckets,
    Records,
}

/// A database file under bbolt's exclusive lock.
pub(super) struct DbFile {
    pub(super) locked: LockedFile,
    pub(super) cache: Cache,
}

impl DbFile {
    /// Opens the file and returns its newest durable commit.
    ///
    /// The previous process may have been killed before a sync, so the file is synced first. Or its sync may
    /// have failed, and the kernel's page cache may then hold pages that never reached the disk: a meta page,
    /// or pages beyond the last commit. Both ranges are evicted, so that reads show what is on the disk.
    /// Building on a meta page that only the cache has would overwrite pages of the last durable tree.
    pub(super) fn open(locked: LockedFile) -> Result<(DbFile, Meta)> {
        sync(locked.file())?;
        evict(locked.file(), 0, FOLIO_BYTES);
        let meta = Meta::newest(&locked)?;
        evict(locked.file(), meta.high_water * meta.page_bytes / FOLIO_BYTES * FOLIO_BYTES, 0);
        Ok((DbFile { locked, cache: Cache::new(meta.page_bytes) }, meta))
    }

    /// Page `id`, from the cache or from `source`, which reads this file. The caller must hold a view that
    /// contains the page. Of a leaf with long values, only the keys may be loaded.
    pub(super) fn page(
        &self,
        source: &impl ReadAt,
        bounds: Bounds,
        id: u64,
        holds: Holds,
    ) -> Result<Arc<Page>> {
        if let Some(page) = self.cache.get(id) {
            return Ok(page);
        }
        let page = Arc::new(match holds {
            Holds::Buckets => Page::load(source, bounds, id, Vec::new())?,
            Holds::Records => Page::load_for_lookup(source, bounds, id)?,
        });
        self.cache.insert(&page);
        Ok(page)
    }

    /// Writes pages by id, coalescing adjacent ones.
    pub(super) fn write(&self, page_bytes: u64, pages: &BTreeMap<u64, Vec<u8>>) -> io::Result<()> {
        let all_bytes = pages.values().map(|page| page.len().next_multiple_of(page_bytes as usize));
        let capacity = all_bytes.sum::<usize>().min(WRITE_BYTES);
        let mut begin = 0;
        let mut waiting = Vec::with_capacity(capacity);
        for (&id, page) in pages {
            // The page is being reused, so a cached copy is stale. No reader can cache it again meanwhile,
            // because a page is free only when it is in no reader's tree. Stale copies under the ids of its
            // overflow pages may stay: no tree points to such an id before it is written, and so evicted, as
            // a first page again.
            self.cache.evict(id);
            let offset = id * page_bytes;
            // Pages are padded to their full size, because the kernel would have to read a partly written
            // one.
            let whole_bytes = page.len() - page.len() % page_bytes as usize;
            let (direct, rest) = page.split_at(if whole_bytes >= UNBUFFERED_BYTES { whole_bytes } else { 0 });
            let is_full = waiting.len() + rest.len() > WRITE_BYTES;
            if begin + waiting.len() as u64 != offset || is_full || !direct.is_empty() {
                self.locked.file().write_all_at(&waiting, begin)?;
                self.locked.file().write_all_at(direct, offset)?;
                waiting.clear();
                begin = offset + direct.len() as u64;
            }
            waiting.extend_from_slice(rest);
            waiting.resize(waiting.len().next_multiple_of(page_bytes as usize), 0);
        }
        self.locked.file().write_all_at(&waiting, begin)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        sync(self.locked.file())
    }
}

/// Syncs the file. After a failure it evicts the file from the kernel's page cache, which may hold pages that
/// are marked as written but are not on the disk.
fn sync(file: &File) -> io::Result<()> {
    file.sync_data().inspect_err(|_| evict(file, 0, 0))
}

/// Evicts a range of the file from the kernel's page cache. A `length` of 0 means up to the end.
fn evict(file: &File, offset: u64, length: u64) {
    // Not every file system supports it.
    let _ = oxetcd_storage::fs::drop_page_cache(file, offset, length);
}

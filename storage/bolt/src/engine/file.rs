//! The open database file: its lock, its cached pages, and how it gets and loses its name.

use super::cache::Cache;
use crate::{
    LockedFile, Result,
    meta::Meta,
    page::{Bounds, Page},
};
use oxetcd_storage::Doomed;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
};

/// Names of unfinished copies begin so. etcd's own server removes such files at its start, too.
const TEMPORARY: &str = "tmp-db";
/// Most bytes of one write.
const WRITE_BYTES: usize = 1 << 20;
/// The kernel caches files in aligned pieces of up to this size, and drops whole pieces only.
const FOLIO_BYTES: u64 = 2 << 20;

/// A database file under bbolt's exclusive lock.
pub(super) struct DbFile {
    pub(super) locked: LockedFile,
    cache: Cache,
}

impl DbFile {
    /// Returns the newest commit that the device has.
    ///
    /// The last owner may have been killed before a sync, or its sync may have failed. After a failure the kernel
    /// still shows pages that the device never got: a meta page, or pages behind the last commit.
    pub(super) fn open(locked: LockedFile) -> Result<(DbFile, Meta)> {
        sync(locked.file())?;
        drop_from_kernel(locked.file(), 0, FOLIO_BYTES);
        let meta = Meta::newest(&locked)?;
        drop_from_kernel(locked.file(), meta.high_water * meta.page_bytes / FOLIO_BYTES * FOLIO_BYTES, 0);
        Ok((DbFile { locked, cache: Cache::new(meta.page_bytes) }, meta))
    }

    /// Page `id` of a commit that the caller holds a view of.
    pub(super) fn page(&self, bounds: Bounds, id: u64) -> Result<Arc<Page>> {
        if let Some(page) = self.cache.get(id) {
            return Ok(page);
        }
        let page = Arc::new(Page::load(&self.locked, bounds, id, Vec::new())?);
        self.cache.insert(&page);
        Ok(page)
    }

    /// Writes pages by their ids, neighbours at once.
    pub(super) fn write(&self, page_bytes: u64, pages: &BTreeMap<u64, Vec<u8>>) -> io::Result<()> {
        let (mut begin, mut waiting) = (0, Vec::new());
        for (&id, page) in pages {
            self.cache.evict(id);
            let offset = id * page_bytes;
            if begin + waiting.len() as u64 != offset || waiting.len() >= WRITE_BYTES {
                self.locked.file().write_all_at(&waiting, begin)?;
                waiting.clear();
                begin = offset;
            }
            waiting.extend_from_slice(page);
            waiting.resize(waiting.len().next_multiple_of(page_bytes as usize), 0);
        }
        self.locked.file().write_all_at(&waiting, begin)
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        sync(self.locked.file())
    }
}

impl Drop for DbFile {
    fn drop(&mut self) {
        if self.locked.file().metadata().is_ok_and(|file| file.nlink() == 0) {
            // Another file has replaced this one: a failure here loses nothing.
            let _ = self.locked.retire();
            drop(self.locked.file().try_clone().map(Doomed::from));
        }
    }
}

fn sync(file: &File) -> io::Result<()> {
    file.sync_data().inspect_err(|_| drop_from_kernel(file, 0, 0))
}

/// Makes the next read of a range ask the device. A length of 0 reaches to the end.
#[cfg(target_os = "linux")]
fn drop_from_kernel(file: &File, offset: u64, length: u64) {
    use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
    // It is advice, which not every file system takes.
    let _ = posix_fadvise(file, offset as _, length as _, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
}

#[cfg(not(target_os = "linux"))]
fn drop_from_kernel(_file: &File, _offset: u64, _length: u64) {}

/// Where the successor of `file`, which was opened at `path`, is written.
pub(super) fn temporary(path: &Path, file: &LockedFile) -> io::Result<PathBuf> {
    Ok(path.with_file_name(format!("{TEMPORARY}.{}", file.file().metadata()?.ino())))
}

/// Renames `from` to `to`, durably. With `only_over`, does nothing and answers `false` unless that file is at `to`.
pub(super) fn rename(from: &Path, to: &Path, only_over: Option<&LockedFile>) -> io::Result<bool> {
    // A member may adopt a received snapshot while it defragments: the copy of the old data must not replace that.
    static RENAMING: Mutex<()> = Mutex::new(());
    {
        let _one = RENAMING.lock();
        if let Some(old) = only_over
            && !old.is_at(to)?
        {
            return Ok(false);
        }
        fs::rename(from, to)?;
    }
    sync_name(to).map(|()| true)
}

/// Makes the directory entry of `path` durable.
pub(super) fn sync_name(path: &Path) -> io::Result<()> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
}

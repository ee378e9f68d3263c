//! File system helpers for engines: the directory lock, preallocation and page cache control.
//!
//! The last two need Linux, and do nothing elsewhere. A full disk is then noticed by the write itself, and
//! data that a failed sync has lost may stay readable from the page cache.

use crate::{Error, Result};
use oxetcd_fs::inherit_owner;
use rustix::fs::{FlockOperation, flock};
use std::{
    fs::File,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

/// Converts an I/O error at `path`. A full disk, an exhausted quota and the file size limit become
/// [`Error::Full`].
pub fn from_io(error: &io::Error, path: &Path) -> Error {
    let message = format!("{}: {error}", path.display());
    if is_full(error) { Error::Full(message) } else { Error::Io(io::Error::new(error.kind(), message)) }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge)
}

/// An exclusive lock on an engine's directory, through its file `lock`. Dropping it also runs
/// [`inherit_owner`].
#[derive(Debug)]
pub struct LockedDir {
    path: PathBuf,
    lock: File,
}

impl LockedDir {
    /// Creates the directory with mode 0700 if necessary, and locks it.
    ///
    /// # Errors
    /// [`Error::Locked`] while it is locked, by this process or another; I/O errors.
    pub fn lock(path: &Path) -> Result<Self> {
        let path = &std::path::absolute(path).map_err(|error| from_io(&error, path))?;
        oxetcd_fs::make_dir(path).map_err(|error| from_io(&error, path))?;
        let lock_path = path.join("lock");
        let failed = |error| from_io(&error, &lock_path);
        let lock =
            File::options().create(true).truncate(false).write(true).open(&lock_path).map_err(failed)?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(io::Error::from) {
            Ok(()) => Ok(LockedDir { path: path.to_owned(), lock }),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                Err(Error::Locked(path.display().to_string()))
            }
            Err(error) => Err(failed(error)),
        }
    }

    /// The directory's absolute path, which stays valid when the program changes its working directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for LockedDir {
    fn drop(&mut self) {
        let _ = inherit_owner(&self.path);
        // Closing the file would not release the lock while a child between `fork` and `exec` shares the
        // descriptor.
        let _ = flock(&self.lock, FlockOperation::Unlock);
    }
}

/// The bytes that may still be written to the file system of `path`; `None` if that is unknown. An engine
/// whose library cannot recover from a full disk can use it to refuse a batch with [`Error::Full`] in time.
pub fn free_bytes(path: &Path) -> Option<u64> {
    oxetcd_fs::free_bytes(path)
}

/// Allocates disk space for the bytes `from..end` of `file`, without changing its length. No other thread may
/// change that length meanwhile.
///
/// # Errors
/// When there is not enough space; a partial allocation is released. A file system without preallocation is
/// not an error.
pub fn reserve_space(file: &File, from: u64, end: u64) -> io::Result<()> {
    oxetcd_fs::reserve(file, from, end).or_else(|error| if is_full(&error) { Err(error) } else { Ok(()) })
}

/// Evicts a range of `file` from the page cache, so that the next read goes to the disk. A `length` of 0
/// reaches to the end. Mapped and dirty pages stay.
///
/// # Errors
/// When the file system does not support it.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub fn drop_page_cache(file: &File, offset: u64, length: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(file, offset, std::num::NonZeroU64::new(length), rustix::fs::Advice::DontNeed)?;
    Ok(())
}

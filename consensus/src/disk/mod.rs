//! The file system abstraction that this crate's files go through.
//!
//! The trait states the WAL's assumptions about storage: what is durable after which call. [`OsDisk`] is the
//! real file system. It needs Unix's file locks and permissions, so on other systems the caller brings its
//! own [`Disk`]. [`MemDisk`] loses unsynced data, fills up and fails on command, for tests and the simulator.
//! Wrap either to time its fsyncs. A wrapper must also forward the methods that have defaults.
//!
//! What an implementation promises:
//! * bytes written are visible to reads of the same process at once;
//! * bytes written are durable after `sync_data` of that file, and not before; a crash keeps any subset of
//!   the 512-byte sectors written since;
//! * creating, renaming and removing a name is durable after `sync_dir` of the directory that holds it;
//! * after a failed write or sync, the bytes since the last successful sync are in an unknown state. They
//!   may stay readable until a power cut, and a later sync may succeed without them: see
//!   [`DiskFile::settle`].

#[cfg(unix)]
mod lock;
mod mem;
#[cfg(unix)]
mod os;

pub use mem::{Fault, MemDisk};
#[cfg(unix)]
pub use os::OsDisk;

use std::io;
use std::path::Path;

/// How [`Disk::open`] opens a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Open {
    /// An existing file, for reading. It takes no lock, and a writer's lock does not prevent it.
    Read,
    /// An existing file, for reading and writing, under an exclusive lock.
    Write,
    /// An empty file, for writing, under an exclusive lock. An existing file, such as one that a crash has
    /// left, is emptied once the lock is held.
    Create,
}

/// The file system operations that a log needs.
pub trait Disk: Send + Sync {
    /// Opens a file.
    ///
    /// # Errors
    /// `WouldBlock` when another process holds the lock; otherwise any I/O error.
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn DiskFile>>;

    /// Whether any process, including this one, has the file open for writing. The check neither changes the
    /// file nor locks others out. The default is for a disk that cannot tell. It returns false, because true
    /// would make readers refuse every log on that disk.
    ///
    /// Only [`Disk::open`] keeps two writers apart. This check guards steps that take no lock, so a wrong
    /// `false` lets them read a log that is being written, or move or remove files that are in use.
    ///
    /// # Errors
    /// Any I/O error.
    fn is_locked(&self, _path: &Path) -> io::Result<bool> {
        Ok(false)
    }

    /// The names in a directory, in no order.
    ///
    /// # Errors
    /// `NotFound` when there is no such directory.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Creates a directory and its parents, if missing. Only the owner may read it: a log may hold secrets.
    ///
    /// # Errors
    /// Any I/O error.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Renames a file or directory. A file of the new name is replaced atomically, so that a crash while a
    /// snapshot is saved again leaves either the old file or the new one.
    ///
    /// # Errors
    /// Any I/O error.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// Any I/O error.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory recursively. A missing directory is no error. Only tests call it, to simulate a
    /// lost directory.
    ///
    /// # Errors
    /// Any I/O error.
    fn remove_dir(&self, dir: &Path) -> io::Result<()>;

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// Any I/O error.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
}

/// An open file. Dropping it releases its lock.
pub trait DiskFile: Send {
    /// Reads up to `buf.len()` bytes at `offset`; 0 at the end of the file.
    ///
    /// # Errors
    /// Any I/O error.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes all of `bytes` at `offset`.
    ///
    /// # Errors
    /// Any I/O error; some of the bytes may have been written.
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Makes the file's data and length durable, like `fdatasync`.
    ///
    /// # Errors
    /// Any I/O error. The file must not be written again until it has been [settled](DiskFile::settle) and
    /// read anew: see the module's documentation.
    fn sync_data(&mut self) -> io::Result<()>;

    /// Syncs and drops cached pages, so that reads return what is on disk even after a failed sync.
    ///
    /// The default only syncs, which suffices only if no cache keeps the bytes of a failed sync readable.
    /// [`OsDisk`] drops the pages only on Linux, the only tested system. macOS has no `posix_fadvise` for it.
    ///
    /// # Errors
    /// The error of the sync. The cache is dropped regardless.
    fn settle(&mut self) -> io::Result<()> {
        self.sync_data()
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// Any I/O error.
    fn set_len(&mut self, len: u64) -> io::Result<()>;

    /// Preallocates up to `len` bytes, which read as zeros, so that later writes below it cannot run out of
    /// space and do not change the file's length. A file system that cannot preallocate only sets the length,
    /// and writes can then still find the disk full.
    ///
    /// # Errors
    /// `StorageFull` if the disk is full.
    fn allocate(&mut self, len: u64) -> io::Result<()>;

    /// Checks that preallocating this many bytes would leave room for other files. The WAL asks only for a
    /// spare segment, and after a refusal allocates that segment when it is needed. The default passes.
    ///
    /// # Errors
    /// `StorageFull` if it would not.
    #[doc(hidden)]
    fn check_spare(&self, _len: u64) -> io::Result<()> {
        Ok(())
    }

    /// The file's length in bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file has no bytes.
    ///
    /// # Errors
    /// Any I/O error.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

//! Sources of a file's bytes, and file locking.

use crate::{Error, Result};
use nix::{
    errno::Errno,
    fcntl::{Flock, FlockArg},
};
use oxetcd_storage::{
    UnlinkedFile,
    internal::{FileReads, is_open_for_writing},
};
use std::{
    fs::{File, OpenOptions},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    },
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

/// A source of positioned reads, usable by several readers at once. Its bytes must not change while it is
/// read.
pub trait ReadAt {
    /// Fills `buffer` from `offset`.
    ///
    /// # Errors
    /// On an I/O error, or if the source is too short.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Number of bytes.
    ///
    /// # Errors
    /// On an I/O error.
    fn total_bytes(&self) -> io::Result<u64>;

    /// A hint that these bytes are read soon. They may lie beyond the end. The default does nothing.
    fn will_need(&self, _offset: u64, _length: u64) {}
}

impl ReadAt for File {
    fn will_need(&self, offset: u64, length: u64) {
        oxetcd_storage::internal::read_ahead(self, offset, length);
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        FileExt::read_exact_at(self, buffer, offset)
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }
}

impl ReadAt for [u8] {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let begin = usize::try_from(offset).ok();
        let found = begin.and_then(|begin| self.get(begin..begin.checked_add(buffer.len())?));
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }
}

impl ReadAt for Vec<u8> {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.as_slice().read_exact_at(buffer, offset)
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }
}

impl<S: ReadAt + ?Sized> ReadAt for &S {
    fn will_need(&self, offset: u64, length: u64) {
        (**self).will_need(offset, length);
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        (**self).read_exact_at(buffer, offset)
    }

    fn total_bytes(&self) -> io::Result<u64> {
        (**self).total_bytes()
    }
}

/// A file under one of bbolt's locks: the shared one of readers, or the exclusive one of writers.
#[derive(Debug)]
pub struct LockedFile {
    /// Taken on drop only.
    lock: Option<Flock<File>>,
    is_retired: AtomicBool,
    reads: FileReads,
}

impl LockedFile {
    /// Opens a file for reading, with a shared lock that excludes writers.
    pub(crate) fn open(path: &Path) -> Result<LockedFile> {
        Self::lock(path, OpenOptions::new().read(true), FlockArg::LockSharedNonblock)
    }

    /// Opens a file with an exclusive lock, in order to replace it.
    ///
    /// # Errors
    /// [`Error::InUse`] when another reader or writer has it open.
    pub fn open_alone(path: &Path) -> Result<LockedFile> {
        Self::lock(path, OpenOptions::new().read(true).write(true), FlockArg::LockExclusiveNonblock)
    }

    /// As [`LockedFile::open_alone`], but creates a missing file.
    pub(crate) fn open_or_create(path: &Path) -> Result<LockedFile> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).mode(0o600);
        Self::lock(path, &options, FlockArg::LockExclusiveNonblock)
    }

    /// The file itself.
    pub(crate) fn file(&self) -> &File {
        self.lock.as_ref().expect("taken on drop only")
    }

    fn lock(path: &Path, options: &OpenOptions, how: FlockArg) -> Result<LockedFile> {
        loop {
            let file = match Flock::lock(options.open(path)?, how) {
                Ok(lock) => LockedFile {
                    lock: Some(lock),
                    is_retired: AtomicBool::new(false),
                    reads: FileReads::default(),
                },
                Err((_, Errno::EWOULDBLOCK)) => return Err(Error::InUse),
                Err((_, errno)) => return Err(Error::Io(errno.into())),
            };
            // The previous lock holder may just have replaced the file.
            if file.is_at(path)? {
                return Ok(file);
            }
        }
    }

    /// Whether `path` names this file.
    pub(crate) fn is_at(&self, path: &Path) -> io::Result<bool> {
        let locked = self.file().metadata()?;
        let named = path.metadata()?;
        Ok((locked.dev(), locked.ino()) == (named.dev(), named.ino()))
    }

    /// Marks this file as replaced. When it is dropped and has no other link, a writer waiting for its lock
    /// finds it invalid; readers find it intact.
    ///
    /// # Errors
    /// None at present.
    pub fn retire(&self) -> io::Result<()> {
        self.set_retired();
        Ok(())
    }

    pub(crate) fn set_retired(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        if let Some(lock) = self.lock.take().filter(|_| *self.is_retired.get_mut()) {
            // After an error the file is just closed, as etcd closes it.
            let _ = retire(lock);
        }
    }
}

impl ReadAt for LockedFile {
    fn will_need(&self, offset: u64, length: u64) {
        self.file().will_need(offset, length);
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.reads.read_exact_at(self.file(), buffer, offset)
    }

    fn total_bytes(&self) -> io::Result<u64> {
        Ok(self.file().metadata()?.len())
    }
}

// Closes a database file that a rename has replaced.
//
// Another program may still have the old file open. A reader, such as a backup, must find it intact. But a
// program that has it open for *writing* is bbolt waiting for our lock: bbolt opens the file first, and
// never checks the name again. If it got the stale file, etcd would write to a file without a name, and
// `etcdutl defrag` would rename a copy of stale data over the live database. So if there is such a waiter,
// the meta pages are zeroed, and the waiter fails with `invalid database`.

/// The largest page size of any machine. Both meta pages lie within twice this length.
const PAGE_BYTES_MAX: usize = 64 << 10;
/// How often to look for a waiter. Between `fork` and `exec`, a child process shares our descriptor, and
/// looks like a waiter for a moment.
const CHECKS: usize = 10;
const CHECK_PAUSE: Duration = Duration::from_millis(10);

/// Unlocks and closes the file. One that still has a hard link may be a backup, and is not modified.
pub(crate) fn retire(lock: Flock<File>) -> io::Result<()> {
    // Waiters are detected with file leases, which only Linux has.
    if !cfg!(target_os = "linux") || lock.metadata()?.nlink() > 0 {
        return Ok(());
    }
    // Our own write access must end before that of others can be detected. The shared lock keeps the waiter
    // blocked meanwhile.
    let read_only = reopen(&lock, false)?;
    lock.relock(FlockArg::LockSharedNonblock)?;
    let shared = Flock::lock(read_only, FlockArg::LockSharedNonblock).map_err(|(_, errno)| errno)?;
    drop(lock);
    let has_waiter = (0..CHECKS).all(|check| {
        if check > 0 {
            thread::sleep(CHECK_PAUSE);
        }
        is_open_for_writing(&shared)
    });
    let file = reopen(&shared, true)?;
    if has_waiter {
        return file.write_all_at(&[0; 2 * PAGE_BYTES_MAX], 0);
    }
    drop(shared);
    drop(UnlinkedFile::from(file));
    Ok(())
}

/// A new open file description of an unlinked file. Linux only, as are the leases that it is for.
fn reopen(file: &File, is_writable: bool) -> io::Result<File> {
    OpenOptions::new().read(true).write(is_writable).open(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

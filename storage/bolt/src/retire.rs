//! Closes a database file that a rename has replaced.
//!
//! Another program may still have the old file open. A reader, such as a backup, must find it intact. But a
//! program that has it open for *writing* is bbolt waiting for our lock: bbolt opens the file first, and
//! never checks the name again. If it got the stale file, etcd would write to a file without a name, and
//! `etcdutl defrag` would rename a copy of stale data over the live database. So if there is such a waiter,
//! the meta pages are zeroed, and the waiter fails with `invalid database`.

use nix::fcntl::{Flock, FlockArg};
use oxetcd_storage::{UnlinkedFile, internal::is_open_for_writing};
use std::{
    fs::{File, OpenOptions},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, MetadataExt},
    },
    thread,
    time::Duration,
};

/// The largest page size of any machine. Both meta pages lie within twice this length.
const PAGE_BYTES_MAX: usize = 64 << 10;
/// How often to look for a waiter. Between `fork` and `exec`, a child process shares our descriptor, and
/// looks like a waiter for a moment.
const CHECKS: usize = 10;
const CHECK_PAUSE: Duration = Duration::from_millis(10);

/// Unlocks and closes the file. One that still has a hard link may be a backup, and is not modified.
pub(crate) fn close(lock: Flock<File>) -> io::Result<()> {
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

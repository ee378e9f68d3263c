//! File locks: one writing process per file, be it this program or etcd.
//!
//! Linux has two independent kinds of file locks. etcd takes an open file description lock (`F_OFD_SETLK`);
//! older versions of this program took `flock`. Both are taken here, so a holder of either is detected. On
//! other systems etcd uses `flock` too.
//!
//! On an SMB share the two kinds conflict with each other, unless it is mounted with `nobrl`, so locking
//! fails there. That failure is intended: SMB's locks are mandatory, and would block this process's own
//! readers.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};

/// How often a writer tries to lock. It retries because [`is_taken`] holds a shared `flock` for an instant.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_millis(1);

/// A file under both locks. They are released explicitly: closing the file would not do it while a child
/// between `fork` and `exec` shares the descriptor.
pub(super) struct Locked(Flock<File>);

impl Deref for Locked {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        range::release(&self.0);
    }
}

/// Locks the file until the result is dropped.
///
/// # Errors
/// `WouldBlock` when another process, or another open file of this one, holds the lock.
pub(super) fn take(mut file: File) -> io::Result<Locked> {
    // This lock needs no retry, because `is_taken` only queries it.
    range::take(&file)?;
    let mut attempts = 1;
    loop {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(locked) => return Ok(Locked(locked)),
            Err((returned, Errno::EWOULDBLOCK)) if attempts < ATTEMPTS => file = returned,
            Err((returned, errno)) => {
                range::release(&returned);
                if oxetcd_fs::is_file_on_smb(&returned) {
                    return Err(io::Error::other(
                        "SMB shares are not supported; use a local file system or NFS",
                    ));
                }
                return Err(errno.into());
            }
        }
        attempts += 1;
        std::thread::sleep(PAUSE);
    }
}

/// Whether the file is locked. `file` may be open read-only.
///
/// # Errors
/// Any I/O error.
pub(super) fn is_taken(file: File) -> io::Result<bool> {
    if range::is_taken(&file)? {
        return Ok(true);
    }
    match Flock::lock(file, FlockArg::LockSharedNonblock) {
        Ok(_) => Ok(false),
        Err((_, Errno::EWOULDBLOCK)) => Ok(true),
        Err((_, errno)) => Err(errno.into()),
    }
}

/// Byte-range locks, as etcd takes them.
#[cfg(target_os = "linux")]
mod range {
    use std::fs::File;
    use std::io;

    use nix::errno::Errno;
    use nix::fcntl::{FcntlArg, fcntl};
    use nix::libc;

    /// The whole file, however it grows.
    fn whole() -> libc::flock {
        libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        }
    }

    /// Whether `errno` means that these locks are unsupported, as on kernels before 3.15 and on some file
    /// systems. etcd runs without them there too. The `flock` is never skipped, so a writer still holds one
    /// lock.
    fn is_unsupported(errno: Errno) -> bool {
        matches!(errno, Errno::EINVAL | Errno::ENOSYS | Errno::EOPNOTSUPP)
    }

    pub(super) fn take(file: &File) -> io::Result<()> {
        match fcntl(file, FcntlArg::F_OFD_SETLK(&whole())) {
            Err(Errno::EACCES) => Err(io::ErrorKind::WouldBlock.into()),
            Err(errno) if !is_unsupported(errno) => Err(errno.into()),
            _ => Ok(()),
        }
    }

    pub(super) fn release(file: &File) {
        let unlock = libc::flock { l_type: libc::F_UNLCK as libc::c_short, ..whole() };
        // If this fails, closing the file releases the lock.
        let _ = fcntl(file, FcntlArg::F_OFD_SETLK(&unlock));
    }

    pub(super) fn is_taken(file: &File) -> io::Result<bool> {
        let mut found = whole();
        match fcntl(file, FcntlArg::F_OFD_GETLK(&mut found)) {
            Err(errno) if !is_unsupported(errno) => Err(errno.into()),
            Err(_) => Ok(false),
            Ok(_) => Ok(i32::from(found.l_type) != libc::F_UNLCK),
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod range {
    use std::fs::File;
    use std::io;

    pub(super) fn take(_: &File) -> io::Result<()> {
        Ok(())
    }

    pub(super) fn release(_: &File) {}

    pub(super) fn is_taken(_: &File) -> io::Result<bool> {
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_lock_is_free_though_a_forked_child_shares_the_descriptor() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("0.wal");
        let locked = take(File::create(&path)?)?;
        // A duplicate shares the open file description, as a child's descriptor does.
        let _child = locked.try_clone()?;
        assert!(is_taken(File::open(&path)?)?);
        drop(locked);
        take(File::create(&path)?).map(drop)
    }
}

//! File locks: one writing process per file, be it this program or etcd.
//!
//! Linux has two kinds of locks that do not see each other. etcd takes one on the file's bytes for the open file
//! (`F_OFD_SETLK`), older versions of this program took one on the whole file (`flock`). So here both are taken, and a
//! process that holds either is detected. Elsewhere etcd, too, takes the second kind.

use std::fs::File;
use std::io;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};

/// Who asks whether a file is locked holds a lock of the second kind for an instant. That must not keep an owner out.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_millis(1);

/// Takes the file for this process, as long as it is open.
///
/// # Errors
/// `WouldBlock` when another process has it, or another open file of this one.
pub(super) fn take(mut file: File) -> io::Result<Flock<File>> {
    range::take(&file)?;
    for _ in 1..ATTEMPTS {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Err((returned, Errno::EWOULDBLOCK)) => file = returned,
            other => return other.map_err(|(_, errno)| errno.into()),
        }
        std::thread::sleep(PAUSE);
    }
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| errno.into())
}

/// Whether the file is locked. `file` may be open read-only.
///
/// # Errors
/// What the system says.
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

/// Locks on a file's bytes, as etcd takes them.
#[cfg(target_os = "linux")]
mod range {
    use std::fs::File;
    use std::io;

    use nix::errno::Errno;
    use nix::fcntl::{FcntlArg, fcntl};
    use nix::libc;

    /// All bytes, those to come included.
    fn whole() -> libc::flock {
        libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        }
    }

    /// Kernels before 3.15 and some file systems have no such locks; etcd does without them there, too.
    fn is_unknown(errno: Errno) -> bool {
        matches!(errno, Errno::EINVAL | Errno::ENOSYS | Errno::EOPNOTSUPP)
    }

    pub(super) fn take(file: &File) -> io::Result<()> {
        match fcntl(file, FcntlArg::F_OFD_SETLK(&whole())) {
            Err(Errno::EACCES) => Err(io::ErrorKind::WouldBlock.into()),
            Err(errno) if !is_unknown(errno) => Err(errno.into()),
            _ => Ok(()),
        }
    }

    pub(super) fn is_taken(file: &File) -> io::Result<bool> {
        let mut found = whole();
        match fcntl(file, FcntlArg::F_OFD_GETLK(&mut found)) {
            Err(errno) if !is_unknown(errno) => Err(errno.into()),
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

    pub(super) fn is_taken(_: &File) -> io::Result<bool> {
        Ok(false)
    }
}

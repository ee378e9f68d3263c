//! File leases (`F_SETLEASE`): Linux's way to prove that nobody else has a file open or mapped.
//!
//! The kernel refuses a lease on other systems, on some file systems, and to a user who does not own the
//! file. Nothing is proved then.

use std::{fs::File, io};

/// Takes a write lease, which succeeds only if `file` is the file's only open description. Closing it ends
/// the lease.
pub(crate) fn take_exclusive(file: &File) -> bool {
    sys::take(file, libc::F_WRLCK as _).is_ok()
}

/// Whether the write lease is unbroken. A process that opens the file breaks it, and blocks until `file` is
/// closed.
pub(crate) fn is_exclusive(file: &File) -> bool {
    sys::current(file).is_ok_and(|lease| lease == libc::F_WRLCK as libc::c_int)
}

/// Whether the file is known to be open for writing, in any process. `read_only` must not be open for writing
/// itself.
pub fn is_open_for_writing(read_only: &File) -> bool {
    match sys::take(read_only, libc::F_RDLCK as _) {
        Ok(()) => {
            // Closing the file would release it too.
            let _ = sys::take(read_only, libc::F_UNLCK as _);
            false
        }
        Err(error) => error.kind() == io::ErrorKind::WouldBlock,
    }
}

#[cfg(target_os = "linux")]
mod sys {
    use libc::c_int;
    use std::{fs::File, io, os::fd::AsRawFd};

    /// The libc crate lacks it.
    const F_SETSIG: c_int = 10;

    pub(super) fn take(file: &File, lease: c_int) -> io::Result<()> {
        // A lease break sends SIGIO, which terminates the process by default. SIGURG is ignored by default,
        // and without an owner not even that is sent. Taking the lease sets the owner, hence the order.
        fcntl(file, F_SETSIG, libc::SIGURG)?;
        fcntl(file, libc::F_SETLEASE, lease)?;
        fcntl(file, libc::F_SETOWN, 0).map(drop)
    }

    pub(super) fn current(file: &File) -> io::Result<c_int> {
        fcntl(file, libc::F_GETLEASE, 0)
    }

    #[allow(unsafe_code)]
    fn fcntl(file: &File, command: c_int, argument: c_int) -> io::Result<c_int> {
        // SAFETY: the descriptor is open, and these commands take an integer, not a pointer.
        let result = unsafe { libc::fcntl(file.as_raw_fd(), command, argument) };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
    }
}

#[cfg(not(target_os = "linux"))]
mod sys {
    use libc::c_int;
    use std::{fs::File, io};

    pub(super) fn take(_: &File, _: c_int) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn current(_: &File) -> io::Result<c_int> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

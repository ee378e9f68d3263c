//! Reads that give up instead of waiting for the disk, for threads that serve many clients.
//!
//! A caller wraps its read in [`without_blocking`], and repeats it on another thread if that returns `None`.
//! An engine takes part by reading its files through [`FileReads`]. The mode belongs to the thread, so
//! [`Engine`](crate::Engine) needs no second set of methods, and other engines just block.
//!
//! On Linux, a read with `RWF_NOWAIT` fails if the data is not in the page cache. Some file systems (NFS,
//! ZFS, FUSE) and other operating systems lack that. Treating every read there as a miss would slow cached
//! reads severalfold. So the read blocks instead, and if it was slow, the following reads fail. The thread
//! then waits for the disk at most once, and not once for each record.

use std::{
    cell::Cell,
    fs::File,
    io,
    os::unix::fs::FileExt,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

/// A read that takes longer than this is assumed to have waited for the disk. A cached page takes about a
/// microsecond.
const SLOW_READ: Duration = Duration::from_micros(100);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Blocking,
    Nonblocking,
    /// A read has waited for the disk, so the next one fails.
    Waited,
    /// A read has failed because it would have waited.
    Missed,
}

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::Blocking) };
}

/// Restores the thread's earlier mode, also after a panic.
struct Restore(Mode);

impl Drop for Restore {
    fn drop(&mut self) {
        MODE.set(self.0);
    }
}

/// Runs `read` in non-blocking mode. Returns `None` if a file read would have waited for the disk, even if
/// `read` handled that error. `read` must not write.
pub fn without_blocking<T>(read: impl FnOnce() -> T) -> Option<T> {
    let _restore = Restore(MODE.replace(Mode::Nonblocking));
    let result = read();
    (MODE.get() != Mode::Missed).then_some(result)
}

/// Positioned reads of one file that honour [`without_blocking`].
#[derive(Debug, Default)]
pub struct FileReads {
    lacks_nowait: AtomicBool,
}

impl FileReads {
    /// As [`FileExt::read_exact_at`].
    ///
    /// # Errors
    /// Also `WouldBlock`, within [`without_blocking`].
    pub fn read_exact_at(&self, file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        match MODE.get() {
            Mode::Blocking => return file.read_exact_at(buffer, offset),
            Mode::Waited | Mode::Missed => return Err(miss()),
            Mode::Nonblocking => {}
        }
        if !self.lacks_nowait.load(Ordering::Relaxed) {
            match read_cached(file, buffer, offset) {
                Some(true) => return Ok(()),
                Some(false) => return Err(miss()),
                None => self.lacks_nowait.store(true, Ordering::Relaxed),
            }
        }
        let began = Instant::now();
        file.read_exact_at(buffer, offset)?;
        if began.elapsed() > SLOW_READ {
            MODE.set(Mode::Waited);
        }
        Ok(())
    }
}

fn miss() -> io::Error {
    MODE.set(Mode::Missed);
    rustix::io::Errno::AGAIN.into()
}

/// Reads from the page cache only. Returns whether that filled `buffer`; `None` if the system has no such
/// reads.
#[cfg(target_os = "linux")]
fn read_cached(file: &File, buffer: &mut [u8], offset: u64) -> Option<bool> {
    use rustix::io::{Errno, ReadWriteFlags, preadv2};
    match preadv2(file, &mut [io::IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) {
        Ok(bytes) => Some(bytes == buffer.len()),
        // The file system, an old kernel or a system call filter rejects `RWF_NOWAIT`.
        Err(Errno::OPNOTSUPP | Errno::INVAL | Errno::NOSYS | Errno::PERM) => None,
        // If the file is short or unreadable, the blocking read reports that.
        Err(_) => Some(false),
    }
}

#[cfg(not(target_os = "linux"))]
fn read_cached(_: &File, _: &mut [u8], _: u64) -> Option<bool> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_nowait_a_slow_read_succeeds_and_fails_the_next() {
        // No machine copies this much within `SLOW_READ`.
        let mut buffer = vec![1; 64 << 20];
        let file = tempfile::tempfile().unwrap();
        file.set_len(buffer.len() as u64).unwrap();
        let reads = FileReads { lacks_nowait: true.into() };
        let mut read = |times| (0..times).all(|_| reads.read_exact_at(&file, &mut buffer, 0).is_ok());
        assert_eq!(without_blocking(|| read(1)), Some(true));
        assert_eq!(without_blocking(|| read(2)), None);
        assert!(read(2));
    }
}

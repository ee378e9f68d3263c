//! Measures and preallocates disk space.
//!
//! A file system without a size, such as ramfs or an unlimited tmpfs, reports no free blocks. Its free space
//! is unknown, not zero.
//!
//! A `fallocate` that does not fit takes all free blocks before it fails, and ext4 leaves them with the file.
//! `reserve` and `extend` release them, but other writers find the disk full until then. So if a
//! preallocation is optional, call `check_spare` first. If the space is essential, request it without that
//! check, because a file system may grant more than it reports as free.
#![expect(clippy::disallowed_methods, reason = "this module is the replacement for `statvfs`")]

use rustix::{fs::StatVfs, io::Errno};
use std::{fs::File, io, os::unix::fs::MetadataExt, path::Path};

/// What optional preallocations leave free, for small files such as raft snapshots.
const HEADROOM_BYTES: u64 = 4 << 20;
/// The most blocks that ext4 reports as free but withholds even from root.
const WITHHELD_BLOCKS: u64 = 4096;
/// The unit of a file's block count.
const SECTOR_BYTES: u64 = 512;

/// The free space of a file system.
struct Free {
    user_bytes: u64,
    /// Includes the blocks that are reserved for root.
    root_bytes: u64,
}

impl Free {
    /// `None` if the query failed, or the file system has no size.
    fn of(queried: Result<StatVfs, Errno>) -> Option<Free> {
        let disk = queried.ok().filter(|disk| disk.f_blocks > 0 && disk.f_frsize > 0)?;
        let root_blocks = disk.f_bfree.saturating_sub(WITHHELD_BLOCKS).max(disk.f_bavail);
        Some(Free {
            user_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
            root_bytes: root_blocks.saturating_mul(disk.f_frsize),
        })
    }
}

/// The bytes that any user may still write to the file system of `path`; `None` if that is unknown.
pub fn free_bytes(path: &Path) -> Option<u64> {
    Free::of(rustix::fs::statvfs(path)).map(|free| free.user_bytes)
}

/// [`free_bytes`] for an open file.
pub fn free_bytes_of(file: &File) -> Option<u64> {
    Free::of(rustix::fs::fstatvfs(file)).map(|free| free.user_bytes)
}

/// Checks that allocating the bytes `from..end` of `file` would leave room for other files. Allocates
/// nothing.
///
/// # Errors
/// `StorageFull` if it would not. Unknown free space passes.
pub fn check_spare(file: &File, from: u64, end: u64) -> io::Result<()> {
    let Some(free) = Free::of(rustix::fs::fstatvfs(file)) else { return Ok(()) };
    // An earlier process may have allocated blocks beyond the file's length.
    let missing_bytes = end.saturating_sub(from.max(file.metadata()?.blocks() * SECTOR_BYTES));
    let fits = |free_bytes: u64| missing_bytes <= free_bytes.saturating_sub(HEADROOM_BYTES);
    if fits(free.user_bytes) || (fits(free.root_bytes) && is_host_root()) {
        Ok(())
    } else {
        Err(Errno::NOSPC.into())
    }
}

/// Whether this process may use the blocks that are reserved for root. The root of a rootless container may
/// not, and does not own `/proc`.
fn is_host_root() -> bool {
    rustix::process::geteuid().is_root() && Path::new("/proc").metadata().is_ok_and(|proc| proc.uid() == 0)
}

/// Allocates the bytes `from..end` of `file` without changing its length. No other thread may change that
/// length meanwhile.
///
/// # Errors
/// When the disk is full, or the system cannot preallocate. The file then has the blocks that it had before.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub fn reserve(file: &File, from: u64, end: u64) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    return Ok(allocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, from, end)?);
    #[cfg(not(target_os = "linux"))]
    Err(io::ErrorKind::Unsupported.into())
}

/// Extends `file` with zeros to at least `len` bytes, and allocates them if the system can.
///
/// Only the added bytes are requested: XFS needs free space for the whole request, even for the part that is
/// allocated already.
///
/// # Errors
/// When the disk is full, or fails. The file then has the length and the blocks that it had before.
pub fn extend(file: &File, len: u64) -> io::Result<()> {
    #[cfg(any(target_os = "linux", target_os = "android", target_os = "freebsd"))]
    match allocate(file, rustix::fs::FallocateFlags::empty(), file.metadata()?.len(), len) {
        // The file stays sparse. Writing to every block, as glibc's `posix_fallocate` does, would take
        // seconds.
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => {}
        allocated => return Ok(allocated?),
    }
    if file.metadata()?.len() < len { file.set_len(len) } else { Ok(()) }
}

/// Calls `fallocate`, and releases what a failed call has allocated.
#[cfg(any(target_os = "linux", target_os = "android", target_os = "freebsd"))]
fn allocate(file: &File, flags: rustix::fs::FallocateFlags, from: u64, end: u64) -> Result<(), Errno> {
    use rustix::{
        fs::{fallocate, fstat, ftruncate},
        io::retry_on_intr,
    };
    let allocate_range = |from: u64, end: u64| {
        if end > from { retry_on_intr(|| fallocate(file, flags, from, end - from)) } else { Ok(()) }
    };
    let before = fstat(file)?;
    let Err(error) = allocate_range(from, end) else { return Ok(()) };
    if fstat(file).is_ok_and(|after| after.st_blocks > before.st_blocks) {
        // ext4 punches no holes beyond a file's length, so only truncation frees those blocks. That also
        // frees the earlier reserve, which is allocated again. The first error is the one to report.
        let len = before.st_size as u64;
        let _ = ftruncate(file, len);
        let keeps_length = !flags.is_empty();
        if keeps_length {
            let _ = allocate_range(len, from.max(before.st_blocks as u64 * SECTOR_BYTES));
        }
    }
    Err(error)
}

//! Room on the device, taken before it is needed: a full one is found out before anything is written, and deletions,
//! which need a few new pages before they free any, have some left.

use crate::Result;
use std::{fs::File, io};

/// Room that is left to what frees room.
const SPARE_BYTES: u64 = 2 << 20;
/// Room is reserved in steps of this.
const STEP_BYTES: u64 = 16 << 20;
/// Lengths are whole sectors: tools take any other length for a snapshot with a checksum.
const ALIGN_BYTES: u64 = 4096;

/// Room of one file.
pub(super) struct Room {
    reserved_bytes: u64,
    file_bytes: u64,
}

impl Room {
    /// That of a file of so many bytes.
    pub(super) fn new(file_bytes: u64) -> Self {
        Room { reserved_bytes: file_bytes, file_bytes }
    }

    /// Makes sure of room up to `end`, and that the file is as long.
    ///
    /// # Errors
    /// When there is none.
    pub(super) fn take(&mut self, file: &File, end: u64, frees_room: bool) -> Result<()> {
        let needed = if frees_room { end } else { end + SPARE_BYTES };
        if needed > self.reserved_bytes {
            let mut done = Ok(());
            for wanted in [end + SPARE_BYTES + STEP_BYTES, needed] {
                done = reserve(file, self.reserved_bytes, wanted);
                if done.is_ok() {
                    self.reserved_bytes = wanted;
                    break;
                }
            }
            done?;
        }
        if end > self.file_bytes {
            // In steps: a sync behind a new length has to wait for the file system's journal.
            let stepped = (end + end / 8).min(self.reserved_bytes.saturating_sub(SPARE_BYTES)) / ALIGN_BYTES
                * ALIGN_BYTES;
            let grow = |length| file.set_len(length).map(|()| length);
            self.file_bytes = grow(stepped.max(end)).or_else(|_| grow(end))?;
        }
        Ok(())
    }
}

/// Takes room without changing the file's length. A file system that cannot do it is no error.
#[cfg(target_os = "linux")]
fn reserve(file: &File, from: u64, end: u64) -> io::Result<()> {
    use nix::{
        errno::Errno,
        fcntl::{FallocateFlags, fallocate},
    };
    let (Ok(from), Ok(length)) = (i64::try_from(from), i64::try_from(end - from)) else { return Ok(()) };
    match fallocate(file, FallocateFlags::FALLOC_FL_KEEP_SIZE, from, length) {
        Err(errno @ (Errno::ENOSPC | Errno::EDQUOT | Errno::EFBIG)) => Err(errno.into()),
        _ => Ok(()),
    }
}

#[cfg(not(target_os = "linux"))]
fn reserve(_file: &File, _from: u64, _end: u64) -> io::Result<()> {
    Ok(())
}

//! Syncs a WAL before its owner reads it, so that appends follow only data that is on disk.
//!
//! A file shows what the kernel remembers, and that may be more than the disk holds. After a failed sync the pages
//! count as clean: they can be read until the power is cut, no later sync writes them, and on ext4 not even writing
//! them again does, where room had been reserved. Appending after them would leave a hole. Data of a failed sync is in
//! the last segment, for a segment is only closed behind a sync that succeeded. So that one is synced and then read
//! anew from the disk. The others, and the names, are merely synced: they may just have been copied here.

use std::path::Path;

use super::error::{WalError, io_error};
use super::name::list_segments;
use super::parent;
use crate::disk::{Disk, DiskFile, Open};

/// Bytes copied at once.
const PIECE_BYTES: usize = 1 << 20;

/// Makes the log durable as far as it is shown, or shows it as far as it is durable.
pub(super) fn settle(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    let mut names = list_segments(disk, dir)?;
    let Some(last) = names.pop() else { return Ok(()) };
    for name in names {
        let path = dir.join(name.file_name());
        let closed = disk.open(&path, Open::Read).and_then(|mut file| file.sync_data());
        closed.map_err(io_error("sync", &path))?;
    }
    let path = dir.join(last.file_name());
    let mut file = disk.open(&path, Open::Write).map_err(io_error("lock", &path))?;
    if let Err(error) = file.settle() {
        // This data was never reported as durable. If the disk still fails, the next sync says so.
        tracing::warn!(path = %path.display(), %error, "the disk does not hold all that was written to the log");
    }
    for names in [dir, &parent(dir)] {
        disk.sync_dir(names).map_err(io_error("sync", names))?;
    }
    Ok(())
}

/// Copies a segment before it is truncated, so that an operator can see what was lost. Best effort: a full disk, which
/// causes torn records, may have no space for the copy.
pub(super) fn keep_broken(disk: &dyn Disk, path: &Path, file: &dyn DiskFile) {
    let mut copy_path = path.to_owned().into_os_string();
    copy_path.push(".broken");
    let copy_path = Path::new(&copy_path);
    if let Err(error) = copy(disk, file, copy_path) {
        tracing::warn!(path = %copy_path.display(), %error, "cannot keep a copy of the torn segment");
        let _ = disk.remove_file(copy_path);
    }
}

fn copy(disk: &dyn Disk, file: &dyn DiskFile, to: &Path) -> std::io::Result<()> {
    let mut copy = disk.open(to, Open::Create)?;
    let mut piece = vec![0; PIECE_BYTES];
    let mut offset = 0;
    loop {
        let read = file.read_at(&mut piece, offset)?;
        if read == 0 {
            return copy.sync_data();
        }
        copy.write_at(&piece[..read], offset)?;
        offset += read as u64;
    }
}

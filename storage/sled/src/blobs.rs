//! The size of sled's blobs: the pages above 128 KiB, each of which has a file. Only very long keys, and
//! values that were stored in format 2, make such pages.
//!
//! sled does not track that size, and its `size_on_disk` reads the metadata of every file. So each batch here
//! continues a walk through the directory by a few files, in proportion to the batch's size. The result of
//! the last complete walk is reported, which for a large store lags by a few percent. That is harmless: the
//! quota does not depend on it, and the check for disk space asks the file system.

use oxetcd_storage::Op;
use parking_lot::Mutex;
use std::{
    fs::{self, ReadDir},
    io,
    path::PathBuf,
    sync::atomic::{AtomicU64, Ordering},
};

/// A batch visits this many files, one more for each change, and one more for each [`BYTES_PER_FILE`] of its
/// values.
const MIN_FILES: usize = 8;
const BYTES_PER_FILE: usize = 8 << 10;

/// The directory of the blobs.
pub(crate) struct Blobs {
    dir: PathBuf,
    /// The sum of the last whole walk.
    bytes: AtomicU64,
    unfinished: Mutex<Option<Walk>>,
}

struct Walk {
    files: ReadDir,
    bytes: u64,
}

impl Blobs {
    /// Measures all files in `dir`.
    pub(crate) fn measure(dir: PathBuf) -> io::Result<Self> {
        let blobs = Blobs { dir, bytes: AtomicU64::new(0), unfinished: Mutex::new(None) };
        blobs.refresh().map(|()| blobs)
    }

    /// Measures all files again.
    pub(crate) fn refresh(&self) -> io::Result<()> {
        self.walk(usize::MAX)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Continues the walk after `ops` were applied.
    pub(crate) fn follow(&self, ops: &[Op]) {
        let value_bytes: usize = ops.iter().flat_map(|op| &op.value).map(|value| value.len()).sum();
        // The batch is written by now. After a failure the last sum stays, and the next batch tries again.
        let _ = self.walk(MIN_FILES + ops.len() + value_bytes / BYTES_PER_FILE);
    }

    /// Visits up to `count` files: the rest of the unfinished walk, which may miss the newest, and then those
    /// of a new one.
    fn walk(&self, mut count: usize) -> io::Result<()> {
        let mut unfinished = self.unfinished.lock();
        *unfinished = unfinished.take().and_then(|walk| self.advance(walk, &mut count));
        if unfinished.is_none() {
            *unfinished = self.advance(Walk { files: fs::read_dir(&self.dir)?, bytes: 0 }, &mut count);
        }
        Ok(())
    }

    /// Visits files until `count` is used up. If `walk` ends first, publishes its sum and returns `None`.
    fn advance(&self, mut walk: Walk, count: &mut usize) -> Option<Walk> {
        while *count > 0 {
            let Some(file) = walk.files.next() else {
                self.bytes.store(walk.bytes, Ordering::Relaxed);
                return None;
            };
            // sled's threads may have removed the file.
            walk.bytes += file.and_then(|file| file.metadata()).map_or(0, |file| file.len());
            *count -= 1;
        }
        Some(walk)
    }
}

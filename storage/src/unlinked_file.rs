//! Gradual deletion of large files.
//!
//! Deleting a gigabyte at once keeps the file system's journal busy, and stalls syncs of other files, above
//! all the write-ahead log, by 70 to 160 ms. So an obsolete file is unlinked first, and then truncated in
//! small steps with pauses, on a background thread. The kernel frees whatever is left when the process exits.
//!
//! Another program, such as a backup, may still be reading the file. So it is truncated only under a write
//! lease, which proves that nobody else has it open or mapped. Otherwise it is just closed, and freed at its
//! last close.

use crate::file_lease;
use oxetcd_hooks::{CodePath, Limit};
use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// Bytes freed per step. On a file system that discards freed blocks, each step keeps the disk busy.
const STEP_BYTES: u64 = 1 << 20;
/// Files up to this size are freed at once.
const SMALL_BYTES: u64 = 16 << 20;
/// Files of one directory tree that are freed gradually. Each takes a descriptor and a thread.
const HELD_FILES: usize = 8;
/// Bounds of the pause between steps, which is as long as the step took.
const REST_MIN: Duration = Duration::from_millis(2);
const REST_MAX: Duration = Duration::from_millis(50);

/// An unlinked file whose space is freed gradually, in the background, when this is dropped.
///
/// Drop it after this process's other handles and maps of the file, or the space is freed all at once.
#[derive(Debug)]
pub struct UnlinkedFile(Option<File>);

impl UnlinkedFile {
    /// Unlinks the file at `path`.
    ///
    /// # Errors
    /// When it cannot be removed.
    pub fn unlink(path: &Path) -> io::Result<UnlinkedFile> {
        // If it cannot be opened, it is freed at once.
        let is_large =
            path.metadata().is_ok_and(|metadata| metadata.len() > Limit::UnlinkedBytes.cap(SMALL_BYTES));
        let file = is_large.then(|| OpenOptions::new().write(true).open(path).ok()).flatten();
        fs::remove_file(path)?;
        Ok(UnlinkedFile(file))
    }

    /// Unlinks all files below the directory at `path` and removes the directory, ignoring errors. Only a few
    /// stay open; the others are freed at once.
    pub fn unlink_all(path: &Path) -> Vec<UnlinkedFile> {
        let mut unlinked = Vec::new();
        unlink_tree(path, &mut unlinked, &mut 0);
        unlinked
    }
}

fn unlink_tree(path: &Path, unlinked: &mut Vec<UnlinkedFile>, held: &mut usize) {
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            unlink_tree(&entry.path(), unlinked, held);
        } else if let Ok(mut file) = UnlinkedFile::unlink(&entry.path()) {
            file.0.take_if(|_| *held == HELD_FILES);
            *held += usize::from(file.0.is_some());
            unlinked.push(file);
        }
    }
    let _ = fs::remove_dir(path);
}

/// Takes an unlinked file that is open for writing. Its clones must no longer be used.
impl From<File> for UnlinkedFile {
    fn from(file: File) -> Self {
        UnlinkedFile(Some(file))
    }
}

impl Drop for UnlinkedFile {
    fn drop(&mut self) {
        let Some(file) = self.0.take() else { return };
        // A file that still has a link may be a backup, or the target of a symbolic link.
        if !file.metadata().is_ok_and(|metadata| {
            metadata.nlink() == 0 && metadata.len() > Limit::UnlinkedBytes.cap(SMALL_BYTES)
        }) {
            return;
        }
        if !file_lease::take_exclusive(&file) {
            return;
        }
        // If no thread can be started, the file is freed at once.
        let _ = thread::Builder::new().name("truncate".into()).spawn(move || shorten(&file));
    }
}

/// Truncates the file step by step, until the lease is broken. The last step is left to the close: a program
/// whose `open` began before the unlink would take an empty file for a new database.
fn shorten(file: &File) {
    let mut len = file.metadata().map_or(0, |metadata| metadata.len());
    let step_bytes = Limit::UnlinkedStepBytes.cap(STEP_BYTES);
    while len >= 2 * step_bytes && file_lease::is_exclusive(file) {
        CodePath::UnlinkedTruncated.taken();
        len -= step_bytes;
        let began = Instant::now();
        if file.set_len(len).is_err() {
            return;
        }
        thread::sleep(began.elapsed().clamp(REST_MIN, REST_MAX));
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::os::{fd::AsRawFd, unix::fs::OpenOptionsExt};

    const LARGE_BYTES: u64 = 2 * SMALL_BYTES;

    /// Creates a sparse file. The handle shows its length without counting as an open file.
    fn create(path: &Path, bytes: u64) -> io::Result<File> {
        File::create_new(path)?.set_len(bytes)?;
        OpenOptions::new().read(true).custom_flags(libc::O_PATH).open(path)
    }

    /// Drops `unlinked`, and waits until its descriptor is closed.
    fn finish(unlinked: UnlinkedFile) -> io::Result<()> {
        let Some(file) = &unlinked.0 else { return Ok(()) };
        let link = format!("/proc/self/fd/{}", file.as_raw_fd());
        let path = fs::read_link(&link)?;
        drop(unlinked);
        while fs::read_link(&link).is_ok_and(|now| now == path) {
            thread::yield_now();
        }
        Ok(())
    }

    #[test]
    fn a_file_that_is_linked_or_open_keeps_its_contents() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let [kept, hard, soft, open] = ["kept", "hard", "soft", "open"].map(|name| dir.path().join(name));
        let files = [create(&kept, LARGE_BYTES)?, create(&open, LARGE_BYTES)?];
        fs::hard_link(&kept, &hard)?;
        std::os::unix::fs::symlink(&kept, &soft)?;
        let _reader = File::open(&open)?;
        for path in [hard, soft, open] {
            finish(UnlinkedFile::unlink(&path)?)?;
        }
        for file in files {
            assert_eq!(file.metadata()?.len(), LARGE_BYTES);
        }
        Ok(())
    }

    #[test]
    fn unlinks_at_once_and_frees_space_later() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let inner = dir.path().join("inner");
        fs::create_dir(&inner)?;
        let file = create(&inner.join("large"), LARGE_BYTES)?;
        create(&inner.join("small"), 1)?;
        let unlinked = UnlinkedFile::unlink_all(&inner);
        assert_eq!((unlinked.len(), fs::read_dir(dir.path())?.count()), (2, 0));
        assert_eq!(file.metadata()?.len(), LARGE_BYTES);
        unlinked.into_iter().try_for_each(finish)?;
        assert_eq!(file.metadata()?.len(), STEP_BYTES);
        Ok(())
    }

    #[test]
    fn a_directory_of_many_files_takes_few_descriptors() -> io::Result<()> {
        for (bytes, expected) in [(1, 0), (LARGE_BYTES, HELD_FILES)] {
            let dir = tempfile::tempdir()?;
            (0..50).try_for_each(|number| create(&dir.path().join(number.to_string()), bytes).map(drop))?;
            let unlinked = UnlinkedFile::unlink_all(dir.path());
            assert_eq!(unlinked.iter().filter(|file| file.0.is_some()).count(), expected);
            assert!(!dir.path().exists());
        }
        Ok(())
    }

    #[test]
    fn a_lease_break_ends_the_truncation_and_not_the_process() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("huge");
        // Over half an hour of steps.
        let file = create(&path, 1 << 40)?;
        drop(UnlinkedFile::unlink(&path)?);
        let late = File::open(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
        let bytes = late.metadata()?.len();
        while !file_lease::take_exclusive(&late) {
            assert_eq!(late.metadata()?.len(), bytes);
        }
        assert_eq!(late.metadata()?.len(), bytes);
        Ok(())
    }
}

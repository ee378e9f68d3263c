//! A value that is loaded from files and reloaded when they change.
//!
//! Each access checks the files' sizes and times: a few system calls, cheap next to a handshake. The check
//! precedes the read, so that a change in between is seen at the next handshake. Files that could not be read
//! are read again at each access: the cause, such as a lack of descriptors, may pass without a change to
//! them.

use crate::TlsError;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::{
    fs::Metadata,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

static DONE: AtomicU64 = AtomicU64::new(0);
static FAILED: AtomicU64 = AtomicU64::new(0);

/// Counts of TLS file reloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reloads {
    /// Successful reloads.
    pub done: u64,
    /// Failed reloads.
    pub failed: u64,
}

/// The reload counts of this process.
pub fn reloads() -> Reloads {
    Reloads { done: DONE.load(Ordering::Relaxed), failed: FAILED.load(Ordering::Relaxed) }
}

/// The metadata that shows whether a file has changed; `None` if the file is missing.
type Stamp = Option<[u64; 4]>;

/// Loads the value.
type Loader<T> = Box<dyn Fn() -> Result<T, TlsError> + Send + Sync>;

/// A value and the files that it was loaded from.
pub(crate) struct Reloading<T> {
    files: Vec<PathBuf>,
    load: Loader<T>,
    current: ArcSwap<T>,
    seen: Mutex<Seen>,
}

/// The files at the last reload, and how it failed.
struct Seen {
    stamps: Vec<Stamp>,
    failure: Option<Failure>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Unreadable,
    Invalid,
}

impl<T> Reloading<T> {
    /// Loads the value for the first time.
    pub(crate) fn new(files: Vec<PathBuf>, load: Loader<T>) -> Result<Self, TlsError> {
        let stamps = stamps(&files);
        let current = ArcSwap::from_pointee(load()?);
        Ok(Reloading { files, load, current, seen: Mutex::new(Seen { stamps, failure: None }) })
    }

    /// The latest value that loaded successfully.
    pub(crate) fn get(&self) -> Arc<T> {
        // `reload` has logged the failure.
        let _ = self.reload(false);
        self.current.load_full()
    }

    /// The value of the current files, or an error while they are invalid; never a stale value.
    pub(crate) fn current(&self) -> Result<Arc<T>, TlsError> {
        self.reload(true).map(|()| self.current.load_full())
    }

    /// Reads the files if they have changed or were unreadable; if the value `must_be_current`, after any
    /// failure. A failure is logged and counted once.
    fn reload(&self, must_be_current: bool) -> Result<(), TlsError> {
        let stamps = stamps(&self.files);
        let mut seen = self.seen.lock();
        let has_changed = seen.stamps != stamps;
        let retries = seen.failure.is_some_and(|failure| must_be_current || failure == Failure::Unreadable);
        if !has_changed && !retries {
            return Ok(());
        }
        let loaded = (self.load)();
        let failure = loaded.as_ref().err().map(|error| match error {
            TlsError::Read { .. } => Failure::Unreadable,
            _ => Failure::Invalid,
        });
        let is_new = has_changed || failure != seen.failure;
        *seen = Seen { stamps, failure };
        match &loaded {
            Ok(_) => {
                DONE.fetch_add(1, Ordering::Relaxed);
                tracing::info!(files = ?self.files, "reloaded TLS files");
            }
            Err(error) if is_new => {
                FAILED.fetch_add(1, Ordering::Relaxed);
                match must_be_current {
                    true => tracing::warn!(%error, "failed to reload TLS files; refusing new connections"),
                    false => tracing::warn!(%error, "failed to reload TLS files; keeping the previous ones"),
                }
            }
            Err(_) => {}
        }
        loaded.map(|value| self.current.store(Arc::new(value)))
    }
}

fn stamps(files: &[PathBuf]) -> Vec<Stamp> {
    files.iter().map(|path| path.metadata().ok().as_ref().map(stamp)).collect()
}

#[cfg(unix)]
fn stamp(file: &Metadata) -> [u64; 4] {
    use std::os::unix::fs::MetadataExt;
    [file.len(), file.ctime().cast_unsigned(), file.ctime_nsec().cast_unsigned(), file.ino()]
}

/// The standard library offers no ctime or inode on Windows, so a change that keeps the size and both times
/// is missed.
#[cfg(windows)]
fn stamp(file: &Metadata) -> [u64; 4] {
    use std::os::windows::fs::MetadataExt;
    [file.len(), file.last_write_time(), file.creation_time(), file.file_attributes().into()]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, io, sync::atomic::AtomicBool};

    #[test]
    fn an_unreadable_file_is_read_again_without_another_change() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("cert");
        fs::write(&path, "old").expect("writable");
        let fails = Arc::new(AtomicBool::new(false));
        let file = path.clone();
        let failing = fails.clone();
        let load = move || {
            let read = match failing.load(Ordering::Relaxed) {
                true => Err(io::Error::other("too many open files")),
                false => fs::read_to_string(&file),
            };
            read.map_err(|error| TlsError::Read { path: file.clone(), error })
        };
        let value = Reloading::new(vec![path.clone()], Box::new(load)).expect("readable");
        fs::write(&path, "renewed").expect("writable");
        fails.store(true, Ordering::Relaxed);
        assert_eq!(*value.get(), "old");
        assert!(value.current().is_err());
        fails.store(false, Ordering::Relaxed);
        assert_eq!(*value.get(), "renewed");
    }
}

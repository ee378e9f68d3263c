//! Small wrappers of file system calls.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::DirBuilderExt,
    path::Path,
};

pub(crate) const PRIVATE_DIR_MODE: u32 = 0o700;

/// The result of a call on a path; `None` if nothing is there. Unlike [`Path::exists`], it keeps other
/// errors.
///
/// # Errors
/// Those of the call.
pub fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}

/// Creates a directory that only its owner can enter. It protects the files that an engine's library creates
/// with default modes.
///
/// # Errors
/// As [`fs::create_dir`].
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().mode(PRIVATE_DIR_MODE).create(path)
}

/// Starts to read a range of `file` into the page cache, if the system supports that. It does not wait for
/// the data.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub fn read_ahead(file: &File, offset: u64, length: u64) {
    // No length would mean the rest of the file.
    #[cfg(target_os = "linux")]
    if let length @ Some(_) = std::num::NonZeroU64::new(length) {
        let _ = rustix::fs::fadvise(file, offset, length, rustix::fs::Advice::WillNeed);
    }
}

//! Checks on an engine's directory: that a new database hides no other, and that an open one is still there.

use crate::{Error, Result, fs::from_io, generations, os::if_exists};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
};

/// The number that follows the header of a bbolt file's first page.
const BOLT_MAGIC: u32 = 0xED0C_DAED;
const BOLT_MAGIC_OFFSET: u64 = 16;
/// Divides the length of a bbolt database, but not that of a snapshot with its checksum.
const BOLT_PAGE_BYTES: u64 = 4096;

/// The names in `dir` that are UTF-8, as all of an engine's are.
///
/// # Errors
/// When it cannot be listed.
pub fn names(dir: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| from_io(&error, dir))?;
    Ok(entries.iter().filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

/// Checks that no other engine has a database in `dir`. Otherwise a program whose engine setting has changed
/// would silently start empty.
///
/// # Errors
/// When another engine has a database there, or when that cannot be ruled out because `dir` or a file in it
/// cannot be read.
pub fn refuse_other_engines(engine: &'static str, dir: &Path) -> Result<()> {
    let others = ["lmdb", "sled", "rocksdb", "bolt"].into_iter().filter(|other| *other != engine);
    for name in names(dir)? {
        let path = dir.join(&name);
        for other in others.clone() {
            if is_database_of(other, &name, &path)? {
                let path = path.display();
                let message = format!(
                    "{path} is a database of {other}; open it with that engine, or use another folder"
                );
                return Err(Error::Engine { engine, message });
            }
        }
    }
    Ok(())
}

fn is_database_of(engine: &str, name: &str, path: &Path) -> Result<bool> {
    Ok(match engine {
        "lmdb" => generations::number(name, "data.", ".mdb").is_some() && is_file(path)?,
        "sled" => generations::number(name, "db.", "").is_some() && is_file(&path.join("format"))?,
        "rocksdb" => name == "db" && is_file(&path.join("format"))?,
        // Closing a descriptor of LMDB's lock file would release this process's POSIX locks on it.
        _ => !name.ends_with("lock") && is_bolt(path).map_err(|error| from_io(&error, path))?,
    })
}

fn is_file(path: &Path) -> Result<bool> {
    let found = if_exists(path.metadata()).map_err(|error| from_io(&error, path))?;
    Ok(found.is_some_and(|found| found.is_file()))
}

fn is_bolt(path: &Path) -> io::Result<bool> {
    let len = if_exists(path.metadata())?.filter(fs::Metadata::is_file).map_or(0, |file| file.len());
    let mut magic = [0; 4];
    if len > 0 && len.is_multiple_of(BOLT_PAGE_BYTES) {
        if_exists(File::open(path).and_then(|file| file.read_exact_at(&mut magic, BOLT_MAGIC_OFFSET)))?;
    }
    Ok(magic == BOLT_MAGIC.to_le_bytes())
}

/// Checks that nothing is at `path`, which a new database would replace.
///
/// # Errors
/// When something is at `path`, and I/O errors.
pub fn refuse_existing(engine: &'static str, path: &Path) -> Result<()> {
    if if_exists(path.symlink_metadata()).map_err(|error| from_io(&error, path))?.is_none() {
        return Ok(());
    }
    let message =
        format!("{} has the name that a new database needs; move it out of the folder", path.display());
    Err(Error::Engine { engine, message })
}

/// Checks that the open database at `path` still exists.
///
/// # Errors
/// When the path is missing. If that cannot be determined, the check passes.
pub fn check_present(path: &Path) -> Result<()> {
    if matches!(path.try_exists(), Ok(false)) { Err(lost(path)) } else { Ok(()) }
}

/// Checks that `path` still leads to the `open` file, and not to nothing or to a copy.
///
/// # Errors
/// When the path is missing or leads to another file. If that cannot be determined, the check passes.
pub fn check_same_file(path: &Path, open: &File) -> Result<()> {
    match (fs::metadata(path), open.metadata()) {
        (Ok(named), Ok(open)) if (named.dev(), named.ino()) != (open.dev(), open.ino()) => Err(lost(path)),
        _ => check_present(path),
    }
}

/// The error for an open database that is no longer at `path`.
pub fn lost(path: &Path) -> Error {
    let message =
        format!("the open database is no longer at {}; save a snapshot before a stop", path.display());
    Error::Io(io::Error::new(io::ErrorKind::NotFound, message))
}

/// Where a finished copy is kept if it cannot be renamed to `target`, and the original there is gone.
pub fn pending_path(target: &Path) -> PathBuf {
    let mut path = target.as_os_str().to_owned();
    path.push(".pending-rename");
    path.into()
}

/// Renames the finished `copy` to the [`pending_path`] of `target`, unless that is taken. Returns the path
/// that it has afterwards.
pub fn keep_pending(copy: &Path, target: &Path) -> PathBuf {
    let pending = pending_path(target);
    let is_renamed = pending.symlink_metadata().is_err() && fs::rename(copy, &pending).is_ok();
    if is_renamed { pending } else { copy.to_owned() }
}

/// Whether a rename that has failed with `error` may have deleted its `target`, even if that is still
/// visible.
///
/// An SMB server refuses a rename over an open file with `EACCES`. The client then deletes the target, which
/// takes effect only when the file is closed.
pub fn may_have_deleted(target: &Path, error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EACCES) || oxetcd_fs::is_on_smb(target)
}

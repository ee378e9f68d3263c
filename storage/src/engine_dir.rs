//! Checks on an engine's directory: that a new database hides no other, and that an open one is still there.

use crate::{Error, Result, fs::from_io, generations, os::if_exists};
use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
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

/// Checks that the file at `path` names one of the `known` formats of `engine`.
///
/// # Errors
/// [`Error::Corrupt`] if it is missing or names another, and I/O errors.
pub fn check_format(engine: &str, path: &Path, known: &[&str]) -> Result<()> {
    let problem = match fs::read(path) {
        Ok(format) if known.iter().any(|known| format == known.as_bytes()) => return Ok(()),
        Ok(format) if format.starts_with(format!("oxetcd {engine} ").as_bytes()) => {
            "was written by a newer version"
        }
        Ok(_) => "does not identify an oxetcd database",
        Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing",
        Err(error) => return Err(from_io(&error, path)),
    };
    Err(Error::Corrupt(format!("{}: {problem}", path.display())))
}

/// Durably overwrites the file at `path` with `format`. At most one byte may change, so that the write cannot
/// tear.
///
/// # Errors
/// I/O errors.
pub fn change_format(path: &Path, format: &str) -> io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    file.write_all(format.as_bytes())?;
    file.sync_all()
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

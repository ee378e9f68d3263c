//! Checks of a folder before an engine creates a database in it.

use crate::{Error, Result, fs::from_io, generations};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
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

/// Checks that no other engine has a database in `dir`: a program that changed its engine would silently start empty.
///
/// # Errors
/// When one has, or `dir` cannot be listed.
pub fn refuse_other_engines(engine: &'static str, dir: &Path) -> Result<()> {
    for name in names(dir)? {
        let path = dir.join(&name);
        let mut others = ["lmdb", "sled", "rocksdb", "bolt"].into_iter().filter(|other| *other != engine);
        if let Some(other) = others.find(|other| is_database_of(other, &name, &path)) {
            let path = path.display();
            let message =
                format!("{path} is a database of {other}; open it with that engine, or use another folder");
            return Err(Error::Engine { engine, message });
        }
    }
    Ok(())
}

fn is_database_of(engine: &str, name: &str, path: &Path) -> bool {
    match engine {
        "lmdb" => generations::number(name, "data.", ".mdb").is_some() && path.is_file(),
        "sled" => generations::number(name, "db.", "").is_some() && path.join("format").is_file(),
        "rocksdb" => name == "db" && path.join("format").is_file(),
        // Closing a descriptor of LMDB's lock file would release this process's POSIX locks on it.
        _ => !name.ends_with("lock") && is_bolt(path),
    }
}

fn is_bolt(path: &Path) -> bool {
    let mut magic = [0; 4];
    path.metadata().is_ok_and(|file| file.is_file() && file.len().is_multiple_of(BOLT_PAGE_BYTES))
        && File::open(path).and_then(|file| file.read_exact_at(&mut magic, BOLT_MAGIC_OFFSET)).is_ok()
        && magic == BOLT_MAGIC.to_le_bytes()
}

/// Checks that nothing is at `path`, which a new database would replace.
///
/// # Errors
/// When something is.
pub fn refuse_existing(engine: &'static str, path: &Path) -> Result<()> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    let message =
        format!("{} has the name that a new database needs; move it out of the folder", path.display());
    Err(Error::Engine { engine, message })
}

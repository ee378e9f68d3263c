//! The engine's directory.
//!
//! ```text
//!   lock     held by the process that uses the directory
//!   db/      RocksDB's files, the file `format` with the format version, `synced` and `manifest-sum` (see `open`)
//!   db.tmp/  the same while it is created; a crash leaves it behind, and the next open removes it
//! ```

use crate::error::{NAME, from_io};
use oxetcd_fs::copy_tree_ownership;
use oxetcd_storage::{
    Result,
    fs::LockedDir,
    internal::{create_private_dir, engine_dir},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Content of the file `format`. A newer version is rejected.
const FORMAT: &str = "oxetcd rocksdb 2\n";
/// The format without compression, and without the size of its records. It is upgraded at open.
const FORMAT_1: &str = "oxetcd rocksdb 1\n";

/// The engine's directory, locked exclusively.
pub(crate) struct Dir(LockedDir);

impl Dir {
    /// Creates the directory if necessary, and locks it.
    pub(crate) fn lock(path: &Path) -> Result<Self> {
        LockedDir::lock(path).map(Dir)
    }

    /// The path of the database. If there is none, `make` creates it at a temporary path first.
    pub(crate) fn database(&self, make: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
        let path = self.0.path().join("db");
        let temporary = self.0.path().join("db.tmp");
        let failed = |error: io::Error| from_io(&error, &temporary);
        if path.try_exists().map_err(|error| from_io(&error, &path))? {
            engine_dir::check_format(NAME, &path.join("format"), &[FORMAT, FORMAT_1])?;
            return Ok(path);
        }
        engine_dir::refuse_other_engines(NAME, self.0.path())?;
        if engine_dir::names(&temporary).is_ok_and(|names| names.iter().all(|name| is_of_new_database(name)))
        {
            fs::remove_dir_all(&temporary).map_err(failed)?;
        }
        engine_dir::refuse_existing(NAME, &temporary)?;
        create_private_dir(&temporary).map_err(failed)?;
        make(&temporary)?;
        let publish = || {
            oxetcd_fs::create_synced(&temporary.join("format"), FORMAT.as_bytes(), 0o666)?;
            oxetcd_fs::sync_dir(&temporary)?;
            oxetcd_fs::rename(&temporary, &path)
        };
        publish().map_err(failed)?;
        Ok(path)
    }
}

/// Whether `name` is a file that creating a database writes. A database that has been used also has `synced`
/// or `.sst` files.
fn is_of_new_database(name: &str) -> bool {
    let stem: String = name.chars().filter(|character| !character.is_ascii_digit()).collect();
    let numbered = [".log", ".dbtmp", "MANIFEST-", "OPTIONS-", "OPTIONS-.dbtmp", "LOG.old."];
    numbered.contains(&&*stem)
        || ["CURRENT", "IDENTITY", "LOCK", "LOG", "format", "manifest-sum"].contains(&name)
}

/// Upgrades the format version, since a program of format 1 could not read compressed blocks.
pub(crate) fn raise_format(database: &Path) -> Result<()> {
    let path = database.join("format");
    let raise = || {
        if fs::read(&path)? == FORMAT.as_bytes() {
            return Ok(());
        }
        engine_dir::change_format(&path, FORMAT)
    };
    raise().map_err(|error| from_io(&error, &path))
}

/// Gives a file that RocksDB has created the owner and mode of the file `format`.
pub(crate) fn keep_ownership(database: &Path, name: &str) -> Result<()> {
    let path = database.join(name.trim_start_matches('/'));
    copy_tree_ownership(&database.join("format"), &path).map_err(|error| from_io(&error, &path))
}

//! A database file, whole or not at all: written beside its place, and renamed when it is on the device.

use crate::sync_name;
use std::{
    fs::{self, File, OpenOptions},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

/// Atomically and durably replaces the file at `path` with what `write` writes: a reader sees the whole old file or the
/// whole new one. The caller must prevent concurrent replacements.
///
/// # Errors
/// What `write` says, or that of the file system. The old file is left alone then.
pub fn put_in_place(path: &Path, write: impl FnOnce(&File) -> Result<(), String>) -> Result<(), String> {
    // A start of the server, ours or etcd's own, removes it if this is interrupted.
    let temporary = path.with_file_name("tmp-db");
    let make = || {
        let mut options = OpenOptions::new();
        let file =
            options.write(true).create(true).truncate(true).mode(0o600).open(&temporary).map_err(text)?;
        write(&file)?;
        file.sync_all().map_err(text)?;
        fs::rename(&temporary, path).map_err(text)?;
        sync_name(path).map_err(text)
    };
    let done = make();
    if done.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    done.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

//! Removes the files of uploads to a directory that a crash has interrupted.
//!
//! `object_store` writes an object as `NAME#1`, and then renames it. Its listings hide such names, so
//! retention never sees them.

use super::Store;
use crate::{error::Error, format::ROOT, protocol::Object};
use std::{
    fs, io,
    path::Path,
    time::{Duration, SystemTime},
};

/// A younger file may be another member's upload. The margin also covers a file server's wrong clock.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

impl Store {
    /// Removes abandoned uploads from all histories, if the store is a directory. A failure is only logged.
    pub(crate) fn remove_abandoned_uploads(&self) {
        let Some(directory) = self.directory.clone() else { return };
        match self.file_call(move || remove_below(&directory, ROOT)) {
            Ok(()) | Err(Error::Cancelled) => {}
            Err(error) => tracing::warn!(%error, "failed to remove interrupted uploads from the archive"),
        }
    }
}

/// Removes the abandoned uploads below `subdirectory`, which is relative to the archive's `directory`.
fn remove_below(directory: &Path, subdirectory: &str) -> io::Result<()> {
    let visit = |entry: fs::DirEntry| {
        let name = format!("{subdirectory}/{}", entry.file_name().to_string_lossy());
        if entry.file_type()?.is_dir() {
            return remove_below(directory, &name);
        }
        if is_upload(&name) && is_old(entry.metadata()?.modified()?) {
            fs::remove_file(entry.path())?;
            tracing::info!(file = name, "removed an interrupted upload from the archive");
        }
        Ok(())
    };
    let entries = fs::read_dir(directory.join(subdirectory));
    ignore_missing(
        entries.and_then(|mut entries| entries.try_for_each(|entry| ignore_missing(visit(entry?)))),
    )
}

/// Other members rename and remove files meanwhile.
fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Whether `name` is the temporary name of an object of this format.
fn is_upload(name: &str) -> bool {
    let Some((object, number)) = name.rsplit_once('#') else { return false };
    number.parse::<u64>().is_ok() && Object::parse(object).is_some()
}

fn is_old(modified: SystemTime) -> bool {
    SystemTime::now().duration_since(modified).is_ok_and(|age| age >= ABANDONED_AFTER)
}

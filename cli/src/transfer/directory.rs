//! Reads a directory in which each file is a key. A value is the file's content, byte for byte.

use super::{FileProblem, InputError, Record, Spool};
use crate::progress;
use std::{fs::File, io::Read as _, path::Path};
use walkdir::{DirEntry, WalkDir};

/// Whether [`read_directory`] skips the file at this relative path.
pub(crate) fn is_dot_file(relative_path: &[u8]) -> bool {
    relative_path.split(|byte| *byte == b'/').any(|name| name.starts_with(b"."))
}

/// Spools the files below `root`, each under `prefix` and its relative path. Links are followed,
/// but only to files that are part of the directory.
pub(crate) fn read_directory(
    root: &Path,
    prefix: &[u8],
    max_value_bytes: usize,
) -> Result<Spool, InputError> {
    let is_skipped = |path: &Path| {
        path.strip_prefix(root).is_ok_and(|path| is_dot_file(path.as_os_str().as_encoded_bytes()))
    };
    let real_root = root
        .canonicalize()
        .map_err(|error| InputError::File { path: root.to_owned(), problem: error.into() })?;
    let mut spool = Spool::new()?;
    let bar = progress::counter("files read");
    let walk = WalkDir::new(root).follow_links(true).sort_by_file_name().into_iter();
    for entry in walk.filter_entry(|entry| !is_skipped(entry.path())) {
        let entry = match entry {
            Ok(entry) if entry.file_type().is_dir() => continue,
            Ok(entry) => entry,
            // The filter does not see errors, and Emacs marks an open file with a broken link named `.#FILE`.
            Err(error) if error.path().is_some_and(is_skipped) => continue,
            Err(error) => return Err(explain(error, root)),
        };
        let record = read_file(&entry, &real_root, prefix, max_value_bytes);
        spool.push(&record.map_err(|problem| InputError::File { path: entry.into_path(), problem })?)?;
        bar.inc(1);
    }
    Ok(spool)
}

/// Whether `real_path` is below `real_root`, and is no dot file. Whoever can commit a link to a checkout could
/// otherwise publish the files of whoever deploys it, or the token in `.git/config`.
fn is_inside(real_path: &Path, real_root: &Path) -> bool {
    // Kubernetes mounts each file of a ConfigMap as a link into a directory whose name begins with two dots.
    let is_hidden = |name: &[u8]| name.starts_with(b".") && !name.starts_with(b"..");
    real_path
        .strip_prefix(real_root)
        .is_ok_and(|path| !path.iter().any(|name| is_hidden(name.as_encoded_bytes())))
}

fn read_file(
    entry: &DirEntry,
    real_root: &Path,
    prefix: &[u8],
    max_value_bytes: usize,
) -> Result<Record, FileProblem> {
    // Such names are accidents of an encoding or a script, and no program would ask for them.
    let name = entry.relative_path().to_str().filter(|name| !name.contains(char::is_control));
    let name = name.ok_or(FileProblem::Name)?;
    // Opening a named pipe would block.
    if !entry.file_type().is_file() {
        return Err(FileProblem::Special);
    }
    let real_path = entry.path().canonicalize()?;
    if !is_inside(&real_path, real_root) {
        return Err(FileProblem::Outside);
    }
    let mut value = Vec::new();
    File::open(real_path)?.take((max_value_bytes as u64).saturating_add(1)).read_to_end(&mut value)?;
    if value.len() > max_value_bytes {
        return Err(FileProblem::TooLarge(max_value_bytes));
    }
    Ok(Record { key: [prefix, name.as_bytes()].concat().into(), value: value.into(), ..Record::default() })
}

fn explain(error: walkdir::Error, root: &Path) -> InputError {
    let path = error.path().unwrap_or(root).to_owned();
    let problem = match error.into_io_error() {
        Some(error) if error.kind() == std::io::ErrorKind::NotFound && path.is_symlink() => {
            FileProblem::BrokenLink
        }
        Some(error) => FileProblem::Read(error),
        None => FileProblem::Loop,
    };
    InputError::File { path, problem }
}

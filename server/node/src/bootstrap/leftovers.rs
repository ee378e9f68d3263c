//! Removes the temporary files of an interrupted snapshot transfer or defragmentation.
//!
//! Each can be as large as the database. But operators also keep files in `member/snap`, so a name that a
//! person could have chosen is not reason enough to remove a file.

use crate::{DataError, FatalError};
use std::{fs, path::Path};

/// Removes the leftovers in `snap_dir`. Call it only once the engine is open: until the engine is locked,
/// etcdutl may be writing there.
pub(super) fn remove(snap_dir: &Path) -> Result<(), FatalError> {
    let failed = |source| DataError::CleanUp { dir: snap_dir.to_owned(), source };
    for entry in fs::read_dir(snap_dir).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        if !entry.file_type().map_err(failed)?.is_file() {
            continue;
        }
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        if is_leftover(&name, &path) {
            if let Err(error) = fs::remove_file(&path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove a file left over from an interrupted transfer");
            }
        } else if may_be_leftover(&name) {
            let bytes = entry.metadata().map_or(0, |file| file.len());
            tracing::warn!(path = %path.display(), bytes, "kept a file that may be left over from an interrupted transfer; delete it unless it is yours");
        }
    }
    Ok(())
}

/// Whether a file is safe to remove: oxetcd uses its name, or both its name and its content are a temporary
/// database's.
fn is_leftover(name: &str, path: &Path) -> bool {
    if name == "tmp-db" || name.starts_with("db.tmp.received-") || is_unfinished_snap_file(name) {
        return true;
    }
    let is_etcd_defragmentation = is_numbered(name, "db.tmp.", 1);
    let is_snapshot_of_earlier_release = is_numbered(name, "tmp", 2);
    (is_etcd_defragmentation || is_snapshot_of_earlier_release) && !oxetcd_fs::is_foreign(path)
}

/// Whether `name` is `TERM-INDEX.snap.tmp`, under which a raft snapshot is written before it replaces a file.
fn is_unfinished_snap_file(name: &str) -> bool {
    let is_number = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
    let numbers = name.strip_suffix(".snap.tmp").and_then(|stem| stem.split_once('-'));
    numbers.is_some_and(|(term, index)| is_number(term) && is_number(index))
}

/// Whether `name` fits an interrupted transfer or defragmentation, but an operator's copy of the database
/// just as well.
fn may_be_leftover(name: &str) -> bool {
    is_numbered(name, "tmp", 1) || is_numbered(name, "tmp-db.", 1)
}

/// Whether `name` is `prefix` followed by `count` numbers, with hyphens between the numbers.
fn is_numbered(name: &str, prefix: &str, count: usize) -> bool {
    let Some(numbers) = name.strip_prefix(prefix) else { return false };
    numbers.split('-').count() == count && numbers.split('-').all(|number| number.parse::<u64>().is_ok())
}

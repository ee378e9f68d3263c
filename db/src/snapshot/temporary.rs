//! The file in which a snapshot is written before it gets its name.
//!
//! A killed process leaves it behind, so each save removes those of earlier ones. A lock tells them from
//! saves in progress.

use rustix::fs::{FlockOperation, flock};
use std::{
    fs::{self, DirEntry, File},
    io,
    path::Path,
};
use tempfile::NamedTempFile;

const PREFIX: &str = "oxetcd-db-unfinished-";
const SUFFIX: &str = ".part";

/// Removes the abandoned temporary files in `dir`, and creates one.
pub(super) fn create(dir: &Path) -> io::Result<NamedTempFile> {
    // A file that cannot be removed, such as another user's, must not prevent a backup.
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let _ = remove_if_abandoned(&entry);
    }
    let temporary = tempfile::Builder::new().prefix(PREFIX).suffix(SUFFIX).tempfile_in(dir)?;
    // Exclusive, because on SMB a shared lock forbids even its holder to write. Where locks do not work, no
    // file is removed either.
    let _ = flock(temporary.as_file(), FlockOperation::LockExclusive);
    Ok(temporary)
}

/// Gives a finished file its name.
pub(super) fn rename(temporary: NamedTempFile, path: &Path) -> io::Result<()> {
    // The lock must last until the rename, and keep no reader out afterwards.
    let _ = flock(temporary.as_file(), FlockOperation::LockShared);
    Ok(temporary.persist(path).map(drop)?)
}

fn remove_if_abandoned(entry: &DirEntry) -> io::Result<()> {
    let is_ours =
        entry.file_name().to_str().is_some_and(|name| name.starts_with(PREFIX) && name.ends_with(SUFFIX));
    // An empty file may be one that is about to be locked.
    if !is_ours || entry.metadata()?.len() == 0 {
        return Ok(());
    }
    let file = File::options().write(true).open(entry.path())?;
    flock(&file, FlockOperation::NonBlockingLockExclusive)?;
    fs::remove_file(entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn only_the_files_of_ended_saves_are_removed() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let mut running = create(dir.path())?;
        let mut killed = create(dir.path())?;
        running.write_all(b"pages")?;
        killed.write_all(b"pages")?;
        let (file, killed) = killed.keep()?;
        drop(file);
        let download = dir.path().join("snapshot-monday.part");
        fs::write(&download, b"pages")?;
        create(dir.path())?;
        assert_eq!([running.path(), &killed, &download].map(Path::exists), [true, false, true]);
        Ok(())
    }
}

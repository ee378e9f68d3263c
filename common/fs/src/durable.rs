//! Changes of files and directories that survive a power cut.
//!
//! Syncing a file makes its content durable, but not its name: that belongs to its directory, which needs a
//! sync of its own. So a file is replaced in three steps. It is written and synced under a temporary name, it
//! is renamed, and its directory is synced. Without the first sync, a power cut can leave an incomplete file
//! under the final name. Without the second, it can bring back the old file.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::Path,
};

/// Makes the creations, renames and removals in `dir` durable.
///
/// # Errors
/// File system errors.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    match File::open(dir) {
        // A directory without read permission cannot be opened for syncing.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => opened?.sync_all(),
    }
}

/// [`sync_dir`] for the directory that holds `path`.
///
/// # Errors
/// File system errors.
pub fn sync_name(path: &Path) -> io::Result<()> {
    sync_dir(path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}

/// Gives a file or directory, whose content must be synced already, its final name.
///
/// # Errors
/// File system errors. The rename may have happened nevertheless.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_name(to)
}

/// Creates a file with `content`, and syncs the file but not its name. The umask reduces `mode`.
///
/// # Errors
/// File system errors, also if the file exists.
pub fn create_synced(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(content)?;
    file.sync_all()
}

/// Replaces a small file of ours, through a temporary file whose extension is `tmp`.
///
/// # Errors
/// File system errors. `path` then has either its old content or the new.
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    // A crash may have left the temporary file behind.
    let _ = fs::remove_file(&temporary);
    create_synced(&temporary, content, mode)?;
    rename(&temporary, path)
}

/// Creates a directory and its missing parents with mode 0700, and syncs their directory entries.
///
/// # Errors
/// File system errors.
pub fn make_dir(dir: &Path) -> io::Result<()> {
    // Strips a trailing `/.`, which `mkdir` rejects.
    let dir = dir.components().as_path();
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();
    match DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && dir.is_dir() => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            DirBuilder::new().mode(0o700).recursive(true).create(dir)?;
        }
        made => made?,
    }
    missing.iter().try_for_each(|made| sync_name(made))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_made_once() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        let deep = root.path().join("a/b/c");
        make_dir(&deep)?;
        make_dir(&deep)?;
        assert!(deep.is_dir());
        std::fs::write(root.path().join("file"), "")?;
        assert!(make_dir(&root.path().join("file")).is_err());
        Ok(())
    }
}

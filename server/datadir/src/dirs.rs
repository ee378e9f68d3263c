//! Durable directory creation, and detection of mount points.

use std::{
    fs::{DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::Path,
};

/// The directory that an empty ext4 volume holds.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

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

/// Syncs the parent directory of `path`, which makes its creation, rename or removal durable.
///
/// # Errors
/// File system errors.
pub fn sync_name(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    match File::open(parent.unwrap_or(Path::new("."))) {
        // A directory without read permission cannot be opened for syncing.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => opened?.sync_all(),
    }
}

/// Whether something is mounted at `path`, which then cannot be renamed or replaced.
pub(crate) fn is_mount_point(path: &Path) -> bool {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
        if let Ok(about) = statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())
            && about.stx_attributes_mask.contains(StatxAttributes::MOUNT_ROOT)
        {
            return about.stx_attributes.contains(StatxAttributes::MOUNT_ROOT);
        }
    }
    // Only directories are compared: on overlayfs a file's device differs from its parent's. A failed rename
    // catches the rest.
    let own = path.symlink_metadata();
    let parent = path.with_file_name(".").metadata();
    matches!((own, parent), (Ok(own), Ok(parent)) if own.is_dir() && own.dev() != parent.dev())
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

//! Recognizes volumes.

use std::{os::unix::fs::MetadataExt, path::Path};

/// The directory that an empty ext4 volume holds.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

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

//! Recognizes the volumes on which renames and file locks work differently: mount points, and Linux's SMB shares.

use rustix::fs::{StatFs, fstatfs, statfs};
use std::{fs::File, os::unix::fs::MetadataExt, path::Path};

/// The directory that an empty ext4 volume holds.
pub const LOST_AND_FOUND: &str = "lost+found";
/// Linux's numbers for the file systems smbfs, cifs and smb3.
const MAGIC_NUMBERS: [u32; 3] = [0x517b, 0xff53_4d42, 0xfe53_4d42];

/// Whether `path` is on an SMB share, or would be once it is created.
pub fn is_on_smb(path: &Path) -> bool {
    let path = std::path::absolute(path).unwrap_or_default();
    path.ancestors().find_map(|existing| statfs(existing).ok()).as_ref().is_some_and(is_smb)
}

/// [`is_on_smb`] for an open file.
pub fn is_file_on_smb(file: &File) -> bool {
    fstatfs(file).as_ref().is_ok_and(is_smb)
}

fn is_smb(file_system: &StatFs) -> bool {
    // The field's width and sign differ between platforms.
    let number = i128::from(file_system.f_type) as u32;
    cfg!(target_os = "linux") && MAGIC_NUMBERS.contains(&number)
}

/// Whether something is mounted at `path`, which then cannot be renamed or replaced.
pub fn is_mount_point(path: &Path) -> bool {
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

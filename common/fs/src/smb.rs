//! Detects SMB shares, on which file locks and renames work differently. Only Linux's are detected.

use rustix::fs::{StatFs, fstatfs, statfs};
use std::{fs::File, path::Path};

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

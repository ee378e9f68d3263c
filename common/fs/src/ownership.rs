//! Preserves the owner and mode of a file when another file replaces it.
//!
//! Root often runs a tool on a member's data. If the new files belonged to root, the member could not open
//! them.

use rustix::fs::{Mode, OFlags};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File, Metadata},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{MetadataExt, PermissionsExt, fchown, lchown},
    },
    path::Path,
};

/// The group's bits of a mode.
const GROUP: u32 = 0o070;

/// The owner, group and mode of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The owner's user id.
    pub uid: u32,
    /// The group id.
    pub gid: u32,
    /// The permission bits.
    pub mode: u32,
}

impl Ownership {
    /// The ownership of an existing file.
    pub fn of(metadata: &Metadata) -> Self {
        Ownership { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode() & 0o7777 }
    }

    /// Durably sets them on `file`. If the group cannot be set, the file's actual group gets no access.
    ///
    /// # Errors
    /// The first failure. All three are attempted: only root may change the owner, but any member of a group
    /// may choose that group.
    pub fn apply(self, file: &File) -> io::Result<()> {
        let now = Ownership::of(&file.metadata()?);
        if now == self {
            return Ok(());
        }
        let group = if now.gid == self.gid { Ok(()) } else { fchown(file, None, Some(self.gid)) };
        let mode = if group.is_ok() { self.mode } else { self.mode & !GROUP };
        let mode =
            if now.mode == mode { Ok(()) } else { file.set_permissions(fs::Permissions::from_mode(mode)) };
        // Last, because the other two may need the file to be ours.
        let owner = if now.uid == self.uid { Ok(()) } else { fchown(file, Some(self.uid), None) };
        file.sync_all().and(group).and(mode).and(owner)
    }

    /// As [`Ownership::apply`], by path. A file with several hard links is skipped: it may belong to another
    /// tree.
    ///
    /// # Errors
    /// As [`Ownership::apply`], and when `path` is a symbolic link or cannot be opened.
    pub fn apply_at(self, path: &Path) -> io::Result<()> {
        let file = open_entry(path)?;
        let metadata = file.metadata()?;
        if metadata.is_dir() || metadata.nlink() == 1 { self.apply(&file) } else { Ok(()) }
    }
}

/// Opens a directory entry for reading, without following a link or waiting for a pipe.
pub(crate) fn open_entry(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

/// A name or path without its digits. Engines number their files, so it is the same for a file and its
/// successor.
pub fn without_digits(name: impl AsRef<OsStr>) -> Vec<u8> {
    name.as_ref().as_bytes().iter().copied().filter(|byte| !byte.is_ascii_digit()).collect()
}

/// Durably gives `file` the owner, group and mode of `original`, as far as this user may. If the group cannot
/// be set, the group bits are cleared.
///
/// # Errors
/// I/O errors.
pub fn copy_ownership(original: &Metadata, file: &File) -> io::Result<()> {
    if_permitted(Ownership::of(original).apply(file))
}

/// As [`copy_ownership`], from `original` to `path` and between the entries below them. Entries correspond if
/// their names differ only in digits, such as a generation number. Links are left alone, and lock files keep
/// their mode.
///
/// # Errors
/// I/O errors. A missing `original` is ignored.
pub fn copy_tree_ownership(original: &Path, path: &Path) -> io::Result<()> {
    let (Ok(template), Some(found)) = (original.metadata(), own_entry(path)) else { return Ok(()) };
    if template.is_dir() != found.is_dir() {
        return Ok(());
    }
    // Closing any descriptor of a lock file would release the POSIX locks that an open engine has on it.
    if path.to_string_lossy().to_lowercase().ends_with("lock") {
        return if_permitted(lchown(path, Some(template.uid()), Some(template.gid())));
    }
    if_permitted(Ownership::of(&template).apply_at(path))?;
    if !template.is_dir() {
        return Ok(());
    }
    let stem = |entry: &fs::DirEntry| without_digits(entry.file_name());
    let originals: BTreeMap<_, _> =
        fs::read_dir(original)?.flatten().map(|entry| (stem(&entry), entry.path())).collect();
    for entry in fs::read_dir(path)?.flatten() {
        if let Some(original) = originals.get(&stem(&entry)) {
            copy_tree_ownership(original, &entry.path())?;
        }
    }
    Ok(())
}

/// Gives the files that root has created below `dir` to the owner of `dir`, who could not open them
/// otherwise.
///
/// # Errors
/// I/O errors.
pub fn inherit_owner(dir: &Path) -> io::Result<()> {
    let owner = dir.metadata()?;
    if owner.uid() == 0 {
        return Ok(());
    }
    for entry in fs::read_dir(dir)?.flatten() {
        let path = entry.path();
        let Some(found) = own_entry(&path) else { continue };
        if found.uid() == 0 {
            if_permitted(lchown(&path, Some(owner.uid()), Some(owner.gid())))?;
        }
        if found.is_dir() {
            inherit_owner(&path)?;
        }
    }
    Ok(())
}

/// The metadata of a directory or regular file; `None` for a symbolic or hard link, which may lead out of the
/// tree.
fn own_entry(path: &Path) -> Option<Metadata> {
    path.symlink_metadata().ok().filter(|found| found.is_dir() || found.is_file() && found.nlink() == 1)
}

/// Ignores refusals (by privilege, by a user namespace that does not map the id, by a file system without
/// owners), and files that an open engine has removed in the meantime.
fn if_permitted(result: io::Result<()>) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, NotFound, PermissionDenied, Unsupported};
    match result {
        Err(error) if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported | NotFound) => {
            Ok(())
        }
        result => result,
    }
}

/// A file's owner, group, mode, ACL and SELinux label, which its successor inherits.
#[derive(Clone, Debug)]
pub struct FileAccess {
    ownership: Ownership,
    /// The extended attributes that control access, where the file system supports them.
    attributes: Vec<(&'static str, Vec<u8>)>,
}

impl FileAccess {
    /// Those of the file at `path`, which has `metadata`.
    pub fn of(path: &Path, metadata: &Metadata) -> Self {
        let names = ["system.posix_acl_access", "security.selinux"].into_iter();
        let attributes = names.filter_map(|name| Some((name, attribute(path, name)?))).collect();
        FileAccess { ownership: Ownership::of(metadata), attributes }
    }

    /// Clears the `bits` of the mode.
    pub(crate) fn without(mut self, bits: u32) -> Self {
        self.ownership.mode &= !bits;
        self
    }

    /// Sets them on `file`, as far as the process may.
    pub fn apply(&self, file: &File) {
        for (name, value) in &self.attributes {
            set_attribute(file, name, value);
        }
        // Only root may change the owner, and some file systems have none. Neither is a reason to fail a
        // backup.
        let _ = self.ownership.apply(file);
    }
}

#[cfg(target_os = "linux")]
fn attribute(path: &Path, name: &str) -> Option<Vec<u8>> {
    let mut value = vec![0_u8; 64 << 10];
    let length = rustix::fs::getxattr(path, name, &mut value[..]).ok()?;
    Some(value[..length].to_vec())
}

#[cfg(target_os = "linux")]
fn set_attribute(file: &File, name: &str, value: &[u8]) {
    let _ = rustix::fs::fsetxattr(file, name, value, rustix::fs::XattrFlags::empty());
}

#[cfg(not(target_os = "linux"))]
fn attribute(_path: &Path, _name: &str) -> Option<Vec<u8>> {
    None
}

#[cfg(not(target_os = "linux"))]
fn set_attribute(_file: &File, _name: &str, _value: &[u8]) {}

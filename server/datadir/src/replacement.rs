//! Atomic replacement of a file: the new one is written beside it, synced and renamed.
//!
//! * The old file is never written, so its readers and its hard links keep their contents.
//! * A symbolic link stays, and the file that it names is replaced.
//! * The new file gets the old one's owner, group, mode, ACL and SELinux label, as far as the process may set
//!   them.
//! * If a failed rename may have removed the old file, as on an SMB share, the new one is kept, and the error
//!   names it.
//! * In a shared directory such as `/tmp`, another user's file or link is replaced without any of that:
//!   anybody could have put it there.

use crate::{DatadirError, ReplaceError, dirs::is_mount_point};
use oxetcd_fs::sync_name;
use oxetcd_storage::internal::{Ownership, engine_dir};
use rustix::{
    fs::{FlockOperation, Mode, OFlags, flock},
    io::Errno,
    process::geteuid,
};
use std::{
    ffi::OsString,
    fs::{self, File, Metadata},
    io::{self, Read},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// Maximum length of a chain of symbolic links, as in Linux.
const LINKS_MAX: usize = 40;
/// The mode bits of a directory that is sticky and writable by all.
const SHARED: u32 = 0o1002;
/// bbolt's magic number, which follows the header of a database's first page.
const BOLT_MAGIC: u32 = 0xED0C_DAED;

/// The new version of a file, which need not exist yet. Dropped before [`Replacement::commit`], it is
/// removed.
#[derive(Debug)]
pub struct Replacement {
    file: File,
    temporary: PathBuf,
    target: PathBuf,
    /// The new file is complete, and the old one is gone, or may go when it is closed.
    is_only_copy: bool,
}

impl Replacement {
    /// Begins a backup, in `<file name>.part`. It holds all values and password hashes, and may lie in an open
    /// directory, so it inherits no rights for other users.
    ///
    /// # Errors
    /// When the file is a mount point or being replaced already, or its directory cannot be written.
    pub fn begin_backup(path: &Path) -> Result<Self, ReplaceError> {
        Replacement::begin(path, "", ".part", 0o007)
    }

    /// Creates the temporary file `<prefix><file name><suffix>` beside `path`, removing one left by a killed
    /// process. A file of that name which is no database stays, and the name gets the further suffix
    /// `.oxetcd`. The bits of `umask` are not inherited.
    fn begin(path: &Path, prefix: &str, suffix: &str, umask: u32) -> Result<Self, ReplaceError> {
        let (target, old) = resolve(path)?;
        if old.is_some() && is_mount_point(&target) {
            return Err(ReplaceError::MountPoint(target));
        }
        let mut name =
            OsString::from_iter([prefix.as_ref(), target.file_name().unwrap_or_default(), suffix.as_ref()]);
        if is_foreign(&target.with_file_name(&name)) {
            name.push(".oxetcd");
        }
        let temporary = target.with_file_name(name);
        let file = match create(&temporary) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Err(ReplaceError::Busy(temporary));
            }
            Err(source) => return Err(ReplaceError::Open { path: temporary, source }),
        };
        if let Some(old) = old {
            let mut access = FileAccess::of(&target, &old);
            access.ownership.mode &= !umask;
            access.apply(&file);
        }
        Ok(Replacement { file, temporary, target, is_only_copy: false })
    }

    /// The new file, open for writing.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// The path of the new file until it is committed.
    pub fn temporary_path(&self) -> &Path {
        &self.temporary
    }

    /// Puts the new file in place, durably.
    ///
    /// # Errors
    /// File system errors. The path then holds either the complete old file or the complete new one, except
    /// after [`ReplaceError::Pending`].
    pub fn commit(mut self) -> Result<(), ReplaceError> {
        let unsynced = |source| ReplaceError::Sync { path: self.target.clone(), source };
        // The contents are synced before the rename. Otherwise a power cut could leave an incomplete file
        // under the final name.
        self.file.sync_all().map_err(unsynced)?;
        // Without working file locks, another process may have put its own, incomplete file under the
        // temporary name.
        if !is_at(&self.file, &self.temporary) {
            return Err(ReplaceError::Busy(self.temporary.clone()));
        }
        let had_old = self.target.symlink_metadata().is_ok();
        // Go reports a directory in the way as EEXIST.
        let renamed = if self.target.is_dir() {
            Err(Errno::EXIST.into())
        } else {
            fs::rename(&self.temporary, &self.target)
        };
        // NFS may report an error for a rename that it has done.
        if let Some(source) = renamed.err().filter(|_| !is_at(&self.file, &self.target)) {
            let to = self.target.clone();
            // An SMB share can delete the old file and then fail the rename. The new file is then the only
            // copy, and must not be removed on drop.
            self.is_only_copy =
                had_old && (to.symlink_metadata().is_err() || engine_dir::may_have_deleted(&to, &source));
            if self.is_only_copy {
                let kept = engine_dir::keep_pending(&self.temporary, &to);
                return Err(ReplaceError::Pending { kept, to, source });
            }
            return Err(ReplaceError::Rename { from: self.temporary.clone(), to, source });
        }
        sync_name(&self.target).map_err(unsynced)
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        if !self.is_only_copy && is_at(&self.file, &self.temporary) {
            let _ = fs::remove_file(&self.temporary);
        }
        // Unlocks explicitly: closing does not release the lock while a forked child has the descriptor.
        let _ = flock(&self.file, FlockOperation::Unlock);
    }
}

/// Atomically and durably replaces the database file at `path` with what `write` writes. Links, owner and
/// mode are preserved as by [`Replacement`].
///
/// # Errors
/// The errors of `write` or the file system. The old file is left unchanged, except as by
/// [`ReplaceError::Pending`].
pub fn replace_file(
    path: &Path,
    write: impl FnOnce(&File) -> Result<(), DatadirError>,
) -> Result<(), DatadirError> {
    write_and_commit(path, write)
        .map_err(|error| DatadirError::Write { path: path.to_owned(), source: Box::new(error) })
}

pub(crate) fn write_and_commit<E: From<ReplaceError>>(
    path: &Path,
    write: impl FnOnce(&File) -> Result<(), E>,
) -> Result<(), E> {
    // With this prefix, the server removes a leftover `member/snap/tmp-db` at startup.
    let new = Replacement::begin(path, "tmp-", "", 0)?;
    write(new.file())?;
    Ok(new.commit()?)
}

/// Follows symbolic links. Returns the path to replace and, if it is a regular file to inherit from, its
/// metadata.
fn resolve(path: &Path) -> Result<(PathBuf, Option<Metadata>), ReplaceError> {
    let failed = |source| ReplaceError::Open { path: path.to_owned(), source };
    let mut target = path.to_owned();
    for _ in 0..LINKS_MAX {
        match target.symlink_metadata().ok().filter(|entry| is_trusted(&target, entry)) {
            Some(entry) if entry.is_symlink() => target.set_file_name(target.read_link().map_err(failed)?),
            entry => return Ok((target, entry.filter(Metadata::is_file))),
        }
    }
    Err(failed(Errno::LOOP.into()))
}

/// Whether a link may be followed, or a file's owner and mode inherited. This is the rule of Linux's
/// `fs.protected_symlinks` and `fs.protected_regular`.
fn is_trusted(path: &Path, entry: &Metadata) -> bool {
    entry.uid() == geteuid().as_raw()
        || path
            .with_file_name(".")
            .metadata()
            .is_ok_and(|dir| dir.mode() & SHARED != SHARED || dir.uid() == entry.uid())
}

/// Whether `path` is a regular file that cannot be a partly written database, which begins with bbolt's
/// header or with zeros.
pub fn is_foreign(path: &Path) -> bool {
    let mut head = [0; 20];
    path.symlink_metadata().is_ok_and(|file| file.is_file())
        && !(File::open(path).and_then(|mut file| file.read(&mut head)).is_ok()
            && (head == [0; 20] || head.ends_with(&BOLT_MAGIC.to_le_bytes())))
}

/// Creates and locks a file. Fails with `WouldBlock` if another process has done so.
fn create(path: &Path) -> io::Result<File> {
    // On a file system without locks, the check in `commit` still keeps another writer's file from being
    // renamed.
    let lock = |file: &File| match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(io::Error::from(Errno::WOULDBLOCK)),
        _ => Ok(()),
    };
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let stale = rustix::fs::open(path, flags, Mode::empty()).map(File::from).ok();
    stale.as_ref().map_or(Ok(()), lock)?;
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(path)?;
    lock(&file).map(|()| file)
}

/// Whether `path` names the open `file`.
fn is_at(file: &File, path: &Path) -> bool {
    let id = |metadata: Metadata| (metadata.dev(), metadata.ino());
    matches!((file.metadata().map(id), path.symlink_metadata().map(id)), (Ok(open), Ok(named)) if open == named)
}

/// A file's owner, group, mode, ACL and SELinux label, which its successor inherits.
#[derive(Clone, Debug)]
pub struct FileAccess {
    ownership: Ownership,
    /// The extended attributes that control access, where the file system supports them.
    attributes: Vec<(&'static str, Vec<u8>)>,
}

impl FileAccess {
    pub(crate) fn of(path: &Path, metadata: &Metadata) -> Self {
        let names = ["system.posix_acl_access", "security.selinux"].into_iter();
        let attributes = names.filter_map(|name| Some((name, attribute(path, name)?))).collect();
        FileAccess { ownership: Ownership::of(metadata), attributes }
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

//! Atomic replacement of a database or a backup: the new one is written beside it, synced and renamed.
//!
//! * The old file is never written, so its readers and its hard links keep their contents.
//! * A symbolic link stays, and the file that it names is replaced.
//! * The new file gets the old one's owner, group, mode, ACL and SELinux label, as far as the process may set
//!   them.
//! * If a failed rename may have removed the old file, as on an SMB share, the new one is kept, and the error
//!   names it.
//! * In a shared directory such as `/tmp`, another user's file or link is replaced without any of that:
//!   anybody could have put it there.
//!
//! An engine that goes on writing to its new file cannot stop after a failed rename. It builds its own recovery
//! from [`rename_open`], [`may_have_deleted`] and [`keep_pending`].

use crate::{
    durable::sync_name,
    ownership::{FileAccess, open_entry},
    volume::{is_mount_point, is_on_smb},
};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
    process::geteuid,
};
use std::{
    error::Error as _,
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

    /// Begins a database, in `tmp-<file name>`. A member removes a leftover `member/snap/tmp-db` at startup.
    ///
    /// # Errors
    /// As [`Replacement::begin_backup`].
    pub fn begin_database(path: &Path) -> Result<Self, ReplaceError> {
        Replacement::begin(path, "tmp-", "", 0)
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
            FileAccess::of(&target, &old).without(umask).apply(&file);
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
        // Readers may open the file as soon as it has its name, and writers only once that is durable. The lock
        // was exclusive because on SMB a shared one forbids even its holder to write.
        let _ = flock(&self.file, FlockOperation::NonBlockingLockShared);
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
            rename_open(&self.file, &self.temporary, &self.target)
        };
        if let Err(source) = renamed {
            let to = self.target.clone();
            // An SMB share can delete the old file and then fail the rename. The new file is then the only
            // copy, and must not be removed on drop.
            self.is_only_copy = had_old && (to.symlink_metadata().is_err() || may_have_deleted(&to, &source));
            if self.is_only_copy {
                let kept = keep_pending(&self.temporary, &to);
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
    let stale = open_entry(path).ok();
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

/// Renames the open `file` at `from`, without a sync. NFS may report an error for a rename that it has done, if
/// it had to repeat the request.
///
/// # Errors
/// When `file` is not at `to` afterwards.
pub fn rename_open(file: &File, from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).or_else(|error| if is_at(file, to) { Ok(()) } else { Err(error) })
}

/// Where a finished copy is kept if it cannot be renamed to `target`, and the original there is gone.
pub fn pending_path(target: &Path) -> PathBuf {
    let mut path = target.as_os_str().to_owned();
    path.push(".pending-rename");
    path.into()
}

/// Renames the finished `copy` to the [`pending_path`] of `target`, unless that is taken. Returns the path
/// that it has afterwards.
pub fn keep_pending(copy: &Path, target: &Path) -> PathBuf {
    let pending = pending_path(target);
    let is_renamed = pending.symlink_metadata().is_err() && fs::rename(copy, &pending).is_ok();
    if is_renamed { pending } else { copy.to_owned() }
}

/// Whether a rename that has failed with `error` may have deleted its `target`, even if that is still
/// visible.
///
/// An SMB server refuses a rename over an open file with `EACCES`. The client then deletes the target, which
/// takes effect only when the file is closed.
pub fn may_have_deleted(target: &Path, error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::ACCESS.raw_os_error()) || is_on_smb(target)
}

/// Why a file was not replaced.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplaceError {
    /// The file is a mount point.
    #[error("{} is a mount point and cannot be replaced: mount its directory instead", .0.display())]
    MountPoint(PathBuf),
    /// The file is open on an SMB share, where a rename over it would delete it.
    #[error("{} is on an SMB share, where it cannot be replaced safely: copy the data to a local file system", .0.display())]
    Smb(PathBuf),
    /// Another process is replacing the same file.
    #[error("{} is being written by another process", .0.display())]
    Busy(PathBuf),
    /// The temporary file cannot be created.
    #[error("could not open {0} (open {0}: {1})", .path.display(), reason(.source))]
    Open {
        /// Its path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The new file or its name cannot be synced.
    #[error("could not fsync {}: {}", .path.display(), reason(.source))]
    Sync {
        /// Its path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The new file cannot be renamed.
    #[error("could not rename {0} to {1} (rename {0} {1}: {2})", .from.display(), .to.display(), reason(.source))]
    Rename {
        /// The temporary file.
        from: PathBuf,
        /// The file to replace.
        to: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The rename has failed, and may have removed the old file. An SMB share does that if the old file is
    /// open.
    #[error(
        "could not replace {0} ({2}), and the file system may have removed it, as SMB shares do; rename the complete new file {1} to {0}",
        .to.display(), .kept.display(), reason(.source)
    )]
    Pending {
        /// The new file.
        kept: PathBuf,
        /// The file to replace.
        to: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

impl From<ReplaceError> for io::Error {
    fn from(error: ReplaceError) -> Self {
        let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
        io::Error::new(cause.map_or(io::ErrorKind::Other, io::Error::kind), error)
    }
}

/// An OS error in lower case and without its number, as Go prints it.
fn reason(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut chars = text.chars();
    chars.next().map(|first| first.to_lowercase().chain(chars).collect()).unwrap_or_default()
}

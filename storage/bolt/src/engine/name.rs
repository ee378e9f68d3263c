//! The database's path, and the renames that put a new file there.
//!
//! A defragmentation, and the adoption of a received snapshot, both rename a complete new file over the
//! database. If the path is a symbolic link, its target is replaced. The new file gets the owner and mode of
//! the old one. Whatever fails, one complete database must remain where the next open finds it.
//!
//! * **A superseded engine.** A member opens a new engine on a received snapshot while the old engine still
//!   exists. The old one is then *superseded*, and must never rename anything to the path again. Its later
//!   commits go to the replaced file and are lost, which is harmless: the snapshot includes their entries.
//! * **A pending rename.** A failed rename may have removed its target. An SMB client does that if the target
//!   is open, and the target may even stay visible until it is closed. The new file is then the only one that
//!   lasts, so the engine continues on it under the name `db.pending-rename`. The rename is repeated once the
//!   old file is closed, or else at the next open.

use crate::LockedFile;
use oxetcd_fs::{copy_ownership, keep_pending, may_have_deleted, pending_path, rename_open};
use oxetcd_storage::internal::if_exists;
use parking_lot::Mutex;
use std::{
    collections::HashSet,
    fs::{self, File, Metadata},
    io::{self, ErrorKind},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

/// Prefix of temporary copies. etcd also removes such files at start-up.
const TEMPORARY: &str = "tmp-db";
/// Maximum length of a chain of symbolic links, as in Linux.
const LINKS_MAX: usize = 40;

/// The paths of all open engines in this process. The lock is held during each rename, so that an engine
/// cannot be superseded between its check and its rename. A member may adopt a received snapshot while it
/// defragments, and the copy of the old data must not replace that snapshot.
static NAMES: Mutex<Vec<Weak<Name>>> = Mutex::new(Vec::new());

/// One engine's claim to a path.
pub(super) struct Name {
    path: PathBuf,
    /// The directory as opened. If it is replaced, say by a restored data directory, the files there are not
    /// ours.
    dir: File,
    dir_id: (u64, u64),
    is_superseded: AtomicBool,
    /// Where the engine's file is while its rename to `path` is pending.
    pending: Mutex<Option<PathBuf>>,
}

impl Name {
    pub(super) fn new(path: &Path) -> io::Result<Arc<Name>> {
        let path = std::path::absolute(path)?;
        let dir = File::open(parent(&path))?;
        let dir_id = id(&dir.metadata()?);
        let name =
            Arc::new(Name { path, dir, dir_id, is_superseded: false.into(), pending: Mutex::default() });
        let mut names = NAMES.lock();
        names.retain(|name| name.strong_count() > 0);
        names.push(Arc::downgrade(&name));
        Ok(name)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether another engine of this process has taken the path over.
    pub(super) fn is_superseded(&self) -> bool {
        self.is_superseded.load(Ordering::Acquire)
    }

    /// The temporary path for a copy of `file`. It contains the file's inode number, so a superseded engine
    /// and its successor never write the same copy.
    pub(super) fn temporary(&self, file: &LockedFile) -> io::Result<PathBuf> {
        Ok(self.target().with_file_name(format!("{TEMPORARY}.{}", file.file().metadata()?.ino())))
    }

    /// Renames the file `new` from `from` over this engine's file `old`. Another program's file at the path
    /// is kept under a second name.
    ///
    /// Returns `true` if the engine must continue on `new`, and call [`Name::sync`] first. That includes a
    /// failed rename after which `old` has lost its name: the rename is then pending. Returns `false` if the
    /// engine is superseded. After an error, the engine continues on `old`.
    pub(super) fn replace(&self, from: &Path, new: &LockedFile, old: &LockedFile) -> io::Result<bool> {
        let old_metadata = old.file().metadata()?;
        copy_ownership(&old_metadata, new.file())?;
        let _renaming = NAMES.lock();
        if self.is_superseded() {
            return Ok(false);
        }
        self.check_dir()?;
        let target = self.target();
        let (error, may_be_deleted) = match keep_foreign(&target, &old_metadata) {
            Err(error) => (error, false),
            Ok(()) => match rename_open(new.file(), from, &target) {
                Ok(()) => return Ok(true),
                Err(error) => (cannot_replace(&target, &error), may_have_deleted(&target, &error)),
            },
        };
        // The rename has failed. Find out whether the old file is still where the next open would look.
        let has_lost_name = match target.metadata() {
            Ok(named) => id(&named) != id(&old_metadata),
            Err(error) => error.kind() == ErrorKind::NotFound || old.file().metadata()?.nlink() == 0,
        };
        if !has_lost_name && !may_be_deleted {
            return Err(error);
        }
        // The old file is gone, or may vanish when it is closed. Give the new file a name that the next open
        // recognizes, and that is not cleaned up as temporary.
        let pending = keep_pending(from, &target);
        // SMB refuses only a rename over an open file, so it allows this one. If this one has failed too, on
        // a local file system, some policy forbids all renames, and the old file was never in danger.
        let is_refused_locally = pending == from && !oxetcd_fs::is_on_smb(&target);
        if !has_lost_name && (is_refused_locally || !remove_original(&target, &pending)) {
            return Err(error);
        }
        self.postpone(pending, &error);
        Ok(true)
    }

    fn postpone(&self, pending: PathBuf, error: &io::Error) {
        tracing::warn!(path = %pending.display(), %error, "the database stays under this name until it can be renamed");
        *self.pending.lock() = Some(pending);
    }

    /// Whether the engine's file has another name, because its rename has failed.
    pub(super) fn is_pending(&self) -> bool {
        self.pending.lock().is_some()
    }

    /// Repeats the rename of the engine's `file`, if one is pending. If the engine is superseded, removes the
    /// file instead.
    pub(super) fn finish_rename(&self, file: &LockedFile) -> io::Result<()> {
        let Some(from) = self.pending.lock().clone() else { return Ok(()) };
        let _renaming = NAMES.lock();
        let target = self.target();
        // Another thread may have finished the rename, or another program may have removed the file.
        if file.is_at(&from).unwrap_or(false) {
            if self.is_superseded() {
                fs::remove_file(&from)?;
            } else {
                keep_foreign(&target, &file.file().metadata()?)?;
                rename_open(file.file(), &from, &target).map_err(|error| cannot_replace(&target, &error))?;
                tracing::info!(path = %target.display(), "the database has its name again");
            }
        }
        *self.pending.lock() = None;
        self.sync()
    }

    /// Finishes a rename that an earlier process has left pending. A file that holds data is never replaced.
    ///
    /// If both files hold data, the engine may have stayed on the original, so the pending copy may be stale;
    /// see `remove_original`. The rename is not synced here. Opening syncs the directory before any commit.
    pub(super) fn recover(path: &Path) -> io::Result<()> {
        let target = resolve(path);
        let pending = pending_path(&target);
        if !pending.is_file() {
            return Ok(());
        }
        match target.metadata() {
            Ok(file) if file.len() > 0 => {
                tracing::warn!(path = %pending.display(), "kept a copy of the database; delete it unless the database lacks data");
                Ok(())
            }
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => fs::rename(&pending, &target).map_err(|error| cannot_replace(&target, &error)),
        }
    }

    /// Preserves temporary copies whose original is gone, before a new database is created at `path`.
    ///
    /// Such a copy may hold the only remaining data. Its name contains the original's inode number. A new
    /// database is likely to get the same number, and would then take the copy for its own leftover and
    /// remove it.
    pub(super) fn keep_orphans(path: &Path) -> io::Result<()> {
        let target = resolve(&std::path::absolute(path)?);
        let Some(entries) = if_exists(fs::read_dir(parent(&target)))? else { return Ok(()) };
        let mut inodes = HashSet::new();
        let mut copies = Vec::new();
        for entry in entries {
            let entry = entry?;
            let Some(file) = if_exists(entry.metadata())?.filter(Metadata::is_file) else { continue };
            let name = entry.file_name();
            let number = name.to_str().and_then(|name| name.strip_prefix(TEMPORARY)?.strip_prefix('.'));
            match number.and_then(|number| number.parse::<u64>().ok()) {
                Some(original) => copies.push((entry.path(), file.ino(), original)),
                None => _ = inodes.insert(file.ino()),
            }
        }
        for (copy, inode, _) in copies.into_iter().filter(|(_, _, original)| !inodes.contains(original)) {
            let kept = target.with_extension(format!("kept.{inode}"));
            if if_exists(fs::rename(copy, &kept))?.is_some() {
                tracing::warn!(path = %kept.display(), "the database is missing; kept a copy of it, which may be incomplete");
            }
        }
        Ok(())
    }

    /// Renames `new` from `from` over whatever is at the path, and supersedes the engines open on it. The
    /// caller must call [`Name::sync`]. After an error no engine is superseded. `new` is then still at
    /// `from`, unless a failed rename may have deleted the old file: in that case it may have the pending
    /// name.
    pub(super) fn take_over(&self, from: &Path, new: &LockedFile) -> io::Result<()> {
        let target = self.target();
        let old = if_exists(target.metadata())?;
        if let Some(old) = &old {
            copy_ownership(old, new.file())?;
        }
        let names = NAMES.lock();
        if let Err(error) = rename_open(new.file(), from, &target) {
            let is_gone = matches!(target.try_exists(), Ok(false));
            let has_removed_old = old.is_some() && (is_gone || may_have_deleted(&target, &error));
            let error = cannot_replace(&target, &error);
            // The new file needs a name of its own, because the caller may remove `from` after a success.
            let pending = has_removed_old.then(|| keep_pending(from, &target));
            let Some(pending) = pending.filter(|pending| pending != from) else { return Err(error) };
            if !is_gone && !remove_original(&target, &pending) {
                return Err(error);
            }
            self.postpone(pending, &error);
        }
        for other in names.iter().filter_map(Weak::upgrade).filter(|other| !std::ptr::eq(&**other, self)) {
            if other.dir_id == self.dir_id && other.path.file_name() == self.path.file_name() {
                other.is_superseded.store(true, Ordering::Release);
            }
        }
        Ok(())
    }

    /// Makes the directory entries durable.
    pub(super) fn sync(&self) -> io::Result<()> {
        let target = self.target();
        if target != self.path {
            oxetcd_fs::sync_name(&target)?;
        }
        self.dir.sync_all()
    }

    /// Whether `file` is unlinked, or no longer at its path in a directory that still exists.
    ///
    /// A file that has moved along with its directory is not lost. The engine must not restore it into
    /// whatever is at the old path now, and the member checks its directory separately.
    pub(super) fn has_lost(&self, file: &Metadata) -> bool {
        let is_elsewhere = match self.path.metadata() {
            Ok(named) => id(&named) != id(file),
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        file.nlink() == 0 || is_elsewhere && self.check_dir().is_ok()
    }

    /// Whether the next open would miss the engine's `file`. It waits for a rename that is in progress.
    pub(super) fn is_missing(&self, file: &LockedFile) -> bool {
        let is_lost = || file.file().metadata().is_ok_and(|file| self.has_lost(&file));
        is_lost() && {
            let _renaming = NAMES.lock();
            !self.is_superseded() && is_lost()
        }
    }

    /// Fails if the directory was removed, moved or replaced since the open.
    pub(super) fn check_dir(&self) -> io::Result<()> {
        let dir = parent(&self.path);
        if dir.metadata().is_ok_and(|found| id(&found) == self.dir_id) {
            return Ok(());
        }
        let text = format!("{} was removed or replaced while its database was open", dir.display());
        Err(io::Error::new(ErrorKind::NotFound, text))
    }

    fn target(&self) -> PathBuf {
        resolve(&self.path)
    }
}

/// The path with symbolic links at its end resolved, dangling ones too.
fn resolve(path: &Path) -> PathBuf {
    let mut target = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(link) = target.read_link() else { break };
        target = parent(&target).join(link);
    }
    target
}

/// Gives the file at `target` a second name, unless it is the engine's `own`. Somebody has put that file
/// there, perhaps to restore a backup, so a rename must not destroy it.
fn keep_foreign(target: &Path, own: &Metadata) -> io::Result<()> {
    let Some(foreign) = if_exists(target.metadata())?.filter(|found| id(found) != id(own)) else {
        return Ok(());
    };
    let kept = target.with_extension(format!("replaced.{}", foreign.ino()));
    match fs::hard_link(target, &kept) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
        // The name contains the file's inode number, so an earlier attempt has made this link.
        Err(_) => {}
        Ok(()) => tracing::warn!(path = %kept.display(), "kept the file that had replaced the database"),
    }
    Ok(())
}

/// Removes a `target` that a failed rename may have marked for deletion. Returns whether it is certain to
/// disappear. If it is not, the next open would prefer it to `pending`, so the engine must stay on the old
/// file, and both files are kept.
fn remove_original(target: &Path, pending: &Path) -> bool {
    let is_removed = if_exists(fs::remove_file(target)).is_ok();
    if !is_removed {
        tracing::warn!(path = %pending.display(), "kept a copy of the database, because a failed rename may have deleted the original");
    }
    is_removed
}

fn cannot_replace(path: &Path, error: &io::Error) -> io::Error {
    let cause = match error.kind() {
        ErrorKind::ResourceBusy => "it is a mount point; mount its directory instead".to_owned(),
        _ => error.to_string(),
    };
    io::Error::new(error.kind(), format!("cannot replace {}: {cause}", path.display()))
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn id(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

//! The database's path, and its replacement by a new file.
//!
//! The new file replaces the target of a symbolic link, and gets the owner and mode of the old one.

use crate::LockedFile;
use oxetcd_storage::{copy_ownership, fs::if_exists};
use parking_lot::Mutex;
use std::{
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

/// The names of all open engines; locked during renames. A member may adopt a received snapshot while it defragments,
/// and the copy of the old data must not replace that.
static NAMES: Mutex<Vec<Weak<Name>>> = Mutex::new(Vec::new());

/// One engine's claim to a path.
pub(super) struct Name {
    path: PathBuf,
    /// The directory as opened. If it is replaced, say by a restored data directory, the files there are not ours.
    dir: File,
    dir_id: (u64, u64),
    is_superseded: AtomicBool,
}

impl Name {
    pub(super) fn new(path: &Path) -> io::Result<Arc<Name>> {
        let path = std::path::absolute(path)?;
        let dir = File::open(parent(&path))?;
        let name = Arc::new(Name { dir_id: id(&dir.metadata()?), path, dir, is_superseded: false.into() });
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

    /// The temporary path for a copy of `file`.
    pub(super) fn temporary(&self, file: &LockedFile) -> io::Result<PathBuf> {
        Ok(self.target().with_file_name(format!("{TEMPORARY}.{}", file.file().metadata()?.ino())))
    }

    /// Renames `new` from `from` over this engine's file `old`; `false` if the engine is superseded. An unexpected file
    /// at the path is preserved under another name. The caller must call [`Name::sync`]. After an error nothing was
    /// renamed.
    pub(super) fn replace(&self, from: &Path, new: &LockedFile, old: &LockedFile) -> io::Result<bool> {
        let old = old.file().metadata()?;
        copy_ownership(&old, new.file())?;
        let _renaming = NAMES.lock();
        if self.is_superseded() {
            return Ok(false);
        }
        self.check_dir()?;
        let target = self.target();
        if let Some(foreign) = if_exists(target.metadata())?.filter(|found| id(found) != id(&old)) {
            let kept = target.with_extension(format!("replaced.{}", foreign.ino()));
            match fs::hard_link(&target, &kept) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
                _ => tracing::warn!(path = %kept.display(), "kept the file that had replaced the database"),
            }
        }
        rename(from, &target).map(|()| true)
    }

    /// Renames `new` from `from` over whatever is at the path, and supersedes the engines open on it. The caller must
    /// call [`Name::sync`]. After an error nothing was renamed.
    pub(super) fn take_over(&self, from: &Path, new: &LockedFile) -> io::Result<()> {
        let target = self.target();
        if let Some(old) = if_exists(target.metadata())? {
            copy_ownership(&old, new.file())?;
        }
        let names = NAMES.lock();
        rename(from, &target)?;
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
            File::open(parent(&target))?.sync_all()?;
        }
        self.dir.sync_all()
    }

    /// Whether `file` is unlinked, or no longer at its path in a directory that still exists.
    pub(super) fn has_lost(&self, file: &Metadata) -> bool {
        let is_elsewhere = match self.path.metadata() {
            Ok(named) => id(&named) != id(file),
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        file.nlink() == 0 || is_elsewhere && self.check_dir().is_ok()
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

    /// The path with symbolic links at its end resolved, dangling ones too.
    fn target(&self) -> PathBuf {
        let mut target = self.path.clone();
        for _ in 0..LINKS_MAX {
            let Ok(link) = target.read_link() else { break };
            target = parent(&target).join(link);
        }
        target
    }
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to).map_err(|error| {
        let cause = match error.kind() {
            ErrorKind::ResourceBusy => "it is a mount point; mount its directory instead".to_owned(),
            _ => error.to_string(),
        };
        io::Error::new(error.kind(), format!("cannot replace {}: {cause}", to.display()))
    })
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn id(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

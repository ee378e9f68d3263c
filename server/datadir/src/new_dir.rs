//! Exclusive creation of a data directory, and detection of an incomplete one.
//!
//! ```text
//!   <data dir>/member/unfinished   created exclusively and locked; removed once everything else is synced
//!   <data dir>/member/snap/        created exclusively, for a process that comes after that
//! ```
//!
//! A killed process leaves the marker behind, unlocked. The server checks for it, or it would take the
//! directory for a new member's and start an empty cluster.

use crate::{
    DatadirError, Marker, OwnershipError,
    ownership::{Depth, change_owner, warn_if_refused},
};
use oxetcd_consensus::{OsDisk, Wal, WalOptions};
use oxetcd_fs::{DataDir, LOST_AND_FOUND, Ownership, make_dir, sync_name};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
    process::geteuid,
};
use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

const MARK: &str = "unfinished";
const MARK_TEXT: &str =
    "This data directory is incomplete. Remove this file, snap and the .wal files, and create it again.\n";

/// A data directory under construction. If dropped unfinished, it removes exactly what it created.
pub(crate) struct NewDir {
    data_dir: PathBuf,
    /// The directories created, outermost first.
    made: Vec<PathBuf>,
    /// The WAL directory. It may have existed before, and hold other files.
    wal_dir: PathBuf,
    has_made_wal: bool,
    /// Parent directories created for the WAL.
    wal_parents: Vec<PathBuf>,
    /// Owner of the new files: that of the existing member or data directory, when running as root.
    owner: Option<Ownership>,
    /// Holds the marker's lock.
    mark: Option<File>,
}

impl NewDir {
    /// Starts a data directory with its WAL in `wal_dir`.
    ///
    /// # Errors
    /// When the member directory is in use, a WAL exists, or a directory cannot be created.
    pub(crate) fn begin(data_dir: &Path, wal_dir: &Path) -> Result<Self, DatadirError> {
        // Strips a trailing `/.`, which `mkdir` rejects.
        let data_dir = data_dir.components().as_path();
        let wal_dir = wal_dir.components().as_path();
        // A volume may be mounted at `member` or at the data directory, so either can supply the owner.
        let existing = [DataDir::at(data_dir).member().metadata(), data_dir.metadata()];
        let mut owners = existing.iter().flatten().map(Ownership::of);
        let owner = owners.find(|owner| geteuid().is_root() && owner.uid != 0);
        let mut new = NewDir {
            data_dir: data_dir.to_owned(),
            made: Vec::new(),
            wal_dir: wal_dir.to_owned(),
            has_made_wal: false,
            wal_parents: Vec::new(),
            owner,
            mark: None,
        };
        if !data_dir.exists() {
            make_parents(data_dir)?;
            // Another process may have just created it, for example for another member's WAL next to it.
            new.make(data_dir).or_else(|error| if data_dir.is_dir() { Ok(()) } else { Err(error) })?;
        }
        let member_dir = DataDir::at(data_dir).member();
        if !is_vacant(&member_dir, wal_dir) {
            new.make(&member_dir)?;
        } else if let Some(owner) = owner {
            check_writable(&member_dir, owner).map_err(|error| failed(&member_dir, error))?;
        }
        new.mark = Some(mark(&member_dir).map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => DatadirError::AlreadyExists { path: member_dir.clone() },
            _ => failed(&member_dir.join(MARK), error),
        })?);
        let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
        new.wal_parents = wal_dir.ancestors().skip(1).take_while(is_missing).map(Path::to_owned).collect();
        make_parents(wal_dir)?;
        if !can_take_wal(wal_dir) {
            new.make(wal_dir)?;
        } else if let Some(owner) = owner {
            check_writable(wal_dir, owner).map_err(|error| failed(wal_dir, error))?;
        }
        new.make(&member_dir.join(DataDir::SNAP))?;
        Ok(new)
    }

    /// Creates the WAL.
    ///
    /// # Errors
    /// When there is one by now, or it cannot be written.
    pub(crate) fn create_wal(&mut self, metadata: &[u8]) -> Result<Wal, DatadirError> {
        let wal = Wal::create(Arc::new(OsDisk), &self.wal_dir, metadata, WalOptions::default())?;
        self.has_made_wal = true;
        Ok(wal)
    }

    fn wal_files(&self) -> Vec<PathBuf> {
        if self.has_made_wal { Wal::files(&OsDisk, &self.wal_dir) } else { Vec::new() }
    }

    /// The directory for databases and snapshot files.
    pub(crate) fn snap_dir(&self) -> PathBuf {
        DataDir::at(&self.data_dir).snap()
    }

    /// Syncs the directories and removes the marker.
    ///
    /// # Errors
    /// When a sync fails, or a change of owner does. A refusal to change it is only logged.
    pub(crate) fn finish(mut self) -> Result<(), DatadirError> {
        if let Some(owner) = self.owner {
            warn_if_refused(self.change_owner(owner))?;
        }
        let member_dir = DataDir::at(&self.data_dir).member();
        let finish = || {
            // The directories are synced before the marker is removed. Otherwise a power cut could leave an
            // incomplete directory that looks complete.
            for dir in &self.made {
                sync_name(dir)?;
            }
            let mark = member_dir.join(MARK);
            fs::remove_file(&mark)?;
            sync_name(&mark)
        };
        finish().map_err(|error| failed(&self.data_dir, error))?;
        // Forgets what was created, so that `drop` removes nothing.
        (self.made, self.wal_parents, self.mark, self.has_made_wal) = Default::default();
        Ok(())
    }

    /// Stores `marker` as a part of the new directory.
    pub(crate) fn store(&mut self, marker: Marker) -> Result<(), DatadirError> {
        let snap_dir = self.snap_dir();
        let path = marker.path(&snap_dir);
        marker.store(&snap_dir, "").map_err(|error| failed(&path, error))?;
        self.made.push(path);
        Ok(())
    }

    /// Removes `marker`, if an earlier member has left it in the directory.
    pub(crate) fn clear(&self, marker: Marker) -> Result<(), DatadirError> {
        let snap_dir = self.snap_dir();
        marker.clear(&snap_dir).map_err(|error| failed(&marker.path(&snap_dir), error))
    }

    /// Gives all that was created to `owner`.
    fn change_owner(&self, owner: Ownership) -> Result<(), OwnershipError> {
        self.wal_files().iter().try_for_each(|file| change_owner(file, Depth::PathOnly, owner))?;
        self.made.iter().rev().try_for_each(|dir| change_owner(dir, Depth::Recursive, owner))?;
        self.wal_parents.iter().try_for_each(|dir| change_owner(dir, Depth::PathOnly, owner))
    }

    fn make(&mut self, dir: &Path) -> Result<(), DatadirError> {
        match DirBuilder::new().mode(0o700).create(dir) {
            Ok(()) => {
                self.made.push(dir.to_owned());
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(DatadirError::AlreadyExists { path: dir.to_owned() })
            }
            Err(error) => Err(failed(dir, error)),
        }
    }
}

impl Drop for NewDir {
    fn drop(&mut self) {
        for file in &self.wal_files() {
            drop(fs::remove_file(file));
        }
        let member_dir = DataDir::at(&self.data_dir).member();
        let is_inside = |dir: &&PathBuf| dir.starts_with(&member_dir) && **dir != member_dir;
        let mut inside = self.made.iter().rev().chain(&self.wal_parents).filter(is_inside);
        // If anything cannot be removed, the marker stays, and flags the directory as incomplete.
        if inside.all(|dir| crate::engine_dir::remove(dir).is_ok()) && self.mark.is_some() {
            let _ = fs::remove_file(member_dir.join(MARK));
        }
        // Other processes may have put files into the other directories, so those are removed only if empty.
        for dir in self.made.iter().rev() {
            drop(fs::remove_dir(dir));
        }
    }
}

/// Whether `dir` is a directory with nothing but what mounting volumes leaves: `lost+found`, `wal_dir`, and a
/// `member` that holds no more than those. The markers of a member without data do not count either.
pub(crate) fn is_vacant(dir: &Path, wal_dir: &Path) -> bool {
    let real_wal_dir = wal_dir.canonicalize().ok();
    let is_expected = |entry: fs::DirEntry| {
        let name = entry.file_name();
        let path = entry.path();
        name == LOST_AND_FOUND && entry.file_type().is_ok_and(|kind| kind.is_dir())
            || real_wal_dir.is_some() && path.canonicalize().ok() == real_wal_dir
            || [Marker::Wiped, Marker::OnDatastore, Marker::FromEtcd, Marker::Restored]
                .iter()
                .any(|marker| path == marker.path(&dir.join(DataDir::SNAP)))
            || name == DataDir::MEMBER && !dir.ends_with(DataDir::MEMBER) && is_vacant(&path, wal_dir)
    };
    fs::read_dir(dir).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(is_expected)))
}

/// Checks that `user` may write to an existing directory, which keeps its owner. A member that cannot create
/// files in it would stop at its next WAL segment.
fn check_writable(dir: &Path, user: Ownership) -> io::Result<()> {
    let Ownership { uid, gid, mode } = Ownership::of(&dir.metadata()?);
    if uid == user.uid || (gid == user.gid && mode & 0o020 != 0) || mode & 0o002 != 0 {
        return Ok(());
    }
    Err(io::Error::other(format!("it must be writable by user {}, who owns the data directory", user.uid)))
}

/// Whether `path` is a directory without a WAL.
pub(crate) fn can_take_wal(path: &Path) -> bool {
    path.is_dir() && !Wal::exists(&OsDisk, path).unwrap_or(false)
}

/// Rejects a data directory whose creation has not finished.
///
/// # Errors
/// When it is still being created, or its creation was interrupted.
pub fn ensure_complete(data_dir: &Path) -> Result<(), DatadirError> {
    let Ok(mark) = File::open(DataDir::at(data_dir).member().join(MARK)) else { return Ok(()) };
    let data_dir = data_dir.to_owned();
    Err(match flock(&mark, FlockOperation::NonBlockingLockShared) {
        Err(Errno::WOULDBLOCK) => DatadirError::BeingCreated { data_dir },
        _ => DatadirError::Incomplete { data_dir },
    })
}

/// Durably creates the marker. It stays locked while the file is open, which tells a creation in progress
/// from an interrupted one.
fn mark(member_dir: &Path) -> io::Result<File> {
    let path = member_dir.join(MARK);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
    flock(&file, FlockOperation::LockExclusive)?;
    file.write_all(MARK_TEXT.as_bytes())?;
    file.sync_all()?;
    sync_name(&path)?;
    Ok(file)
}

fn make_parents(of: &Path) -> Result<(), DatadirError> {
    let Some(parent) = of.parent().filter(|parent| !parent.as_os_str().is_empty()) else { return Ok(()) };
    make_dir(parent).map_err(|error| failed(parent, error))
}

fn failed(path: &Path, source: io::Error) -> DatadirError {
    DatadirError::Create { path: path.to_owned(), source }
}

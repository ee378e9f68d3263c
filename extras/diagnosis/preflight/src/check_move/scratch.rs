//! The private directory of the copy, which holds all of a cluster's secrets and must not outlive the dry
//! run.

use super::{copy::MemberDirs, error::Obstacle, report::progress};
use rustix::fs::{FlockOperation, flock};
use std::{
    fs::{self, File, Permissions},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

const PREFIX: &str = "oxetcd-check-move-";
/// A file that marks a directory as a disposable copy. It is created once the directory is locked.
const MARK: &str = "disposable-copy";
/// Freeing gigabytes at once stalls the syncs of other files, so the database shrinks in steps of this size.
const SHRINK_BYTES: u64 = 8 << 20;
const MAX_REST: Duration = Duration::from_millis(50);

/// A directory of mode 0700 that is removed when this is dropped.
pub(super) struct Scratch {
    path: PathBuf,
    /// Tells other dry runs that this one still runs.
    _lock: Option<File>,
}

impl Scratch {
    /// Creates the directory in `parent`, after removing the directories that killed dry runs have left
    /// there.
    pub(super) fn create(parent: &Path, member: &MemberDirs) -> Result<Self, Obstacle> {
        let parent = parent.canonicalize().map_err(Obstacle::writing(parent))?;
        let own_dirs = [&member.data_dir, &member.snap_dir, &member.wal_dir];
        if own_dirs.iter().any(|dir| parent.ancestors().any(|above| is_same_file(above, dir))) {
            return Err(Obstacle::ScratchInside(parent));
        }
        remove_abandoned(&parent, &member.data_dir);
        let dir = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&parent);
        let path = dir.map_err(Obstacle::writing(&parent))?.keep();
        let scratch = Scratch { _lock: lock(&path), path };
        File::create_new(scratch.path.join(MARK)).map_err(Obstacle::writing(&scratch.path))?;
        Ok(scratch)
    }

    pub(super) fn is_at(path: &Path) -> bool {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))
            && path.join(MARK).exists()
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes empty directories for a new copy.
    pub(super) fn clear(&self) -> Result<MemberDirs, Obstacle> {
        let copy = MemberDirs::at(&self.path);
        for dir in [&copy.snap_dir, &copy.wal_dir] {
            drop(oxetcd_storage::UnlinkedFile::unlink_all(dir));
            oxetcd_fs::make_dir(dir).map_err(Obstacle::writing(dir))?;
        }
        Ok(copy)
    }

    pub(super) async fn remove_gradually(self) {
        let Ok(file) = File::options().write(true).open(MemberDirs::at(&self.path).database()) else {
            return;
        };
        for steps in (1..file.metadata().map_or(0, |file| file.len()) / SHRINK_BYTES).rev() {
            let began = Instant::now();
            if file.set_len(steps * SHRINK_BYTES).and_then(|()| file.sync_data()).is_err() {
                return;
            }
            tokio::time::sleep(began.elapsed().min(MAX_REST)).await;
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // A child that was just killed may still complete the creation of a file.
        if let Err(error) = fs::remove_dir_all(&self.path).or_else(|_| fs::remove_dir_all(&self.path)) {
            progress(format_args!("remove the copy in {} yourself: {error}", self.path.display()));
        }
    }
}

/// Comparing paths would not work, because a container mounts its directories under other names.
pub(super) fn is_same_file(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    id(one).is_some_and(|one| Some(one) == id(other))
}

fn lock(dir: &Path) -> Option<File> {
    File::open(dir).ok().filter(|dir| flock(dir, FlockOperation::NonBlockingLockExclusive).is_ok())
}

fn remove_abandoned(parent: &Path, spared: &Path) {
    let user = rustix::process::geteuid().as_raw();
    for path in parent.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()) {
        if Scratch::is_at(&path)
            && !is_same_file(&path, spared)
            && path.symlink_metadata().is_ok_and(|dir| dir.is_dir() && dir.uid() == user)
            && let Some(lock) = lock(&path)
        {
            progress(format_args!("removing {}, which a killed dry run has left", path.display()));
            drop(Scratch { path, _lock: Some(lock) });
        }
    }
}

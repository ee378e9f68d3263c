//! Preserves the owner and mode of a member's files when another user, usually root, works on them.
//!
//! Engines create files in libraries and threads of their own, so there are two steps:
//!
//! 1. On Linux, root works under the owner's effective ids with its own capabilities. Every file belongs to
//!    the owner from its creation, even if the process is killed, and paths that only root may enter stay
//!    reachable.
//! 2. Afterwards each file gets the owner, group and mode of the file that it replaces, or else those of the
//!    data. That undoes the caller's umask, and covers systems where the first step is not possible.

use crate::{OwnershipError, engine::directory_engines};
use oxetcd_fs::{DataDir, Ownership, without_digits};
use rustix::process::geteuid;
use std::{
    collections::BTreeMap,
    fs::{self, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

const GROUP_WRITE: u32 = 0o020;
const SET_GROUP_ID: u32 = 0o2000;

/// Runs `work` and preserves the owners and modes of the stopped member's files in `data_dir`. `work` must
/// close what it opens. Threads that it starts keep the owner's effective ids.
///
/// # Errors
/// When root fails to restore a file's owner; a refusal is only logged. Other users cannot change owners, and
/// preserve only group and mode.
pub fn keep_ownership<T>(data_dir: &Path, work: impl FnOnce() -> T) -> Result<T, OwnershipError> {
    let snap_dir = DataDir::at(data_dir).snap();
    let before: BTreeMap<PathBuf, Metadata> = data_files(&snap_dir).into_iter().collect();
    let Some(default) = default_permissions(&snap_dir, &before) else { return Ok(work()) };
    let done = as_user(default, work);
    let predecessors: BTreeMap<_, _> = before.iter().map(|(path, old)| (without_digits(path), old)).collect();
    let mut outcome = Ok(());
    for (path, metadata) in data_files(&snap_dir) {
        let old = before.get(&path).or_else(|| predecessors.get(&without_digits(&path)).copied());
        let wanted = match old {
            Some(old) => Ownership::of(old),
            // Directories get search permission wherever files have read permission.
            None if metadata.is_dir() => {
                let mode = default.mode | (default.mode & 0o444) >> 2 | metadata.mode() & SET_GROUP_ID;
                Ownership { mode, ..default }
            }
            None => default,
        };
        if Ownership::of(&metadata) != wanted {
            outcome = outcome.and(set(&path, wanted));
        }
    }
    warn_if_refused(outcome).map(|()| done)
}

/// Turns a refusal to change an owner into a warning. Root may lack that right: in a container without
/// capabilities, in a user namespace, or on NFS with `root_squash`. The files are complete, and may well be
/// usable as they are.
pub(crate) fn warn_if_refused(outcome: Result<(), OwnershipError>) -> Result<(), OwnershipError> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match outcome {
        Err(error) if matches!(error.source.kind(), PermissionDenied | InvalidInput | Unsupported) => {
            tracing::warn!(%error, "new files keep their creator as owner; chown them if the member runs as another user");
            Ok(())
        }
        outcome => outcome,
    }
}

/// Which files [`change_owner`] changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Only the named file or directory.
    PathOnly,
    /// The named directory and everything below it.
    Recursive,
}

/// Gives `path` to the owner and group of `owner`. File modes stay as they are.
pub(crate) fn change_owner(path: &Path, depth: Depth, owner: Ownership) -> Result<(), OwnershipError> {
    let mut found = Vec::new();
    walk(path.to_owned(), depth == Depth::Recursive, &mut found);
    // Innermost first: the owner can enter a directory only when its contents are done.
    found
        .iter()
        .rev()
        .try_for_each(|(path, metadata)| set(path, Ownership { mode: Ownership::of(metadata).mode, ..owner }))
}

/// For files without a predecessor: the owner of the data, and the mode of `db`.
fn default_permissions(snap_dir: &Path, files: &BTreeMap<PathBuf, Metadata>) -> Option<Ownership> {
    let database = snap_dir.join(DataDir::DATABASE).metadata().ok().map(|metadata| Ownership::of(&metadata));
    let lock = files.iter().find(|(path, _)| path.ends_with("lock")).map(|(_, lock)| Ownership::of(lock));
    let owner = lock.or(database)?;
    let private = if owner.mode & GROUP_WRITE == 0 { 0o600 } else { 0o660 };
    Some(Ownership { mode: database.map_or(private, |database| database.mode & 0o666 | 0o600), ..owner })
}

/// `db` and the engines' directories with their contents. Links are followed at the top only.
fn data_files(snap_dir: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(snap_dir).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let stem = name.to_str().and_then(|name| name.split('.').next()).unwrap_or_default();
        if name == DataDir::DATABASE || directory_engines().contains(&stem) {
            let path = entry.path();
            walk(
                if path.is_symlink() { path.canonicalize().unwrap_or(path) } else { path },
                true,
                &mut found,
            );
        }
    }
    found
}

/// Lists regular files and directories, outermost first.
fn walk(path: PathBuf, recursive: bool, found: &mut Vec<(PathBuf, Metadata)>) {
    let Some(metadata) = path.symlink_metadata().ok().filter(|entry| entry.is_file() || entry.is_dir())
    else {
        return;
    };
    let entries = (recursive && metadata.is_dir()).then(|| fs::read_dir(&path).ok()).flatten();
    found.push((path, metadata));
    for entry in entries.into_iter().flatten().flatten() {
        walk(entry.path(), true, found);
    }
}

fn set(path: &Path, permissions: Ownership) -> Result<(), OwnershipError> {
    match permissions.apply_at(path) {
        Err(source) if geteuid().is_root() && source.kind() != io::ErrorKind::NotFound => {
            Err(OwnershipError { path: path.to_owned(), uid: permissions.uid, gid: permissions.gid, source })
        }
        _ => Ok(()),
    }
}

/// If the caller is root, runs `work` under the effective ids of `user`, with the capabilities that it had.
#[cfg(target_os = "linux")]
fn as_user<T>(user: Ownership, work: impl FnOnce() -> T) -> T {
    use rustix::{
        process::{Gid, Uid, getegid},
        thread::{CapabilitySets, capabilities, set_capabilities, set_thread_res_gid, set_thread_res_uid},
    };
    struct Root(Gid, CapabilitySets);
    impl Drop for Root {
        fn drop(&mut self) {
            // The saved user id is still root's, so this is permitted.
            let _ = set_thread_res_uid(None, Uid::ROOT, None);
            let _ = set_thread_res_gid(None, self.0, None);
            let _ = set_capabilities(None, self.1);
        }
    }
    let Some(sets) = capabilities(None).ok().filter(|_| geteuid().is_root()) else { return work() };
    let root = Root(getegid(), sets);
    let switched = set_thread_res_gid(None, Gid::from_raw(user.gid), None)
        .and_then(|()| set_thread_res_uid(None, Uid::from_raw(user.uid), None))
        .and_then(|()| set_capabilities(None, sets));
    let _root = switched.is_ok().then_some(root);
    work()
}

#[cfg(not(target_os = "linux"))]
fn as_user<T>(_user: Ownership, work: impl FnOnce() -> T) -> T {
    work()
}

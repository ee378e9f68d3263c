//! An in-memory disk with realistic, reproducible failures.
//!
//! The disk keeps two states: what the process sees, and what a power cut would leave. `sync_data` copies a
//! file's bytes from the first state to the second, and `sync_dir` does the same for names.
//! [`MemDisk::crash`] uses a seed to decide which unsynced sectors and name changes have reached the disk
//! anyway.

mod content;
mod file;

use super::{Disk, DiskFile, Open};
use content::Content;
use file::MemFile;
use rand_xoshiro::{
    SplitMix64,
    rand_core::{Rng, SeedableRng},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A one-time failure of a mutating operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// The operation does nothing and fails with this kind.
    Error(io::ErrorKind),
    /// A write stores at most this many bytes, rounded down to the end of a sector, and fails with
    /// `StorageFull`. File systems run out of space in whole blocks. Any other operation just fails with that
    /// error.
    ShortWrite(usize),
}

/// The disk. Clones share it.
#[derive(Clone, Default)]
pub struct MemDisk {
    state: Arc<Mutex<State>>,
}

impl std::fmt::Debug for MemDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemDisk").finish_non_exhaustive()
    }
}

#[derive(Default)]
struct State {
    names: Names,
    durable_names: Names,
    /// Changes of names since their directory was synced, oldest first, each with that directory.
    pending: Vec<(PathBuf, NameChange)>,
    files: BTreeMap<u64, Content>,
    next_file: u64,
    locked: BTreeSet<u64>,
    /// Counts the crashes. A file that was opened before the last crash is unusable.
    epoch: u64,
    fault: Option<(u64, Fault)>,
    changes: u64,
    capacity_bytes: Option<u64>,
}

impl State {
    /// Counts a mutating operation, and returns its fault if one is due.
    fn change(&mut self) -> Option<Fault> {
        self.changes += 1;
        match &mut self.fault {
            Some((0, fault)) => {
                let fault = *fault;
                self.fault = None;
                Some(fault)
            }
            Some((wait, _)) => {
                *wait -= 1;
                None
            }
            None => None,
        }
    }

    fn check(&mut self) -> io::Result<()> {
        match self.change() {
            None => Ok(()),
            Some(Fault::Error(kind)) => Err(kind.into()),
            Some(Fault::ShortWrite(_)) => Err(io::ErrorKind::StorageFull.into()),
        }
    }

    fn rename_pending(&mut self, from: &Path, to: &Path) {
        for (dir, change) in &mut self.pending {
            if let Some(new) = moved(dir, from, to) {
                *dir = new;
                if let NameChange::File(path, _) | NameChange::Dir(path) | NameChange::Remove(path) = change {
                    *path = moved(path, from, to).unwrap_or_else(|| path.clone());
                }
            }
        }
    }

    fn record(&mut self, path: &Path, change: NameChange) {
        self.names.apply(&change);
        if let NameChange::Rename(from, to) = &change {
            self.rename_pending(&from.clone(), &to.clone());
        }
        self.pending.push((path.parent().unwrap_or(Path::new("")).to_owned(), change));
    }

    fn check_capacity(&self, growth: usize) -> io::Result<()> {
        let used: usize = self.files.values().map(|file| file.cached.len()).sum();
        match self.capacity_bytes {
            Some(capacity) if (used + growth) as u64 > capacity => Err(io::ErrorKind::StorageFull.into()),
            _ => Ok(()),
        }
    }
}

impl MemDisk {
    /// An empty disk.
    pub fn new() -> MemDisk {
        MemDisk::default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes one mutating operation fail, after `skip` more have succeeded.
    pub fn fail_after(&self, skip: u64, fault: Fault) {
        self.state().fault = Some((skip, fault));
    }

    /// Cancels a pending fault.
    pub fn heal(&self) {
        self.state().fault = None;
    }

    /// The number of mutating operations so far: a bound for [`MemDisk::fail_after`].
    pub fn changes(&self) -> u64 {
        self.state().changes
    }

    /// Limits the sum of all file lengths; `None` lifts the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state().capacity_bytes = bytes;
    }

    /// Simulates a power cut. Open files become unusable. Synced data survives; `seed` decides which
    /// unsynced data does.
    pub fn crash(&self, seed: u64) {
        let mut guard = self.state();
        let state = &mut *guard;
        let mut random = SplitMix64::seed_from_u64(seed);
        // The unsynced name changes survive in order, up to a random point. `Disk` promises no such order, so
        // this simulation does not show every possible outcome.
        let kept = (random.next_u64() % (state.pending.len() as u64 + 1)) as usize;
        for (_, change) in state.pending.drain(..).take(kept) {
            state.durable_names.apply(&change);
        }
        state.pending.clear();
        state.names = state.durable_names.clone();
        for content in state.files.values_mut() {
            content.crash(&mut random);
        }
        state.locked.clear();
        state.fault = None;
        state.epoch += 1;
    }

    /// A file's bytes as the process sees them.
    pub fn contents(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state();
        let id = state.names.files.get(path)?;
        state.files.get(id).map(|file| file.cached.clone())
    }

    /// Silently changes a file's bytes, like bit rot. `change` may alter the length.
    pub fn corrupt(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        if let Some(file) = state.names.files.get(path).copied().and_then(|id| state.files.get_mut(&id)) {
            change(&mut file.cached);
            file.durable.clone_from(&file.cached);
            file.dirty.clear();
        }
    }
}

impl Disk for MemDisk {
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.state();
        let found = state.names.files.get(path).copied();
        let id = match (how, found) {
            (Open::Read | Open::Write, None) => return Err(io::ErrorKind::NotFound.into()),
            (_, Some(id)) => id,
            (Open::Create, None) => {
                if !path.parent().is_some_and(|dir| state.names.dirs.contains(dir)) {
                    return Err(io::ErrorKind::NotFound.into());
                }
                state.check()?;
                let id = state.next_file;
                state.next_file += 1;
                state.files.insert(id, Content::default());
                state.record(path, NameChange::File(path.to_owned(), id));
                id
            }
        };
        let locked = how != Open::Read;
        if locked && !state.locked.insert(id) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if let (Open::Create, Some(content)) = (how, state.files.get_mut(&id)) {
            content.resize(0);
        }
        Ok(Box::new(MemFile { disk: self.clone(), id, epoch: state.epoch, locked }))
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        let state = self.state();
        let id = state.names.files.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(state.locked.contains(id))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state();
        if !state.names.dirs.contains(dir) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let all = state.names.files.keys().chain(&state.names.dirs);
        let inside = all.filter(|path| path.parent() == Some(dir));
        Ok(inside.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned())).collect())
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check()?;
        let missing: Vec<_> = dir.ancestors().filter(|path| !state.names.dirs.contains(*path)).collect();
        for path in missing.into_iter().rev() {
            state.record(path, NameChange::Dir(path.to_owned()));
        }
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check()?;
        if !state.names.files.contains_key(from) && !state.names.dirs.contains(from) {
            return Err(io::ErrorKind::NotFound.into());
        }
        state.record(to, NameChange::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check()?;
        if !state.names.files.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        state.record(path, NameChange::Remove(path.to_owned()));
        Ok(())
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.check()?;
        if state.names.dirs.contains(dir) {
            state.record(dir, NameChange::Remove(dir.to_owned()));
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut guard = self.state();
        guard.check()?;
        let state = &mut *guard;
        let (done, pending): (Vec<_>, _) =
            std::mem::take(&mut state.pending).into_iter().partition(|(parent, _)| parent == dir);
        state.pending = pending;
        for (_, change) in done {
            state.durable_names.apply(&change);
        }
        Ok(())
    }
}

/// Files by path, each with the number of its content, and directories.
#[derive(Clone, Default)]
struct Names {
    files: BTreeMap<PathBuf, u64>,
    dirs: BTreeSet<PathBuf>,
}

/// A change of directory entries.
#[derive(Clone)]
enum NameChange {
    File(PathBuf, u64),
    Dir(PathBuf),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

/// Where `path` is after `from` was renamed to `to`; `None` if it is not under `from`.
fn moved(path: &Path, from: &Path, to: &Path) -> Option<PathBuf> {
    path.strip_prefix(from)
        .ok()
        .map(|rest| if rest.as_os_str().is_empty() { to.into() } else { to.join(rest) })
}

impl Names {
    fn apply(&mut self, change: &NameChange) {
        match change {
            NameChange::File(path, id) => drop(self.files.insert(path.clone(), *id)),
            NameChange::Dir(path) => drop(self.dirs.insert(path.clone())),
            NameChange::Rename(from, to) => {
                let under = |path: &&PathBuf| path.starts_with(from);
                for path in self.files.keys().filter(under).cloned().collect::<Vec<_>>() {
                    if let (Some(id), Some(new)) = (self.files.remove(&path), moved(&path, from, to)) {
                        self.files.insert(new, id);
                    }
                }
                for path in self.dirs.iter().filter(under).cloned().collect::<Vec<_>>() {
                    self.dirs.remove(&path);
                    self.dirs.extend(moved(&path, from, to));
                }
            }
            NameChange::Remove(gone) => {
                self.files.retain(|path, _| !path.starts_with(gone));
                self.dirs.retain(|path| !path.starts_with(gone));
            }
        }
    }
}

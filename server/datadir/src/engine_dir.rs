//! The location of an engine's files, and the atomic replacement of all its data.
//!
//! ```text
//!   db                       bolt's file, in etcd's format; replaced by a rename
//!   lmdb                     the initial directory of any other engine
//!   lmdb.0000000000002a17    a later generation, imported from a database at this raft index
//!   lmdb.tmp                 a generation under construction
//! ```
//!
//! A *generation* is one complete copy of an engine's data. It is renamed into place only when it is complete
//! and synced, so the generation with the highest index is current. The others are leftovers, which are
//! removed at startup.

use crate::{
    DatadirError,
    engine::{
        AUTO, BOLT, DATABASE, EngineOptions, MEMORY, Tuning, check_known, directory_engines, open_compiled,
    },
    index_cache::IndexCache,
    scratch::Scratch,
};
use oxetcd_fs::is_mount_point;
use oxetcd_mvcc::internal::IndexBuilder;
use oxetcd_storage::{Engine, EngineFactory};
use oxetcd_storage_bolt::Bolt;
use std::{
    fs, io,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    sync::Arc,
};

/// An open engine and its directory.
pub struct Opened {
    /// The engine.
    pub engine: Arc<dyn Engine>,
    /// Its directory; `None` for `bolt` and `memory`.
    pub dir: Option<PathBuf>,
}

/// The directories of one engine.
#[derive(Clone, Debug)]
pub struct EngineDir {
    name: String,
    snap_dir: PathBuf,
    options: EngineOptions,
    tuning: Tuning,
    factory: Option<Factory>,
}

/// The factory of a custom engine. `EngineDir` has no state that a panic in it could corrupt.
type Factory = Arc<AssertUnwindSafe<Arc<dyn EngineFactory>>>;

impl EngineDir {
    /// The directories of engine `name` in `snap_dir`. `auto` selects the engine that has data there, or else
    /// `bolt`.
    ///
    /// # Errors
    /// When the engine is unknown, or the directory holds another engine's data.
    pub fn for_engine(name: &str, snap_dir: &Path, options: EngineOptions) -> Result<Self, DatadirError> {
        check_known(name)?;
        let name = if name == AUTO { EngineDir::found_in(snap_dir).unwrap_or(BOLT) } else { name };
        let home = EngineDir { options, ..EngineDir::beside_others(name, snap_dir) };
        home.refuse_others().map(|()| home)
    }

    /// The directories of a built-in engine, beside those of any other.
    pub(crate) fn beside_others(name: &str, snap_dir: &Path) -> Self {
        let options = EngineOptions { max_bytes: None };
        EngineDir {
            name: name.to_owned(),
            snap_dir: snap_dir.to_owned(),
            options,
            tuning: Tuning::default(),
            factory: None,
        }
    }

    /// The directories of a custom engine in `snap_dir`.
    ///
    /// # Errors
    /// When the factory's name is reserved or invalid, or the directory holds another engine's data.
    pub fn for_factory(factory: Arc<dyn EngineFactory>, snap_dir: &Path) -> Result<Self, DatadirError> {
        let name = factory.name().to_owned();
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        {
            return Err(DatadirError::InvalidEngineName { name });
        }
        if check_known(&name).is_ok() || name == DATABASE || name.starts_with("tmp") {
            return Err(DatadirError::ReservedEngineName { name });
        }
        let factory = Some(Arc::new(AssertUnwindSafe(factory)));
        let home = EngineDir { factory, ..EngineDir::beside_others(&name, snap_dir) };
        home.refuse_others().map(|()| home)
    }

    /// Limits the cache of the built-in engines that it opens.
    #[must_use]
    pub fn with_cache_limit(self, cache_limit_bytes: usize) -> Self {
        EngineDir { tuning: Tuning { cache_limit_bytes, ..self.tuning }, ..self }
    }

    /// Lets the built-in engines keep this many more files open.
    #[must_use]
    pub fn with_extra_files(self, extra_files: u16) -> Self {
        EngineDir { tuning: Tuning { extra_files, ..self.tuning }, ..self }
    }

    /// Lets bolt or RocksDB open without reading their records, if `cache` may hold a usable key index. The
    /// store must then be opened through `cache`.
    #[must_use]
    pub fn with_index_cache(self, cache: &IndexCache) -> Self {
        let is_resuming = if self.is_in_place() {
            cache.allows_resuming(&self.snap_dir.join(DATABASE))
        } else {
            cache.exists()
        };
        EngineDir { tuning: Tuning { is_resuming, ..self.tuning }, ..self }
    }

    /// The engine that has a data directory in `snap_dir`, if any. Never `bolt`, which has only a file.
    pub fn found_in(snap_dir: &Path) -> Option<&'static str> {
        directory_engines()
            .into_iter()
            .find(|name| generations(snap_dir, name).is_ok_and(|found| !found.is_empty()))
    }

    /// Whether the engine keeps its data in memory only.
    pub fn is_volatile(&self) -> bool {
        self.name == MEMORY
    }

    /// Whether the engine works directly on etcd's `db` file, so that no import or export is needed.
    pub fn is_in_place(&self) -> bool {
        self.name == BOLT
    }

    /// The directory of the member's snapshots and databases.
    pub fn snap_dir(&self) -> &Path {
        &self.snap_dir
    }

    /// The directories of its complete generations, oldest first.
    ///
    /// # Errors
    /// When they cannot be listed.
    pub fn generations(&self) -> Result<Vec<PathBuf>, DatadirError> {
        generations(&self.snap_dir, &self.name)
    }

    /// Opens the newest generation, or creates an empty engine. Removes older and incomplete generations.
    ///
    /// # Errors
    /// When the engine was not compiled in, or its files cannot be opened.
    pub fn open_latest(&self) -> Result<Opened, DatadirError> {
        if self.is_volatile() {
            return self.open_at(&self.snap_dir.join(&self.name));
        }
        let mut generations = self.generations()?;
        let first = self.snap_dir.join(if self.is_in_place() { DATABASE } else { &self.name });
        let opened = self.open_at(&generations.pop().unwrap_or(first))?;
        // The directory entry may not be durable yet, and the WAL is about to be trimmed in reliance on it.
        oxetcd_fs::sync_dir(&self.snap_dir)
            .map_err(|source| DatadirError::Sync { path: self.snap_dir.clone(), source })?;
        self.remove_unfinished()?;
        for path in generations {
            // A mount point whose data a snapshot has superseded can only be emptied.
            if let Err(source) = remove(&path)
                && !is_mount_point(&path)
            {
                return Err(DatadirError::Remove { path, source });
            }
        }
        Ok(opened)
    }

    /// Removes incomplete generations. An interrupted conversion can leave one of another engine.
    pub(crate) fn remove_unfinished(&self) -> Result<(), DatadirError> {
        let mut paths = directory_engines().into_iter().chain([&*self.name]).map(|name| self.temporary(name));
        paths.try_for_each(|path| remove(&path).map_err(|source| DatadirError::Remove { path, source }))
    }

    /// Opens a temporary copy of the newest generation for reading. The original is not modified.
    pub(crate) fn open_copy(&self) -> Result<Opened, DatadirError> {
        let dir = self.generations()?.pop().unwrap_or_else(|| self.snap_dir.join(&self.name));
        let scratch = Scratch::copy(&dir)?;
        let opened = self
            .open_at(scratch.path())
            .map_err(|error| DatadirError::OpenCopy { path: dir.clone(), source: Box::new(error) })?;
        Ok(Opened { engine: scratch.hold(opened.engine), dir: Some(dir) })
    }

    /// A generation that is a symbolic link or a mount point, and so must not be removed.
    pub(crate) fn linked_directory(&self) -> Result<Option<PathBuf>, DatadirError> {
        Ok(self.generations()?.into_iter().find(|path| path.is_symlink() || is_mount_point(path)))
    }

    /// Installs the database file at `path`, which is in the same directory, as the data of `bolt`. An open
    /// engine keeps reading the old data.
    ///
    /// # Errors
    /// When the file is damaged or cannot be renamed. The old data is kept.
    pub fn install_file(&self, path: &Path) -> Result<Opened, DatadirError> {
        self.installed(path, Bolt::adopt(path, self.snap_dir.join(DATABASE)))
    }

    /// As [`EngineDir::install_file`], and adds the file's records to `index` in the same pass that checks
    /// its pages.
    ///
    /// # Errors
    /// As [`EngineDir::install_file`].
    pub fn install_and_index(&self, path: &Path, index: &mut IndexBuilder) -> Result<Opened, DatadirError> {
        let visit = &mut |rev_key: &[u8], record: &[u8]| index.add(rev_key, record);
        self.installed(path, Bolt::adopt_visiting(path, &self.snap_dir.join(DATABASE), visit))
    }

    fn installed(&self, path: &Path, adopted: oxetcd_storage::Result<Bolt>) -> Result<Opened, DatadirError> {
        let engine = adopted.map_err(|source| DatadirError::Install { path: path.to_owned(), source })?;
        Ok(Opened {
            engine: Arc::new(engine.with_cache_limit(self.tuning.cache_limit_bytes as u64)),
            dir: None,
        })
    }

    /// Removes a generation. It is renamed first, so that a partly deleted one is never taken for data.
    ///
    /// # Errors
    /// File system errors.
    pub fn discard(&self, generation: &Path) -> Result<(), DatadirError> {
        let removed = self.set_aside(generation).and_then(|path| remove(&path));
        removed.map_err(|source| DatadirError::Remove { path: generation.to_owned(), source })
    }

    /// Durably renames a generation to the temporary name, which startup removes, and returns the new path.
    pub(crate) fn set_aside(&self, generation: &Path) -> io::Result<PathBuf> {
        let temporary = self.temporary(&self.name);
        remove(&temporary)?;
        oxetcd_fs::rename(generation, &temporary)?;
        Ok(temporary)
    }

    /// Builds a new generation with `fill`, syncs it and opens it. `index` is its raft index. An open engine
    /// keeps reading the old data.
    ///
    /// # Errors
    /// The errors of `fill`, the engine or the file system. No new generation is left behind.
    pub fn build<E: From<DatadirError>>(
        &self,
        index: u64,
        fill: impl FnOnce(&dyn Engine) -> Result<(), E>,
    ) -> Result<Opened, E> {
        self.build_then(index, fill, || Ok(()))
    }

    /// As [`EngineDir::build`]. Calls `complete` when only the rename remains to be done.
    pub(crate) fn build_then<E: From<DatadirError>>(
        &self,
        index: u64,
        fill: impl FnOnce(&dyn Engine) -> Result<(), E>,
        complete: impl FnOnce() -> Result<(), E>,
    ) -> Result<Opened, E> {
        if self.is_volatile() {
            let opened = self.open_at(&self.snap_dir)?;
            fill(&*opened.engine)?;
            return Ok(opened);
        }
        let temporary = self.temporary(&self.name);
        let failed = |source| DatadirError::Create { path: temporary.clone(), source };
        remove(&temporary).map_err(failed)?;
        let made = self.open_at(&temporary).map_err(E::from).and_then(|opened| {
            fill(&*opened.engine)?;
            let synced = opened.engine.sync();
            Ok(synced.map_err(DatadirError::Storage)?)
        });
        // The engine is closed by now.
        let published = made.and_then(|()| complete()).and_then(|()| {
            if self.is_in_place() {
                return Ok(self.install_file(&temporary)?);
            }
            // The new generation must get the highest index, or the next startup would delete it. `index`
            // alone does not ensure that, because a damaged generation may hold less than its name says.
            let newest = self.generations()?.pop();
            let newest = newest.and_then(|path| generation(path.file_name()?.to_str()?, &self.name));
            let index = newest.map_or(index, |newest| index.max(newest.saturating_add(1)));
            let path = self.snap_dir.join(format!("{}.{index:016x}", self.name));
            fs::rename(&temporary, &path).map_err(failed)?;
            let opened =
                oxetcd_fs::sync_dir(&self.snap_dir).map_err(failed).and_then(|()| self.open_at(&path));
            Ok(opened.inspect_err(|_| drop(self.discard(&path)))?)
        });
        // Anything that cannot be removed now is removed at the next start.
        published.inspect_err(|_| drop(remove(&temporary)))
    }

    fn temporary(&self, engine: &str) -> PathBuf {
        self.snap_dir.join(format!("{engine}.tmp"))
    }

    fn open_at(&self, path: &Path) -> Result<Opened, DatadirError> {
        let name = &self.name;
        let opened = match &self.factory {
            Some(factory) => oxetcd_fs::make_dir(path).map_err(Into::into).and_then(|()| factory.open(path)),
            None => open_compiled(name, path, self.options, self.tuning)
                .ok_or_else(|| DatadirError::EngineNotCompiled { name: name.clone() })?,
        };
        let dir = (!self.is_volatile() && !self.is_in_place()).then(|| path.to_owned());
        opened.map(|engine| Opened { engine, dir }).map_err(|source| DatadirError::OpenEngine {
            name: name.clone(),
            path: path.to_owned(),
            source,
        })
    }

    /// Rejects a directory with another engine's data, since this engine would start with an empty store.
    fn refuse_others(&self) -> Result<(), DatadirError> {
        for other in directory_engines().into_iter().filter(|other| *other != self.name) {
            // A missing directory holds no data.
            if let Some(path) = generations(&self.snap_dir, other).unwrap_or_default().pop() {
                return Err(DatadirError::OtherEngine { name: other, path });
            }
        }
        Ok(())
    }
}

/// An engine's complete generations, oldest first.
fn generations(snap_dir: &Path, engine: &str) -> Result<Vec<PathBuf>, DatadirError> {
    let failed = |source| DatadirError::Read { path: snap_dir.to_owned(), source };
    let mut found = Vec::new();
    for entry in fs::read_dir(snap_dir).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let index = entry.file_name().to_str().and_then(|name| generation(name, engine));
        found.extend(index.map(|index| (index, entry.path())));
    }
    found.sort_unstable();
    Ok(found.into_iter().map(|(_, path)| path).collect())
}

/// The raft index in a generation's name; 0 for the initial one.
fn generation(file_name: &str, engine: &str) -> Option<u64> {
    match file_name.strip_prefix(engine)?.strip_prefix('.') {
        None => (file_name == engine).then_some(0),
        Some(hex) if hex.len() == 16 => u64::from_str_radix(hex, 16).ok(),
        Some(_) => None,
    }
}

/// Removes a file or directory tree. A missing one is not an error.
///
/// # Errors
/// File system errors.
pub fn remove(dir: &Path) -> io::Result<()> {
    match if dir.is_file() { fs::remove_file(dir) } else { fs::remove_dir_all(dir) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests;

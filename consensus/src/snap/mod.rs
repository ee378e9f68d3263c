//! Snapshot files, in etcd's format.
//!
//! A file `<term>-<index>.snap` (both as 16 hex digits) holds a `raftpb::Snapshot` and its checksum. The
//! caller defines the contents; for etcd they are the membership, while the keys are in the database.
//!
//! A snapshot counts only once the WAL has a record of it, which is written after the file. A file has no
//! record if that record is still to come, if a crash came between the two, or if the leader's newer snapshot
//! was recorded first.
//!
//! The server and `Member` take the snapshot's position from the WAL and call `load`, which reports a damaged
//! file. Neither uses `load_newest`, which renames a damaged file to `.broken` and skips it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use thiserror::Error;

use crate::disk::{Disk, DiskFile, Open};
use crate::pb::{raftpb, snappb, walpb};

const SUFFIX: &str = ".snap";
const DATABASE_SUFFIX: &str = ".snap.db";

/// Why a snapshot file could not be read or written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SnapError {
    /// An I/O operation failed.
    #[error("snap: cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb.
        action: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is damaged.
    #[error("snap: {} is corrupt: {reason}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: &'static str,
    },
}

impl From<SnapError> for io::Error {
    fn from(error: SnapError) -> io::Error {
        match error {
            SnapError::Io { ref source, .. } => io::Error::new(source.kind(), error),
            SnapError::Corrupt { .. } => io::Error::new(io::ErrorKind::InvalidData, error),
        }
    }
}

fn io_error<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> SnapError + use<'a> {
    move |source| SnapError::Io { action, path: path.to_owned(), source }
}

/// The snapshot files of a directory.
pub struct SnapStore {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl std::fmt::Debug for SnapStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SnapStore").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl SnapStore {
    /// Manages the snapshots in the existing directory `dir`.
    pub fn new(disk: Arc<dyn Disk>, dir: &Path) -> SnapStore {
        SnapStore { disk, dir: dir.to_owned() }
    }

    /// Writes a snapshot, durably.
    ///
    /// A new file is written in place, so a crash can leave it incomplete. That is safe as long as the WAL
    /// has no record of it, and the caller logs the record only after this call.
    ///
    /// An earlier file of the same term and index may already have its record, so it is replaced atomically.
    ///
    /// # Errors
    /// [`SnapError::Io`]; then a new file is removed as far as possible, and an earlier file stays readable.
    pub fn save(&self, snapshot: &raftpb::Snapshot) -> Result<(), SnapError> {
        let metadata = snapshot.metadata.clone().unwrap_or_default();
        let path = self.path(metadata.term(), metadata.index());
        let data = snapshot.encode_to_vec();
        let wrapper = snappb::Snapshot { crc: Some(crc32c::crc32c(&data)), data: Some(data.into()) };
        let bytes = wrapper.encode_to_vec();
        // Opening for writing also refuses a file that another process is writing. The file is closed at
        // once, because some network file systems cannot rename onto an open file.
        match self.disk.open(&path, Open::Write).map(drop) {
            Ok(()) => self.replace(&path, &bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.create(&path, &bytes),
            Err(error) => Err(io_error("create", &path)(error)),
        }
    }

    /// Replaces the file at `path` through a temporary file. A crash may leave that file behind, but its name
    /// is not a snapshot's, so neither this store nor etcd reads it.
    fn replace(&self, path: &Path, bytes: &[u8]) -> Result<(), SnapError> {
        let temporary = path.with_extension("snap.tmp");
        self.create(&temporary, bytes)?;
        self.disk.rename(&temporary, path).map_err(io_error("rename", &temporary))?;
        self.disk.sync_dir(&self.dir).map_err(io_error("sync", &self.dir))
    }

    /// Writes a new file durably, and removes it after a failure.
    fn create(&self, path: &Path, bytes: &[u8]) -> Result<(), SnapError> {
        let file = self.disk.open(path, Open::Create).map_err(io_error("create", path))?;
        let done = self.write(file, path, bytes);
        if done.is_err() {
            // A partial file that cannot be removed does no harm. It is either a temporary file or has no WAL
            // record, so a restart does not load it.
            let _ = self.disk.remove_file(path);
        }
        done
    }

    fn write(&self, mut file: Box<dyn DiskFile>, path: &Path, bytes: &[u8]) -> Result<(), SnapError> {
        file.write_at(bytes, 0).map_err(io_error("write", path))?;
        file.sync_data().map_err(io_error("sync", path))?;
        self.disk.sync_dir(&self.dir).map_err(io_error("sync", &self.dir))
    }

    /// Returns the newest snapshot that is not damaged. With `in_log`, only the snapshots that have one of
    /// those WAL records count.
    ///
    /// After a damaged file, the result is an older snapshot or none. The caller must check that its log
    /// still continues that result.
    ///
    /// # Errors
    /// [`SnapError::Io`] if the directory cannot be listed, or a file cannot be read. Files that are damaged
    /// are renamed, not reported.
    pub fn load_newest(
        &self,
        in_log: Option<&[walpb::Snapshot]>,
    ) -> Result<Option<raftpb::Snapshot>, SnapError> {
        for name in self.names()?.iter().rev() {
            let path = self.dir.join(name);
            let snapshot = match self.read(&path) {
                Ok(snapshot) => snapshot,
                // An I/O error may be transient, so the file is not skipped. Starting from an older snapshot
                // could lose acknowledged entries.
                Err(error @ SnapError::Io { .. }) => return Err(error),
                Err(error) => {
                    tracing::warn!(%error, "skipping a damaged snapshot file");
                    let _ = self.disk.rename(&path, &self.dir.join(format!("{name}.broken")));
                    continue;
                }
            };
            let metadata = snapshot.metadata.clone().unwrap_or_default();
            let known = |record: &walpb::Snapshot| {
                (record.term(), record.index()) == (metadata.term(), metadata.index())
            };
            if in_log.is_none_or(|records| records.iter().any(known)) {
                return Ok(Some(snapshot));
            }
        }
        Ok(None)
    }

    /// Reads the snapshot of this term and index.
    ///
    /// # Errors
    /// As [`SnapStore::read`].
    pub fn load(&self, term: u64, index: u64) -> Result<raftpb::Snapshot, SnapError> {
        self.read(&self.path(term, index))
    }

    fn path(&self, term: u64, index: u64) -> PathBuf {
        self.dir.join(format!("{term:016x}-{index:016x}{SUFFIX}"))
    }

    /// Reads one file.
    ///
    /// # Errors
    /// [`SnapError::Io`], or [`SnapError::Corrupt`].
    pub fn read(&self, path: &Path) -> Result<raftpb::Snapshot, SnapError> {
        let corrupt = |reason| SnapError::Corrupt { path: path.to_owned(), reason };
        let file = self.disk.open(path, Open::Read).map_err(io_error("open", path))?;
        let mut bytes = vec![0; file.len().map_err(io_error("read", path))? as usize];
        let mut filled = 0;
        while filled < bytes.len() {
            match file.read_at(&mut bytes[filled..], filled as u64).map_err(io_error("read", path))? {
                0 => break,
                count => filled += count,
            }
        }
        bytes.truncate(filled);
        let wrapper =
            snappb::Snapshot::decode(Bytes::from(bytes)).map_err(|_| corrupt("not a snapshot file"))?;
        let crc = wrapper.crc();
        let data = wrapper.data.unwrap_or_default();
        // The checksum of empty data is zero, so an empty file would pass the check below. A checksum of zero
        // is otherwise valid, although etcd refuses it: one snapshot in 2^32 has it.
        if data.is_empty() {
            return Err(corrupt("empty"));
        }
        if crc32c::crc32c(&data) != crc {
            return Err(corrupt("checksum mismatch"));
        }
        raftpb::Snapshot::decode(data).map_err(|_| corrupt("not a snapshot"))
    }

    /// Removes all but the newest `keep` files, and returns how many it removed. The file of the snapshot at
    /// `recorded` and all newer ones stay in any case. etcd starts from the newest file that the log has a
    /// record of, so a newer file does not replace an older one before its record is durable.
    ///
    /// # Errors
    /// [`SnapError::Io`].
    pub fn purge(&self, recorded: u64, keep: usize) -> Result<usize, SnapError> {
        let names = self.names()?;
        let surplus = names.iter().take(names.len().saturating_sub(keep));
        self.remove(surplus.filter(|name| position(name).is_some_and(|(_, index)| index < recorded)))
    }

    /// Removes the temporary files of replacements that a crash has interrupted. No `save` may be running.
    pub(crate) fn remove_unfinished(&self) -> Result<usize, SnapError> {
        let names = self.list()?;
        self.remove(names.iter().filter(|name| name.strip_suffix(".tmp").and_then(position).is_some()))
    }

    /// Term and index of each snapshot file, oldest first.
    ///
    /// # Errors
    /// [`SnapError::Io`].
    #[doc(hidden)]
    pub fn positions(&self) -> Result<Vec<(u64, u64)>, SnapError> {
        Ok(self.names()?.iter().filter_map(|name| position(name)).collect())
    }

    /// Removes received databases (`<index>.snap.db`) that are older than the snapshot at `index`. Returns
    /// how many it removed.
    ///
    /// A received database is this member's only copy of that state until it is installed durably. The caller
    /// must choose `index` so that a restart needs no older database.
    ///
    /// # Errors
    /// [`SnapError::Io`].
    #[doc(hidden)]
    pub fn release_databases(&self, index: u64) -> Result<usize, SnapError> {
        let names = self.list()?;
        let old = |name: &&String| {
            let hex = name.strip_suffix(DATABASE_SUFFIX).filter(|hex| hex.len() == 16);
            hex.and_then(|hex| u64::from_str_radix(hex, 16).ok()).is_some_and(|found| found < index)
        };
        self.remove(names.iter().filter(old))
    }

    /// Removes the files, and returns their number. A failure does not keep it from trying the other files;
    /// the first error is returned at the end. The directory is not synced: an obsolete file that returns
    /// after a crash costs only space.
    fn remove<'a>(&self, names: impl Iterator<Item = &'a String>) -> Result<usize, SnapError> {
        let mut removed = 0;
        let mut outcome = Ok(());
        for path in names.map(|name| self.dir.join(name)) {
            match self.disk.remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    outcome = outcome.and(Err(io_error("remove", &path)(error)));
                }
                _ => removed += 1,
            }
        }
        outcome.map(|()| removed)
    }

    fn list(&self) -> Result<Vec<String>, SnapError> {
        self.disk.list(&self.dir).map_err(io_error("list", &self.dir))
    }

    /// Names of the snapshot files, oldest first. The numbers have a fixed width, so the names sort by term
    /// and then by index.
    fn names(&self) -> Result<Vec<String>, SnapError> {
        let mut names = self.list()?;
        names.retain(|name| position(name).is_some());
        names.sort_unstable();
        Ok(names)
    }
}

/// The term and index in the name of a snapshot file.
fn position(name: &str) -> Option<(u64, u64)> {
    let (term, index) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let hex = |text: &str| u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
    Some((hex(term)?, hex(index)?))
}

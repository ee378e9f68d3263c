//! Locates and locks the data of a stopped member.

use crate::{
    Database, DatadirError, EngineDir, EngineOptions, FileEngine, Opened, altered::Altered,
    altered::Progress, ensure_complete, old_export::has_content,
};
use oxetcd_fs::DataDir;
use oxetcd_machine::meta;
use oxetcd_storage::{Buffer, Engine};
use oxetcd_storage_bolt::{Error, Reader};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

/// Retry interval for a locked file.
const RETRY_EVERY: Duration = Duration::from_millis(50);

/// The current data of a stopped member: the engine or the database file, whichever has the higher applied
/// index.
pub enum Offline {
    /// In an engine, which no other process can open while this is held.
    Engine(Opened),
    /// In a database file in etcd's own format.
    File(PathBuf),
}

impl Offline {
    /// Locates the data in `data_dir` for modification. Opening an engine writes to its files.
    ///
    /// # Errors
    /// When the data is missing, locked or damaged.
    pub fn locate(data_dir: &Path, wait: Duration) -> Result<Self, DatadirError> {
        let data = Offline::locate_with(data_dir, wait, EngineDir::open_latest)?;
        let snap_dir = DataDir::at(data_dir).snap();
        // Rewriting an engine that has lost data would destroy what is left of it.
        if EngineDir::found_in(&snap_dir).is_some() {
            let applied = meta::applied_in(&*data.open_engine(wait)?)?.index;
            Offline::check_reaches(&snap_dir, applied, newest_snapshot(&snap_dir)?)?;
        }
        Ok(data)
    }

    /// Checks that data at `applied` can be continued by a log that begins after the snapshot at `index`.
    ///
    /// # Errors
    /// When it ends earlier, and the snapshot's database is not waiting to be installed.
    pub fn check_reaches(snap_dir: &Path, applied: u64, index: u64) -> Result<(), DatadirError> {
        if applied >= index || snap_dir.join(format!("{index:016x}.snap.db")).exists() {
            return Ok(());
        }
        let engine = EngineDir::found_in(snap_dir).unwrap_or(crate::engine::BOLT);
        Err(DatadirError::BehindSnapshot { engine, snap_dir: snap_dir.to_owned(), applied, index })
    }

    /// Locates the data in `data_dir` for reading, without writing there. An engine's directory is copied to
    /// [`std::env::temp_dir`] for as long as the engine is in use.
    ///
    /// # Errors
    /// As [`Offline::locate`], and when there is no space for the copy.
    pub fn find_read_only(data_dir: &Path, wait: Duration) -> Result<Self, DatadirError> {
        Offline::locate_with(data_dir, wait, EngineDir::open_copy)
    }

    fn locate_with(
        data_dir: &Path,
        wait: Duration,
        open: fn(&EngineDir) -> Result<Opened, DatadirError>,
    ) -> Result<Self, DatadirError> {
        ensure_complete(data_dir)?;
        let snap_dir = DataDir::at(data_dir).snap();
        let file = snap_dir.join(DataDir::DATABASE);
        // The newest data may be on a volume that is not mounted.
        if file.is_symlink() && !file.exists() {
            return Err(DatadirError::DanglingLink { path: file });
        }
        let Some(name) = EngineDir::found_in(&snap_dir) else {
            return match file.metadata() {
                Ok(_) => Ok(Offline::File(file)),
                Err(source) => Err(DatadirError::Stat { path: file, source }),
            };
        };
        let opened = open(&EngineDir::for_engine(name, &snap_dir, EngineOptions { max_bytes: None })?)?;
        if has_content(&file) {
            let in_file =
                open_reader(&file, wait).and_then(|reader| Database::from_reader(reader, &file).read_notes());
            let in_engine = meta::applied_in(&*opened.engine)?.index;
            match in_file {
                Ok(notes) if notes.applied.index > in_engine => return Ok(Offline::File(file)),
                // The damaged `db` can be ignored: the WAL has any entries that it held beyond the engine's.
                Err(error) if error.is_damaged_file() && newest_snapshot(&snap_dir)? <= in_engine => {}
                in_file => drop(in_file?),
            }
        }
        Ok(Offline::Engine(opened))
    }

    /// Opens the data for reading.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open_engine(&self, wait: Duration) -> Result<Arc<dyn Engine>, DatadirError> {
        match self {
            Offline::Engine(opened) => Ok(opened.engine.clone()),
            Offline::File(path) => Ok(Arc::new(FileEngine::new(open_reader(path, wait)?))),
        }
    }

    /// Opens the data for reading, behind a [`Buffer`] as the stores expect.
    ///
    /// # Errors
    /// As [`Offline::open_engine`].
    pub fn open_buffer(&self, wait: Duration) -> Result<Arc<Buffer>, DatadirError> {
        Ok(Arc::new(Buffer::new(self.open_engine(wait)?)))
    }

    /// The total that [`Offline::defrag`] reports as progress; `None` for an engine, which reports none.
    ///
    /// # Errors
    /// As [`Offline::open_engine`].
    pub fn total_record_bytes(&self, wait: Duration) -> Result<Option<u64>, DatadirError> {
        let Offline::File(path) = self else { return Ok(None) };
        let reader = open_reader(path, wait)?;
        let mut bytes = 0;
        let damaged = DatadirError::in_database(path);
        for bucket in reader.buckets().map_err(damaged)? {
            let count = |key: &[u8], value: &[u8]| {
                bytes += (key.len() + value.len()) as u64;
                std::ops::ControlFlow::Continue(())
            };
            reader.scan(&bucket, b"", count).map_err(damaged)?;
        }
        Ok(Some(bytes))
    }

    /// Defragments the data, returning unused space to the file system.
    ///
    /// # Errors
    /// When the data is locked or damaged, or there is no space for the temporary copy.
    pub fn defrag(&self, wait: Duration, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
        match self {
            Offline::Engine(opened) => Ok(opened.engine.defragment()?),
            Offline::File(path) => rewrite(path, wait, progress),
        }
    }
}

/// The index of the newest `.snap` file, before which the log may be gone.
fn newest_snapshot(snap_dir: &Path) -> Result<u64, DatadirError> {
    let entries =
        snap_dir.read_dir().map_err(|source| DatadirError::Read { path: snap_dir.to_owned(), source })?;
    let index = |name: &str| u64::from_str_radix(name.strip_suffix(".snap")?.split_once('-')?.1, 16).ok();
    Ok(entries.flatten().filter_map(|entry| index(entry.file_name().to_str()?)).max().unwrap_or(0))
}

/// Rewrites a database file under an exclusive lock.
///
/// # Errors
/// When it is locked or damaged, is on an SMB share, or cannot be written.
fn rewrite(path: &Path, wait: Duration, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
    // The lock keeps the file open, and SMB cannot rename over an open file.
    if oxetcd_fs::is_on_smb(path) {
        return Err(oxetcd_fs::ReplaceError::Smb(path.to_owned()).into());
    }
    let damaged = DatadirError::in_database(path);
    let reader = open_waiting(path, wait, |path| Reader::open_alone(path))?;
    reader.check().map_err(damaged)?;
    let is_ours = reader.is_last_commit_ours().map_err(damaged)?;
    Altered::new(&reader).map_err(damaged)?.write_signed_if(is_ours, path, progress)?;
    reader.file().retire().map_err(|error| damaged(error.into()))
}

/// The index of the last applied log entry.
///
/// # Errors
/// When the data cannot be read.
pub fn read_applied_index(buffer: &Buffer) -> Result<u64, DatadirError> {
    Ok(meta::applied_in(&**buffer.engine())?.index)
}

/// Opens a database file, waiting up to `wait` for a writer to close it. Zero waits indefinitely.
///
/// # Errors
/// When it is missing, damaged or still locked.
pub fn open_reader(path: &Path, wait: Duration) -> Result<Reader, DatadirError> {
    open_waiting(path, wait, |path| Reader::open(path))
}

pub(crate) fn open_waiting(
    path: &Path,
    wait: Duration,
    open: impl Fn(&Path) -> Result<Reader, Error>,
) -> Result<Reader, DatadirError> {
    let began = Instant::now();
    loop {
        match open(path) {
            Err(Error::InUse) if wait.is_zero() || began.elapsed() < wait => thread::sleep(RETRY_EVERY),
            opened => {
                return opened.map_err(|source| DatadirError::OpenDatabase { path: path.to_owned(), source });
            }
        }
    }
}

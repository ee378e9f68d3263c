//! Export at shutdown for engines other than bolt, so that the official etcd can still start on the data dir.
//!
//! That server opens `member/snap/db` and replays the log from the newest snapshot record, skipping applied
//! entries. So every clean stop rewrites the file with this member's state; the log needs no record for it,
//! and keeps the entries that peers may still need. The engine's files stay: at the next start, whichever has
//! the higher index is used.
//!
//! The export copies all data, so it takes time and disk space. It is limited by a timeout, because a
//! supervisor kills a server whose shutdown is slow. It is skipped, or abandoned early, if it would [take
//! longer](super::export_pace) or fill the disk. No data is lost then. But the start has removed the previous
//! export, so once the log has a snapshot record, the official etcd refuses the data dir until a later
//! shutdown completes an export.

use super::{HeldDir, install};
use crate::{DataError, FatalError};
use oxetcd_consensus::{Disk, Wal, WalOptions};
use oxetcd_datadir::{Database, Export, replace_file, reserve_bytes};
use oxetcd_fs::FileAccess;
use oxetcd_machine::meta;
use oxetcd_storage::{Buffer, Checkpoint, Error, Result as Stored, Table, Visit};
use std::{
    cell::RefCell,
    fs::File,
    io::{self, Write},
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// The file is synced after this many bytes. A single sync at the end could overrun the timeout.
const FLUSH_BYTES: usize = 16 << 20;
/// Disk space that the export leaves free beside the engine's reserve, without which the next start would
/// fail.
const SPARE_BYTES: u64 = 64 << 20;

/// Exports the database at shutdown.
#[derive(Clone)]
pub(crate) struct StopExport {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) snap_dir: HeldDir,
    pub(crate) wal_dir: PathBuf,
    pub(crate) wal_options: WalOptions,
    /// The time limit; 0 disables the export.
    pub(crate) timeout: Duration,
    /// Whether the engine keeps its data only in memory.
    pub(crate) is_engine_volatile: bool,
    /// The owner and permissions of the database that the start removed.
    pub(crate) access: Option<FileAccess>,
}

impl StopExport {
    /// Exports the state for the official etcd. A failure is logged, and leaves the engine's data intact.
    /// Everything in `buffer` must have been applied from a durable log. `record_bytes` returns a lower bound
    /// of its key table's size.
    pub(crate) fn write_if_feasible(&self, buffer: &Buffer, record_bytes: impl FnOnce() -> u64) {
        let path = install::etcd_db_path(self.snap_dir.path());
        let is_disabled = self.timeout.is_zero();
        // A volatile engine takes no snapshots, so the log and any received snapshot hold all of the data.
        let can_etcd_replay_log = self.is_engine_volatile && !path.exists();
        if is_disabled || can_etcd_replay_log {
            return;
        }
        let began = Instant::now();
        let record_bytes = record_bytes();
        match self.export(&path, buffer, record_bytes) {
            Ok(None) => {}
            Ok(Some(index)) => {
                let took = began.elapsed();
                tracing::info!(path = %path.display(), index, ?took, "wrote the database for the official etcd");
            }
            Err(error) => tracing::warn!(
                %error,
                "record-bytes" = record_bytes,
                "the official etcd may refuse this data dir until a later stop has written its database: see \
                 --stop-export-timeout, or run `etcdutl convert --backend bolt`"
            ),
        }
    }

    /// Writes the database and returns its applied index; `None` if the file is already current.
    fn export(&self, path: &Path, buffer: &Buffer, record_bytes: u64) -> Result<Option<u64>, FatalError> {
        self.snap_dir.check()?;
        let index = meta::applied(buffer)?.index;
        if is_current(path, index) {
            return Ok(None);
        }
        let engine = buffer.engine();
        let spare_bytes = SPARE_BYTES + reserve_bytes(engine.name(), engine.size()?.total_bytes);
        self.check_space(path, record_bytes + spare_bytes)?;
        let pace = ExportPace::new(record_bytes, self.timeout).ok_or(DataError::ExportTimeout)?;
        let began = Instant::now();
        let view = PacedView { view: buffer.checkpoint()?, began, pace: RefCell::new(pace) };
        let export = Export::new(Box::new(view))?;
        // Hold the WAL's lock: the official etcd may be waiting for this process to exit.
        let (log, ..) = Wal::open_newest(self.disk.clone(), &self.wal_dir, self.wal_options)?;
        let written = self.write_file(path, &export, spare_bytes, began + self.timeout);
        log.seal()?;
        written.map(|()| Some(index))
    }

    /// Replaces the database at `path` by `export`, if the disk has room for both.
    fn write_file(
        &self,
        path: &Path,
        export: &Export,
        spare_bytes: u64,
        deadline: Instant,
    ) -> Result<(), FatalError> {
        let layout = export.plan()?;
        self.check_space(path, layout.bytes() + spare_bytes)?;
        replace_file(path, |file| {
            if let Some(access) = self.access.as_ref().filter(|_| !path.exists()) {
                access.apply(file);
            }
            export.write(layout, DeadlineFile { file, unflushed_bytes: 0, deadline })?;
            Export::sign(file)
        })?;
        Ok(())
    }

    fn check_space(&self, path: &Path, needed: u64) -> Result<(), FatalError> {
        match oxetcd_fs::free_bytes(self.snap_dir.path()).filter(|free| *free < needed) {
            Some(free) => Err(DataError::ExportNoSpace { path: path.to_owned(), needed, free }.into()),
            None => Ok(()),
        }
    }
}

/// Whether the database at `path` is readable, and has applied `index`.
fn is_current(path: &Path, index: u64) -> bool {
    let notes = Database::open_file(path).and_then(|database| database.read_notes());
    notes.is_ok_and(|notes| notes.applied.index >= index)
}

fn check_deadline(deadline: Instant) -> Result<(), FatalError> {
    if Instant::now() < deadline { Ok(()) } else { Err(DataError::ExportTimeout.into()) }
}

/// A view whose scans fail once the export cannot finish in time.
struct PacedView {
    view: Box<dyn Checkpoint>,
    began: Instant,
    pace: RefCell<ExportPace>,
}

impl Checkpoint for PacedView {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Stored<()> {
        let mut is_in_time = true;
        self.view.scan(table, from, &mut |key, value| {
            let record_bytes = if table == Table::Key { value.len() as u64 } else { 0 };
            is_in_time = self.pace.borrow_mut().advance(record_bytes, self.began.elapsed());
            if is_in_time { visit(key, value) } else { ControlFlow::Break(()) }
        })?;
        if is_in_time {
            return Ok(());
        }
        Err(Error::Engine { engine: "view", message: DataError::ExportTimeout.to_string() })
    }
}

/// A file that is synced regularly, and whose writes fail after the deadline.
struct DeadlineFile<'a> {
    file: &'a File,
    unflushed_bytes: usize,
    deadline: Instant,
}

impl Write for DeadlineFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.unflushed_bytes += written;
        if self.unflushed_bytes >= FLUSH_BYTES {
            self.unflushed_bytes = 0;
            self.file.sync_data()?;
            check_deadline(self.deadline).map_err(io::Error::other)?;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

// Detects that the export at shutdown cannot finish within its timeout, so that shutdown does not wait for
// it in vain.
//
// An export passes over the records twice: to plan the file, and to write it. It ends, or does not begin,
// when even a fast machine would be too slow for what remains. Its own pace is no guide: the second pass may
// find the records cached, and a stall may be over.

/// The size that a fast machine is taken to read in a second, in either pass.
const MAX_BYTES_PER_SECOND: f64 = 400e6;

/// The progress of an export.
pub(super) struct ExportPace {
    timeout: Duration,
    /// Bytes of records that both passes have yet to read.
    left_bytes: u64,
}

impl ExportPace {
    /// `None` if `record_bytes` are too many to try.
    pub(super) fn new(record_bytes: u64, timeout: Duration) -> Option<Self> {
        let mut pace = ExportPace { timeout, left_bytes: 2 * record_bytes };
        pace.advance(0, Duration::ZERO).then_some(pace)
    }

    /// Counts `bytes` as read, and returns whether the export should continue. `now` counts from its
    /// beginning.
    pub(super) fn advance(&mut self, bytes: u64, now: Duration) -> bool {
        self.left_bytes = self.left_bytes.saturating_sub(bytes);
        now.as_secs_f64() + self.left_bytes as f64 / MAX_BYTES_PER_SECOND <= self.timeout.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Exports `megabytes` with a timeout of a minute, at the MB/s of each pass. The first record takes
    /// `stall_seconds` more. Returns the seconds until the export has finished, or until it was abandoned.
    fn export(megabytes: u64, rates: [u32; 2], stall_seconds: u64) -> Result<u64, u64> {
        let mut pace = ExportPace::new(megabytes * 1_000_000, Duration::from_secs(60)).ok_or(0_u64)?;
        let mut now = Duration::ZERO;
        let mut stall = Duration::from_secs(stall_seconds);
        for rate in rates {
            for _ in 0..megabytes {
                now += Duration::from_secs(1) / rate + std::mem::take(&mut stall);
                if !pace.advance(1_000_000, now) {
                    return Err(now.as_secs());
                }
            }
        }
        Ok(now.as_secs())
    }

    #[test]
    fn an_export_ends_early_only_if_it_cannot_finish() {
        assert_eq!(export(12_000, [1000, 500], 0), Ok(36));
        assert_eq!(export(12_001, [1000, 500], 0), Err(0));
        assert_eq!(export(2900, [100, 100], 0), Ok(58));
        assert_eq!(export(10_000, [100, 100], 0), Err(13));
        assert_eq!(export(2000, [50, 250], 0), Ok(48));
        assert_eq!(export(2000, [1000, 100], 30), Ok(52));
        assert_eq!(export(1, [1000, 1000], 60), Err(60));
    }
}

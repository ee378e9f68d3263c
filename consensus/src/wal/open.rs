//! Finds, creates, opens and reads a WAL.
//!
//! Opening for writing has four steps. The log is not repaired until the scan has accepted it.
//!
//! 1. `settle` makes sure that what is read next is on the disk, and not only in the page cache.
//! 2. `replay::newest_snapshot` finds the snapshot record to start from, unless the caller names one.
//! 3. `replay::scan` locks the segments from there on, verifies their records, and indexes the entries.
//! 4. `Wal::resume` cuts off whatever follows the last valid record.
//!
//! The *indexed* variants leave the entries on disk, and return a [`WalEntries`]. The others load all entries
//! into memory.

use super::{
    Wal, WalOptions,
    decode::SegmentReader,
    encode::Encoder,
    entries::{WalEntries, read_all},
    error::{WalError, io_error},
    index::LogIndex,
    name::{SegmentName, list_segments},
    replay::{self, Replay, Tail},
    segments::{Segments, remove_temporaries, temporaries},
};
use crate::{
    disk::{Disk, DiskFile, Open},
    pb::walpb,
};
use std::{
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
};

impl Wal {
    /// Whether a directory holds a log. A missing directory holds none.
    ///
    /// # Errors
    /// [`WalError::Io`] if the directory cannot be listed.
    pub fn exists(disk: &dyn Disk, dir: &Path) -> Result<bool, WalError> {
        Ok(!list_segments(disk, dir)?.is_empty())
    }

    /// The log's own files in `dir`; none if it cannot be listed.
    #[doc(hidden)]
    pub fn files(disk: &dyn Disk, dir: &Path) -> Vec<PathBuf> {
        let names = disk.list(dir).unwrap_or_default();
        let temporaries = temporaries(disk, dir);
        let is_own =
            |name: &&String| SegmentName::parse(name).is_some() || temporaries.contains(&dir.join(name));
        names.iter().filter(is_own).map(|name| dir.join(name)).collect()
    }

    /// Creates a log, atomically: its first segment is written under a temporary name. `dir` may exist, and
    /// its other files stay.
    ///
    /// # Errors
    /// [`WalError::Exists`] if there is one, [`WalError::Io`] on an I/O error.
    pub fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        metadata: &[u8],
        options: WalOptions,
    ) -> Result<Wal, WalError> {
        if Wal::exists(disk.as_ref(), dir)? {
            return Err(WalError::Exists(dir.to_owned()));
        }
        disk.create_dir(dir).map_err(io_error("create", dir))?;
        sync_parent(disk.as_ref(), dir)?;
        let mut segments = Segments::new(disk.clone(), dir, Vec::new(), options.segment_bytes);
        segments.take_next()?;
        // Another process may have created the log since the first check. The temporary file's lock now keeps
        // other processes out.
        if Wal::exists(disk.as_ref(), dir)? {
            return Err(WalError::Exists(dir.to_owned()));
        }
        let mut wal = Wal {
            segments,
            options,
            metadata: metadata.to_vec(),
            hard_state: None,
            last_index: 0,
            encoder: Encoder::new(0),
            offset: 0,
            synced: 0,
            written_bytes: 0,
            poisoned: None,
            entries: options.keeps_entries_on_disk.then(|| WalEntries::new(disk, dir, LogIndex::default())),
        };
        wal.put_header();
        wal.encoder.snapshot(&replay::initial_snapshot());
        wal.write_and_sync()?;
        // The log exists only from this rename on. After an earlier crash, creation starts over.
        wal.segments.name_last(0)?;
        Ok(wal)
    }

    /// Opens a log for writing, from a snapshot record (index 0 for the beginning). A torn tail is
    /// truncated, and everything returned is durable.
    ///
    /// # Errors
    /// [`WalError::NotFound`] without a log, [`WalError::Locked`] if another process has it; the other
    /// variants say what is wrong with the files, which are then left as they were.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        start: &walpb::Snapshot,
        options: WalOptions,
    ) -> Result<(Wal, Replay), WalError> {
        if options.fsync {
            settle(disk.as_ref(), dir)?;
        }
        Wal::open_settled(disk, dir, start, options)
    }

    /// Scans the log, repairs its end, and prepares to append there.
    fn open_settled(
        disk: Arc<dyn Disk>,
        dir: &Path,
        start: &walpb::Snapshot,
        options: WalOptions,
    ) -> Result<(Wal, Replay), WalError> {
        let (mut replay, mut tail) = replay::scan(disk.as_ref(), dir, start, Open::Write)?;
        let mut entries = None;
        if options.keeps_entries_on_disk {
            if options.fsync {
                refuse_synced_damage(disk.as_ref(), dir, &tail)?;
            }
            entries = Some(WalEntries::new(disk.clone(), dir, std::mem::take(&mut tail.index)));
        } else {
            replay.entries = read_all(disk.as_ref(), dir, &tail.index)?;
        }
        replay.repaired = tail.torn;
        truncate_tail(disk.as_ref(), dir, &mut tail, options)?;
        let mut wal = Wal {
            segments: Segments::new(disk, dir, tail.segments, options.segment_bytes),
            options,
            metadata: replay.metadata.to_vec(),
            hard_state: replay.has_hard_state().then_some(replay.hard_state),
            last_index: tail.last_index,
            encoder: Encoder::new(tail.crc),
            offset: tail.offset,
            // `truncate_tail` has synced the segment up to here.
            synced: tail.offset,
            written_bytes: 0,
            poisoned: None,
            entries,
        };
        // A later startup may begin to read at this segment, and then needs the metadata and the hard state.
        // So the header is written again.
        if tail.lacks_header {
            tracing::warn!(dir = %dir.display(), "the newest WAL segment has lost its header, and may have lost entries");
            wal.put_header();
            wal.write_and_sync()?;
        }
        Ok((wal, replay))
    }

    /// Opens a log at its newest snapshot record that is not above the last commit index: where a member
    /// restarts.
    ///
    /// # Errors
    /// As [`Wal::open`].
    pub fn open_newest(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: WalOptions,
    ) -> Result<(Wal, Replay), WalError> {
        if options.fsync {
            settle(disk.as_ref(), dir)?;
        }
        let start = replay::newest_snapshot(disk.as_ref(), dir)?;
        Wal::open_settled(disk, dir, &start, options)
    }

    /// Reads a log from where a member would restart, without changing it. A torn tail is skipped.
    ///
    /// # Errors
    /// As [`Wal::open`].
    pub fn read_newest(disk: &dyn Disk, dir: &Path) -> Result<Replay, WalError> {
        let (replay, tail) = scan_unused(disk, dir)?;
        let entries = read_all(disk, dir, &tail.index);
        // A writer that has started since the scan may have purged segments.
        replay::refuse_in_use(disk, dir)?;
        Ok(Replay { entries: entries?, ..replay })
    }

    /// The handle that reads this log's entries back.
    ///
    /// # Panics
    /// Unless the log was opened or created with `keeps_entries_on_disk`.
    #[doc(hidden)]
    pub fn entries(&self) -> WalEntries {
        self.entries.clone().expect("the log has the option keeps_entries_on_disk")
    }
}

impl WalEntries {
    /// As [`Wal::read_newest`], but the entries stay on disk: the [`Replay`] has none.
    ///
    /// The log must have been written with `keeps_entries_on_disk`, so that each append was synced. Like its
    /// owner, this refuses zeros in place of synced records, which are no torn tail.
    ///
    /// The handle holds no lock, and keeps no segment. If a writer opens the log later, reads may fail.
    ///
    /// # Errors
    /// As [`Wal::open`].
    pub fn open(disk: Arc<dyn Disk>, dir: &Path) -> Result<(Replay, WalEntries), WalError> {
        let (replay, tail) = scan_unused(disk.as_ref(), dir)?;
        refuse_synced_damage(disk.as_ref(), dir, &tail)?;
        Ok((replay, WalEntries::new(disk, dir, tail.index)))
    }

    /// The entries after the snapshot record `start`. It takes no lock: the caller ensures that nothing
    /// writes meanwhile.
    ///
    /// # Errors
    /// As [`Wal::open`].
    pub fn after(disk: Arc<dyn Disk>, dir: &Path, start: &walpb::Snapshot) -> Result<WalEntries, WalError> {
        let (_, tail) = replay::scan(disk.as_ref(), dir, start, Open::Read)?;
        Ok(WalEntries::new(disk, dir, tail.index))
    }
}

/// Refuses a log whose valid records end at damage that was not a torn write. Truncating it would drop
/// acknowledged entries.
fn refuse_synced_damage(disk: &dyn Disk, dir: &Path, tail: &Tail) -> Result<(), WalError> {
    let Some((name, _)) = tail.segments.last() else { return Ok(()) };
    let path = dir.join(name.file_name());
    let file = disk.open(&path, Open::Read).map_err(io_error("open", &path))?;
    let mut reader = SegmentReader::new(file, &path, tail.crc)?;
    match reader.finds_later_sync(tail.offset)? {
        true => Err(reader.corrupt(tail.offset, "zeros in place of synced records")),
        false => Ok(()),
    }
}

/// Replaces everything after the last valid record by preallocated zeros.
///
/// Even if no record is torn, later sectors of an incomplete write may have reached the disk. They must be
/// removed durably, or a later torn write in front of them would look like corruption.
///
/// A *seal* is a record that marks the log's end at shutdown, so that a startup may cut off junk after it. A
/// final seal lies after `tail.offset`, and is removed too: the log no longer ends there once appends resume.
fn truncate_tail(disk: &dyn Disk, dir: &Path, tail: &mut Tail, options: WalOptions) -> Result<(), WalError> {
    let Some((name, file)) = tail.segments.last_mut() else { return Ok(()) };
    let path = dir.join(name.file_name());
    if tail.torn {
        back_up_torn_segment(disk, &path, file.as_ref());
        tracing::warn!(path = %path.display(), offset = tail.offset, "truncated a torn record at the end of the WAL");
    }
    file.set_len(tail.offset).map_err(io_error("truncate", &path))?;
    if options.fsync {
        file.sync_data().map_err(io_error("sync", &path))?;
    }
    // The new length needs no sync: a reader takes both zeros and the end of the file for the end of the log.
    let mut allocate = || file.allocate(options.segment_bytes);
    let is_full =
        |error: &io::Error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
    let mut allocated = allocate();
    if allocated.as_ref().is_err_and(is_full) {
        // The current segment is needed first, so it takes the space of the spare segment that a crash has
        // left.
        remove_temporaries(disk, dir);
        allocated = allocate();
    }
    match allocated {
        Err(error) if is_full(&error) => {
            tracing::warn!(path = %path.display(), %error, "failed to preallocate the WAL segment; it grows with each write");
            Ok(())
        }
        allocated => allocated.map_err(io_error("allocate", &path)),
    }
}

/// Scans a log that no process is writing, from where a member would restart.
fn scan_unused(disk: &dyn Disk, dir: &Path) -> Result<(Replay, Tail), WalError> {
    replay::refuse_in_use(disk, dir)?;
    let scanned =
        replay::newest_snapshot(disk, dir).and_then(|start| replay::scan(disk, dir, &start, Open::Read));
    // If a writer has opened the log since, the scan may be inconsistent.
    replay::refuse_in_use(disk, dir)?;
    scanned
}

// Syncs a WAL before its owner reads it, so that appends follow only data that is on disk.
//
// The page cache may hold data that the disk lacks. After a failed sync, the affected pages count as clean:
// they stay readable until a power cut, and no later sync writes them. On ext4, even rewriting them fails in
// preallocated space. Appending after those pages would leave a hole on the disk.
//
// Only the last segment can be affected, because a segment is closed only after a successful sync. So the
// last segment is synced, dropped from the cache, and then read from the disk. The other segments and the
// directories are only synced, in case they were just copied here and are not durable yet.

/// Size of the copy buffer.
const CHUNK_BYTES: usize = 1 << 20;

/// Syncs the log, and drops cached data that is not on disk.
///
/// A killed process may also have left records that it never synced. The new process treats all that it reads
/// as durable, and may acknowledge it to a leader, so those records are synced here.
pub(super) fn settle(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    let mut names = list_segments(disk, dir)?;
    let Some(last) = names.pop() else { return Ok(()) };
    for name in names {
        let path = dir.join(name.file_name());
        let closed = disk.open(&path, Open::Read).and_then(|mut file| file.sync_data());
        closed.map_err(io_error("sync", &path))?;
    }
    let path = dir.join(last.file_name());
    // This fails if another process is writing the log. The lock ends with this function; the scan takes it
    // again.
    let mut file = disk.open(&path, Open::Write).map_err(io_error("lock", &path))?;
    // On Linux, this drops the cached pages even if its sync fails. Other systems only sync.
    if let Err(error) = file.settle() {
        // The data that failed to sync was never reported as durable, so startup can continue without it. If
        // the disk still fails, the next sync reports that.
        tracing::warn!(path = %path.display(), %error, "failed to sync the WAL; some unacknowledged writes are not on disk");
    }
    // A process may have died between renaming the last segment and syncing that name.
    disk.sync_dir(dir).map_err(io_error("sync", dir))?;
    sync_parent(disk, dir)
}

/// Makes the name of `dir` durable.
fn sync_parent(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    match disk.sync_dir(parent) {
        // The parent of a mount point may be unreadable, or on a read-only file system that has no sync.
        Err(error) if [ErrorKind::PermissionDenied, ErrorKind::InvalidInput].contains(&error.kind()) => {
            Ok(())
        }
        synced => synced.map_err(io_error("sync", parent)),
    }
}

/// Copies a segment before it is truncated, so that an operator can see what was lost. Best effort: a full
/// disk, which causes torn records, may have no space for the copy.
fn back_up_torn_segment(disk: &dyn Disk, path: &Path, file: &dyn DiskFile) {
    let mut copy_path = path.to_owned().into_os_string();
    copy_path.push(".broken");
    let copy_path = Path::new(&copy_path);
    if let Err(error) = copy(disk, file, copy_path) {
        tracing::warn!(path = %copy_path.display(), %error, "cannot keep a copy of the torn segment");
        let _ = disk.remove_file(copy_path);
    }
}

fn copy(disk: &dyn Disk, file: &dyn DiskFile, to: &Path) -> std::io::Result<()> {
    let mut copy = disk.open(to, Open::Create)?;
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut offset = 0;
    loop {
        let read = file.read_at(&mut chunk, offset)?;
        if read == 0 {
            return copy.sync_data();
        }
        copy.write_at(&chunk[..read], offset)?;
        offset += read as u64;
    }
}

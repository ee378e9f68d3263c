//! Scans a WAL, as a member does at startup: verifies every record, and indexes the entries.

use std::path::Path;

use bytes::Bytes;

use super::decode::{Next, Record, SegmentReader, decode};
use super::encode::{CRC, ENTRY, METADATA, SNAPSHOT, STATE};
use super::error::{WalError, io_error};
use super::index::{Extent, LogIndex};
use super::name::{SegmentName, check_sequence, list_segments, segment_of};
use crate::disk::{Disk, DiskFile, Open};
use crate::pb::{raftpb, walpb};

/// The contents of a log after a snapshot.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Replay {
    /// The metadata passed to [`Wal::create`](super::Wal::create).
    pub metadata: Bytes,
    /// The last term, vote and commit index.
    pub hard_state: raftpb::HardState,
    /// The entries after the snapshot, consecutive. Those above the commit index may yet be replaced.
    pub entries: Vec<raftpb::Entry>,
    /// All snapshot records read, oldest first.
    pub snapshots: Vec<walpb::Snapshot>,
    /// The snapshot record the log was opened at.
    pub start: walpb::Snapshot,
    /// Whether a torn tail was truncated. If space allows, a copy of the segment is kept with the suffix
    /// `.broken`.
    pub repaired: bool,
}

/// The state that the writer continues from.
#[derive(Default)]
pub(crate) struct Tail {
    pub(crate) segments: Vec<(SegmentName, Box<dyn DiskFile>)>,
    pub(super) index: LogIndex,
    pub(crate) crc: u32,
    pub(crate) offset: u64,
    pub(crate) last_index: u64,
    /// Whether the last segment ends in a record of which only a part reached the disk.
    pub(crate) torn: bool,
    /// Whether the last segment lacks the metadata or the hard state.
    pub(crate) lacks_header: bool,
}

/// Collects records into a [`Replay`] without entries, and their index.
struct Collector {
    replay: Replay,
    index: LogIndex,
    metadata: Option<Bytes>,
    matched: bool,
    /// The term of the entry at the start's index, as last read.
    start_term: Option<u64>,
    last_index: u64,
}

impl Collector {
    fn new(start: &walpb::Snapshot) -> Collector {
        let replay = Replay { start: start.clone(), ..Replay::default() };
        Collector {
            replay,
            index: LogIndex::default(),
            metadata: None,
            matched: false,
            start_term: None,
            last_index: start.index(),
        }
    }

    fn take(&mut self, record: &Record<'_>, extent: Extent, path: &Path) -> Result<(), WalError> {
        match record.kind {
            METADATA => match &self.metadata {
                Some(known) if known != record.data => {
                    return Err(WalError::MetadataConflict(path.to_owned()));
                }
                Some(_) => {}
                None => self.metadata = Some(Bytes::copy_from_slice(record.data)),
            },
            ENTRY => self.take_entry(record, extent, path)?,
            STATE => self.replay.hard_state = decode(record, path)?,
            CRC => {}
            SNAPSHOT => self.take_snapshot(decode(record, path)?)?,
            kind => {
                return Err(WalError::UnknownRecord { path: path.to_owned(), offset: record.offset, kind });
            }
        }
        Ok(())
    }

    fn take_entry(&mut self, record: &Record<'_>, extent: Extent, path: &Path) -> Result<(), WalError> {
        let start = self.replay.start.index();
        let entry: raftpb::Entry = decode(record, path)?;
        self.last_index = entry.index();
        if entry.index() <= start {
            // It replaces the entry at its index and all later ones.
            self.index.clear();
            self.start_term = Some(entry.term()).filter(|_| entry.index() == start);
        } else {
            // A new leader's entries replace what an old one had left uncommitted.
            let last = self.index.last_index().unwrap_or(start);
            if entry.index() - 1 > last {
                return Err(WalError::EntryGap { last, found: entry.index() });
            }
            self.index.push(entry.index(), entry.term(), extent);
        }
        Ok(())
    }

    fn take_snapshot(&mut self, snapshot: walpb::Snapshot) -> Result<(), WalError> {
        let start = &self.replay.start;
        if snapshot.index() == start.index() {
            if snapshot.term() != start.term() {
                return Err(WalError::SnapshotMismatch {
                    index: start.index(),
                    expected: start.term(),
                    found: snapshot.term(),
                });
            }
            self.continue_from_start();
        }
        self.last_index = self.last_index.max(snapshot.index());
        self.replay.snapshots.push(snapshot);
        Ok(())
    }

    /// Handles the start's snapshot record. If it matches the entry at its index, it is a local snapshot
    /// and later entries stay valid. Otherwise it came from a leader and replaces a conflicting log.
    fn continue_from_start(&mut self) {
        let term = self.replay.start.term();
        let other = match self.start_term {
            Some(found) => found != term,
            // Terms never go down.
            None => self.index.runs().front().is_some_and(|run| run.term < term),
        };
        if other && !self.matched {
            self.index.clear();
        }
        self.matched = true;
    }
}

/// Scans the log from `start` on, and changes nothing. A caller that will write it opens with [`Open::Write`], which
/// locks every segment that is read; all others with [`Open::Read`].
pub(crate) fn scan(
    disk: &dyn Disk,
    dir: &Path,
    start: &walpb::Snapshot,
    how: Open,
) -> Result<(Replay, Tail), WalError> {
    let mut names = list_segments(disk, dir)?;
    if names.is_empty() {
        return Err(WalError::NotFound(dir.to_owned()));
    }
    names.drain(..segment_of(&names, start.index())?);
    check_sequence(&names)?;
    let mut collector = Collector::new(start);
    let mut tail = Tail::default();
    let action = if how == Open::Read { "open" } else { "lock" };
    for (position, &name) in names.iter().enumerate() {
        let path = dir.join(name.file_name());
        let file = disk.open(&path, how).map_err(io_error(action, &path))?;
        let mut reader = SegmentReader::new(file, &path, tail.crc)?;
        let (mut has_metadata, mut has_state) = (false, false);
        let torn = loop {
            let crc = reader.crc();
            match reader.next()? {
                Next::Record(record) => {
                    has_metadata |= record.kind == METADATA;
                    has_state |= record.kind == STATE;
                    let extent = Extent { segment: name, start: record.offset, end: record.end, crc };
                    collector.take(&record, extent, &path)?;
                }
                Next::End => break false,
                Next::Torn => break true,
            }
        };
        (tail.crc, tail.offset) = (reader.crc(), reader.offset());
        if torn && position + 1 < names.len() {
            return Err(reader.corrupt(tail.offset, "an incomplete record before the last segment"));
        }
        if tail.offset == 0 && name.first_index != collector.last_index.saturating_add(1) {
            return Err(reader.corrupt(0, "it holds no record, and its name does not continue the log"));
        }
        tail.torn = torn;
        tail.lacks_header = !has_metadata || !has_state && collector.replay.hard_state != Default::default();
        tail.segments.push((name, reader.into_file()));
    }
    if !collector.matched {
        return Err(WalError::SnapshotNotFound(start.index()));
    }
    tail.index = collector.index;
    tail.last_index = collector.last_index;
    let reason = "no segment names its member";
    collector.replay.metadata =
        collector.metadata.ok_or_else(|| WalError::Corrupt { path: dir.to_owned(), offset: 0, reason })?;
    Ok((collector.replay, tail))
}

/// Refuses a log that another process is writing.
pub(crate) fn refuse_in_use(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    let Some(last) = list_segments(disk, dir)?.pop() else { return Ok(()) };
    let path = dir.join(last.file_name());
    match disk.is_locked(&path) {
        Ok(true) => Err(WalError::Locked(path)),
        // The log's owner has removed the segment.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        other => other.map(drop).map_err(io_error("open", &path)),
    }
}

/// The newest snapshot record that is not above the last commit index; the beginning if there is none.
///
/// A record above it was written by a follower that received a snapshot and stopped before committing it.
pub(crate) fn newest_snapshot(disk: &dyn Disk, dir: &Path) -> Result<walpb::Snapshot, WalError> {
    let names = list_segments(disk, dir)?;
    let mut commit = None;
    for (position, name) in names.iter().enumerate().rev() {
        let path = dir.join(name.file_name());
        let file = disk.open(&path, Open::Read).map_err(io_error("open", &path))?;
        let mut reader = SegmentReader::new(file, &path, 0)?;
        let mut found = Vec::new();
        let mut state: Option<raftpb::HardState> = None;
        loop {
            match reader.next()? {
                Next::Record(record) if record.kind == SNAPSHOT => {
                    found.push(decode::<walpb::Snapshot>(&record, &path)?);
                }
                Next::Record(record) if record.kind == STATE => state = Some(decode(&record, &path)?),
                Next::Record(_) => {}
                Next::End => break,
                Next::Torn if position + 1 == names.len() => break,
                Next::Torn => {
                    return Err(
                        reader.corrupt(reader.offset(), "an incomplete record before the last segment")
                    );
                }
            }
        }
        // The latest hard state is in the last segment that has one.
        commit = commit.or(state.map(|state| state.commit()));
        if let Some(newest) = found.into_iter().rev().find(|snapshot| snapshot.index() <= commit.unwrap_or(0))
        {
            return Ok(newest);
        }
    }
    Ok(walpb::Snapshot { index: Some(0), term: Some(0), conf_state: None })
}

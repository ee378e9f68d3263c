//! Scans a WAL, as a member does at startup: verifies every record, and indexes the entries.
//!
//! A scan has a *start*: the snapshot record after which the caller needs the entries. It reads from the
//! segment that holds the start's index, and repeats what happened to the log:
//!
//! * An entry replaces the entry at its index and all later ones.
//! * The last hard state counts.
//! * The start's own record must appear. If that snapshot came from a leader and conflicts with the entries
//!   before the record, it discards them.

use super::{
    decode::{Next, Record, SegmentReader, UNKNOWN_CRC, decode},
    encode::{CRC, ENTRY, METADATA, SNAPSHOT, STATE},
    error::{WalError, io_error},
    index::{Extent, LogIndex},
    name::{SegmentName, check_sequence, list_segments, segment_of},
};
use crate::{
    disk::{Disk, DiskFile, Open},
    pb::{
        raftpb::{self, Entry, HardState},
        walpb,
    },
};
use bytes::Bytes;
use std::path::Path;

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

impl Replay {
    /// Whether a term, vote or commit index was logged.
    pub(super) fn has_hard_state(&self) -> bool {
        self.hard_state != raftpb::HardState::default()
    }
}

/// The state that the writer continues from.
#[derive(Default)]
pub(crate) struct Tail {
    pub(crate) segments: Vec<(SegmentName, Box<dyn DiskFile>)>,
    pub(super) index: LogIndex,
    /// The rolling checksum after the last valid record.
    pub(crate) crc: u32,
    /// Where the next record goes in the last segment.
    pub(crate) offset: u64,
    /// The index of the last entry read, or of a later snapshot record. The writer names its next segment
    /// after it. It may be above the log's real end, for example after an uncommitted snapshot record. A name
    /// that is too high only makes a later scan begin at an earlier segment. With a name that is too
    /// low, a scan could skip the segment that holds its start.
    pub(crate) last_index: u64,
    /// Whether the last segment ends in a record of which only a part reached the disk.
    pub(crate) torn: bool,
    /// Whether the last segment lacks the metadata or the hard state. Our writer syncs that header before it
    /// names the segment, so entries may have been lost too. The header must be written again, or a later
    /// scan that begins at this segment would find neither the member's id nor its vote. Such a log is not
    /// refused, because etcd appends to an empty segment without writing a header.
    pub(crate) lacks_header: bool,
}

/// The defects of a scanned segment that a writer can repair; see the same fields of [`Tail`].
struct Defects {
    torn: bool,
    lacks_header: bool,
}

/// Collects records into a [`Replay`] without entries, and an index of the entries.
struct Collector {
    replay: Replay,
    index: LogIndex,
    metadata: Option<Bytes>,
    /// Whether the start's snapshot record has been read.
    has_found_start: bool,
    /// The term of the entry at the start's index, as last read.
    start_term: Option<u64>,
    /// The index at which the log ends so far. It begins at the start's index.
    last_index: u64,
    /// The index at which the log ended when the next record was written, for the check of its type. The
    /// first segment may have entries from before the start, so this begins just before that segment.
    written_index: u64,
}

impl Collector {
    fn new(start: &walpb::Snapshot, first_segment: SegmentName) -> Collector {
        let replay = Replay { start: start.clone(), ..Replay::default() };
        Collector {
            replay,
            index: LogIndex::default(),
            metadata: None,
            has_found_start: false,
            start_term: None,
            last_index: start.index(),
            written_index: first_segment.first_index.saturating_sub(1),
        }
    }

    /// Takes all valid records of one segment.
    fn take_segment(
        &mut self,
        reader: &mut SegmentReader,
        name: SegmentName,
        path: &Path,
    ) -> Result<Defects, WalError> {
        let mut has_metadata = false;
        let mut has_state = false;
        let torn = loop {
            let crc = reader.crc();
            match reader.next()? {
                Next::Record(record) => {
                    has_metadata |= record.kind == METADATA;
                    has_state |= record.kind == STATE;
                    let extent = Extent { segment: name, start: record.offset, end: record.end, crc };
                    self.take(&record, extent, path)?;
                }
                Next::End => break false,
                Next::Torn => break true,
            }
        };
        // A header has a hard state only if one was logged before.
        let lacks_state = !has_state && self.replay.has_hard_state();
        Ok(Defects { torn, lacks_header: !has_metadata || lacks_state })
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
            STATE => self.take_hard_state(record, path)?,
            CRC => {}
            SNAPSHOT => self.take_snapshot(decode(record, path)?)?,
            kind => {
                return Err(WalError::UnknownRecord { path: path.to_owned(), offset: record.offset, kind });
            }
        }
        Ok(())
    }

    fn take_hard_state(&mut self, record: &Record<'_>, path: &Path) -> Result<(), WalError> {
        let state: raftpb::HardState = decode(record, path)?;
        if is_misread_entry(&state) {
            return Err(record.wrong_type(path));
        }
        self.replay.hard_state = state;
        Ok(())
    }

    fn take_entry(&mut self, record: &Record<'_>, extent: Extent, path: &Path) -> Result<(), WalError> {
        let start = self.replay.start.index();
        let entry: raftpb::Entry = decode(record, path)?;
        if is_misread_hard_state(&entry, &self.replay.hard_state, self.written_index) {
            return Err(record.wrong_type(path));
        }
        self.last_index = entry.index();
        self.written_index = entry.index();
        if entry.index() <= start {
            // The snapshot covers this entry, so it is not indexed. But it still replaces all entries with
            // higher indexes that were read before it.
            self.index.clear();
            self.start_term = (entry.index() == start).then_some(entry.term());
        } else {
            // A new leader's entries may replace uncommitted entries of an earlier leader, so the index may
            // go back. It must not skip ahead, which would mean that entries are missing.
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
            // Only the first such record can discard entries. Those that follow it continue the snapshot and
            // may be acknowledged, so a repeated record must leave them alone.
            if !self.has_found_start && self.conflicts_with_start() {
                self.index.clear();
            }
            self.has_found_start = true;
        }
        self.last_index = self.last_index.max(snapshot.index());
        self.written_index = self.written_index.max(snapshot.index());
        self.replay.snapshots.push(snapshot);
        Ok(())
    }

    /// Whether the entries read so far belong to another history than the start's snapshot.
    ///
    /// A local snapshot has the term of the entry at its index, and later entries stay valid. A snapshot with
    /// another term came from a leader, and replaces the log.
    fn conflicts_with_start(&self) -> bool {
        let snapshot_term = self.replay.start.term();
        match (self.start_term, self.index.runs().front()) {
            (Some(entry_term), _) => entry_term != snapshot_term,
            // The entry at the snapshot's index was not read. But terms never decrease, so an older term
            // cannot follow it.
            (None, Some(following)) => following.term < snapshot_term,
            (None, None) => false,
        }
    }
}

/// Scans the log from `start` on, and changes nothing. A caller that will write it opens with
/// [`Open::Write`], which locks every segment that is read; all others with [`Open::Read`].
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
    let mut collector = Collector::new(start, names[0]);
    let mut tail = Tail::default();
    let action = if how == Open::Read { "open" } else { "lock" };
    for (position, &name) in names.iter().enumerate() {
        let path = dir.join(name.file_name());
        let file = disk.open(&path, how).map_err(io_error(action, &path))?;
        let mut reader = SegmentReader::new(file, &path, tail.crc)?;
        let Defects { torn, lacks_header } = collector.take_segment(&mut reader, name, &path)?;
        let is_last = position + 1 == names.len();
        if torn && !is_last {
            return Err(torn_before_last_segment(&reader));
        }
        // An empty segment has no checksum that ties it to the previous one, so only its name can show a gap.
        let is_empty = reader.offset() == 0;
        if is_empty && name.first_index != collector.last_index.saturating_add(1) {
            return Err(reader.corrupt(0, "it holds no record, and its name does not continue the log"));
        }
        tail.crc = reader.crc();
        tail.offset = reader.offset();
        tail.torn = torn;
        tail.lacks_header = lacks_header;
        tail.segments.push((name, reader.into_file()));
    }
    if !collector.has_found_start {
        return Err(WalError::SnapshotNotFound(start.index()));
    }
    tail.index = collector.index;
    tail.last_index = collector.last_index;
    let reason = "no segment names its member";
    collector.replay.metadata =
        collector.metadata.ok_or_else(|| WalError::Corrupt { path: dir.to_owned(), offset: 0, reason })?;
    Ok((collector.replay, tail))
}

/// Refuses a log that another process is writing. It takes no lock, so the answer holds only for this moment,
/// and a reader calls it both before and after it reads.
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
/// A record above the commit index was written by a follower that received a snapshot, and crashed before it
/// logged the hard state that commits it. That follower has not acknowledged the snapshot, so it can ignore
/// the record.
pub(crate) fn newest_snapshot(disk: &dyn Disk, dir: &Path) -> Result<walpb::Snapshot, WalError> {
    let names = list_segments(disk, dir)?;
    let mut commit = None;
    for (position, name) in names.iter().enumerate().rev() {
        let is_last = position + 1 == names.len();
        let segment = summarize(disk, &dir.join(name.file_name()), is_last)?;
        // The latest hard state is in the last segment that has one.
        commit = commit.or(segment.commit);
        let is_committed = |snapshot: &walpb::Snapshot| snapshot.index() <= commit.unwrap_or(0);
        if let Some(newest) = segment.snapshots.into_iter().rfind(is_committed) {
            return Ok(newest);
        }
    }
    Ok(initial_snapshot())
}

/// The snapshot record with which every log begins.
pub(super) fn initial_snapshot() -> walpb::Snapshot {
    walpb::Snapshot { index: Some(0), term: Some(0), conf_state: None }
}

/// The records of one segment that decide where a member restarts.
#[derive(Default)]
struct SegmentSummary {
    /// The snapshot records, oldest first.
    snapshots: Vec<walpb::Snapshot>,
    /// The commit index of the last hard state.
    commit: Option<u64>,
}

fn summarize(disk: &dyn Disk, path: &Path, is_last: bool) -> Result<SegmentSummary, WalError> {
    let file = disk.open(path, Open::Read).map_err(io_error("open", path))?;
    let mut reader = SegmentReader::new(file, path, UNKNOWN_CRC)?;
    let mut summary = SegmentSummary::default();
    loop {
        match reader.next()? {
            Next::Record(record) => match record.kind {
                // A checksum record has no data, and one flipped bit turns its type into this one. It would
                // pass for the newest snapshot, at index 0, and replay would bring back discarded entries.
                SNAPSHOT if record.data.is_empty() => {}
                SNAPSHOT => summary.snapshots.push(decode(&record, path)?),
                STATE => summary.commit = Some(decode::<raftpb::HardState>(&record, path)?.commit()),
                _ => {}
            },
            Next::Torn if !is_last => return Err(torn_before_last_segment(&reader)),
            Next::Torn | Next::End => return Ok(summary),
        }
    }
}

fn torn_before_last_segment(reader: &SegmentReader) -> WalError {
    reader.corrupt(reader.offset(), "an incomplete record before the last segment")
}

// Tells a hard state from an entry without data after a bit of the record's type has flipped.
//
// In etcd's format, no checksum covers a record's type. The types of these two records differ in one bit,
// and each record decodes as the other:
//
// | Field number | Hard state | Entry |
// |---|---|---|
// | 1 | term | type |
// | 2 | vote | term |
// | 3 | commit index | index |
//
// Either mistake would lose data in silence, so replay refuses a record whose values make sense only as the
// other type.

/// Whether `entry` is really the hard state that follows `previous`, in a log that ends at `last_index`.
/// Taken as an entry, it would replace the entry at the commit index, and discard all later ones.
///
/// Read as a hard state, the entry's type is a term, which is at least 1 and never goes back. Its index is a
/// commit index, which lies within the log. A real entry meets both conditions only if it is a membership
/// change without data that replaces another entry, on a member whose term is at most 2, the highest type.
fn is_misread_hard_state(entry: &Entry, previous: &HardState, last_index: u64) -> bool {
    let term = u64::try_from(entry.r#type.unwrap_or(0)).unwrap_or(u64::MAX);
    entry.data.is_none() && term >= previous.term().max(1) && entry.index() <= last_index
}

/// Whether `state` is really an ordinary entry without data, such as a new leader's first one. Taken as a
/// hard state, it would lose that entry and the member's vote.
///
/// Such an entry has the type 0, a term and an index. Nothing is committed in term 0, so no real hard state
/// has these values.
fn is_misread_entry(state: &HardState) -> bool {
    state.term() == 0 && state.vote() != 0 && state.commit() != 0
}

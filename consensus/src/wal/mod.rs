//! The write-ahead log, in etcd's format.
//!
//! A log is a directory of files called *segments*, each a sequence of records:
//!
//! ```text
//! │ checksum │ metadata │ hard state │ entry 7 │ entry 8 │ hard state │ snapshot │ entry 9 │ zeros …
//! └───────────── header ─────────────┘
//! ```
//!
//! The header lets a reader begin at any segment. It has the rolling checksum of all earlier records, the
//! metadata that identifies the member, and the last hard state. The first segment has an empty snapshot
//! record instead of a hard state.
//!
//! Records are never changed. When a new leader overwrites entries, their indexes appear again: after entries
//! 7, 8, 9 and another 8, the log consists of 7 and the second 8. `docs/design/wal.md` follows a start after
//! a power cut.
//!
//! **Group commit.** [`Wal::append`] encodes a whole batch into one buffer; a synced append is one write and
//! one `fdatasync` however many entries it has. An append that need not be durable yet (a moved commit index)
//! stays in the buffer and is written with the next synced append. Dropping the log loses that buffer, as a
//! crash does. No entry is lost with a commit index, and raft establishes the index again.
//!
//! **Segments.** A segment is *cut* when it has reached its size: its file is truncated to the written bytes,
//! and synced. The next segment then gets its header under a temporary name, is synced, and is renamed. So a
//! segment with a real name always has a complete header, and only the last segment can have a torn end. The
//! next file is preallocated (as `0.tmp`), so that a full disk shows at a cut and not in the middle of a
//! batch, and so that a sync need not write a new file length.
//!
//! **Failure.** After a failed write or sync, the disk's contents are unknown: the kernel may have dropped
//! the bytes, and may report success the next time. So the first error *poisons* the log, which makes every
//! later call fail. The member has to stop, and read its log from the disk again; see `settle`.
//!
//! **Locking.** Opening a log locks and repairs it. [`Wal::read_newest`] does neither.

mod decode;
mod encode;
pub(crate) mod entries;
mod error;
mod index;
mod live;
mod name;
mod open;
mod replay;
mod segments;

use encode::Encoder;
pub(crate) use entries::WalEntries;
pub use error::WalError;
use index::Extent;
pub use replay::Replay;
use segments::Segments;

use crate::disk::DiskFile;
use crate::pb::{raftpb, walpb};
use oxetcd_hooks::{CodePath, Limit};

/// Buffered records beyond this size are written even without a sync.
const UNSYNCED_BYTES: usize = 1 << 20;
/// Small appends fill the segment with zeros in steps of this size: see [`Wal::zero_ahead`].
const ZEROED_BYTES: u64 = 256 << 10;
/// Appends of this size or more write no zeros ahead: they would gain little, and need the disk's bandwidth.
const SMALL_APPEND_BYTES: u64 = 16 << 10;
const PAGE_BYTES: usize = 4096;

/// Settings of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalOptions {
    /// A segment is closed once it has reached this many bytes; new ones are preallocated to it.
    pub segment_bytes: u64,
    /// Whether to fsync. `false` is faster, but a power cut loses the last writes (`--unsafe-no-fsync`).
    pub fsync: bool,
    /// Whether the entries stay on disk, for a log that may be larger than memory. The [`Replay`] then has
    /// none, and `Wal::entries` reads them on demand. Each append with entries must then be synced.
    #[doc(hidden)]
    pub keeps_entries_on_disk: bool,
}

impl Default for WalOptions {
    /// 64,000,000-byte segments, with fsync.
    fn default() -> WalOptions {
        WalOptions {
            segment_bytes: Limit::WalSegmentBytes.cap(64_000_000),
            fsync: true,
            keeps_entries_on_disk: false,
        }
    }
}

/// A write-ahead log, open for appending.
pub struct Wal {
    segments: Segments,
    options: WalOptions,
    metadata: Vec<u8>,
    hard_state: Option<raftpb::HardState>,
    /// The index of the last entry or snapshot. The next segment is named after the index that follows.
    last_index: u64,
    encoder: Encoder,
    /// How many bytes of the last segment are written. The encoder's pending bytes go to this offset.
    offset: u64,
    /// The end of the synced part of the last segment.
    synced: u64,
    written_bytes: u64,
    /// The message of the first failed write or sync.
    poisoned: Option<String>,
    /// The index that appends keep current, if the log was opened with one.
    entries: Option<WalEntries>,
}

impl std::fmt::Debug for Wal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wal").field("last_index", &self.last_index).finish_non_exhaustive()
    }
}

impl Wal {
    /// Appends entries, then the hard state. With `sync` everything appended so far is durable on return.
    ///
    /// A restart keeps only the first records of a torn write. With the hard state last, a crash cannot leave
    /// a commit index that is beyond the log's end.
    ///
    /// # Errors
    /// [`WalError::Io`], after which the log is poisoned.
    pub fn append(
        &mut self,
        entries: &[raftpb::Entry],
        hard_state: Option<&raftpb::HardState>,
        sync: bool,
    ) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        if self.entries.is_some() {
            self.assert_continues(entries, hard_state);
        }
        self.put_entries(entries)?;
        if let Some(last) = entries.last() {
            self.last_index = last.index();
        }
        if let Some(state) = hard_state {
            self.put_hard_state(state);
        }
        let pending = self.encoder.pending().len();
        let is_segment_full = self.offset + pending as u64 >= self.options.segment_bytes;
        // A cut syncs all buffered records, so it also satisfies `sync`.
        let done = if is_segment_full {
            self.cut()
        } else if sync {
            self.zero_ahead(pending as u64).and_then(|()| self.write_and_sync())
        } else if pending >= UNSYNCED_BYTES {
            self.write()
        } else {
            Ok(())
        };
        debug_assert!(
            !sync || done.is_err() || self.encoder.pending().is_empty() && self.synced == self.offset,
            "a synced append leaves nothing buffered or unsynced"
        );
        self.poison_on_error(done)
    }

    /// Appends a snapshot record, durably. The snapshot itself must be durable before.
    ///
    /// A record above the commit index normally belongs to a leader's snapshot. A restart ignores such a
    /// record, so a hard state that commits it is part of the same write. If that hard state came only after
    /// further entries, a torn write could keep those entries but not the hard state, and the log would have
    /// a gap.
    ///
    /// # Errors
    /// [`WalError::NoConfState`] for a record without membership; [`WalError::Io`], after which the log is
    /// poisoned.
    pub fn save_snapshot(&mut self, record: &walpb::Snapshot) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        if record.index() > 0 && record.conf_state.is_none() {
            return Err(WalError::NoConfState(record.index()));
        }
        self.encoder.snapshot(record);
        self.last_index = self.last_index.max(record.index());
        let state = self.hard_state.unwrap_or_default();
        // The hard state follows the record, so that a torn write cannot keep a commit index that neither an
        // entry nor a snapshot reaches.
        if record.index() > state.commit() {
            self.put_hard_state(&hard_state_committing(record, state));
        }
        let done = self.write_and_sync();
        self.poison_on_error(done)
    }

    /// Makes everything appended so far durable.
    ///
    /// # Errors
    /// [`WalError::Io`], after which the log is poisoned.
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        let done = self.write_and_sync();
        self.poison_on_error(done)
    }

    /// Unlocks the segments that hold nothing above `index`, so that they may be removed. The caller must
    /// first have saved the record of a snapshot at `index` or later, from which a restart can begin.
    pub fn release_to(&mut self, index: u64) {
        self.segments.release_to(index);
    }

    /// Removes unlocked segments, oldest first, while there are more than `keep_files` segments in all.
    /// Returns how many it removed.
    ///
    /// A segment also stays while the log's `WalEntries` refers to it, because a follower may need its
    /// entries.
    ///
    /// # Errors
    /// [`WalError::Io`]. The log stays usable.
    pub fn purge(&mut self, keep_files: usize) -> Result<usize, WalError> {
        self.unlink_old(keep_files).map(|files| files.len())
    }

    /// As [`Wal::purge`], but returns the removed files still open. Closing one frees its blocks, which can
    /// take tens of milliseconds and may be left to another thread.
    ///
    /// # Errors
    /// As [`Wal::purge`].
    #[doc(hidden)]
    pub fn unlink_old(&mut self, keep_files: usize) -> Result<Vec<Box<dyn DiskFile>>, WalError> {
        if let Some(entries) = &self.entries {
            entries.lock().index.retained_segment = self.segments.oldest_retained(keep_files);
        }
        self.segments.purge(keep_files, self.entries.as_ref().and_then(WalEntries::oldest_segment))
    }

    /// The highest commit index appended.
    pub(crate) fn commit(&self) -> u64 {
        self.hard_state.map_or(0, |state| state.commit())
    }

    /// Bytes written to disk since the log was opened.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// Syncs buffered records, unlocks all files, and removes the preallocated segment.
    ///
    /// # Errors
    /// [`WalError::Io`] or [`WalError::Poisoned`]: the last records may be missing.
    pub fn close(mut self) -> Result<(), WalError> {
        self.sync()?;
        self.segments.drop_next();
        Ok(())
    }

    /// As [`Wal::close`], but first writes a seal, which marks the end of the log. The next startup can then
    /// cut off junk that follows the seal. A seal is a checksum record outside a segment's header. Opening
    /// the log for writing removes it, so that damage to later records is not taken for junk.
    ///
    /// # Errors
    /// As [`Wal::close`].
    #[doc(hidden)]
    pub fn seal(mut self) -> Result<(), WalError> {
        // This only buffers the seal. A poisoned log, whose end is unknown, fails in `close` without writing
        // it.
        self.encoder.crc_record();
        self.close()
    }

    /// Panics before a member logs a gap, which its next startup would refuse, a lower term, or a second vote
    /// in one term.
    ///
    /// Only a member's own log is checked, which is recognized by its [`WalEntries`]. Tools and tests may
    /// write any records.
    fn assert_continues(&self, entries: &[raftpb::Entry], hard_state: Option<&raftpb::HardState>) {
        if let Some(first) = entries.first().map(raftpb::Entry::index) {
            assert!(
                first.saturating_sub(self.last_index) <= 1,
                "entry {first} cannot follow entry {}",
                self.last_index
            );
        }
        assert!(entries.is_sorted_by(|a, b| a.index() + 1 == b.index()), "a batch has consecutive indexes");
        if let (Some(old), Some(new)) = (&self.hard_state, hard_state) {
            assert!(new.term() >= old.term(), "the term never falls: {old:?}, then {new:?}");
            let may_vote = new.term() > old.term() || old.vote() == 0;
            assert!(may_vote || new.vote() == old.vote(), "a vote holds for its term: {old:?}, then {new:?}");
        }
    }

    /// Buffers `entries`, and adds their future places in the segment to the index.
    fn put_entries(&mut self, entries: &[raftpb::Entry]) -> Result<(), WalError> {
        // All entries go to the current segment, because a segment is cut only after a whole batch.
        let segment = self.segments.last()?.name;
        let mut indexed = self.entries.as_ref().map(WalEntries::lock);
        for entry in entries {
            let crc = self.encoder.crc();
            let start = self.offset + self.encoder.pending().len() as u64;
            self.encoder.entry(entry);
            if let Some(indexed) = &mut indexed {
                let end = self.offset + self.encoder.pending().len() as u64;
                indexed.index.push(entry.index(), entry.term(), Extent { segment, start, end, crc });
            }
        }
        Ok(())
    }

    /// Buffers a hard state, without lowering the commit index: a restart ignores a snapshot record above
    /// that index.
    fn put_hard_state(&mut self, state: &raftpb::HardState) {
        let known = self.commit();
        let state = raftpb::HardState { commit: state.commit.map(|commit| commit.max(known)), ..*state };
        self.encoder.hard_state(&state);
        self.hard_state = Some(state);
    }

    fn check_not_poisoned(&self) -> Result<(), WalError> {
        match &self.poisoned {
            None => Ok(()),
            Some(cause) => Err(WalError::Poisoned(cause.clone())),
        }
    }

    fn poison_on_error(&mut self, done: Result<(), WalError>) -> Result<(), WalError> {
        if let Err(error) = &done {
            self.poisoned = Some(error.to_string());
        }
        done
    }

    /// Writes the buffered records to the last segment, without syncing.
    fn write(&mut self) -> Result<(), WalError> {
        let pending = self.encoder.pending();
        if !pending.is_empty() {
            self.segments.last()?.write(pending, self.offset)?;
            self.offset += pending.len() as u64;
            self.written_bytes += pending.len() as u64;
            self.encoder.clear();
        }
        Ok(())
    }

    /// Writes zeros from the end of the `pending_bytes` to the next multiple of [`ZEROED_BYTES`], whenever a
    /// small append crosses such a multiple.
    ///
    /// The first sync of a preallocated block must also record that the block is in use, which doubles the
    /// sync's time. Writing zeros pays that cost once for many appends. The blocks already read as zeros, so
    /// no crash can show a difference.
    fn zero_ahead(&mut self, pending_bytes: u64) -> Result<(), WalError> {
        let end = self.offset + pending_bytes;
        let step_bytes = Limit::WalZeroedBytes.cap(ZEROED_BYTES).next_multiple_of(PAGE_BYTES as u64);
        let step_end = (end / step_bytes + 1) * step_bytes;
        let is_new_step = end / step_bytes > self.offset / step_bytes;
        let is_worthwhile = self.options.fsync && pending_bytes < SMALL_APPEND_BYTES;
        let is_preallocated = step_end <= self.options.segment_bytes;
        if is_new_step && is_worthwhile && is_preallocated {
            CodePath::WalZeroedAhead.taken();
            // The zeros are written page by page. The kernel would cache one large write as one unit, and
            // each later append would then dirty all of it.
            for offset in (end.next_multiple_of(PAGE_BYTES as u64)..step_end).step_by(PAGE_BYTES) {
                self.segments.last()?.write(&[0; PAGE_BYTES], offset)?;
            }
        }
        Ok(())
    }

    fn write_and_sync(&mut self) -> Result<(), WalError> {
        self.write()?;
        if self.options.fsync
            && let Err(error) = self.segments.last()?.sync()
        {
            // Cut off the unsynced bytes, which were never acknowledged. Some kernels refuse to read them
            // after a failed sync, which would make the next startup fail.
            let _ = self.segments.last()?.truncate(self.synced);
            return Err(error);
        }
        self.synced = self.offset;
        Ok(())
    }

    /// Buffers the records with which a segment begins.
    fn put_header(&mut self) {
        self.encoder.crc_record();
        self.encoder.metadata(&self.metadata);
        if let Some(state) = &self.hard_state {
            self.encoder.hard_state(state);
        }
    }

    /// Syncs and closes the last segment, and only then starts the next. In any other order, a crash could
    /// leave a hole in the middle of the log.
    fn cut(&mut self) -> Result<(), WalError> {
        CodePath::WalCut.taken();
        self.write()?;
        self.segments.last()?.truncate(self.offset)?;
        self.write_and_sync()?;
        assert_eq!(self.synced, self.offset, "only the last segment can have a torn end");
        // A crash from here until the rename leaves a temporary file with at most a header. The next startup
        // ignores that file, and appends to the full segment, which the first append cuts again.
        self.segments.take_next()?;
        self.offset = 0;
        self.synced = 0;
        self.put_header();
        self.write_and_sync()?;
        assert!(self.encoder.pending().is_empty(), "a segment gets its name only after its header");
        self.segments.name_last(self.last_index.saturating_add(1))
    }
}

/// The hard state that commits this snapshot, in at least the snapshot's term.
fn hard_state_committing(record: &walpb::Snapshot, state: raftpb::HardState) -> raftpb::HardState {
    // A vote holds only for the term in which it was cast.
    let keeps_term = state.term() >= record.term();
    raftpb::HardState {
        term: Some(state.term().max(record.term())),
        vote: Some(if keeps_term { state.vote() } else { 0 }),
        commit: Some(record.index()),
    }
}

//! The leader's work on the database: flushing, deleting what no member needs, and expiring members.
//!
//! * A *flush* inserts the new records in pieces, and then stores the other tables and the log index in one
//!   transaction. Only that last step makes the records count as stored.
//! * A *reader* is a member's registration. It says which log entries and records the member still needs. The
//!   leader deletes only what no reader needs, and *expires* a reader that would hold that up for ever.
//!
//! Every write can be repeated, so nothing here needs to know whether a failed one took effect. Every write
//! is also *fenced*: the database rejects it if there is a newer term.
//!
//! A failover to an asynchronous standby may lose confirmed pieces without losing any log entry, and the
//! cluster then rightly continues. So after any failure, the work in progress is
//! [checked](Leader::rewind_lost_pieces).

use crate::{Fence, Flush, Progress, Reader, Record, Status, format, shared::Shared};
use hashbrown::HashMap;
use oxetcd_api::Revision;
use oxetcd_datastore::StoreError;
use oxetcd_hooks::{CodePath, Limit};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The most records that one call inserts or deletes.
pub(crate) const PIECE_RECORDS: usize = 4096;
/// A piece of records is closed at this size. A backlog of this size is flushed before the interval has
/// passed.
pub(crate) const PIECE_BYTES: usize = 4 << 20;

/// The result of a piece of work. Several results combine to their maximum, so the order of the variants
/// matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Idle,
    Busy,
    /// There is a newer leader, or a new reader.
    Rejected,
}

/// The deletion of one compaction's records.
struct Deletion {
    compaction: i64,
    /// The records to delete, oldest first, so that a partial deletion leaves no gap in any key's history.
    records: Vec<Revision>,
    done: usize,
}

/// The state of one term.
pub(crate) struct Leader {
    shared: Arc<Shared>,
    fence: Fence,
    flush: Option<Flush>,
    /// The last record that `flush` has inserted.
    last_inserted: Option<Revision>,
    /// The bytes inserted since the last heartbeat or flush.
    inserted_bytes: u64,
    deletion: Option<Deletion>,
    /// Whether a call has failed since the work in progress was last checked.
    needs_check: bool,
    log_deleted: u64,
    /// Each reader as last seen, and for how long it has been silent or stalled.
    silences: HashMap<u64, (Reader, Duration)>,
    observed_at: Instant,
}

impl Leader {
    pub(crate) fn new(shared: Arc<Shared>, term: u64) -> Self {
        Leader {
            shared,
            fence: Fence { term, ..Fence::default() },
            flush: None,
            last_inserted: None,
            inserted_bytes: 0,
            deletion: None,
            needs_check: false,
            log_deleted: 0,
            silences: HashMap::new(),
            observed_at: Instant::now(),
        }
    }

    pub(crate) fn term(&self) -> u64 {
        self.fence.term
    }

    /// Notes that a call has failed, so the next one may reach another server.
    pub(crate) fn note_failure(&mut self) {
        self.needs_check = true;
    }

    /// After a failure, restarts a flush or a deletion whose last piece the database has lost. Finishing it
    /// instead would mark missing records as stored, or remaining ones as deleted. A database loses only its
    /// newest commits, so if the last piece has survived, all earlier ones have.
    fn rewind_lost_pieces(&mut self) -> Result<(), StoreError> {
        if !self.needs_check {
            return Ok(());
        }
        let is_stored = |revision| self.shared.store.fetch(&[revision], 0).map(|found| !found.is_empty());
        if let Some(last) = self.last_inserted
            && !is_stored(last)?
        {
            self.last_inserted = None;
        }
        if let Some(deletion) = &mut self.deletion
            && let Some(&last) = deletion.records[..deletion.done].last()
            && is_stored(last)?
        {
            deletion.done = 0;
        }
        self.needs_check = false;
        Ok(())
    }

    /// Does one piece of each kind of work. `is_new` says that `status` comes from a heartbeat that has just
    /// returned; the work that is done once for each heartbeat runs only then.
    pub(crate) fn step(&mut self, status: &Status, is_new: bool) -> Result<Outcome, StoreError> {
        let mut results = Vec::new();
        if is_new {
            self.inserted_bytes = 0;
            results.extend([self.expire(status), self.delete_log(status)]);
        }
        self.needs_check |= results.iter().any(Result::is_err);
        // Errors are returned only at the end, so that one failing kind of work does not block the others.
        // Each step deletes up to two pieces and inserts one, so that deleting outpaces inserting.
        results.push(self.delete_records(&status.readers).and_then(|first| match first {
            Outcome::Busy => Ok(first.max(self.delete_records(&status.readers)?)),
            Outcome::Idle | Outcome::Rejected => Ok(first),
        }));
        self.needs_check |= results.iter().any(Result::is_err);
        results.push(self.flush(is_new));
        results.into_iter().try_fold(Outcome::Idle, |outcome, result| Ok(outcome.max(result?)))
    }

    /// Inserts the next piece of records, or after the last one stores the state. A new flush begins only if
    /// it `is_due`, or if much is unflushed.
    pub(crate) fn flush(&mut self, is_due: bool) -> Result<Outcome, StoreError> {
        self.rewind_lost_pieces()?;
        let shared = &self.shared;
        let local = shared.local.read();
        let is_large = local.backlog_bytes() >= PIECE_BYTES.min(shared.options.usual_backlog_bytes());
        if self.flush.is_none() && (is_due || is_large) {
            self.flush = local.to_flush();
        }
        let Some(flush) = &self.flush else { return Ok(Outcome::Idle) };
        let next_record = self.last_inserted.map(format::successor).unwrap_or_default();
        let from = next_record.max(Revision::new(local.flushed.revision + 1, 0));
        let mut bytes = 0;
        let piece = local.recent(from).take(Limit::DatastorePieceRecords.cap(PIECE_RECORDS)).take_while(
            |(revision, data)| {
                let fits = bytes < PIECE_BYTES;
                bytes += data.bytes.len();
                fits && revision.main <= flush.revision
            },
        );
        let piece: Vec<_> = piece.map(|(revision, data)| (revision, data.clone())).collect();
        let known = local.flushed;
        let fence = Fence { index: flush.index, ..self.fence };
        drop(local);
        let records: Vec<Record> =
            piece.into_iter().map(|(revision, data)| data.into_record(revision)).collect();
        if let Some(last) = records.last() {
            if !shared.store.insert(fence, &records)? {
                return Ok(Outcome::Rejected);
            }
            self.last_inserted = Some(last.revision);
            self.inserted_bytes += records.iter().map(|record| record.data.len() as u64).sum::<u64>();
        } else {
            if !shared.store.flush(fence, flush)? {
                return Ok(Outcome::Rejected);
            }
            shared.advance(Progress {
                index: flush.index.max(known.index),
                revision: flush.revision.max(known.revision),
                // An estimate, until the next heartbeat.
                record_bytes: known.record_bytes + std::mem::take(&mut self.inserted_bytes),
                ..known
            });
            self.flush = None;
            self.last_inserted = None;
        }
        Ok(Outcome::Busy)
    }

    /// Deletes the next piece of the oldest compaction's records. A final call with an empty piece marks the
    /// compaction as deleted.
    fn delete_records(&mut self, readers: &[Reader]) -> Result<Outcome, StoreError> {
        self.rewind_lost_pieces()?;
        let shared = &self.shared;
        let local = shared.local.read();
        let known = local.flushed;
        let oldest = local.removed.oldest().cloned();
        drop(local);
        // The compaction must be flushed, or a starting member would load a state that still needs its
        // records. And every running member must have finished it, and have no older view open.
        let Some(oldest) = oldest.filter(|oldest| {
            oldest.index <= known.index && readers.iter().all(|reader| reader.compacted >= oldest.revision)
        }) else {
            return Ok(Outcome::Idle);
        };
        self.deletion.take_if(|deletion| deletion.compaction != oldest.revision);
        let deletion = self.deletion.get_or_insert_with(|| {
            let mut records = oldest.records.to_vec();
            records.sort_unstable();
            Deletion { compaction: oldest.revision, records, done: 0 }
        });
        let rest = &deletion.records[deletion.done..];
        let piece = &rest[..rest.len().min(Limit::DatastorePieceRecords.cap(PIECE_RECORDS))];
        CodePath::DatastoreInPieces.taken_if(piece.len() < rest.len());
        if !shared.store.delete_records(self.fence, deletion.compaction, piece)? {
            return Ok(Outcome::Rejected);
        }
        deletion.done += piece.len();
        if piece.is_empty() {
            self.deletion = None;
            shared.advance(Progress { compacted: oldest.revision, ..known });
        }
        Ok(Outcome::Busy)
    }

    /// Deletes the log entries that are flushed, and that every reader has applied.
    fn delete_log(&mut self, status: &Status) -> Result<Outcome, StoreError> {
        // A member that registers later starts from this flushed index or a newer one.
        let through =
            status.readers.iter().map(|reader| reader.applied).fold(status.progress.index, u64::min);
        if through > self.log_deleted {
            if !self.shared.store.delete_log(self.fence, through)? {
                return Ok(Outcome::Rejected);
            }
            self.log_deleted = through;
        }
        Ok(Outcome::Idle)
    }

    /// Removes the readers that have been silent or stalled for the whole timeout.
    fn expire(&mut self, Status { progress, readers }: &Status) -> Result<Outcome, StoreError> {
        let options = &self.shared.options;
        // A long gap between two observations was an outage, or a pause of this process. Neither is the other
        // members' fault, so it counts as two heartbeat intervals at most.
        let gap = std::mem::replace(&mut self.observed_at, Instant::now()).elapsed();
        let gap = gap.min(2 * options.heartbeat_interval());
        let compaction = self.shared.local.read().removed.oldest().map(|oldest| oldest.revision);
        // A reader is stalled if it sends heartbeats, reports no progress, and holds back a compaction.
        // Exempt are readers that are still loading their state, or have applied everything and may be
        // sending a snapshot: their progress is not visible here. A lag of one entry is allowed, because a
        // member that is cut off from the leader cannot deliver the last entry.
        let is_stalled = |seen: &Reader, reader: &Reader| {
            *seen == Reader { beat: seen.beat, ..*reader }
                && reader.is_following()
                && reader.applied < progress.index.saturating_sub(1)
                && compaction.is_some_and(|revision| reader.compacted < revision)
        };
        let silence = |reader: &Reader| match self.silences.get(&reader.id) {
            Some((seen, silence)) if seen == reader || is_stalled(seen, reader) => {
                (reader.id, (*reader, *silence + gap))
            }
            _ => (reader.id, (*reader, Duration::ZERO)),
        };
        self.silences = readers.iter().map(silence).collect();
        for (reader, silence) in self.silences.values() {
            if *silence >= options.reader_timeout {
                if !self.shared.store.expire(self.fence, *reader)? {
                    return Ok(Outcome::Rejected);
                }
                let name = self
                    .shared
                    .control
                    .lock()
                    .names
                    .as_ref()
                    .and_then(|names| names.get(&reader.id).cloned());
                tracing::warn!(
                    member = name,
                    reader = format!("{:x}", reader.id),
                    duration = ?silence,
                    "expired the registration of a member that is unresponsive, or is stalled and blocks a compaction"
                );
            }
        }
        Ok(Outcome::Idle)
    }
}

//! The compactions in progress, and the share of them that writers do.
//!
//! A background thread would compete with all writers for the write lock, and could fall behind without
//! limit. So each commit that adds records owes a proportional amount of compaction work, which is done
//! before a later commit. The history then stays bounded however the threads are scheduled, and no write
//! waits for a whole compaction.
//!
//! **A compaction's deletions never share a commit with writes.** Engines keep a *reserve* of space, which
//! any small batch that deletes may use. Puts in such a batch would use up the reserve, and a full disk could
//! then not be compacted.

use crate::{Result, Retention};
use oxetcd_api::EventBatch;
use oxetcd_mvcc::{Compaction, Progress, Store};
use oxetcd_storage::Durability;
use std::collections::VecDeque;

/// The work, counted in deletions, that a commit owes for each record that it adds. One would keep pace with
/// the engine; finding a record in the index costs up to six more, if no neighbouring key has changed.
const WORK_PER_RECORD: usize = 8;
/// A record counts once more for every so many bytes, so that large values are removed sooner.
const RECORD_BYTES: usize = 4 << 10;
/// Commits start a compaction only after this many records, since each has a fixed cost. Fewer are left to
/// the retention's thread.
const START_RECORDS: usize = 1000;
/// Records that a caller who waits for a compaction processes in one commit. Writers put off less work than
/// this, since it costs a sync.
const BATCH_RECORDS: usize = 1000;

pub(crate) struct Compactor {
    retention: Retention,
    /// The unfinished compactions, oldest first.
    scheduled: VecDeque<Compaction>,
    /// Records added since the last compaction was scheduled.
    added_records: usize,
    /// The writers' share that is not done yet.
    owed_work: usize,
}

impl Compactor {
    /// The `interrupted` compaction is not run at once, so that a full disk does not prevent opening.
    pub(crate) fn new(retention: Retention, interrupted: Option<Compaction>) -> Self {
        let mut compactor =
            Compactor { retention, scheduled: VecDeque::new(), added_records: 0, owed_work: 0 };
        if let Some(compaction) = interrupted {
            compactor.push(compaction);
        }
        compactor
    }

    fn push(&mut self, mut compaction: Compaction) {
        // There are no peers to compare a hash with, and computing it would read the whole store.
        compaction.skip_hash();
        self.scheduled.push_back(compaction);
        self.added_records = 0;
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.scheduled.is_empty()
    }

    /// Schedules a compaction. There are two conditions:
    ///
    /// * `revision` is committed. Otherwise the compaction would remove the revision that readers still see.
    /// * This is the last change of its commit. A full engine gets deletions ahead of the rest of their
    ///   batch, which is safe only if the compaction's marker is durable already.
    pub(crate) fn schedule(&mut self, store: &Store, revision: i64) -> Result<()> {
        self.push(store.compact(&store.buffer().begin(), revision)?);
        Ok(())
    }

    /// Runs a batch of the compactions up to `revision`. Returns [`Progress::Done`] if none of those is left.
    pub(crate) fn run_up_to(&mut self, revision: i64) -> Result<Progress> {
        if self.has_work_up_to(revision) && self.run_oldest(BATCH_RECORDS)? == Progress::Waiting {
            return Ok(Progress::Waiting);
        }
        Ok(if self.has_work_up_to(revision) { Progress::More } else { Progress::Done })
    }

    fn has_work_up_to(&self, revision: i64) -> bool {
        self.scheduled.front().is_some_and(|oldest| oldest.revision() <= revision)
    }

    fn run_oldest(&mut self, records: usize) -> Result<Progress> {
        let Some(oldest) = self.scheduled.front_mut() else { return Ok(Progress::Done) };
        let progress = oldest.run_batch(records)?;
        if progress == Progress::Done {
            self.scheduled.pop_front();
        }
        Ok(progress)
    }

    /// Counts the records of `events`, and may schedule a compaction, as the last change of their commit.
    pub(crate) fn keep_pace(
        &mut self,
        store: &Store,
        events: &[EventBatch],
        committed_revision: i64,
    ) -> Result<()> {
        let events = events.iter().flat_map(|batch| &batch.events);
        let records: usize = events.map(|event| 1 + event.kv.len() / RECORD_BYTES).sum();
        if records == 0 {
            return Ok(());
        }
        self.added_records = self.added_records.saturating_add(records);
        if self.is_idle()
            && self.added_records >= START_RECORDS
            && let Some(revision) = self.retention.due_by_count(committed_revision, store.compacted())
        {
            self.schedule(store, revision)?;
        }
        self.owed_work = if self.is_idle() { 0 } else { self.owed_work + records * WORK_PER_RECORD };
        Ok(())
    }

    /// Does the writers' share as a commit of its own, once it is large enough. The buffer must be empty.
    pub(crate) fn commit_share(&mut self, store: &Store) -> Result<()> {
        if self.owed_work >= BATCH_RECORDS {
            let work = std::mem::take(&mut self.owed_work);
            self.run_oldest(work)?;
            store.buffer().commit(Durability::Synced)?;
        }
        Ok(())
    }

    /// Drops the unfinished compactions, which hold the engine. The next open resumes them.
    pub(crate) fn abandon(&mut self) {
        self.scheduled.clear();
    }
}

//! Tracks the records that this member has compacted, and that the database may still have.
//!
//! The leader deletes a compaction's records only when every member has finished that compaction. Until then,
//! this member *hides* them from its reads, except from views that were opened before they were removed. Once
//! the database has deleted them, they are *forgotten*.

use oxetcd_api::Revision;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

/// A compaction that this member has finished.
#[derive(Clone)]
pub(crate) struct Compaction {
    pub(crate) revision: i64,
    /// A log index by which the compaction was scheduled. Until that index is flushed, a starting member
    /// still needs the compacted records.
    pub(crate) index: u64,
    /// The records that the compaction removed, in no order.
    pub(crate) records: Arc<Vec<Revision>>,
}

#[derive(Default)]
pub(crate) struct Removed {
    /// The number of the commit that removed each record.
    commits: BTreeMap<Revision, u64>,
    /// The records that the running compaction has removed.
    open: Vec<Revision>,
    finished: VecDeque<Compaction>,
    /// Incremented whenever records are forgotten. A listing from an earlier generation may still contain
    /// those records.
    pub(crate) generation: u64,
}

impl Removed {
    /// Returns whether the record was not removed before.
    pub(crate) fn add(&mut self, revision: Revision, commit: u64) -> bool {
        let before = self.commits.len();
        self.commits.entry(revision).or_insert_with(|| {
            self.open.push(revision);
            commit
        });
        self.commits.len() > before
    }

    /// Whether the commit with this number, or an earlier one, removed the record.
    pub(crate) fn hides(&self, revision: Revision, commit: u64) -> bool {
        self.commits.get(&revision).is_some_and(|removed| *removed <= commit)
    }

    pub(crate) fn finish(&mut self, revision: i64, index: u64) {
        let records = Arc::new(std::mem::take(&mut self.open));
        self.finished.push_back(Compaction { revision, index, records });
    }

    pub(crate) fn oldest(&self) -> Option<&Compaction> {
        self.finished.front()
    }

    /// Takes the oldest compaction, if it is at most `compacted`. Its records are hidden until they are
    /// forgotten.
    pub(crate) fn take_deleted(&mut self, compacted: i64) -> Option<Compaction> {
        self.oldest().filter(|oldest| oldest.revision <= compacted)?;
        self.finished.pop_front()
    }

    pub(crate) fn forget(&mut self, revision: Revision) {
        self.commits.remove(&revision);
        self.generation += 1;
    }
}

//! Finds the proposals that this member appended as the leader, and that can never commit.
//!
//! An entry keeps its term and index for good, and terms never fall along the log. It is therefore lost once an entry of a later
//! term has committed and it has not. As in [`stamped`](super::stamped), dropping a record is always safe, and **every committed
//! entry must pass through [`Appended::settle`], in order**.

use crate::pb::raftpb::Entry;
use std::collections::VecDeque;

struct Record<P> {
    term: u64,
    index: u64,
    proposal: P,
}

/// The uncommitted proposals, ordered by term and then by index.
pub(super) struct Appended<P>(VecDeque<Record<P>>);

impl<P> Appended<P> {
    pub(super) fn new() -> Self {
        Appended(VecDeque::new())
    }

    /// Records that `proposal` has become the entry of this term and index.
    pub(super) fn record(&mut self, term: u64, index: u64, proposal: P) {
        self.0.push_back(Record { term, index, proposal });
    }

    /// Drops the records of the next `committed` entries, and takes the proposals that are lost.
    pub(super) fn settle(&mut self, committed: &[Entry]) -> Vec<P> {
        let mut lost = Vec::new();
        for entry in committed {
            let position = (entry.term(), entry.index());
            while self.0.front().is_some_and(|record| (record.term, record.index) <= position) {
                let replaced = self.0.pop_front().filter(|record| record.term < entry.term());
                lost.extend(replaced.map(|record| record.proposal));
            }
        }
        lost
    }

    /// Drops the records of the proposals that `keep` rejects.
    pub(super) fn retain(&mut self, keep: impl Fn(&P) -> bool) {
        self.0.retain(|record| keep(&record.proposal));
    }
}

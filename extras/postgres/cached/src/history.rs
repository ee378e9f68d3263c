//! The revisions of the records that no compaction has reached, so that a scan of a part of them notices a
//! lost row. A watch would otherwise skip that row's event.
//!
//! The revisions cannot be inferred from their neighbours: a transaction may have lost its last change, and a
//! revision bump or an accepted loss leaves a gap that is no damage. So they are stored, as runs. The history
//! takes one run for each transaction with several changes.

use oxetcd_api::Revision;
use std::collections::VecDeque;

/// Consecutive revisions. Only the last main revision of a run may have more than one change.
struct Run {
    first: Revision,
    last: Revision,
}

/// An ordered set of revisions.
#[derive(Default)]
pub(crate) struct History {
    runs: VecDeque<Run>,
    /// The revisions up to this main revision have left the set, even if a run still covers them.
    compacted_main: i64,
}

impl History {
    /// Adds a revision, which must be above all others.
    pub(crate) fn push(&mut self, revision: Revision) {
        let continues = |last: Revision| {
            let is_next_change = revision == Revision::new(last.main, last.sub + 1);
            let is_next_main = last.sub == 0 && revision == Revision::new(last.main + 1, 0);
            is_next_change || is_next_main
        };
        match self.runs.back_mut() {
            Some(run) if continues(run.last) => run.last = revision,
            _ => self.runs.push_back(Run { first: revision, last: revision }),
        }
    }

    /// Removes all revisions up to the main revision `main`.
    pub(crate) fn compact(&mut self, main: i64) {
        self.compacted_main = self.compacted_main.max(main);
        while self.runs.front().is_some_and(|run| run.last.main <= main) {
            self.runs.pop_front();
        }
    }

    /// The first revision in the set that is not below `from`.
    pub(crate) fn first_from(&self, from: Revision) -> Option<Revision> {
        let from = from.max(Revision::new(self.compacted_main + 1, 0));
        let run = self.runs.get(self.runs.partition_point(|run| run.last < from))?;
        Some(if from <= run.first {
            run.first
        } else if from.main == run.last.main || from.sub == 0 {
            from
        } else {
            Revision::new(from.main + 1, 0)
        })
    }
}

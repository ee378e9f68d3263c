//! A sparse index of a WAL: the term of each entry, and where to read it.
//!
//! The files also hold entries that a later leader has replaced. The index describes only the valid ones, as
//! a list of *runs*. It takes about 300 KiB for each GiB of log.
//!
//! ```text
//! records, as index/term:  5/1  6/1  7/1  8/1  7/2  8/2  9/2
//! runs:                    └──────┘  replaced  └───────────┘
//! ```

use std::collections::VecDeque;

use super::name::SegmentName;
use oxetcd_hooks::Limit;

/// A run ends at this size. Reading an entry begins at the start of its run.
const RUN_BYTES: u64 = 256 << 10;

/// The location of one record, or of several consecutive records.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    pub(super) segment: SegmentName,
    pub(super) start: u64,
    pub(super) end: u64,
    /// The rolling checksum before the first record. A reader needs it to verify the records.
    pub(super) crc: u32,
}

/// Consecutive entries of one term in one segment, with no replaced entry between them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) term: u64,
    pub(super) extent: Extent,
    /// The total size of all earlier runs, including discarded ones. Only the difference between two such
    /// values is meaningful.
    bytes_before: u64,
}

impl Run {
    /// Whether the next entry, of `term` and written at `extent`, may join this run.
    fn accepts(&self, term: u64, extent: Extent) -> bool {
        self.term == term
            && self.extent.segment == extent.segment
            && self.bytes() < Limit::WalRunBytes.cap(RUN_BYTES)
    }

    fn bytes(&self) -> u64 {
        self.extent.end - self.extent.start
    }
}

/// The runs of a log, oldest first and without a gap.
#[derive(Debug, Default)]
pub(super) struct LogIndex {
    runs: VecDeque<Run>,
    /// Whether replaced entries follow the last run in its file. The run must not grow then, or it would span
    /// them.
    is_truncated: bool,
    /// The sequence number of the oldest segment that the WAL keeps for its own reasons: a restart needs the
    /// segment, or it is among the newest files that a purge must leave. Each purge updates this value. It is
    /// 0 until the first purge, so nothing counts as purgeable before then.
    ///
    /// The value protects no data, because a purge makes its own checks. It only keeps `purgeable_over` from
    /// giving up entries that a follower may need, when their segments would stay on disk anyway.
    pub(super) retained_segment: u64,
}

impl LogIndex {
    /// Adds an entry, which replaces the one at its index and all later ones.
    pub(super) fn push(&mut self, index: u64, term: u64, extent: Extent) {
        let previous = index.saturating_sub(1);
        self.truncate_after(previous);
        // Only a leader's snapshot leaves a gap, and that replaces all entries before it. A snapshot need not
        // leave a gap, so the node also discards all runs when it accepts one.
        if self.last_index() != Some(previous) {
            self.clear();
        }
        let may_grow = !std::mem::take(&mut self.is_truncated);
        debug_assert!(
            self.runs.back().is_none_or(|run| run.first <= run.last && run.last == previous),
            "the runs have neither a gap nor an overlap"
        );
        if let Some(run) = self.runs.back_mut()
            && may_grow
            && run.accepts(term, extent)
        {
            run.last = index;
            run.extent.end = extent.end;
        } else {
            self.runs.push_back(Run {
                first: index,
                last: index,
                term,
                extent,
                bytes_before: self.end_bytes(),
            });
        }
    }

    /// Forgets the entries after `index`. A shortened run keeps its extent, which is harmless because a
    /// reader stops at the run's last index.
    pub(super) fn truncate_after(&mut self, index: u64) {
        while let Some(run) = self.runs.back_mut()
            && run.last > index
        {
            self.is_truncated = true;
            if run.first > index {
                self.runs.pop_back();
            } else {
                run.last = index;
            }
        }
    }

    /// Forgets the runs that hold nothing after `index`. A run that spans `index` stays whole, because its
    /// checksums can be verified only from its start.
    pub(super) fn discard_to(&mut self, index: u64) {
        self.runs.drain(..self.runs.partition_point(|run| run.last <= index));
    }

    pub(super) fn clear(&mut self) {
        self.runs.clear();
    }

    pub(super) fn runs(&self) -> &VecDeque<Run> {
        &self.runs
    }

    pub(super) fn last_index(&self) -> Option<u64> {
        self.runs.back().map(|run| run.last)
    }

    /// The run that holds the entry at `index`.
    pub(super) fn run_of(&self, index: u64) -> Option<Run> {
        let run = self.runs.get(self.runs.partition_point(|run| run.last < index))?;
        (run.first <= index).then_some(*run)
    }

    /// The size of the runs that hold entries after `index`.
    pub(super) fn bytes_after(&self, index: u64) -> u64 {
        let first = self.runs.get(self.runs.partition_point(|run| run.last <= index));
        first.map_or(0, |run| self.end_bytes() - run.bytes_before)
    }

    /// The index up to which entries must be discarded so that at most `kept_bytes` remain; `None` if they
    /// all fit.
    pub(super) fn excess_over(&self, kept_bytes: u64) -> Option<u64> {
        let kept_from = self.end_bytes().saturating_sub(kept_bytes);
        let excess_runs = self.runs.partition_point(|run| run.bytes_before < kept_from);
        Some(self.runs[excess_runs.checked_sub(1)?].last)
    }

    /// As [`LogIndex::excess_over`], but only whole segments before the retained ones. Discarding more would
    /// free no space.
    pub(super) fn purgeable_over(&self, kept_bytes: u64) -> Option<u64> {
        let first_kept = self.run_of(self.excess_over(kept_bytes)? + 1);
        let kept_segment =
            first_kept.map_or(u64::MAX, |run| run.extent.segment.sequence).min(self.retained_segment);
        let purgeable_runs = self.runs.partition_point(|run| run.extent.segment.sequence < kept_segment);
        Some(self.runs[purgeable_runs.checked_sub(1)?].last)
    }

    fn end_bytes(&self) -> u64 {
        self.runs.back().map_or(0, |run| run.bytes_before + run.bytes())
    }
}

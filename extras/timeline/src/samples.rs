//! The samples of a timeline, and what follows from them. This module does no I/O and reads no clock.
//!
//! A sample states two facts that stay true whatever happens later. So any subset of the samples gives right
//! answers, and losing samples only makes times unknown.

use serde::Serialize;
use std::collections::VecDeque;

/// How far an answer may be from the truth. Beyond that, the answer is "unknown".
pub(super) const TOLERANCE_MS: i64 = 2000;
/// A clock that jumps by more than this has been stepped.
pub(super) const CLOCK_STEP_MS: i64 = 1000;
/// The most samples that are kept: 12 MiB, or three days of uninterrupted writes.
const MAX_SAMPLES: usize = 1 << 19;

/// What a member has observed of one revision. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub(super) revision: i64,
    /// The revision was committed at or before this time.
    pub(super) committed_by_ms: i64,
    /// No later revision was committed before this time.
    pub(super) newest_until_ms: i64,
}

/// The cluster's revision at some time, as far as a member knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct RevisionAt {
    /// A revision that was the newest at that time, or at most two seconds before it.
    pub(super) revision: Option<i64>,
    /// A lower bound on the revision at exactly that time.
    pub(super) earliest: Option<i64>,
    /// An upper bound on the revision at exactly that time.
    pub(super) latest: Option<i64>,
}

/// Samples in which neither the revision nor either of the times falls.
#[derive(Debug, Default)]
pub(super) struct Samples {
    list: VecDeque<Sample>,
    /// Whether the next observation begins a new sample, even if it has the same revision.
    is_interrupted: bool,
}

impl Samples {
    /// Adds the newest observation. An idle cluster only extends its last sample.
    ///
    /// Returns `false` if the observation contradicts the samples, which are then dropped: the revision has
    /// fallen because the data were replaced, or the clock has stepped back.
    pub(super) fn add(&mut self, mut sample: Sample) -> bool {
        let is_consistent = self.list.back().is_none_or(|last| {
            let last_ms = last.committed_by_ms.max(last.newest_until_ms);
            sample.revision >= last.revision
                && sample.committed_by_ms.max(sample.newest_until_ms) >= last_ms - CLOCK_STEP_MS
        });
        if !is_consistent {
            self.list.clear();
        }
        let is_interrupted = std::mem::take(&mut self.is_interrupted);
        if let Some(last) = self.list.back_mut() {
            sample.committed_by_ms = sample.committed_by_ms.max(last.committed_by_ms);
            sample.newest_until_ms = sample.newest_until_ms.max(last.newest_until_ms);
            if sample.revision == last.revision && !is_interrupted {
                last.newest_until_ms = sample.newest_until_ms;
                return true;
            }
        }
        if self.list.len() == MAX_SAMPLES {
            self.list.pop_front();
        }
        self.list.push_back(sample);
        is_consistent
    }

    /// Notes that the member has been down. An unchanged revision then does not prove that nothing was written:
    /// the data directory may be an old copy.
    pub(super) fn interrupt(&mut self) {
        self.is_interrupted = true;
    }

    /// Drops the samples below the compacted revision, except the last, which bounds the next one's time.
    pub(super) fn compact(&mut self, compacted: i64) {
        let below = self.list.partition_point(|sample| sample.revision < compacted);
        self.list.drain(..below.saturating_sub(1));
        self.list.shrink_to(2 * self.list.len());
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = Sample> + DoubleEndedIterator {
        self.list.iter().copied()
    }

    pub(super) fn last(&self) -> Option<Sample> {
        self.list.back().copied()
    }

    pub(super) fn revision_at(&self, time_ms: i64) -> RevisionAt {
        let committed = self.list.partition_point(|sample| sample.committed_by_ms <= time_ms);
        let before = committed.checked_sub(1).map(|index| self.list[index]);
        let after = self.list.get(self.list.partition_point(|sample| sample.newest_until_ms < time_ms));
        let is_recent = |sample: &Sample| time_ms.saturating_sub(sample.newest_until_ms) <= TOLERANCE_MS;
        RevisionAt {
            revision: before.filter(is_recent).map(|sample| sample.revision),
            earliest: before.map(|sample| sample.revision),
            latest: after.map(|sample| sample.revision),
        }
    }

    /// A time at which `revision` had been committed for at most [`TOLERANCE_MS`].
    pub(super) fn time_of(&self, revision: i64) -> Option<i64> {
        let index = self.list.partition_point(|sample| sample.revision < revision);
        let committed_by_ms = self.list.get(index)?.committed_by_ms;
        let committed_after_ms = self.list[index.checked_sub(1)?].newest_until_ms;
        (committed_by_ms - committed_after_ms <= TOLERANCE_MS).then_some(committed_by_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sample(revision: i64, time_ms: i64) -> Sample {
        Sample { revision, committed_by_ms: time_ms, newest_until_ms: time_ms }
    }

    #[test]
    fn idle_time_is_known_and_an_outage_with_writes_is_not() {
        let mut samples = Samples::default();
        for (revision, time_ms) in [(5, 1000), (5, 60_000), (6, 60_500), (9, 120_000)] {
            assert!(samples.add(sample(revision, time_ms)));
        }
        let revisions = [999, 30_000, 60_499, 60_500, 90_000].map(|time| samples.revision_at(time).revision);
        assert_eq!(revisions, [None, Some(5), Some(5), Some(6), None]);
        let outage = samples.revision_at(90_000);
        assert_eq!((outage.earliest, outage.latest), (Some(6), Some(9)));
        assert_eq!([5, 6, 7, 10].map(|revision| samples.time_of(revision)), [None, Some(60_500), None, None]);
    }

    #[test]
    fn a_lower_revision_or_an_earlier_clock_drops_the_samples() {
        for next in [sample(4, 11_000), sample(6, 8000), sample(7, 8000)] {
            let mut samples = Samples::default();
            samples.add(sample(5, 9500));
            samples.add(sample(6, 10_000));
            assert!(!samples.add(next));
            assert_eq!(samples.iter().collect::<Vec<_>>(), [next]);
        }
    }

    #[test]
    fn compaction_and_the_limit_drop_the_oldest_samples() {
        let mut samples = Samples::default();
        let last = MAX_SAMPLES as i64 + 10;
        for revision in 1..=last {
            samples.add(sample(revision, revision * 500));
        }
        assert_eq!(samples.iter().len(), MAX_SAMPLES);
        samples.compact(last - 1);
        assert_eq!(samples.iter().len(), 3);
        assert_eq!(samples.time_of(last - 1), Some((last - 1) * 500));
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        /// Each round is a pause, the duration of a read barrier, and how much of that duration's commits the
        /// member has applied afterwards.
        #[test]
        fn answers_are_unknown_or_right(
            mut commits_ms in prop::collection::vec(0..30_000i64, 0..40),
            rounds in prop::collection::vec((1..3000i64, 0..3000i64, 0..=100i64), 1..20),
        ) {
            commits_ms.sort_unstable();
            let truth = |time_ms| commits_ms.partition_point(|commit_ms| *commit_ms <= time_ms) as i64;
            let mut samples = Samples::default();
            let mut now_ms = 0;
            let mut revision = 0;
            for (pause_ms, barrier_ms, applied_percent) in rounds {
                let asked_ms = now_ms + pause_ms;
                now_ms = asked_ms + barrier_ms;
                revision = revision.max(truth(asked_ms + barrier_ms * applied_percent / 100));
                let sample = Sample { revision, committed_by_ms: now_ms, newest_until_ms: asked_ms };
                prop_assert!(samples.add(sample));
            }
            for time_ms in (0..35_000).step_by(97) {
                let at = samples.revision_at(time_ms);
                let recent = truth(time_ms - TOLERANCE_MS)..=truth(time_ms);
                prop_assert!(at.revision.is_none_or(|revision| recent.contains(&revision)));
                prop_assert!(at.earliest.is_none_or(|earliest| earliest <= truth(time_ms)));
                prop_assert!(at.latest.is_none_or(|latest| latest >= truth(time_ms)));
            }
            for (revision, commit_ms) in (1..).zip(&commits_ms) {
                let is_right = |time_ms| (0..=TOLERANCE_MS).contains(&(time_ms - commit_ms));
                prop_assert!(samples.time_of(revision).is_none_or(is_right));
            }
        }
    }
}

//! Makes `--if-unchanged-since` a condition of a plan's first transaction, so that of several guarded commands
//! only one writes.
//!
//! A lock would be simpler, but it takes a key and a lease. Watchers would see that key, and a tenant at its
//! limits could not create it.
//!
//! The guard scans the scope, and compares it with the review. The first transaction then requires that no key in
//! the scope is newer than that scan. Such a comparison of a range has two weaknesses:
//!
//! * **It misses deletions.** So a first transaction without a put also rewrites the *witness*, a key that the plan
//!   leaves alone. If there is no such key, the plan deletes all keys, beginning with the first. So every guard
//!   also requires that the first key, the *anchor*, is unchanged. If the cluster refuses the witness, it may refuse
//!   that of other commands too. Then all keys become anchors, provided that the transaction can hold them.
//! * **It notices leased keys.** If it fails although the reviewed keys are unchanged, the transaction is sent again.
//!   A *gap* is a range between two unleased keys. In a gap whose keys were written meanwhile, the guard now requires
//!   only that every key has a lease.

use super::{
    decide::{Action, Step},
    error::{NamedKeys, ReconcileError},
    plan::Plan,
    review::{self, Fingerprint, Review, is_reviewed},
    scope::Scope,
};
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{Compare, RangeRequest, compare::CompareResult},
    mvccpb::KeyValue,
};
use oxetcd_client::Client;
use std::{
    collections::HashSet,
    hash::{BuildHasher as _, RandomState},
    mem,
};

/// The most times that the scope is scanned again because of leased keys.
const MAX_RESCANS: u32 = 50;
/// The most gaps in which leased keys may change. Each takes two of the transaction's comparisons.
const MAX_GAPS: usize = 32;
/// The default of `--max-txn-ops`, which also limits the comparisons.
const MAX_ANCHORS: usize = 128;

/// The condition under which a reviewed plan may begin.
pub(super) struct Guard<'a> {
    client: &'a Client,
    scope: Scope,
    review: Review,
    fingerprint: Fingerprint,
    /// The revision of the last scan.
    revision: i64,
    /// Comparisons of the first reviewed keys. While the witness is not refused, only the first is used.
    anchors: Vec<Compare>,
    witness: Option<Step>,
    is_witness_refused: bool,
    /// The starts of the gaps in which a key was written between two scans.
    busy: HashSet<Bytes>,
    /// The busy gaps that had keys in the last scan, as `key` and `range_end`, in order. An empty range would fail
    /// the comparison of leases.
    gaps: Vec<(Bytes, Bytes)>,
    rescans: u32,
}

impl<'a> Guard<'a> {
    /// Fails if the scope has changed since `review`. A leased key counts only if `plan` overwrites it.
    pub(super) async fn check(
        client: &'a Client,
        scope: &Scope,
        review: Review,
        plan: &mut Plan,
    ) -> Result<Self, ReconcileError> {
        let fingerprint = review.fingerprint(client, scope).await?;
        // Hashes take less memory than keys, and a collision only rules out one possible witness.
        let hasher = RandomState::new();
        let planned = plan.writes()?.map(|step| step.map(|step| hasher.hash_one(step.record.key)));
        let planned = planned.collect::<Result<HashSet<u64>, _>>()?;
        let mut anchors = Vec::new();
        let mut witness: Option<KeyValue> = None;
        let mut visit = |kv: &KeyValue| {
            if !is_reviewed(scope, kv) {
                return;
            }
            if anchors.len() < MAX_ANCHORS {
                anchors.push(Compare::mod_revision_eq(Bytes::copy_from_slice(&kv.key), kv.mod_revision));
            }
            let is_smallest = witness.as_ref().is_none_or(|witness| kv.value.len() < witness.value.len());
            if is_smallest && !planned.contains(&hasher.hash_one(&kv.key)) {
                witness = Some(kv.clone());
            }
        };
        let (found, revision) = review::scan(client, scope, 0, &mut visit).await?;
        if found != fingerprint {
            return Err(review.conflict(client, scope).await);
        }
        let newer =
            NamedKeys::of(&mut plan.steps, |step| step.writes() && step.mod_revision > review.revision)?;
        if !newer.is_empty() {
            return Err(ReconcileError::ChangedSince(review.revision, newer));
        }
        let witness = witness.map(Step::rewrite);
        let scope = scope.clone();
        Ok(Guard {
            client,
            scope,
            review,
            fingerprint,
            revision,
            anchors,
            witness,
            is_witness_refused: false,
            busy: HashSet::new(),
            gaps: Vec::new(),
            rescans: 0,
        })
    }

    /// The step that a first transaction of `steps` needs, so that other guards notice it.
    pub(super) fn witness_for(&self, steps: &[Step]) -> Option<&Step> {
        let is_noticed = |step: &Step| step.action() != Action::Delete && step.record.lease == 0;
        self.witness.as_ref().filter(|_| !steps.iter().any(is_noticed))
    }

    /// Does without the witness, because the cluster refuses it. Deletions must work in a full cluster.
    pub(super) fn give_up_witness(&mut self) {
        self.witness = None;
        self.is_witness_refused = true;
    }

    /// Keeps only the first anchor, because the transaction is too large. Returns whether that makes it smaller.
    pub(super) fn give_up_anchors(&mut self) -> bool {
        let has_several = self.is_witness_refused && self.anchors.len() > 1;
        if has_several {
            self.anchors.truncate(1);
        }
        has_several
    }

    /// Adds the guard to `comparisons`.
    pub(super) fn add_to(&self, comparisons: &mut Vec<Compare>) {
        let count = if self.is_witness_refused { MAX_ANCHORS } else { 1 };
        for anchor in self.anchors.iter().take(count) {
            if !comparisons.contains(anchor) {
                comparisons.push(anchor.clone());
            }
        }
        // The plan's own step compares a single key.
        let Scope::Prefix(_) = self.scope else { return };
        let none_newer = |key: Bytes, range_end: Bytes| Compare {
            range_end,
            ..Compare::mod_revision_lt(key, self.revision + 1)
        };
        let RangeRequest { key: mut start, range_end, .. } = self.scope.range();
        for (gap_start, gap_end) in self.gaps.iter().cloned() {
            if start < gap_start {
                comparisons.push(none_newer(start, gap_start.clone()));
            }
            let result = CompareResult::NotEqual as i32;
            comparisons.push(Compare {
                range_end: gap_end.clone(),
                result,
                ..Compare::lease_eq(gap_start, 0)
            });
            if gap_end == range_end {
                return;
            }
            start = gap_end;
        }
        comparisons.push(none_newer(start, range_end));
    }

    /// Scans the scope again, and fails unless the reviewed keys are still unchanged.
    pub(super) async fn rescan(&mut self) -> Result<(), ReconcileError> {
        // Starting over makes room for the gaps that are written most often.
        if self.busy.len() >= MAX_GAPS {
            self.busy.clear();
        }
        let Guard { client, scope, busy, revision: scanned, .. } = self;
        let RangeRequest { key: mut start, range_end, .. } = scope.range();
        let mut has_keys = false;
        let mut gaps = Vec::new();
        let mut visit = |kv: &KeyValue| {
            if kv.lease != 0 {
                has_keys = true;
                if kv.mod_revision > *scanned && busy.len() < MAX_GAPS {
                    busy.insert(start.clone());
                }
                return;
            }
            let gap_start = mem::replace(&mut start, Bytes::from([&kv.key[..], &[0]].concat()));
            if mem::take(&mut has_keys) && busy.contains(&gap_start) {
                gaps.push((gap_start, Bytes::copy_from_slice(&kv.key)));
            }
        };
        let (found, revision) = review::scan(client, scope, 0, &mut visit).await?;
        if found != self.fingerprint {
            return Err(self.review.conflict(self.client, &self.scope).await);
        }
        if has_keys && self.busy.contains(&start) {
            gaps.push((start, range_end));
        }
        self.gaps = gaps;
        self.revision = revision;
        self.rescans += 1;
        if self.rescans > MAX_RESCANS { Err(ReconcileError::NeverStill) } else { Ok(()) }
    }
}

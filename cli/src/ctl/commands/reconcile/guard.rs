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
//!   also requires that the first key, the *anchor*, is unchanged.
//! * **It notices leased keys.** If it fails although the reviewed keys are unchanged, the guard leaves the keys
//!   that were written meanwhile out of the range, and the transaction is sent again.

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
    collections::{BTreeMap, BTreeSet, HashSet},
    hash::{BuildHasher as _, RandomState},
};

/// The most times that the scope is scanned again because of leased keys.
const MAX_RESCANS: u32 = 50;
/// With more busy keys than this, those in the same folder are left out together. That keeps the comparisons few,
/// and covers keys with ever new names, such as those of a lock.
const MAX_SINGLE_GAPS: usize = 8;
/// The `range_end` of a range without an end.
const NO_END: &[u8] = &[0];

/// The condition under which a reviewed plan may begin.
pub(super) struct Guard<'a> {
    client: &'a Client,
    scope: Scope,
    review: Review,
    fingerprint: Fingerprint,
    /// The revision of the last scan.
    revision: i64,
    anchor: Option<Compare>,
    witness: Option<Step>,
    /// The keys outside the review that were written between two scans.
    busy: BTreeSet<Bytes>,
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
        let mut anchor = None;
        let mut witness: Option<KeyValue> = None;
        let mut visit = |kv: &KeyValue| {
            if !is_reviewed(scope, kv) {
                return;
            }
            anchor.get_or_insert_with(|| Compare::mod_revision_eq(kv.key.clone(), kv.mod_revision));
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
            anchor,
            witness,
            busy: BTreeSet::new(),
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
    }

    /// Adds the guard to `comparisons`.
    pub(super) fn add_to(&self, comparisons: &mut Vec<Compare>) {
        if let Some(anchor) = self.anchor.as_ref().filter(|anchor| !comparisons.contains(anchor)) {
            comparisons.push(anchor.clone());
        }
        // The plan's own step compares a single key.
        let Scope::Prefix(_) = self.scope else { return };
        for (key, range_end) in without_gaps(self.scope.range(), gaps(&self.busy)) {
            let next_revision = Compare::mod_revision_eq(key, self.revision + 1);
            comparisons.push(Compare { range_end, result: CompareResult::Less as i32, ..next_revision });
        }
    }

    /// Scans the scope again, and fails unless the reviewed keys are still unchanged.
    pub(super) async fn rescan(&mut self) -> Result<(), ReconcileError> {
        let Guard { client, scope, busy, revision: scanned, .. } = self;
        let mut visit = |kv: &KeyValue| {
            if kv.mod_revision > *scanned && !is_reviewed(scope, kv) {
                busy.insert(Bytes::copy_from_slice(&kv.key));
            }
        };
        let (found, revision) = review::scan(client, scope, 0, &mut visit).await?;
        if found != self.fingerprint {
            return Err(self.review.conflict(self.client, &self.scope).await);
        }
        self.revision = revision;
        self.rescans += 1;
        if self.rescans > MAX_RESCANS { Err(ReconcileError::NeverStill) } else { Ok(()) }
    }
}

/// The ranges that cover the `busy` keys, as `key` and `range_end`, in order.
fn gaps(busy: &BTreeSet<Bytes>) -> BTreeSet<(Bytes, Bytes)> {
    let single = |key: &Bytes| (key.clone(), Bytes::from([&key[..], &[0]].concat()));
    if busy.len() <= MAX_SINGLE_GAPS {
        return busy.iter().map(single).collect();
    }
    // The first and the last busy key of each folder.
    let mut folders: BTreeMap<&[u8], (&Bytes, &Bytes)> = BTreeMap::new();
    for key in busy {
        let folder = &key[..key.iter().rposition(|byte| *byte == b'/').unwrap_or(0)];
        folders.entry(folder).or_insert((key, key)).1 = key;
    }
    let cover = |(first, last): (&Bytes, &Bytes)| {
        if first == last {
            return single(first);
        }
        let common = first.iter().zip(last).take_while(|(one, other)| one == other).count();
        let range = RangeRequest::prefix(first.slice(..common));
        (range.key, range.range_end)
    };
    folders.into_values().map(cover).collect()
}

/// The parts of `range` outside `gaps`, which lie within it and may overlap.
fn without_gaps(range: RangeRequest, gaps: BTreeSet<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
    let mut parts = Vec::new();
    let mut start = range.key;
    for (gap_start, gap_end) in gaps {
        if start < gap_start {
            parts.push((start.clone(), gap_start));
        }
        if gap_end == NO_END {
            return parts;
        }
        start = start.max(gap_end);
    }
    if range.range_end == NO_END || start < range.range_end {
        parts.push((start, range.range_end));
    }
    parts
}

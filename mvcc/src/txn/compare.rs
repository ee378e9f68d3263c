//! Evaluates the comparisons of a transaction.

use crate::{
    Result,
    index::{
        Walk,
        history::KeyVersion,
        leaf::Summary,
        span::{Span, Target},
    },
    range::View,
    record::{
        self,
        fetch::{self, Location},
    },
};
use oxetcd_api::etcdserverpb::{
    Compare,
    compare::{CompareResult, CompareTarget, TargetUnion},
};
use std::{cell::Cell, cmp::Ordering, ops::ControlFlow};

/// The size of the first batch of records that a comparison over a range reads.
const FIRST_BATCH_RECORDS: usize = 16;

/// Whether all comparisons hold at the view's revision, which must not be compacted during the call.
pub(crate) fn all(view: &View<'_>, compares: &[Compare]) -> Result<bool> {
    for compare in compares {
        if view.work.is_spent() || !holds(view, compare)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the comparison holds for every live key of its range. If there is none, a value comparison fails
/// and numbers compare as 0.
fn holds(view: &View<'_>, compare: &Compare) -> Result<bool> {
    let is_value = compare.target == CompareTarget::Value as i32;
    let is_lease = compare.target == CompareTarget::Lease as i32;
    let any = Cell::new(false);
    let mut all = true;
    let mut wanted = Vec::new();
    let needs_record = |key_version: &KeyVersion| is_value || is_lease && key_version.leased;
    // A leaf's summary can decide for all its keys: if the minimum and the maximum compare alike, so does
    // every key.
    let holds_for_leaf = |Summary { min, max, .. }: &Summary| {
        any.set(true);
        let order = known(compare, min);
        !needs_record(max) && order == known(compare, max) && meets(compare, order)
    };
    // Returns whether to look at further keys before reading the `wanted` records.
    let mut check = |key_version: KeyVersion, wanted: &mut Vec<_>, batch: usize| {
        any.set(true);
        if needs_record(&key_version) {
            view.work.charge_record(key_version.len);
            wanted.push((Location::of(&key_version), ()));
        } else {
            all &= meets(compare, known(compare, &key_version));
        }
        all && wanted.len() < batch
    };
    match Target::new(&compare.key, &compare.range_end) {
        Target::Key(key) => {
            if let Some(found) = view.shared.index.get(key, view.current) {
                check(found, &mut wanted, 1);
            }
        }
        Target::Span(span) => {
            // Most comparisons that fail do so at once, so the first batch is small.
            let mut start = Some(span.start.to_vec());
            let mut batch = FIRST_BATCH_RECORDS;
            while let Some(from) = start.take() {
                let walk = Walk::new(&view.shared.index, Span { start: &from, ..span }, view.current);
                walk.modified_from(holds_before(compare)).skipping(&holds_for_leaf).run(
                    view.work,
                    |key, key_version| {
                        if check(key_version, &mut wanted, batch) {
                            return ControlFlow::Continue(());
                        }
                        start = (wanted.len() == batch).then(|| [key.prefix, key.suffix, &[0]].concat());
                        ControlFlow::Break(())
                    },
                );
                if start.is_some() && !stored_meet(view, compare, std::mem::take(&mut wanted))? {
                    return Ok(false);
                }
                batch = (batch * 64).min(fetch::records_max(view.shared.part_bytes()));
            }
        }
    }
    if !any.get() {
        return Ok(!is_value && meets(compare, number(compare, 0)));
    }
    Ok(all && stored_meet(view, compare, wanted)?)
}

/// Returns a revision such that every key last modified before it satisfies `compare`, or 0 if none is known.
/// The walk may skip those keys, even all of them, because such a comparison also holds for an empty range.
fn holds_before(compare: &Compare) -> i64 {
    match (CompareTarget::try_from(compare.target), &compare.target_union) {
        (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(revision)))
        | (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(revision)))
            if compare.result == CompareResult::Less as i32 =>
        {
            *revision
        }
        _ => 0,
    }
}

/// Whether all `wanted` records meet a comparison of value or lease.
fn stored_meet(view: &View<'_>, compare: &Compare, wanted: Vec<(Location, ())>) -> Result<bool> {
    let mut all = true;
    fetch::visit(&view.shared.buffer, wanted, view.work, |(), stored| {
        let fields = record::fields(stored)?;
        let order = match &compare.target_union {
            _ if compare.target != CompareTarget::Value as i32 => number(compare, fields.lease),
            Some(TargetUnion::Value(value)) => fields.value.cmp(value),
            _ => fields.value.cmp(&[]),
        };
        all &= meets(compare, order);
        Ok(())
    })?;
    Ok(all)
}

/// Compares a field that the index holds.
fn known(compare: &Compare, key_version: &KeyVersion) -> Ordering {
    number(
        compare,
        match CompareTarget::try_from(compare.target) {
            Ok(CompareTarget::Version) => key_version.version,
            Ok(CompareTarget::Create) => key_version.created,
            Ok(CompareTarget::Mod) => key_version.revision.main,
            _ => 0,
        },
    )
}

/// Compares `found` with the request's number for its target; one given for another target counts as 0.
fn number(compare: &Compare, found: i64) -> Ordering {
    let asked = match (CompareTarget::try_from(compare.target), &compare.target_union) {
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(asked)))
        | (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(asked)))
        | (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(asked)))
        | (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(asked))) => *asked,
        (Err(_), _) => return Ordering::Equal,
        _ => 0,
    };
    found.cmp(&asked)
}

fn meets(compare: &Compare, order: Ordering) -> bool {
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => order.is_eq(),
        Ok(CompareResult::NotEqual) => order.is_ne(),
        Ok(CompareResult::Greater) => order.is_gt(),
        Ok(CompareResult::Less) => order.is_lt(),
        Err(_) => true,
    }
}

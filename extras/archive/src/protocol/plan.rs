//! Chooses the history, the base and the segments for a restore, from the listing alone.
//!
//! A plan is one base and the route from it to the segment that holds the target. A target in a gap,
//! except a time after an intact end, is an error that names the nearest restorable revisions:
//! a restore never silently stops somewhere else.
//!
//! Revisions grow with the log, so a revision is simple to find. Timestamps need not, because clocks jump and
//! uploaders change. For a time, a [`Timeline`] compares each object's timestamp with the time at which the
//! store received the object. The [`Cursor`](super::Cursor) then refines the result record by record.

use super::{
    ROUNDING_US, Rule, TOLERANCE_US,
    catalog::{Base, Catalog, Stored},
    missing,
};
use crate::{
    error::{Damage, Error},
    format::{Mark, Part, Segment},
};

/// Where a restore stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// At the end of the most recently changed history.
    Newest,
    /// Just after the entry that made this revision.
    Revision(i64),
    /// Before the first entry that was applied after this time, in microseconds since the Unix epoch.
    Time(i64),
}

/// Whether a restore to `target` stops before `mark`.
pub(crate) fn is_before(target: Target, mark: Mark) -> bool {
    match target {
        Target::Newest => false,
        Target::Revision(revision) => revision < mark.revision,
        Target::Time(time_us) => time_us < mark.time_us,
    }
}

/// Whether `target` is exactly the revision or the time of `mark`.
fn is_at(target: Target, mark: Mark) -> bool {
    target == Target::Revision(mark.revision) || target == Target::Time(mark.time_us)
}

/// The revisions between which a target time lies, both included.
#[derive(Clone, Copy, Default)]
pub(super) struct Bounds {
    pub(super) lowest: i64,
    pub(super) highest: i64,
}

/// The objects of a restore.
pub(crate) struct Plan {
    pub(super) target: Target,
    pub(crate) base: Mark,
    pub(crate) parts: Vec<Stored<Part>>,
    pub(crate) segments: Vec<Stored<Segment>>,
    /// Whether the target is a time after the last object, and no segment continues from there.
    pub(crate) ends_early: bool,
    /// For a time: the index up to which all entries count as before the target, whatever their timestamps
    /// say.
    pub(super) passed_index: u64,
    /// For a time: the bounds that the listing alone gives.
    pub(super) bounds: Bounds,
}

impl Plan {
    /// Plans a restore to `target`. Fails with [`Error::Unreachable`] if a missing object is in the way, and
    /// with [`Error::NotArchived`] if the target is outside all spans for another reason.
    pub(crate) fn new(catalog: &Catalog, target: Target) -> Result<Plan, Error> {
        if let Target::Revision(revision) = target {
            return Plan::to_revision(catalog, revision).ok_or_else(|| {
                Gap::after_last_span(catalog, |first| first.revision <= revision).into_error()
            });
        }
        let Some(plan) = Plan::to_time(catalog, target) else {
            return Err(Gap::before_first_span(catalog).into_error());
        };
        // If the plan runs to the end of its span, changes before the target may be hidden in the gap that
        // follows.
        let gap = Gap::after_last_span(catalog, |first| first.index <= plan.passed_index);
        let is_in_span = gap.span_end.is_some_and(|end| plan.passed_index < end.index || is_at(target, end));
        if is_in_span || gap.is_intact_end_of_history() { Ok(plan) } else { Err(gap.into_error()) }
    }

    /// The segments after the plan's. Their records may have been committed before a target time despite
    /// later timestamps.
    pub(crate) fn following<'a>(&self, catalog: &'a Catalog) -> &'a [Stored<Segment>] {
        let end = self.segments.last().map_or(self.base, |segment| segment.object.last);
        let first = catalog.segments.partition_point(|segment| segment.object.last.index <= end.index);
        &catalog.segments[first..]
    }

    /// Plans a replay up to the entry that made `revision`. A base at that revision is only the fallback,
    /// because it may hold later changes of leases and users.
    fn to_revision(catalog: &Catalog, revision: i64) -> Option<Plan> {
        let target = Target::Revision(revision);
        let makes_revision =
            |segment: &Segment| segment.after.revision < revision && revision <= segment.last.revision;
        if let Some(plan) =
            Plan::through_log(catalog, target, |base| base.revision < revision, makes_revision)
        {
            return Some(plan);
        }
        let (_, base) = catalog.complete_bases().find(|(_, base)| base.mark().revision == revision)?;
        Some(Plan::from_base(base, target))
    }

    /// Plans a restore to a time, or to [`Target::Newest`], which is later than all times.
    fn to_time(catalog: &Catalog, target: Target) -> Option<Plan> {
        let target_us = if let Target::Time(time_us) = target { time_us } else { i64::MAX };
        let timeline = Timeline::new(catalog, target_us);
        let passed = timeline.last_passed()?;
        // The segment that continues from there may begin with more entries before the target.
        let continues =
            |segment: &Segment| segment.after.index <= passed.index && passed.index < segment.last.index;
        let plan = match Plan::through_log(catalog, target, |base| base.index <= passed.index, continues) {
            Some(plan) => plan,
            None => {
                let ends_early = target != Target::Newest && passed.time_us < target_us;
                Plan { ends_early, ..Plan::ending_at(catalog, target, passed.index)? }
            }
        };
        Some(Plan { passed_index: passed.index, bounds: timeline.bounds(passed), ..plan })
    }

    /// Plans a restore whose last object ends at `index`. Prefers a base, which needs no replay.
    fn ending_at(catalog: &Catalog, target: Target, index: u64) -> Option<Plan> {
        if let Some((_, base)) = catalog.complete_bases().rfind(|(_, base)| base.mark().index == index) {
            return Some(Plan::from_base(base, target));
        }
        Plan::through_log(catalog, target, |base| base.index <= index, |segment| segment.last.index == index)
    }

    fn from_base(base: &Base, target: Target) -> Plan {
        Plan {
            target,
            base: base.mark(),
            parts: base.0.clone(),
            segments: Vec::new(),
            ends_early: false,
            passed_index: 0,
            bounds: Bounds::default(),
        }
    }

    /// Plans the route to a `wanted` segment from the newest `usable` base, which makes for the shortest
    /// replay.
    fn through_log(
        catalog: &Catalog,
        target: Target,
        usable: impl Fn(Mark) -> bool,
        wanted: impl Fn(&Segment) -> bool,
    ) -> Option<Plan> {
        let routes = catalog.routes(usable);
        let candidates = (0..routes.len()).filter(|at| wanted(&catalog.segments[*at].object));
        let (base, last) = candidates.filter_map(|at| Some((routes[at]?.base, at))).max()?;
        let backwards = std::iter::successors(Some(last), |at| routes[*at]?.previous);
        let mut segments: Vec<_> = backwards.map(|at| catalog.segments[at]).collect();
        segments.reverse();
        Some(Plan { segments, ..Plan::from_base(&catalog.bases[base], target) })
    }
}

/// A range that cannot be restored: between two spans, before the first, or after the last.
struct Gap {
    /// The end of the span before the gap.
    span_end: Option<Mark>,
    /// The start of the span after the gap.
    next_start: Option<Mark>,
    /// The first object that is missing in the gap.
    damage: Option<Damage>,
}

impl Gap {
    /// The gap after the last span whose first mark satisfies `has_begun`; if none does, the gap before all
    /// spans.
    fn after_last_span(catalog: &Catalog, has_begun: impl Fn(Mark) -> bool) -> Gap {
        let spans = catalog.spans();
        let begun = spans.iter().rposition(|(first, _)| has_begun(*first)).map_or(0, |at| at + 1);
        let span_end = spans[..begun].last().map(|(_, last)| *last);
        let next_start = spans.get(begun).map(|(first, _)| *first);
        let is_in_gap = |(mark, damage): &(Mark, Damage)| {
            // A base exactly at the span's end counts, because a new chain may have started from it.
            let follows =
                |end: Mark| mark.index > end.index || (mark.index == end.index && missing::is_base(damage));
            span_end.is_none_or(follows) && next_start.is_none_or(|start| mark.index <= start.index)
        };
        let damage = catalog.missing().into_iter().find(is_in_gap).map(|(_, damage)| damage);
        Gap { span_end, next_start, damage }
    }

    fn before_first_span(catalog: &Catalog) -> Gap {
        Gap::after_last_span(catalog, |_| false)
    }

    /// Whether nothing shows that the history went on after the span.
    fn is_intact_end_of_history(&self) -> bool {
        self.next_start.is_none() && self.damage.is_none()
    }

    /// The error for a target in this gap.
    fn into_error(self) -> Error {
        let before = self.span_end.map(|end| end.revision);
        match self.damage {
            Some(damage) => Error::Unreachable { damage, reachable: before },
            None => Error::NotArchived { before, after: self.next_start.map(|start| start.revision) },
        }
    }
}

/// The end of a complete base or of a reachable segment.
struct ObjectEnd {
    /// The object's last entry, with a timestamp by the uploading member's clock.
    mark: Mark,
    /// When the store received the object, by the store's clock and rounded down.
    modified_us: i64,
}

impl ObjectEnd {
    /// A time by which the store had the object, so that all its entries were committed.
    fn stored_by_us(&self) -> i64 {
        self.modified_us.saturating_add(ROUNDING_US)
    }
}

/// Locates a target time among the ends of a history's usable objects.
struct Timeline {
    /// By ascending index.
    ends: Vec<ObjectEnd>,
    target_us: i64,
}

impl Timeline {
    fn new(catalog: &Catalog, target_us: i64) -> Timeline {
        let mut ends = Vec::new();
        for (_, base) in catalog.complete_bases() {
            ends.push(ObjectEnd { mark: base.mark(), modified_us: base.modified_us() });
        }
        for (_, segment) in catalog.reachable_segments() {
            ends.push(ObjectEnd { mark: segment.object.last, modified_us: segment.modified_us });
        }
        ends.sort_by_key(|end| end.mark.index);
        Timeline { ends, target_us }
    }

    /// The last end that a restore to the target passes: the one before the first timestamp after the target.
    ///
    /// A timestamp is disregarded if both the store's clock and a later entry's timestamp refute it.
    /// Otherwise a clock that was ahead for a moment would cut short the restores to all times up to that
    /// wrong timestamp.
    fn last_passed(&self) -> Option<Mark> {
        let last_stamped_before = self.ends.iter().rposition(|end| end.mark.time_us <= self.target_us)?;
        let is_after_target = |(at, end): &(usize, &ObjectEnd)| {
            let is_refuted = *at < last_stamped_before
                && end.stored_by_us() <= self.target_us
                && Rule::RefuteStamps.holds();
            end.mark.time_us > self.target_us && !is_refuted
        };
        let limit =
            self.ends.iter().enumerate().find(is_after_target).map_or(u64::MAX, |(_, end)| end.mark.index);
        self.ends.iter().map(|end| end.mark).rfind(|mark| mark.index < limit)
    }

    /// Bounds the revision at the target: from the last passed end that both clocks put before the target, to
    /// the last end that either clock puts clearly before it.
    fn bounds(&self, passed: Mark) -> Bounds {
        let lowest = self.last_revision(|end| {
            let latest_us = end.mark.time_us.max(end.modified_us.saturating_sub(TOLERANCE_US));
            end.mark.index <= passed.index && latest_us <= self.target_us
        });
        let highest = self.last_revision(|end| {
            let earliest_us = end.mark.time_us.min(end.stored_by_us());
            earliest_us <= self.target_us.saturating_sub(TOLERANCE_US)
        });
        Bounds { lowest, highest }
    }

    /// The revision of the last end that `matches`; if none does, 1, which is the revision of an empty
    /// cluster.
    fn last_revision(&self, matches: impl Fn(&ObjectEnd) -> bool) -> i64 {
        self.ends.iter().rfind(|end| matches(end)).map_or(1, |end| end.mark.revision)
    }
}

/// Chooses the history that holds `target`, and fails if several do. `histories` are ordered by their last
/// change.
pub(crate) fn choose_history(histories: &[Catalog], target: Target) -> Result<&Catalog, Error> {
    // A history that began empty, or below the end of another, does not continue it. It may be that of a member which
    // lost its disk and started empty, while the data that the user wants are in the other.
    if let (Target::Newest, [older @ .., newest]) = (target, histories)
        && let Some(ahead) = older
            .iter()
            .rfind(|older| newest.first_revision <= 1 || older.newest().revision > newest.first_revision)
    {
        let revision = ahead.newest().revision;
        return Err(Error::Restarted {
            newest: newest.id.to_string(),
            older: ahead.id.to_string(),
            revision,
        });
    }
    let holds_target = |catalog: &&Catalog| {
        let end = catalog.newest();
        has_begun_by(catalog, target) && (is_before(target, end) || is_at(target, end))
    };
    let mut holding: Vec<&Catalog> = histories.iter().filter(holds_target).collect();
    // A restored cluster starts at a revision that an earlier history made. The history that made it is
    // preferred.
    let inherits_target =
        |catalog: &&Catalog| catalog.oldest().is_some_and(|start| target == Target::Revision(start.revision));
    if !holding.iter().all(inherits_target) {
        holding.retain(|catalog| !inherits_target(catalog));
    }
    match holding[..] {
        [] => nearest_history(histories, target),
        [only] => Ok(only),
        _ => Err(ambiguous(holding.into_iter())),
    }
}

/// Chooses a history for a target that none holds: the last that ended before the target, or else the most
/// recent.
fn nearest_history(histories: &[Catalog], target: Target) -> Result<&Catalog, Error> {
    let ended = match histories.iter().rfind(|catalog| has_begun_by(catalog, target)) {
        Some(ended) if target != Target::Newest => ended,
        _ => return histories.last().ok_or(Error::NotArchived { before: None, after: None }),
    };
    // Retention may have deleted the time from a later history. The last state of `ended` would then be the
    // wrong one.
    if matches!(target, Target::Time(_))
        && let Some(later) = histories.iter().find(|catalog| is_before(target, catalog.newest()))
    {
        return Err(Error::BetweenHistories { ended: ended.id.to_string(), later: later.id.to_string() });
    }
    Ok(ended)
}

/// Whether the history's oldest object starts at or before `target`.
fn has_begun_by(catalog: &Catalog, target: Target) -> bool {
    catalog.oldest().is_some_and(|start| !is_before(target, start))
}

/// The error that asks the user to choose one of `histories`.
pub(crate) fn ambiguous<'a>(histories: impl Iterator<Item = &'a Catalog>) -> Error {
    Error::Ambiguous(histories.map(|catalog| catalog.id.to_string()).collect())
}

/// The error for an unusable object that ends at `mark`, given what can be restored without it.
pub(crate) fn unreachable(spans: &[(Mark, Mark)], mark: Mark, damage: Damage) -> Error {
    let reachable = spans.iter().rfind(|(first, _)| first.index < mark.index).map(|(_, last)| last.revision);
    Error::Unreachable { damage, reachable }
}

//! Chooses the history, the base and the segments for a restore, from the listing alone.

use super::fetch::Object;
use crate::{
    catalog::{Base, Catalog},
    error::{Damage, Error},
    format::Mark,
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
pub(super) fn is_before(target: Target, mark: Mark) -> bool {
    match target {
        Target::Newest => false,
        Target::Revision(revision) => revision < mark.revision,
        Target::Time(time_us) => time_us < mark.time_us,
    }
}

/// Whether a restore to `target` reaches `mark`, or goes beyond it.
fn is_within(target: Target, mark: Mark) -> bool {
    !is_before(target, mark)
}

fn is_at(target: Target, mark: Mark) -> bool {
    [Target::Revision(mark.revision), Target::Time(mark.time_us)].contains(&target)
}

/// The objects of a restore.
pub(super) struct Plan {
    pub(super) target: Target,
    pub(super) base: Mark,
    pub(super) parts: Vec<Object>,
    pub(super) segments: Vec<Object>,
}

impl Plan {
    pub(super) fn new(catalog: &Catalog, target: Target) -> Result<Plan, Error> {
        let spans = catalog.spans();
        let span = spans.iter().rposition(|(first, _)| is_within(target, *first));
        let plan = span.and_then(|span| match target {
            Target::Revision(revision) => Plan::to_revision(catalog, revision),
            _ => Plan::to_time(catalog, target, spans[span]),
        });
        let (reached, next) = (span.map(|span| spans[span].1), spans.get(span.map_or(0, |span| span + 1)));
        let is_in_span = reached.is_some_and(|end| is_before(target, end) || is_at(target, end));
        // The first object that is missing between this span and the next.
        let mut missing = catalog.missing().into_iter().filter(|(mark, damage)| {
            let is_base = damage.name().contains("/base/");
            reached.is_none_or(|end| mark.index > end.index || is_base && mark.index == end.index)
                && next.is_none_or(|(first, _)| mark.index <= first.index)
        });
        match (plan, missing.next()) {
            (Some(plan), _) if is_in_span => Ok(plan),
            (Some(plan), None) if next.is_none() => Ok(plan),
            (_, Some((_, damage))) => {
                Err(Error::Unreachable { damage, reachable: reached.map(|end| end.revision) })
            }
            _ => Err(Error::NotArchived {
                before: reached.map(|end| end.revision),
                after: next.map(|(first, _)| first.revision),
            }),
        }
    }

    /// Whether the target is a time after the last object, and no segment continues from there.
    pub(super) fn ends_early(&self, catalog: &Catalog) -> bool {
        let end = self.segments.last().map_or(self.base, |segment| segment.mark);
        let mut log = catalog.segments.iter().map(|segment| segment.object);
        matches!(self.target, Target::Time(time_us) if time_us > end.time_us)
            && !log.any(|segment| segment.after.index <= end.index && end.index < segment.last.index)
    }

    /// Prefers the log to a base at that revision, which may hold later changes of leases and users.
    fn to_revision(catalog: &Catalog, revision: i64) -> Option<Plan> {
        let target = Target::Revision(revision);
        let makes = |after: Mark, last: Mark| after.revision < revision && revision <= last.revision;
        Plan::through_log(catalog, target, |base| base.revision < revision, makes).or_else(|| {
            let (_, base) = catalog.complete_bases().find(|(_, base)| base.mark().revision == revision)?;
            Some(Plan::from_base(base, target))
        })
    }

    /// Also for [`Target::Newest`], which is later than all times.
    fn to_time(catalog: &Catalog, target: Target, (first, last): (Mark, Mark)) -> Option<Plan> {
        // Clocks differ between members, so times need not rise with the index. The first later entry is the limit.
        let log = catalog.segments.iter().map(|segment| segment.object);
        let mut log =
            log.filter(|segment| first.index < segment.last.index && segment.last.index <= last.index);
        let limit = log.find(|segment| is_before(target, segment.last));
        let index = limit.map_or(last.index, |segment| segment.after.index);
        let usable = |base: Mark| is_within(target, base);
        let holds_limit =
            |after: Mark, last: Mark| limit.is_some_and(|limit| (limit.after, limit.last) == (after, last));
        let within = Plan::through_log(catalog, target, usable, |after, last| {
            is_within(target, after) && holds_limit(after, last)
        });
        within.or_else(|| {
            let is_candidate = |mark: Mark| first.index <= mark.index && mark.index <= index && usable(mark);
            let log = Plan::through_log(catalog, target, usable, |_, last| is_candidate(last));
            let base = catalog.complete_bases().rfind(|(_, base)| is_candidate(base.mark()));
            let base = base.map(|(_, base)| Plan::from_base(base, target));
            log.into_iter()
                .chain(base)
                .max_by_key(|plan| plan.segments.last().map_or(plan.base, |last| last.mark).index)
        })
    }

    fn from_base(base: &Base, target: Target) -> Plan {
        Plan {
            target,
            base: base.mark(),
            parts: base.0.iter().map(Object::part).collect(),
            segments: Vec::new(),
        }
    }

    /// The route to the last reachable segment that is `wanted`, from the newest base that is `usable`.
    fn through_log(
        catalog: &Catalog,
        target: Target,
        usable: impl Fn(Mark) -> bool,
        wanted: impl Fn(Mark, Mark) -> bool,
    ) -> Option<Plan> {
        let (routes, segments) = (catalog.routes(usable), &catalog.segments);
        let is_wanted = |at: &usize| {
            routes[*at].is_some() && wanted(segments[*at].object.after, segments[*at].object.last)
        };
        let last = (0..segments.len()).rfind(is_wanted)?;
        let path = std::iter::successors(Some(last), |at| routes[*at]?.previous);
        let mut segments: Vec<_> = path.map(|at| Object::segment(&segments[at])).collect();
        segments.reverse();
        Some(Plan { segments, ..Plan::from_base(&catalog.bases[routes[last]?.base], target) })
    }
}

/// The history that holds `target`, of some that are ordered by their last change.
pub(super) fn choose_history(histories: &[Catalog], target: Target) -> Result<&Catalog, Error> {
    let start = |catalog: &Catalog| {
        let log = catalog.segments.first().map(|segment| segment.object.after);
        catalog.bases.first().map(Base::mark).into_iter().chain(log).min_by_key(|mark| mark.index)
    };
    let begun: Vec<_> = histories
        .iter()
        .filter(|catalog| start(catalog).is_some_and(|start| is_within(target, start)))
        .collect();
    let mut holding = begun.clone();
    holding.retain(|catalog| is_before(target, catalog.newest()) || is_at(target, catalog.newest()));
    // A restored cluster starts at a revision that the earlier history made.
    let has_made =
        |catalog: &&Catalog| start(catalog).is_some_and(|start| target != Target::Revision(start.revision));
    if holding.iter().any(has_made) {
        holding.retain(has_made);
    }
    match holding[..] {
        [only] => Ok(only),
        [] if target != Target::Newest && !begun.is_empty() => Ok(begun[begun.len() - 1]),
        [] => histories.last().ok_or(Error::NotArchived { before: None, after: None }),
        _ => Err(ambiguous(holding.into_iter())),
    }
}

pub(super) fn ambiguous<'a>(histories: impl Iterator<Item = &'a Catalog>) -> Error {
    Error::Ambiguous(histories.map(|catalog| catalog.id.to_string()).collect())
}

/// The error for an unusable object that ends at `mark`, given what can be restored without it.
pub(super) fn unreachable(spans: &[(Mark, Mark)], mark: Mark, damage: Damage) -> Error {
    let reachable = spans.iter().rfind(|(first, _)| first.index < mark.index).map(|(_, last)| last.revision);
    Error::Unreachable { damage, reachable }
}

//! Lists an archive for a reader, while members upload and delete.
//!
//! A listing is not atomic: it may miss an object that is written meanwhile, and yet show a later one. Such a
//! hole must not be reported as a loss. So the markers are listed first, what was uploaded after them is left
//! out, and a history that still seems to lack objects is listed again.
//!
//! A long log has very many segments, so a restore lists only a [`Scope`] around its target, and widens that
//! on failure.

use super::{
    Rule,
    catalog::{Base, Catalog, Select},
    markers::Markers,
    missing,
    objects::{Directory, Object, Objects},
    plan::Target,
};
use crate::{
    error::Error,
    format::{HistoryId, Segment},
};
use std::collections::BTreeSet;

/// How often a history is listed at most, while the objects that it seems to lack keep changing.
const ATTEMPTS: usize = 4;
/// A margin that covers any real history.
const WHOLE_HISTORY: usize = 1 << 20;

/// The part of a history that a restore needs: the log between the bases around its target.
#[derive(Clone, Copy)]
pub(crate) struct Scope {
    pub(crate) target: Target,
    /// The number of further bases to include on each side.
    pub(crate) margin: usize,
}

/// The histories whose names start with `prefix`, ordered by their last change, and the highest revision of
/// any history.
pub(crate) async fn survey(
    store: &impl Objects,
    prefix: &str,
    scope: Option<Scope>,
) -> Result<(Vec<Catalog>, Option<i64>), Error> {
    let markers = Markers::list(store).await?;
    let mut ids = BTreeSet::from_iter(store.histories().await?);
    ids.extend(markers.all().map(|head| head.history));
    let mut catalogs = Vec::new();
    for id in ids.into_iter().filter(|id| id.to_string().starts_with(prefix)) {
        let catalog = list_until_stable(store, id, scope).await?;
        let is_empty = catalog.newest().index == 0;
        if !is_empty {
            catalogs.push(catalog);
        }
    }
    catalogs.sort_by_key(|catalog| catalog.newest().time_us);
    let revisions = catalogs.iter().map(|catalog| catalog.newest().revision);
    let highest = revisions.chain(markers.all().map(|head| head.last.revision)).max();
    Ok((catalogs, highest))
}

/// Whether any cluster has archived a change. The revision would not show one of users or of v2 keys.
pub(crate) async fn has_data(store: &impl Objects) -> Result<bool, Error> {
    Ok(Markers::list(store).await?.all().next().is_some())
}

/// Lists a history until every object that seems missing was missing in the previous listing too.
async fn list_until_stable(
    store: &impl Objects,
    id: HistoryId,
    scope: Option<Scope>,
) -> Result<Catalog, Error> {
    let mut catalog = list_history(store, id, scope).await?;
    let mut missing_before = Vec::new();
    for _ in 1..ATTEMPTS {
        let missing = catalog.missing();
        let is_stable = missing.iter().all(|damage| missing_before.contains(damage));
        if is_stable || !Rule::ListAsOfHead.holds() {
            break;
        }
        catalog = list_history(store, id, scope).await?;
        missing_before = missing;
    }
    Ok(catalog)
}

/// Lists a history once. A segment is written before its marker, so listing the markers first ensures that
/// the segments they name are seen.
async fn list_history(store: &impl Objects, id: HistoryId, scope: Option<Scope>) -> Result<Catalog, Error> {
    let mut catalog = Catalog::new(id);
    catalog.heads = Markers::list(store).await?.of(id).collect();
    catalog.list(store, Directory::Bases(id, 0), |_| Select::Keep).await?;
    catalog.first_revision = catalog.bases.first().map_or(0, |base| base.mark().revision);
    list_log(store, &mut catalog, scope).await?;

    // If the head has moved meanwhile, the objects after the old head may have holes. Otherwise they are
    // kept: their uploader may have crashed before it wrote the marker.
    if let Some(head) = catalog.heads.last().copied()
        && Rule::ListAsOfHead.holds()
        && catalog.newest().index > head.last.index
        && Markers::list(store).await?.of(id).last() != Some(head)
        && let Some(truncated) = as_of_head(&catalog, &head)
    {
        return Ok(truncated);
    }
    Ok(catalog)
}

/// Adds the segments in `scope` to `catalog`. Drops the bases and heads outside it, whose log would seem to
/// be missing.
async fn list_log(store: &impl Objects, catalog: &mut Catalog, scope: Option<Scope>) -> Result<(), Error> {
    let id = catalog.id;
    let (mut start, end) = scope.map_or((0, None), |scope| scope.indexes(catalog));
    let select = |object: &Object| match (object, end) {
        (Object::Segment(segment), Some(end)) if segment.after.index >= end => Select::Beyond,
        _ => Select::Keep,
    };
    catalog.list(store, Directory::Log(id, start), select).await?;

    // A segment of another chain than the base at `start` needs an earlier base, and the log from there.
    let earlier_bases = catalog.bases_before(start);
    let needed = catalog.segments.iter().filter_map(|segment| earlier_bases.get(&segment.object.chain));
    if let Some(&floor) = needed.min() {
        start = floor;
        catalog.segments.clear();
        catalog.list(store, Directory::Log(id, start), select).await?;
    }
    catalog.bases.retain(|base| base.mark().index >= start);
    if let Some(end) = end {
        catalog.bases.retain(|base| base.mark().index <= end);
        catalog.heads.clear();
    }
    Ok(())
}

/// Returns `catalog` without the objects after `head`, unless `head` could then not be restored.
fn as_of_head(catalog: &Catalog, head: &Segment) -> Option<Catalog> {
    let mut truncated = catalog.clone();
    truncated.segments.retain(|segment| segment.object.last.index <= head.last.index);
    truncated.bases.retain(|base| base.mark().index <= head.last.index);
    truncated.restores(head).then_some(truncated)
}

impl Scope {
    /// The scope to try after a restore has failed with `error`; `None` if listing more would not help.
    pub(crate) fn wider(self, error: &Error) -> Option<Scope> {
        let may_help = match error {
            // Any earlier base may lead past a lost one.
            Error::Unreachable { damage, .. } if missing::is_base(damage) => self.margin < WHOLE_HISTORY,
            Error::Unreachable { .. } | Error::NotArchived { .. } => self.margin == 0,
            _ => false,
        };
        // The margins are 0, 1, 4, and then everything.
        let margin = if self.margin < 4 { 3 * self.margin + 1 } else { WHOLE_HISTORY };
        may_help.then_some(Scope { margin, ..self })
    }

    /// The log indexes at which the scope starts and ends. The end is `None` if the scope includes the end of
    /// the log.
    fn indexes(self, catalog: &Catalog) -> (u64, Option<u64>) {
        let bases: Vec<&Base> = catalog.complete_bases().map(|(_, base)| base).collect();
        let (certain, possible) = self.count_before_target(&bases);
        let first = certain.checked_sub(self.margin.saturating_add(1)).map(|at| bases[at]);
        let last = bases.get(possible.saturating_add(self.margin));
        (first.map_or(0, |base| base.mark().index), last.map(|base| base.mark().index))
    }

    /// Counts the `bases` that are certainly before the target, and those that are possibly before it. The
    /// counts differ only for a time, on which the member's clock and the store's may disagree.
    fn count_before_target(self, bases: &[&Base]) -> (usize, usize) {
        let count_through_last = |is_before: &dyn Fn(&Base) -> bool| {
            bases.iter().rposition(|base| is_before(base)).map_or(0, |at| at + 1)
        };
        match self.target {
            Target::Newest => (bases.len(), bases.len()),
            Target::Revision(revision) => {
                let count = count_through_last(&|base| base.mark().revision < revision);
                (count, count)
            }
            Target::Time(time_us) => {
                let by_both_clocks =
                    count_through_last(&|base| base.mark().time_us.max(base.modified_us()) <= time_us);
                let by_either_clock =
                    count_through_last(&|base| base.mark().time_us.min(base.modified_us()) <= time_us);
                // In a copy of an archive, the store's times are those of the copying. So the members'
                // timestamps count alone too, less one base, whose log would reveal a timestamp that is too
                // early.
                let by_timestamp = bases.iter().take_while(|base| base.mark().time_us <= time_us).count();
                (by_both_clocks.max(by_timestamp.saturating_sub(1)), by_either_clock)
            }
        }
    }
}

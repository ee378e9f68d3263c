//! Lists an archive for a reader, while members upload and delete.

use super::{
    Rule,
    catalog::{Base, Catalog},
    markers::Markers,
    objects::{Flow, Folder, Object, Objects},
    plan::Target,
};
use crate::{error::Error, format::HistoryId};
use std::collections::BTreeSet;

/// How often a history is listed at most, while the objects that it seems to lack keep changing.
const ATTEMPTS: usize = 4;

/// The part of a history that a restore needs: the log between the bases around its target.
#[derive(Clone, Copy)]
pub(crate) struct Scope {
    pub(crate) target: Target,
    /// Further bases on each side.
    pub(crate) margin: usize,
}

/// The histories whose names start with `prefix`, ordered by their last change, and the highest revision of any history.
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
        let (mut catalog, mut before) = (history(store, id, scope).await?, Vec::new());
        for _ in 1..ATTEMPTS {
            let missing = catalog.missing();
            if missing.iter().all(|damage| before.contains(damage)) || !Rule::ListAsOfHead.holds() {
                break;
            }
            (catalog, before) = (history(store, id, scope).await?, missing);
        }
        catalogs.extend(Some(catalog).filter(|catalog| catalog.newest().index > 0));
    }
    catalogs.sort_by_key(|catalog| catalog.newest().time_us);
    let revisions = catalogs.iter().map(|catalog| catalog.newest().revision);
    let highest = revisions.chain(markers.all().map(|head| head.last.revision)).max();
    Ok((catalogs, highest))
}

/// Objects are written before the markers that name them, so they are listed after those.
async fn history(store: &impl Objects, id: HistoryId, scope: Option<Scope>) -> Result<Catalog, Error> {
    let mut catalog = Catalog::new(id);
    catalog.heads = Markers::list(store).await?.of(id).collect();
    catalog.list(store, Folder::Bases(id, 0), |_| Some(Flow::Continue)).await?;
    let (mut start, end) = scope.map_or((0, None), |scope| scope.indexes(&catalog));
    let select = |object: &Object| match object {
        Object::Segment(segment) if end.is_some_and(|end| segment.after.index >= end) => Some(Flow::Beyond),
        _ => Some(Flow::Continue),
    };
    catalog.list(store, Folder::Log(id, start), select).await?;
    let earlier = catalog.bases_before(start);
    if let Some(floor) =
        catalog.segments.iter().filter_map(|segment| earlier.get(&segment.object.chain)).min()
    {
        start = *floor;
        catalog.segments.clear();
        catalog.list(store, Folder::Log(id, start), select).await?;
    }
    catalog.bases.retain(|base| (start..=end.unwrap_or(u64::MAX)).contains(&base.mark().index));
    catalog.heads.retain(|_| end.is_none());
    // What was written during the listing may have holes.
    if let Some(head) = catalog.heads.last().copied().filter(|_| Rule::ListAsOfHead.holds())
        && catalog.newest().index > head.last.index
        && Markers::list(store).await?.of(id).last() != Some(head)
    {
        let mut settled = catalog.clone();
        settled.segments.retain(|segment| segment.object.last.index <= head.last.index);
        settled.bases.retain(|base| base.mark().index <= head.last.index);
        if settled.restores(&head) {
            return Ok(settled);
        }
    }
    Ok(catalog)
}

impl Scope {
    /// The scope in which a restore may succeed that has failed with `error`.
    pub(crate) fn wider(self, error: &Error) -> Option<Scope> {
        let is_worthwhile = match error {
            // Any earlier base may lead past a lost one.
            Error::Unreachable { damage, .. } if damage.name().contains("/base/") => self.margin < 1 << 20,
            Error::Unreachable { .. } | Error::NotArchived { .. } => self.margin == 0,
            _ => false,
        };
        is_worthwhile
            .then_some(Scope { margin: if self.margin < 4 { 3 * self.margin + 1 } else { 1 << 20 }, ..self })
    }

    /// The indexes of the first base and of the last; `None` for the end of the log.
    fn indexes(self, catalog: &Catalog) -> (u64, Option<u64>) {
        let bases: Vec<&Base> = catalog.complete_bases().map(|(_, base)| base).collect();
        let count = |is_before: &dyn Fn(&Base) -> bool| {
            bases.iter().rposition(|base| is_before(base)).map_or(0, |at| at + 1)
        };
        // How many bases are certainly before the target, and how many possibly.
        let (certain, possible) = match self.target {
            Target::Newest => (bases.len(), bases.len()),
            Target::Revision(revision) => [count(&|base| base.mark().revision < revision); 2].into(),
            Target::Time(time_us) => {
                // The store's times mean nothing in a copy of an archive. One more base then shows a stamp that is too early.
                let stamped = bases.iter().take_while(|base| base.mark().time_us <= time_us).count();
                let certain = count(&|base| base.mark().time_us.max(base.modified_us()) <= time_us);
                let possible = count(&|base| base.mark().time_us.min(base.modified_us()) <= time_us);
                (certain.max(stamped.saturating_sub(1)), possible)
            }
        };
        let first = certain.checked_sub(self.margin.saturating_add(1)).map(|at| bases[at]);
        let last = bases.get(possible.saturating_add(self.margin));
        (first.map_or(0, |base| base.mark().index), last.map(|base| base.mark().index))
    }
}

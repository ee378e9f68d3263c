//! Reading an archive: listing, verification and restore.

mod fetch;
mod plan;
mod replay;

pub use plan::Target;

use crate::{
    catalog::Catalog,
    error::{Damage, Error},
    format::{Identities, Moment, ROOT},
    store::Store,
};
use fetch::Object;
use plan::Plan;
use std::path::Path;

/// An archive, as one listing of its store showed it.
pub struct Archive {
    store: Store,
    identities: Identities,
    /// Ordered by their last change.
    histories: Vec<Catalog>,
}

/// A cluster's life from its founding or restore.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct History {
    /// Its name.
    pub id: String,
    /// What can be restored, in order. Between two spans is a gap.
    pub spans: Vec<Span>,
    /// The objects that its listing lacks.
    pub missing: Vec<Damage>,
    /// The number of complete base snapshots.
    pub bases: usize,
    /// The size of its objects.
    pub bytes: u64,
}

/// Two states, and all between them.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Span {
    /// The earliest.
    pub first: Moment,
    /// The latest.
    pub last: Moment,
}

/// The result of verifying a history.
#[derive(Debug)]
#[non_exhaustive]
pub struct Verified {
    /// The history without its damaged objects.
    pub history: History,
    /// The number of objects that were read.
    pub objects: usize,
    /// How many of those were only checksummed, for lack of an identity.
    pub undecrypted: usize,
    /// An [`Error::Unreachable`] for each unusable object.
    pub problems: Vec<Error>,
}

/// The result of a restore.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Restored {
    /// The history that it came from.
    pub history: String,
    /// The state that it reached.
    pub reached: Moment,
    /// Damaged objects for which there was another route.
    pub bypassed: Vec<Damage>,
    /// Whether the log ends, or is interrupted by a restart, before the time asked for. The archive cannot tell whether the
    /// cluster was idle until then, or made changes that it did not upload.
    pub log_ends_early: bool,
}

impl Archive {
    /// Lists the store. `history` selects the histories whose names start with it.
    ///
    /// # Errors
    /// When the store fails, or holds no such history.
    pub fn open(store: Store, identities: Identities, history: &str) -> Result<Archive, Error> {
        let url = store.url().to_owned();
        let versions = store.folders()?.into_iter().filter_map(|name| name.strip_prefix('v')?.parse().ok());
        for version in versions.filter(|version: &u32| *version > 1) {
            if !store.list(&format!("v{version}/heads"))?.is_empty() && history.is_empty() {
                return Err(Error::NewerFormat { url, version });
            }
        }
        let mut histories: Vec<_> = Catalog::all(store.list(ROOT)?).into_values().collect();
        if histories.is_empty() {
            return Err(Error::Empty(url));
        }
        histories.retain(|catalog| catalog.id.to_string().starts_with(history));
        match histories.len() {
            0 => return Err(Error::UnknownHistory(history.to_owned())),
            2.. if !history.is_empty() => return Err(plan::ambiguous(histories.iter())),
            _ => histories.sort_by_key(|catalog| catalog.newest().time_us),
        }
        Ok(Archive { store, identities, histories })
    }

    /// The histories, the most recently changed one last.
    pub fn histories(&self) -> Vec<History> {
        self.histories.iter().map(describe).collect()
    }

    /// Downloads and checks every object. `progress` receives the bytes done and their total.
    ///
    /// # Errors
    /// When the store fails, or the identities do not fit. Damage is part of the result.
    pub fn verify(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<Vec<Verified>, Error> {
        let (mut done, total) = (0, self.histories.iter().map(bytes).sum());
        let mut verify = |catalog: &Catalog| {
            let (objects, mut intact) = (Object::all(catalog), catalog.clone());
            let is_sealed = |object: &Object| object.sum.is_encrypted && self.identities.is_empty();
            let check = |object: &Object, stored: &[u8]| match is_sealed(object) {
                true => Ok(()),
                false => object.check(stored, &self.identities),
            };
            let (mut damaged, undecrypted) =
                (Vec::new(), objects.iter().filter(|object| is_sealed(object)).count());
            fetch::each(&self.store, &objects, check, |object, checked| {
                match checked {
                    Err(Error::Damaged(damage)) => damaged.push((object.mark, damage)),
                    other => other?,
                }
                done += object.bytes;
                progress(done, total);
                Ok(())
            })?;
            damaged.iter().for_each(|(_, damage)| intact.remove(damage.name()));
            damaged.extend(catalog.missing());
            damaged.sort_by_key(|(mark, _)| mark.index);
            let spans = intact.spans();
            let problem = |(mark, damage)| plan::unreachable(&spans, mark, damage);
            let problems = damaged.into_iter().map(problem).collect();
            Ok(Verified { history: describe(&intact), objects: objects.len(), undecrypted, problems })
        };
        self.histories.iter().map(&mut verify).collect()
    }

    /// Replays the archive up to `target`, and atomically writes a snapshot file. The work files are beside `output`.
    /// `progress` receives the bytes downloaded and their total.
    ///
    /// # Errors
    /// When the target cannot be reached exactly, or the store or a file fails. `output` is then untouched.
    pub fn restore(
        &self,
        target: Target,
        output: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Restored, Error> {
        let mut catalog = plan::choose_history(&self.histories, target)?.clone();
        let mut bypassed: Vec<Damage> = Vec::new();
        loop {
            let plan = match (Plan::new(&catalog, target), bypassed.last()) {
                (
                    Err(Error::Unreachable { reachable, .. } | Error::NotArchived { before: reachable, .. }),
                    Some(last),
                ) => {
                    return Err(Error::Unreachable { damage: last.clone(), reachable });
                }
                (plan, _) => plan?,
            };
            match replay::restore(&self.store, &self.identities, &plan, output, progress) {
                Ok(reached) => {
                    let (history, log_ends_early) = (catalog.id.to_string(), plan.ends_early(&catalog));
                    return Ok(Restored { history, reached, bypassed, log_ends_early });
                }
                Err(Error::Damaged(damage)) => {
                    // Like a head marker, this records that the history got that far.
                    let lost = catalog.segments.iter().find(|segment| segment.object.name() == damage.name());
                    catalog.heads.extend(lost.map(|segment| segment.object));
                    catalog.heads.sort_by_key(|head| head.last.index);
                    let newest = catalog.newest();
                    catalog.remove(damage.name());
                    if catalog.newest().revision < newest.revision && !plan::is_before(target, newest) {
                        return Err(plan::unreachable(&catalog.spans(), newest, damage));
                    }
                    bypassed.push(damage);
                }
                Err(error) => return Err(error),
            }
        }
    }
}

fn bytes(catalog: &Catalog) -> u64 {
    let bases = catalog.complete_bases().map(|(_, base)| base.bytes());
    bases.chain(catalog.segments.iter().map(|segment| segment.bytes)).sum()
}

fn describe(catalog: &Catalog) -> History {
    let spans =
        catalog.spans().into_iter().map(|(first, last)| Span { first: first.moment(), last: last.moment() });
    History {
        id: catalog.id.to_string(),
        spans: spans.collect(),
        missing: catalog.missing().into_iter().map(|(_, damage)| damage).collect(),
        bases: catalog.complete_bases().count(),
        bytes: bytes(catalog),
    }
}

//! Reading an archive: listing, verification and restore.

mod fetch;
mod replay;

use crate::{
    error::{Damage, Error, KeyError},
    format::{Identities, Moment, Segment},
    protocol::{self, Catalog, Cursor, Plan, Scope, Stored, Target, complete, survey},
    store::Store,
};
use fetch::Object;
use std::path::Path;

/// An archive, as one listing of its store showed it.
pub struct Archive {
    store: Store,
    identities: Identities,
    /// Ordered by their last change.
    histories: Vec<Catalog>,
    /// The part of the histories that was listed; `None` if the listing was complete.
    scope: Option<Scope>,
    /// The highest revision of any history in the store.
    highest_revision: i64,
}

/// A cluster's life from its bootstrap or restore.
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

/// A range of restorable states, including both ends.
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
    /// How many are not encrypted although others are.
    pub plaintext: usize,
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
    /// Whether the log ends, or is interrupted by a restart, before the time asked for. The archive cannot
    /// tell whether the cluster was idle until then, or made changes that it did not upload.
    pub log_ends_early: bool,
    /// Set if the archive cannot tell that the revision reached was the current one at the requested time.
    /// Holds the lowest and the highest possible revision; the highest is `None` if there is no upper bound.
    pub between: Option<(i64, Option<i64>)>,
    /// The highest revision that any history in the store has reached.
    pub highest_revision: i64,
}

impl Archive {
    /// Lists the store. `history` selects the histories whose names start with it. With a `target`, it lists
    /// only what a restore to that target needs.
    ///
    /// # Errors
    /// When the store fails, or holds no such history.
    pub fn open(
        store: Store,
        identities: Identities,
        history: &str,
        target: Option<Target>,
    ) -> Result<Archive, Error> {
        let scope = target.map(|target| Scope { target, margin: 0 });
        let store = store.for_reader();
        let url = store.url().to_owned();
        let versions =
            store.directories("")?.into_iter().filter_map(|name| name.strip_prefix('v')?.parse().ok());
        for version in versions.filter(|version: &u32| *version > 1 && history.is_empty()) {
            let mut has_heads = false;
            store.list_names(&format!("v{version}/heads"), None, &mut |_, _, _| {
                has_heads = true;
                protocol::Flow::Stop
            })?;
            if has_heads {
                return Err(Error::NewerFormat { url, version });
            }
        }
        let (histories, highest_revision) = complete(survey(&store, history, scope))?;
        let Some(highest_revision) = highest_revision else { return Err(Error::Empty(url)) };
        match histories.len() {
            0 => Err(Error::UnknownHistory(history.to_owned())),
            2.. if !history.is_empty() => Err(protocol::ambiguous(histories.iter())),
            _ => Ok(Archive { store, identities, histories, scope, highest_revision }),
        }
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
        let mut done = 0;
        let total = self.histories.iter().map(bytes).sum();
        let mut verify = |catalog: &Catalog| {
            let objects = Object::all(catalog);
            let mut intact = catalog.clone();
            let is_sealed = |object: &Object| object.sum.is_encrypted && self.identities.is_empty();
            let check = |object: &Object, stored: &[u8]| match is_sealed(object) {
                true => Ok(()),
                false => object.check(stored, &self.identities),
            };
            let mut damaged = Vec::new();
            let undecrypted = objects.iter().filter(|object| is_sealed(object)).count();
            fetch::each(&self.store, &objects, check, |object, checked| {
                match checked {
                    Err(Error::Damaged(damage)) => damaged.push((object.mark, damage)),
                    other => other?,
                }
                done += object.bytes;
                progress(done, total);
                Ok(())
            })?;
            for (_, damage) in &damaged {
                intact.remove(damage.name());
            }
            if damaged.iter().any(|(_, damage)| matches!(damage, Damage::Missing(_))) {
                // Retention may have deleted them since the listing.
                let now = self.relist(catalog, None)?;
                let oldest = now
                    .spans()
                    .first()
                    .filter(|_| now.missing().is_empty())
                    .map_or(0, |(first, _)| first.index);
                damaged
                    .retain(|(mark, damage)| mark.index >= oldest || !matches!(damage, Damage::Missing(_)));
            }
            damaged.extend(catalog.missing());
            damaged.sort_by_key(|(mark, _)| mark.index);
            let spans = intact.spans();
            let problem = |(mark, damage)| protocol::unreachable(&spans, mark, damage);
            let problems = damaged.into_iter().map(problem).collect();
            let encrypted = objects.iter().filter(|object| object.sum.is_encrypted).count();
            let plaintext = if encrypted > 0 { objects.len() - encrypted } else { 0 };
            Ok(Verified {
                history: describe(&intact),
                objects: objects.len(),
                undecrypted,
                plaintext,
                problems,
            })
        };
        self.histories.iter().map(&mut verify).collect()
    }

    /// Replays the archive up to `target`, and atomically writes a snapshot file. The work files are beside
    /// `output`. `progress` receives the bytes downloaded and their total.
    ///
    /// # Errors
    /// When the target cannot be reached exactly, or the store or a file fails. `output` is then untouched.
    pub fn restore(
        &self,
        target: Target,
        output: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Restored, Error> {
        let mut catalog = protocol::choose_history(&self.histories, target)?.clone();
        let mut scope = self.scope;
        let mut bypassed = Vec::new();
        loop {
            let error = match self.restore_from(&mut catalog, target, &mut bypassed, output, progress) {
                Err(error) => error,
                restored => return restored,
            };
            scope = Some(scope.and_then(|scope| scope.wider(&error)).ok_or(error)?);
            catalog = self.relist(&catalog, scope)?;
        }
    }

    fn relist(&self, catalog: &Catalog, scope: Option<Scope>) -> Result<Catalog, Error> {
        let id = catalog.id.to_string();
        let (listed, _) = complete(survey(&self.store, &id, scope))?;
        listed.into_iter().find(|listed| listed.id == catalog.id).ok_or(Error::UnknownHistory(id))
    }

    /// Tries the routes of `catalog` that avoid the objects in `bypassed`, and adds the damaged objects that
    /// it finds to `bypassed`.
    fn restore_from(
        &self,
        catalog: &mut Catalog,
        target: Target,
        bypassed: &mut Vec<Damage>,
        output: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Restored, Error> {
        loop {
            bypassed.iter().try_for_each(|damage| avoid(catalog, damage, target))?;
            let plan = match (Plan::new(catalog, target), bypassed.last()) {
                (
                    Err(Error::Unreachable { reachable, .. } | Error::NotArchived { before: reachable, .. }),
                    Some(last),
                ) => {
                    return Err(Error::Unreachable { damage: last.clone(), reachable });
                }
                (plan, _) => plan?,
            };
            match replay::restore(
                &self.store,
                &self.identities,
                &plan,
                self.highest_revision,
                output,
                progress,
            ) {
                // The engine knows no path, and its file lies beside the output.
                Err(Error::Engine(cause)) => {
                    return Err(Error::File {
                        path: output.to_owned(),
                        source: std::io::Error::other(cause),
                    });
                }
                Ok(mut cursor) => {
                    // An error is ignored, because the file is already written. The following segments only
                    // narrow the range of revisions in the warning.
                    let _ = self.settle(&mut cursor, plan.following(catalog));
                    return Ok(Restored {
                        history: catalog.id.to_string(),
                        reached: cursor.at.moment(),
                        bypassed: std::mem::take(bypassed),
                        log_ends_early: plan.ends_early,
                        between: cursor.uncertainty(),
                        highest_revision: self.highest_revision,
                    });
                }
                Err(Error::Damaged(damage)) => bypassed.push(damage),
                // During a change of recipients, two members may upload the same entries.
                Err(Error::Key(KeyError::WrongIdentity(name))) if catalog.remove_duplicate(&name) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads the `following` segments until it finds an entry that was certainly committed after the target.
    fn settle(&self, cursor: &mut Cursor, following: &[Stored<Segment>]) -> Result<(), Error> {
        for group in following.chunks(16) {
            if cursor.is_settled() {
                break;
            }
            let objects: Vec<_> = group.iter().map(Object::segment).collect();
            let decode = |object: &Object, stored: &[u8]| object.decode(stored, &self.identities);
            fetch::each(&self.store, &objects, decode, |segment, plain| match cursor.is_settled() {
                true => Ok(()),
                false => segment.records(plain?, |before, record, _| {
                    cursor.observe(before, &record);
                    Ok(())
                }),
            })?;
        }
        Ok(())
    }
}

/// Removes a damaged object from `catalog`. Fails if that would silently move the end of the history before
/// `target`.
fn avoid(catalog: &mut Catalog, damage: &Damage, target: Target) -> Result<(), Error> {
    // Like a head marker, this records that the history got that far.
    let lost = catalog.segments.iter().find(|segment| segment.object.name() == damage.name());
    catalog.heads.extend(lost.map(|segment| segment.object));
    catalog.heads.sort_by_key(|head| head.last.index);
    let newest = catalog.newest();
    catalog.remove(damage.name());
    if catalog.newest().revision < newest.revision && !protocol::is_before(target, newest) {
        return Err(protocol::unreachable(&catalog.spans(), newest, damage.clone()));
    }
    Ok(())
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

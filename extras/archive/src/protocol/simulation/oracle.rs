//! The invariants: a restore is exact, or refuses or warns; an age of 0 means that the newest revision
//! restores; retention deletes nothing that its window needs.

use super::{
    member::Process,
    world::{Client, World},
};
use crate::{
    error::Error,
    format::Mark,
    protocol::{Catalog, Cursor, Host, Object, Plan, SECOND, Scope, Target, complete, survey},
};
use std::{collections::BTreeSet, rc::Rc};

/// How far a restore to a time may be off without a warning.
const PRECISION_US: i64 = 3 * SECOND;

/// The indexes that can be restored, by a model that shares no code with [`Catalog`].
pub(super) fn restorable(world: &World) -> BTreeSet<u64> {
    let objects = world.objects.borrow();
    let mut reached = BTreeSet::new();
    let mut log = Vec::new();
    let all = || objects.values().map(|content| content.stored.object);
    for object in all() {
        match object {
            Object::Part(last) if last.number == last.count => {
                let parts =
                    all().filter(|part| matches!(part, Object::Part(part) if part.upload == last.upload));
                reached
                    .extend((parts.count() == last.count as usize).then_some((last.chain, last.mark.index)));
            }
            Object::Segment(segment) => log.push((segment.last.index, segment.after.index, segment.chain)),
            _ => {}
        }
    }
    let bases = reached.clone();
    let mut ends = BTreeSet::new();
    log.sort_unstable();
    for (last, after, chain) in log {
        let base = bases.range((chain, after)..=(chain, last)).next().map(|(_, index)| *index);
        if let Some(first) = ends.contains(&(chain, after)).then_some(after).or(base) {
            reached.extend((first..=last).map(|index| (chain, index)));
            ends.insert((chain, last));
        }
    }
    reached.into_iter().map(|(_, index)| index).collect()
}

/// Checks that a deletion has cost only states from before the retention window. `before` holds the indexes
/// that were restorable.
pub(super) fn check_retention(world: &World, before: &BTreeSet<u64>) {
    let window_us = world.now_us.get() - world.retention_us + 2 * SECOND;
    for index in before.difference(&restorable(world)) {
        let has_passed = *index < world.last_index() && world.entry(index + 1).committed_us <= window_us;
        world.require(world.retention_us > 0 && has_passed, || {
            format!("retention has deleted the state at {index}")
        });
    }
}

/// Restores from each history as `etcdutl` does, and checks what it gets. Returns the revisions.
pub(super) async fn restore(store: &Client, target: Target) -> Vec<i64> {
    let mut scope = Some(Scope { target, margin: 0 });
    while let Ok((catalogs, _)) = survey(store, "", scope).await {
        let mut restored = Vec::new();
        let mut wider = None;
        for catalog in &catalogs {
            match Plan::new(catalog, target) {
                Ok(plan) => restored.extend(replay(store, catalog, &plan, target)),
                Err(error) => wider = wider.or(scope.and_then(|scope| scope.wider(&error))),
            }
        }
        if !restored.is_empty() || wider.is_none() {
            return restored;
        }
        scope = wider;
    }
    Vec::new()
}

/// Replays `plan`, checks the result against the true log, and returns the revision reached; `None` if an
/// object is gone.
fn replay(store: &Client, catalog: &Catalog, plan: &Plan, target: Target) -> Option<i64> {
    let world = &store.world;
    let mut cursor = Cursor::new(plan);
    let objects = world.objects.borrow();
    for part in &plan.parts {
        objects.get(&store.key(&Object::Part(part.object)))?;
    }
    for (at, segment) in plan.segments.iter().chain(plan.following(catalog)).enumerate() {
        let is_planned = at < plan.segments.len();
        let mut before = segment.object.after;
        let content = objects.get(&store.key(&Object::Segment(segment.object)));
        if !is_planned && (cursor.is_settled() || content.is_none()) {
            break;
        }
        for record in &content?.records {
            let mark = before.advance(record);
            let next = cursor.at.index + 1;
            if !is_planned {
                cursor.observe(before, record);
            } else if cursor.advance(before, record, mark) {
                let is_exact = record.index == next && record.id == world.entry(next).id;
                world.require(is_exact, || format!("{target:?} replays entry {} for {next}", record.index));
            }
            before = mark;
        }
    }
    let revision = cursor.at.revision;
    let between = cursor.uncertainty();
    let is_right = match target {
        Target::Time(time_us) => {
            let (first, last) =
                between.map_or((revision, revision), |(first, last)| (first, last.unwrap_or(i64::MAX)));
            first <= world.revision_at(time_us + PRECISION_US)
                && (plan.ends_early || last >= world.revision_at(time_us - PRECISION_US))
        }
        _ => [Target::Newest, Target::Revision(revision)].contains(&target),
    };
    world.require(is_right, || format!("{target:?} restores revision {revision}, between {between:?}"));
    Some(revision)
}

pub(super) fn restore_now(world: &Rc<World>, target: Target) -> Vec<i64> {
    complete(restore(&Client { world: world.clone(), is_ideal: true, is_far: false }, target))
}

/// Whether one key restores the newest revision.
pub(super) fn restores_with(world: &Rc<World>, key: u16) -> bool {
    let store = Client { world: world.clone(), is_ideal: true, is_far: false };
    let (catalogs, _) = complete(survey(&store, "", None)).expect("the ideal client does not fail");
    catalogs.into_iter().any(|mut catalog| {
        while let Ok(plan) = Plan::new(&catalog, Target::Newest) {
            match plan.segments.iter().find(|segment| segment.object.sum.hash != key.into()) {
                Some(other) if catalog.remove_duplicate(&other.object.name()) => {}
                Some(_) => break,
                None => {
                    return plan.parts[0].object.sum.hash == key.into()
                        && replay(&store, &catalog, &plan, Target::Newest)
                            == Some(world.revision_at(i64::MAX));
                }
            }
        }
        false
    })
}

/// Checks that no loss is reported falsely, and that an age of 0 restores unless the process cannot know of a
/// loss yet.
pub(super) fn check_age(world: &Rc<World>, process: &Rc<Process>) {
    let is_false_alarm = process.tail().health.losses > 0 && world.lost_us.get() == 0;
    world.require(!is_false_alarm, || "a loss is reported, but nothing was lost".to_owned());
    let has_uploaded =
        world.lost_us.get() == world.wiped_us.get() && world.wiped_us.get() < process.uploaded_us.get();
    let must_know =
        world.lost_us.get() < process.checked_us.get() || has_uploaded || world.lost_us.get() == 0;
    if must_know && process.tail().age_us(process.now()).is_none() {
        let revision = process.revision();
        // A member that is behind may be at a revision that has expired, or that a newer base has replaced.
        let is_current = process.applied.get() == world.last_index();
        let restores = !is_current || !restore_now(world, Target::Revision(revision)).is_empty();
        world.require(restores, || format!("the age is 0, but revision {revision} cannot be restored"));
    }
}

/// Checks that a member with an age of 0 holds no view from before its tail. A view keeps the engine from
/// reusing space.
pub(super) fn check_view(world: &World, process: &Rc<Process>, held: Option<Mark>) {
    let tail = process.tail();
    let is_passed = held.zip(tail.start()).is_some_and(|(held, start)| held.index < start.index);
    world.require(!is_passed || tail.age_us(process.now()).is_some(), || {
        "a view is held for nothing".to_owned()
    });
}

/// Lists as `verify` does. Without losses and deletions, no segment may seem missing.
pub(super) async fn verify(store: &Client) -> Result<(), Error> {
    let world = &store.world;
    let (catalogs, _) = survey(store, "", None).await?;
    for (_, damage) in
        catalogs.iter().flat_map(Catalog::missing).filter(|(_, damage)| damage.name().contains("/log/"))
    {
        world.require(world.lost_us.get() > 0 || world.retention_us > 0, || {
            format!("nothing was lost, but {damage}")
        });
    }
    Ok(())
}

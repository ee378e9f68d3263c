//! Distributes the events of a read among the watchers that share it.

use crate::{
    budget::Budget,
    chunk::{Chunk, EventSet, Variants},
    index::Index,
    round::{Participant, Stage},
};
use bytes::Bytes;
use oxetcd_api::{Event, KeyRange};
use std::{collections::HashMap, ops::RangeInclusive, sync::Arc};

/// Matches the events of consecutive reads to the participants of a pass; events that match none are dropped.
pub(crate) struct Matcher {
    index: Index,
    range: KeyRange,
    events: Vec<Event>,
    /// Pairs of a group of the index and the number of an event.
    matches: Vec<(usize, u32)>,
}

impl Matcher {
    /// `participants` is not empty.
    pub(crate) fn new(participants: &[&mut Participant]) -> Self {
        let mut index = Index::new();
        let mut range = participants[0].range.clone();
        for (at, participant) in participants.iter().enumerate() {
            index.insert(&participant.range, at);
            if participant.range != range {
                range = hull(&range, &participant.range);
            }
        }
        Matcher { index, range, events: Vec::new(), matches: Vec::new() }
    }

    /// A range that holds the ranges of all participants.
    pub(crate) fn range(&self) -> &KeyRange {
        &self.range
    }

    /// Takes the next event of a read of `revisions`.
    pub(crate) fn take(&mut self, event: Event, revisions: RangeInclusive<i64>) {
        if !revisions.contains(&event.revision.main) {
            return;
        }
        let at = self.events.len() as u32;
        let before = self.matches.len();
        self.index.matching(&event.key, &mut |group| self.matches.push((group, at)));
        if self.matches.len() > before {
            self.events.push(event);
        }
    }

    /// Ends a read, and returns the events of each participant that has any, by its position in
    /// `participants`. Members with the same range, start and filter share one set.
    pub(crate) fn finish(
        &mut self,
        participants: &[&mut Participant],
        budget: &Arc<Budget>,
    ) -> Vec<(usize, EventSet)> {
        let chunk = Arc::new(Chunk::new(std::mem::take(&mut self.events), budget));
        let mut deliveries = Vec::new();
        self.matches.sort_unstable();
        for run in self.matches.chunk_by(|a, b| a.0 == b.0) {
            let picks: Vec<u32> = run.iter().map(|(_, event)| *event).collect();
            let mut by_skip: HashMap<usize, Variants<'_>> = HashMap::new();
            for at in self.index.members(run[0].0).iter().filter(|at| participants[**at].stage != Stage::Gone)
            {
                let participant = &participants[*at];
                let seen = |pick: &u32| chunk.events()[*pick as usize].revision.main < participant.next;
                let skip = picks.partition_point(seen);
                let variants = by_skip.entry(skip).or_insert_with(|| Variants::new(&chunk, &picks[skip..]));
                deliveries.extend(variants.get(participant.filter).map(|events| (*at, events.clone())));
            }
        }
        self.matches.clear();
        deliveries
    }
}

/// The smallest range that holds both.
fn hull(a: &KeyRange, b: &KeyRange) -> KeyRange {
    let start = if a.start() <= b.start() { start_of(a) } else { start_of(b) };
    match (end_of(a), end_of(b)) {
        (Some(a), Some(b)) => KeyRange::Between(start, a.max(b)),
        _ => KeyRange::From(start),
    }
}

fn start_of(range: &KeyRange) -> Bytes {
    match range {
        KeyRange::Single(start) | KeyRange::Between(start, _) | KeyRange::From(start) => start.clone(),
    }
}

fn end_of(range: &KeyRange) -> Option<Bytes> {
    match range {
        // The successor of a key is that key followed by a zero byte.
        KeyRange::Single(key) => Some([key.as_ref(), &[0]].concat().into()),
        KeyRange::Between(_, end) => Some(end.clone()),
        KeyRange::From(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hull_covers_both_ranges() {
        let key = |key: &'static str| KeyRange::Single(key.into());
        let between = |a: &'static str, b: &'static str| KeyRange::Between(a.into(), b.into());
        assert_eq!(hull(&key("b"), &key("a")), between("a", "b\0"));
        assert_eq!(hull(&between("a", "c"), &between("b", "d")), between("a", "d"));
        assert_eq!(hull(&between("b", "c"), &KeyRange::From("a".into())), KeyRange::From("a".into()));
    }
}

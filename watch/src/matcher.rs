//! Distributes the events of a read among the watchers that share it.

use crate::{
    budget::Budget,
    chunk::{Chunk, EventSet},
    index::Index,
    round::{Participant, Stage},
    selection::{KeyOrder, Selection},
};
use bytes::Bytes;
use oxetcd_api::{Event, KeyRange};
use std::{collections::HashMap, ops::RangeInclusive, sync::Arc};

/// Matches the events of consecutive reads to the participants of a pass; events that match none are dropped.
pub(crate) struct Matcher {
    index: Index,
    range: KeyRange,
    events: Vec<Event>,
}

/// The events of one read.
pub(crate) struct Matches {
    chunk: Arc<Chunk>,
    order: KeyOrder,
    /// The positions of the participants whose ranges have events. Those with the same range are neighbours.
    pub(crate) receivers: Vec<usize>,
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
        Matcher { index, range, events: Vec::new() }
    }

    /// A range that holds the ranges of all participants.
    pub(crate) fn range(&self) -> &KeyRange {
        &self.range
    }

    /// Takes the next event of a read of `revisions`.
    pub(crate) fn take(&mut self, event: Event, revisions: RangeInclusive<i64>) {
        if revisions.contains(&event.revision.main) && self.index.holds(&event.key) {
            self.events.push(event);
        }
    }

    /// Ends a read.
    pub(crate) fn finish(&mut self, budget: &Arc<Budget>) -> Matches {
        let events = std::mem::take(&mut self.events);
        let order = KeyOrder::new(&events);
        let groups = order.groups(&events, &self.index);
        let receivers = groups.into_iter().flat_map(|group| self.index.members(group)).copied().collect();
        Matches { chunk: Arc::new(Chunk::new(events, budget)), order, receivers }
    }
}

impl Matches {
    /// The events of each of `receivers` that has any. Those with the same range, start and filter share one
    /// set. Ask for a few at a time, so that the sets that full sinks refuse never add up.
    pub(crate) fn select(
        &self,
        receivers: &[usize],
        participants: &[&mut Participant],
    ) -> Vec<(usize, EventSet)> {
        let mut selections = HashMap::new();
        let select = |&at: &usize| {
            let Participant { range, next, filter, .. } = &*participants[at];
            let first = self.chunk.events().partition_point(|event| event.revision.main < *next) as u32;
            let new = || Selection::new(&self.chunk, &self.order, range, first);
            Some((at, selections.entry((range, first)).or_insert_with(new).get(*filter)?.clone()))
        };
        receivers.iter().filter(|at| participants[**at].stage != Stage::Gone).filter_map(select).collect()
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

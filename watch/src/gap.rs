//! The events that are published during a round of catching up.
//!
//! A round reads the history up to the revision at which it began. Under continuous writes the hub is further
//! by the end of every round, so reading alone would never make a watcher synced. The hub therefore keeps the
//! new events of the round's ranges, and delivers them under the same hold of the lock that returns their
//! watcher to the index.
//!
//! A range with too many new events keeps only the revision of the first. Its watchers read the events in the
//! next round.

use crate::{
    ReadLimit,
    budget::Budget,
    chunk::{Chunk, EventSet, Filter},
    index::Index,
    selection::KeyOrder,
};
use oxetcd_api::{Event, KeyRange};
use std::{collections::HashMap, sync::Arc};

/// The events of some ranges since a revision.
pub(crate) struct Gap {
    /// The first revision that is recorded.
    pub(crate) start: i64,
    ranges: Index,
    /// The events of each range, by its group in `ranges`. A range without events has no entry.
    recorded: HashMap<usize, Recorded>,
    /// The most events that one range keeps.
    max_events: usize,
    /// The memory that all ranges together may still use.
    free_bytes: usize,
}

/// What is known about the events of one range.
enum Recorded {
    All {
        events: Vec<Event>,
        /// A copy of `events` that the range's watchers share, made when the first of them needs it.
        shared: Option<Arc<Chunk>>,
    },
    Overflowed {
        first_revision: i64,
    },
}

/// What a watcher that has all events before a gap still lacks.
pub(crate) enum Missed {
    Nothing,
    Events(EventSet),
    /// Events from this revision on, which only the history has.
    From(i64),
}

impl Gap {
    /// An empty gap that keeps about as much as one read with `limit`. The caller sets `start`.
    pub(crate) fn new<'a>(ranges: impl Iterator<Item = &'a KeyRange>, limit: ReadLimit) -> Self {
        let mut index = Index::new();
        for (number, range) in ranges.enumerate() {
            index.insert(range, number);
        }
        Gap {
            start: 0,
            ranges: index,
            recorded: HashMap::new(),
            max_events: limit.revisions,
            free_bytes: limit.size_bytes,
        }
    }

    /// Records the events of the next published revision for each range that contains their keys.
    pub(crate) fn record(&mut self, published: &[Event], order: &KeyOrder) {
        for group in order.groups(published, &self.ranges) {
            let empty = || Recorded::All { events: Vec::new(), shared: None };
            let recorded = self.recorded.entry(group).or_insert_with(empty);
            let Recorded::All { events, shared } = recorded else { continue };
            let slice = order.slice(published, self.ranges.range(group));
            let bytes = slice.len() * size_of::<Event>() + order.records_bytes(slice.clone());
            if events.len() + slice.len() <= self.max_events && bytes <= self.free_bytes {
                self.free_bytes -= bytes;
                let positions = order.runs(slice, 0).into_iter().flat_map(|(positions, _)| positions);
                events.extend(positions.map(|at| published[at as usize].clone()));
                *shared = None;
            } else {
                self.free_bytes += events.iter().map(size_bytes).sum::<usize>();
                let first_revision = events.first().unwrap_or(&published[0]).revision.main;
                *recorded = Recorded::Overflowed { first_revision };
            }
        }
    }

    /// What a watcher of `range` lacks if it has all events before `start`. `None` if the range is not
    /// recorded.
    pub(crate) fn missed(
        &mut self,
        range: &KeyRange,
        filter: Filter,
        budget: &Arc<Budget>,
    ) -> Option<Missed> {
        let group = self.ranges.find_group(range)?;
        Some(match self.recorded.get_mut(&group) {
            None => Missed::Nothing,
            Some(Recorded::Overflowed { first_revision }) => Missed::From(*first_revision),
            Some(Recorded::All { events, shared }) => {
                let chunk = shared.get_or_insert_with(|| Arc::new(Chunk::new(events.clone(), budget)));
                EventSet::of_all(chunk, filter).map_or(Missed::Nothing, Missed::Events)
            }
        })
    }
}

fn size_bytes(event: &Event) -> usize {
    size_of::<Event>() + event.kv.len()
}

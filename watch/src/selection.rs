//! Selects the events of many ranges from one chunk, without visiting each pair of a range and an event.
//!
//! One deletion may have a million events, and a thousand overlapping ranges may each contain most of them.
//! In key order, the events of any range are one slice, which two binary searches find. A watcher needs them
//! in their original order, so the slice is taken apart into *runs*: events of one kind that are neighbours in
//! both orders. A deletion of any size is a single run.

use crate::{
    chunk::{Chunk, EventSet, Filter},
    index::Index,
};
use oxetcd_api::{Event, KeyRange};
use std::{ops::Range, sync::Arc};

/// A list of events, sorted by key. Its methods must get the events that it was made from.
pub(crate) struct KeyOrder(Vec<Entry>);

#[derive(Clone, Copy, Default)]
struct Entry {
    /// The event's position in the list.
    position: u32,
    /// The first entry after this one's run.
    run_end: u32,
    /// The size of the records of this entry and of all later ones.
    remaining_bytes: usize,
}

impl KeyOrder {
    pub(crate) fn new(events: &[Event]) -> Self {
        let mut entries: Vec<Entry> =
            (0..events.len() as u32).map(|position| Entry { position, ..Entry::default() }).collect();
        // A stable sort is linear on the few sorted sequences of which a large revision consists.
        entries.sort_by_key(|entry| &events[entry.position as usize].key[..]);
        for at in (0..entries.len()).rev() {
            let next = entries.get(at + 1).copied();
            let entry = &mut entries[at];
            let event = &events[entry.position as usize];
            let continues = |next: &Entry| {
                next.position == entry.position + 1 && events[next.position as usize].kind == event.kind
            };
            entry.run_end = next.filter(continues).map_or(at as u32 + 1, |next| next.run_end);
            entry.remaining_bytes = event.kv.len() + next.map_or(0, |next| next.remaining_bytes);
        }
        KeyOrder(entries)
    }

    /// The groups of `index` that contain the key of some event, each once.
    pub(crate) fn groups(&self, events: &[Event], index: &Index) -> Vec<usize> {
        let mut groups = Vec::new();
        let mut previous = None;
        for key in self.0.iter().map(|entry| &events[entry.position as usize].key[..]) {
            if previous != Some(key) {
                index.matching(previous, key, &mut |group| groups.push(group));
            }
            previous = Some(key);
        }
        groups
    }

    /// The entries of the events in `range`.
    pub(crate) fn slice(&self, events: &[Event], range: &KeyRange) -> Range<usize> {
        let key = |entry: &Entry| &events[entry.position as usize].key[..];
        let start = self.0.partition_point(|entry| key(entry) < range.start());
        start..start + self.0[start..].partition_point(|entry| range.contains(key(entry)))
    }

    /// The size of the records in `slice`.
    pub(crate) fn records_bytes(&self, slice: Range<usize>) -> usize {
        let remaining = |at| self.0.get(at).map_or(0, |entry: &Entry| entry.remaining_bytes);
        remaining(slice.start) - remaining(slice.end)
    }

    /// The runs of `slice` from position `first` on, in their original order: the positions of each, and the
    /// size of its records.
    pub(crate) fn runs(&self, mut slice: Range<usize>, first: u32) -> Vec<(Range<u32>, usize)> {
        let mut runs = Vec::new();
        while !slice.is_empty() {
            let entry = self.0[slice.start];
            let end = slice.end.min(entry.run_end as usize);
            let start = slice.start + first.saturating_sub(entry.position) as usize;
            if start < end {
                let positions = self.0[start].position..self.0[end - 1].position + 1;
                runs.push((positions, self.records_bytes(start..end)));
            }
            slice.start = end;
        }
        runs.sort_unstable_by_key(|(positions, _)| positions.start);
        runs
    }
}

/// The events of a chunk that one range contains. The watchers with the same filter share one set.
pub(crate) struct Selection<'a> {
    chunk: &'a Arc<Chunk>,
    runs: Vec<(Range<u32>, usize)>,
    by_filter: [Option<Option<EventSet>>; Filter::VARIANTS],
}

impl<'a> Selection<'a> {
    /// Selects the events of `range` from position `first` on. `order` is that of the chunk's events.
    pub(crate) fn new(chunk: &'a Arc<Chunk>, order: &KeyOrder, range: &KeyRange, first: u32) -> Self {
        let runs = order.runs(order.slice(chunk.events(), range), first);
        Selection { chunk, runs, by_filter: [const { None }; Filter::VARIANTS] }
    }

    /// The number of its runs, which is what making it has cost.
    pub(crate) fn runs(&self) -> usize {
        self.runs.len()
    }

    /// The events that `filter` lets through; `None` when there are none.
    pub(crate) fn get(&mut self, filter: Filter) -> Option<&EventSet> {
        let make = || EventSet::of_runs(self.chunk, self.runs.iter().cloned(), filter);
        self.by_filter[filter.variant()].get_or_insert_with(make).as_ref()
    }
}

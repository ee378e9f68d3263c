//! Events shared among watchers.
//!
//! Thousands of watchers may get the same event. What they share is a [`Chunk`]: the events of one published
//! transaction, or of one read of the history. A watcher's [`EventSet`] is a reference to the chunk and the
//! numbers of the events that match it ([`Picks`]), which in turn are shared among the watchers of one range.

use crate::{History, HistoryError, budget::Budget};
use bytes::Bytes;
use oxetcd_api::{Event, EventKind};
use std::{
    collections::HashSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
};

/// Maximum wire overhead of an event besides its record: tags, lengths and type.
const EVENT_FRAMING_BYTES: usize = 14;

/// Events in revision order, with the previous values that were requested.
#[derive(Debug)]
pub(crate) struct Chunk {
    events: Vec<Event>,
    /// One cell per event, allocated when the first watcher wants previous values.
    previous: OnceLock<Box<[OnceLock<Option<Bytes>>]>>,
    budget: Arc<Budget>,
    /// The bytes that this chunk has charged to the budget.
    charged_bytes: AtomicUsize,
}

impl Drop for Chunk {
    fn drop(&mut self) {
        self.budget.release(*self.charged_bytes.get_mut());
    }
}

impl Chunk {
    pub(crate) fn new(events: Vec<Event>, budget: &Arc<Budget>) -> Self {
        let records_bytes: usize = events.iter().map(|event| event.kv.len()).sum();
        let size_bytes = size_of::<Chunk>() + events.capacity() * size_of::<Event>() + records_bytes;
        budget.charge(size_bytes);
        Chunk { events, previous: OnceLock::new(), budget: budget.clone(), charged_bytes: size_bytes.into() }
    }

    pub(crate) fn events(&self) -> &[Event] {
        &self.events
    }

    /// Sets the previous value of an event, unless it has one or needs none.
    fn set_previous(&self, at: usize, record: Option<Bytes>) {
        let cells = self.previous.get_or_init(|| self.events.iter().map(|_| OnceLock::new()).collect());
        if !self.events[at].created {
            cells[at].get_or_init(|| {
                let record = record?;
                self.budget.charge(record.len());
                self.charged_bytes.fetch_add(record.len(), Ordering::Relaxed);
                Some(record)
            });
        }
    }

    fn lacks_previous(&self, at: usize) -> bool {
        !self.events[at].created && self.previous.get().is_none_or(|cells| cells[at].get().is_none())
    }

    fn previous(&self, at: usize) -> Option<&Bytes> {
        self.previous.get()?[at].get()?.as_ref()
    }
}

/// Which events of a chunk a watcher gets, in order.
#[derive(Clone, Debug)]
pub(crate) enum Picks {
    /// Exactly one: by far the most common, so it costs no allocation.
    One(u32),
    /// Several; never empty.
    Some(Arc<[u32]>),
}

impl Picks {
    /// `None` for an empty list.
    pub(crate) fn new(picks: &[u32]) -> Option<Self> {
        match picks {
            [] => None,
            [one] => Some(Picks::One(*one)),
            more => Some(Picks::Some(more.into())),
        }
    }

    fn as_slice(&self) -> &[u32] {
        match self {
            Picks::One(one) => std::slice::from_ref(one),
            Picks::Some(picks) => picks,
        }
    }
}

/// The events of one reply: a cheap reference to events that other watchers share.
#[derive(Clone, Debug)]
pub struct EventSet {
    chunk: Arc<Chunk>,
    picks: Picks,
    size_bytes: usize,
    /// Whether the watcher has asked for previous values.
    pub(crate) previous: bool,
    /// Whether the watcher allows a revision to be split over several messages.
    pub(crate) fragment: bool,
    /// Whether the last revision has more events, in the next part of the same reply.
    pub(crate) is_continued: bool,
}

impl EventSet {
    pub(crate) fn new(chunk: Arc<Chunk>, picks: Picks) -> Self {
        let size =
            |at: &u32| chunk.events.get(*at as usize).map_or(0, |event| event.kv.len() + EVENT_FRAMING_BYTES);
        let size_bytes = picks.as_slice().iter().map(size).sum();
        EventSet { chunk, picks, size_bytes, previous: false, fragment: false, is_continued: false }
    }

    /// Creates a set for the same watcher with a chunk of its own, so that the previous values in `part` are
    /// freed with that set.
    pub(crate) fn with_own(&self, part: Vec<(Event, Option<Bytes>)>, is_continued: bool) -> Self {
        let (events, previous): (Vec<_>, Vec<_>) = part.into_iter().unzip();
        let picks = Picks::Some((0..).take(events.len()).collect());
        let chunk = Chunk::new(events, &self.chunk.budget);
        for (at, record) in previous.into_iter().enumerate() {
            chunk.set_previous(at, record);
        }
        let own = EventSet::new(Arc::new(chunk), picks);
        EventSet { previous: self.previous, fragment: self.fragment, is_continued, ..own }
    }

    /// How many events it holds; never 0.
    pub fn len(&self) -> usize {
        self.picks.as_slice().len()
    }

    /// Always false: no reply is sent without events.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// About how many bytes the events take on the wire, previous values not counted.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The events, and the encoded previous record of each if the watcher wants it and it was looked up.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Event, Option<&Bytes>)> {
        self.iter_from(0)
    }

    /// As [`EventSet::iter`], without the first `start` events.
    pub fn iter_from(&self, start: usize) -> impl ExactSizeIterator<Item = (&Event, Option<&Bytes>)> {
        (start..self.len()).map(|at| self.get(at))
    }

    /// Whether the hub has room for `bytes` of previous values. Once looked up, they stay until the slowest
    /// watcher has sent the events.
    #[doc(hidden)]
    pub fn can_keep_previous(&self, bytes: usize) -> bool {
        bytes <= self.chunk.budget.spare_bytes()
    }

    pub(crate) fn get(&self, at: usize) -> (&Event, Option<&Bytes>) {
        let at = self.picks.as_slice()[at] as usize;
        (&self.chunk.events[at], if self.previous { self.chunk.previous(at) } else { None })
    }

    /// The previous value of the event at position `at`: the shared copy, or else read from `history`.
    pub(crate) fn read_previous(
        &self,
        at: usize,
        history: &dyn History,
    ) -> Result<Option<Bytes>, HistoryError> {
        let (event, shared) = self.get(at);
        if self.chunk.lacks_previous(self.picks.as_slice()[at] as usize) {
            return history.try_previous(&event.key, event.revision.main);
        }
        Ok(shared.cloned())
    }

    /// The numbers in the chunk of the events whose previous values are wanted, and not looked up yet.
    pub(crate) fn lacking_previous(&self) -> impl Iterator<Item = usize> {
        let picks = if self.previous { self.picks.as_slice() } else { &[] };
        picks.iter().map(|at| *at as usize).filter(|at| self.chunk.lacks_previous(*at))
    }
}

/// An event whose previous value is wanted, and was not looked up yet.
#[derive(Clone, Copy)]
pub struct MissingPrevious<'a> {
    chunk: &'a Chunk,
    at: usize,
}

impl<'a> MissingPrevious<'a> {
    /// Lists the missing values of `sets` in order, each with the position of its set. An event that several
    /// sets share comes once.
    pub fn among(sets: &'a [EventSet]) -> impl Iterator<Item = (usize, Self)> {
        let mut seen = HashSet::new();
        let all = sets.iter().enumerate().flat_map(|(number, set)| {
            set.lacking_previous().map(move |at| (number, MissingPrevious { chunk: &set.chunk, at }))
        });
        all.filter(move |(_, missing)| {
            sets.len() == 1 || seen.insert(std::ptr::from_ref(missing.event()).addr())
        })
    }

    /// The event.
    pub fn event(self) -> &'a Event {
        &self.chunk.events[self.at]
    }

    /// Keeps the previous value until the slowest watcher has sent the event.
    pub fn share(self, record: Option<Bytes>) {
        self.chunk.set_previous(self.at, record);
    }
}

/// Kinds of events that a watcher does not want.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Filter {
    pub(crate) no_put: bool,
    pub(crate) no_delete: bool,
}

impl Filter {
    pub(crate) fn passes(self, event: &Event) -> bool {
        match event.kind {
            EventKind::Put => !self.no_put,
            EventKind::Delete => !self.no_delete,
        }
    }

    /// A small index for each filter, to cache one event set per filter.
    pub(crate) fn variant(self) -> usize {
        usize::from(self.no_put) + 2 * usize::from(self.no_delete)
    }
}

/// Number of different filters; see [`Filter::variant`].
const FILTER_VARIANTS: usize = 4;

/// The events that match one range, with one lazily built set per filter.
pub(crate) struct Variants<'a> {
    chunk: &'a Arc<Chunk>,
    matching: &'a [u32],
    made: [Option<Option<EventSet>>; FILTER_VARIANTS],
}

impl<'a> Variants<'a> {
    pub(crate) fn new(chunk: &'a Arc<Chunk>, matching: &'a [u32]) -> Self {
        Variants { chunk, matching, made: [const { None }; FILTER_VARIANTS] }
    }

    /// The events that `filter` lets through; `None` when there are none.
    pub(crate) fn get(&mut self, filter: Filter) -> Option<&EventSet> {
        let made = &mut self.made[filter.variant()];
        made.get_or_insert_with(|| {
            let picks = if filter == Filter::default() {
                Picks::new(self.matching)
            } else {
                let events = self.chunk.events();
                let passes = |at: &u32| filter.passes(&events[*at as usize]);
                Picks::new(&self.matching.iter().copied().filter(passes).collect::<Vec<u32>>())
            };
            picks.map(|picks| EventSet::new(self.chunk.clone(), picks))
        })
        .as_ref()
    }
}

//! Events shared among watchers.
//!
//! Thousands of watchers may get the same event. What they share is a [`Chunk`]: the events of one published
//! transaction, or of one read of the history. A watcher's [`EventSet`] is a reference to the chunk and the
//! positions of the events that match it ([`Picks`]), which in turn are shared among the watchers of one range.

use crate::{History, HistoryError, budget::Budget};
use bytes::Bytes;
use oxetcd_api::{Event, EventKind};
use std::{
    collections::HashSet,
    ops::Range,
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
enum Picks {
    /// Consecutive events from this position on. This is by far the most common, so it costs no allocation.
    From(u32),
    Scattered(Arc<Spans>),
}

/// Several stretches of consecutive events. Their list counts against the budget.
#[derive(Debug)]
struct Spans {
    /// For each span, the number of picked events before it, and its first position in the chunk.
    starts: Box<[(u32, u32)]>,
    budget: Arc<Budget>,
}

impl Drop for Spans {
    fn drop(&mut self) {
        self.budget.release(size_of_val(&*self.starts));
    }
}

/// The events of one reply: a cheap reference to events that other watchers share.
#[derive(Clone, Debug)]
pub struct EventSet {
    chunk: Arc<Chunk>,
    picks: Picks,
    len: u32,
    size_bytes: usize,
    /// Whether the watcher has asked for previous values.
    pub(crate) previous: bool,
    /// Whether the watcher allows a revision to be split over several messages.
    pub(crate) fragment: bool,
    /// Whether the last revision has more events, in the next part of the same reply.
    pub(crate) is_continued: bool,
}

impl EventSet {
    /// The set of those `runs` that pass `filter`; `None` if there are none. A run is the positions of events
    /// of one kind, with the size of their records. The runs are in order.
    pub(crate) fn of_runs(
        chunk: &Arc<Chunk>,
        runs: impl Iterator<Item = (Range<u32>, usize)>,
        filter: Filter,
    ) -> Option<Self> {
        let mut runs = runs.filter(|(run, _)| filter.passes(&chunk.events[run.start as usize]));
        let (first, mut size_bytes) = runs.next()?;
        let mut len = first.end - first.start;
        let mut end = first.end;
        let mut later = Vec::new();
        for (run, bytes) in runs {
            if run.start != end {
                later.push((len, run.start));
            }
            len += run.end - run.start;
            size_bytes += bytes;
            end = run.end;
        }
        let picks = if later.is_empty() {
            Picks::From(first.start)
        } else {
            let starts: Box<[_]> = [(0, first.start)].into_iter().chain(later).collect();
            chunk.budget.charge(size_of_val(&*starts));
            Picks::Scattered(Arc::new(Spans { starts, budget: chunk.budget.clone() }))
        };
        size_bytes += len as usize * EVENT_FRAMING_BYTES;
        let chunk = chunk.clone();
        Some(EventSet {
            chunk,
            picks,
            len,
            size_bytes,
            previous: false,
            fragment: false,
            is_continued: false,
        })
    }

    /// The set of all events in `chunk` that pass `filter`; `None` if there are none.
    pub(crate) fn of_all(chunk: &Arc<Chunk>, filter: Filter) -> Option<Self> {
        let runs = chunk.events.iter().zip(0..).map(|(event, at)| (at..at + 1, event.kv.len()));
        EventSet::of_runs(chunk, runs, filter)
    }

    /// Creates a set for the same watcher with a chunk of its own, so that the previous values in `part` are
    /// freed with that set.
    pub(crate) fn with_own(&self, part: Vec<(Event, Option<Bytes>)>, is_continued: bool) -> Self {
        let (events, previous): (Vec<_>, Vec<_>) = part.into_iter().unzip();
        let chunk = Chunk::new(events, &self.chunk.budget);
        for (at, record) in previous.into_iter().enumerate() {
            chunk.set_previous(at, record);
        }
        let own = EventSet::of_all(&Arc::new(chunk), Filter::default()).expect("a part has an event");
        EventSet { previous: self.previous, fragment: self.fragment, is_continued, ..own }
    }

    /// How many events it holds; never 0.
    pub fn len(&self) -> usize {
        self.len as usize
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

    /// The position in the chunk of the set's event number `at`.
    fn position(&self, at: usize) -> usize {
        debug_assert!(at < self.len());
        let (before, first) = match &self.picks {
            Picks::From(first) => (0, *first),
            Picks::Scattered(spans) => {
                spans.starts[spans.starts.partition_point(|(before, _)| *before as usize <= at) - 1]
            }
        };
        first as usize + (at - before as usize)
    }

    pub(crate) fn revision(&self, at: usize) -> i64 {
        self.get(at).0.revision.main
    }

    /// Whether the event at `at` has the same revision as the one before it.
    pub(crate) fn continues_revision(&self, at: usize) -> bool {
        at > 0 && self.revision(at) == self.revision(at - 1)
    }

    /// The revision of the first event above `revision`.
    pub(crate) fn revision_after(&self, revision: i64) -> Option<i64> {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if self.revision(middle) <= revision { (middle + 1, high) } else { (low, middle) };
        }
        (low < self.len()).then(|| self.revision(low))
    }

    pub(crate) fn get(&self, at: usize) -> (&Event, Option<&Bytes>) {
        let at = self.position(at);
        (&self.chunk.events[at], if self.previous { self.chunk.previous(at) } else { None })
    }

    /// The previous value of the event at position `at`: the shared copy, or else read from `history`.
    pub(crate) fn read_previous(
        &self,
        at: usize,
        history: &dyn History,
    ) -> Result<Option<Bytes>, HistoryError> {
        let (event, shared) = self.get(at);
        if self.chunk.lacks_previous(self.position(at)) {
            return history.try_previous(&event.key, event.revision.main);
        }
        Ok(shared.cloned())
    }

    /// The numbers in the chunk of the events whose previous values are wanted, and not looked up yet.
    pub(crate) fn lacking_previous(&self) -> impl Iterator<Item = usize> {
        let wanted = if self.previous { self.len() } else { 0 };
        (0..wanted).map(|at| self.position(at)).filter(|at| self.chunk.lacks_previous(*at))
    }
}

/// An event whose previous value is wanted, and was not looked up yet.
#[derive(Clone, Copy)]
pub struct MissingPrevious<'a> {
    chunk: &'a Chunk,
    at: usize,
}

impl std::fmt::Debug for MissingPrevious<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MissingPrevious").field("at", &self.at).finish_non_exhaustive()
    }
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
    /// The number of different filters.
    pub(crate) const VARIANTS: usize = 4;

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

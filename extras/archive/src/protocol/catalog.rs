//! One history as its listing shows it: which states can be restored, and from which objects.
//!
//! A segment is *reachable* if a complete base of its chain lies within it (either end included), or if it
//! begins where a reachable segment of its chain ends. Its [`Route`] records which. A *span* is a maximal
//! range of restorable states.
//!
//! ```text
//! bases      100                             190
//! segments   101..140   (lost)   171..180   181..200   201..230
//! spans      100..140                        190..230
//! ```
//!
//! Here 171..180 is listed but not reachable. Segments may also overlap, because two members can upload at
//! once.

use super::objects::{Directory, Flow, Object, Objects};
use crate::{
    error::Error,
    format::{HistoryId, Mark, Part, Segment},
};
use std::collections::{BTreeMap, HashMap, HashSet};

/// An object with its size, and the time at which the store received it.
#[derive(Clone, Copy)]
pub(crate) struct Stored<T> {
    pub(crate) object: T,
    pub(crate) bytes: u64,
    pub(crate) modified_us: i64,
}

/// The parts of one upload of a base snapshot, in order; at least one.
#[derive(Clone)]
pub(crate) struct Base(pub(crate) Vec<Stored<Part>>);

impl Base {
    /// A part from which to read the fields that all parts share.
    fn any_part(&self) -> &Part {
        &self.0[0].object
    }

    pub(crate) fn mark(&self) -> Mark {
        self.any_part().mark
    }

    pub(crate) fn chain(&self) -> u32 {
        self.any_part().chain
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.iter().map(|part| part.bytes).sum()
    }

    /// When the store received the base's last part.
    pub(crate) fn modified_us(&self) -> i64 {
        self.0.iter().map(|part| part.modified_us).max().unwrap_or_default()
    }

    /// The number of the first part that is missing.
    fn first_missing_part(&self) -> Option<u32> {
        let is_listed =
            |number: u32| self.0.get(number as usize - 1).is_some_and(|part| part.object.number == number);
        (1..=self.any_part().count).find(|number| !is_listed(*number))
    }

    /// The name pattern of the first part that is missing.
    pub(super) fn missing_part_name(&self) -> Option<String> {
        Some(self.any_part().sibling(self.first_missing_part()?))
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.first_missing_part().is_none()
    }

    /// Whether the upload ran to its end. Parts are uploaded in order, so an interrupted upload lacks the
    /// last one.
    pub(super) fn was_finished(&self) -> bool {
        self.0.last().is_some_and(|part| part.object.number == part.object.count)
    }
}

/// The objects of a history, each kind by ascending index. A segment's index is that of its last entry.
#[derive(Clone)]
pub(crate) struct Catalog {
    pub(crate) id: HistoryId,
    /// All bases, including those whose upload was interrupted.
    pub(crate) bases: Vec<Base>,
    pub(crate) segments: Vec<Stored<Segment>>,
    /// The segments that markers name. They show how far the log went, even if the segments are lost.
    pub(crate) heads: Vec<Segment>,
    /// The revision of the oldest base in the store, even if that is outside the listed scope; 0 without one.
    pub(crate) first_revision: i64,
}

/// How a replay gets to a segment.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    /// The position in `bases` of the base that the replay starts from.
    pub(crate) base: usize,
    /// The position in `segments` of the segment before; `None` if the base is within this segment.
    pub(crate) previous: Option<usize>,
}

/// What [`Catalog::list`] does with an object.
pub(super) enum Select {
    Keep,
    Skip,
    /// Skips the object, and needs none with a higher index.
    Beyond,
}

impl Catalog {
    pub(crate) fn new(id: HistoryId) -> Catalog {
        Catalog { id, bases: Vec::new(), segments: Vec::new(), heads: Vec::new(), first_revision: 0 }
    }

    /// Lists `directory`, and adds the segments and parts that `select` keeps.
    pub(super) async fn list(
        &mut self,
        store: &impl Objects,
        directory: Directory,
        select: impl Fn(&Object) -> Select,
    ) -> Result<(), Error> {
        let mut parts = Vec::new();
        let mut visit = |Stored { object, bytes, modified_us }| match select(&object) {
            Select::Beyond => Flow::Beyond,
            Select::Skip => Flow::Continue,
            Select::Keep => {
                match object {
                    Object::Segment(object) => self.segments.push(Stored { object, bytes, modified_us }),
                    Object::Part(object) => parts.push(Stored { object, bytes, modified_us }),
                    Object::Head(_) => {}
                }
                Flow::Continue
            }
        };
        store.list(directory, &mut visit).await?;
        self.segments.sort_unstable_by_key(|segment| (segment.object.last.index, segment.modified_us));
        self.add_bases(parts);
        Ok(())
    }

    /// Groups `parts` into one base for each upload. Two uploads at one index may differ, so their parts
    /// never mix.
    fn add_bases(&mut self, mut parts: Vec<Stored<Part>>) {
        let upload =
            |part: &Stored<Part>| (part.object.mark.index, part.object.mark.time_us, part.object.upload);
        parts.sort_unstable_by_key(|part| (upload(part), part.object.number));
        self.bases.extend(parts.chunk_by(|a, b| upload(a) == upload(b)).map(|parts| Base(parts.to_vec())));
        self.bases.sort_by_key(|base| (base.mark().index, base.modified_us()));
    }

    /// Maps each chain to the index of its newest complete base before `index`, which the chain's log from
    /// `index` on would need. A chain with a base exactly at `index` needs no earlier one, and is left out.
    pub(super) fn bases_before(&self, index: u64) -> BTreeMap<u32, u64> {
        let mut newest = BTreeMap::new();
        for (_, base) in self.complete_bases() {
            if base.mark().index <= index {
                newest.insert(base.chain(), base.mark().index);
            }
        }
        newest.retain(|_, base_index| *base_index < index);
        newest
    }

    /// Whether `head`'s chain is worth continuing: `head` is reachable, or the chain has a base at or after
    /// it.
    pub(super) fn restores(&self, head: &Segment) -> bool {
        let covers_head = |base: &Base| base.chain() == head.chain && base.mark().index >= head.last.index;
        let ends_at_head = |segment: &Segment| {
            segment.chain == head.chain && segment.last.position() == head.last.position()
        };
        self.complete_bases().any(|(_, base)| covers_head(base))
            || self.reachable_segments().any(|(_, segment)| ends_at_head(&segment.object))
    }

    /// Drops the object `name`, as if it were missing.
    pub(crate) fn remove(&mut self, name: &str) {
        self.segments.retain(|segment| segment.object.name() != name);
        for base in &mut self.bases {
            base.0.retain(|part| part.object.name() != name);
        }
        self.bases.retain(|base| !base.0.is_empty());
    }

    /// Drops the segment `name` if other segments hold its entries too. Returns whether it was dropped.
    pub(crate) fn remove_duplicate(&mut self, name: &str) -> bool {
        let Some(segment) = Segment::parse(name) else { return false };
        let mut rest = self.clone();
        rest.remove(name);
        let holds_first_entry = |other: &Stored<Segment>| {
            let Segment { chain, after, last, .. } = other.object;
            chain == segment.chain && after.index <= segment.after.index && segment.after.index < last.index
        };
        let is_duplicate = rest.segments.iter().any(holds_first_entry)
            && rest.restorable_revisions() == self.restorable_revisions();
        if is_duplicate {
            *self = rest;
        }
        is_duplicate
    }

    fn restorable_revisions(&self) -> Vec<(i64, i64)> {
        self.spans().iter().map(|(first, last)| (first.revision, last.revision)).collect()
    }

    /// The complete bases, with their positions in `bases`.
    pub(crate) fn complete_bases(&self) -> impl DoubleEndedIterator<Item = (usize, &Base)> {
        self.bases.iter().enumerate().filter(|(_, base)| base.is_complete())
    }

    /// For each of `segments`, the route from the newest base whose mark is `usable`; `None` if there is no
    /// route.
    pub(crate) fn routes(&self, usable: impl Fn(Mark) -> bool) -> Vec<Option<Route>> {
        let bases: Vec<_> = self.complete_bases().filter(|(_, base)| usable(base.mark())).collect();
        // The route of a segment that begins at a given chain and position. One pass is enough, because a
        // segment sorts after its predecessor.
        let mut continuations = HashMap::new();
        let mut routes = Vec::with_capacity(self.segments.len());
        for (at, Stored { object: segment, .. }) in self.segments.iter().enumerate() {
            let route = match newest_base_within(&bases, segment) {
                Some(base) => Some(Route { base, previous: None }),
                None => continuations.get(&(segment.chain, segment.after.position())).copied(),
            };
            if let Some(Route { base, .. }) = route {
                continuations
                    .insert((segment.chain, segment.last.position()), Route { base, previous: Some(at) });
            }
            routes.push(route);
        }
        routes
    }

    /// The segments that have a route from any base, in order.
    pub(super) fn reachable_segments(&self) -> impl Iterator<Item = (Route, &Stored<Segment>)> {
        let routes = self.routes(|_| true);
        routes.into_iter().zip(&self.segments).filter_map(|(route, segment)| Some((route?, segment)))
    }

    /// The first and last marks of each span, in order.
    pub(crate) fn spans(&self) -> Vec<(Mark, Mark)> {
        let mut ranges: Vec<_> = self.complete_bases().map(|(_, base)| (base.mark(), base.mark())).collect();
        let mut reached_ends = HashSet::new();
        for (route, Stored { object: segment, .. }) in self.reachable_segments() {
            // A segment with a reachable predecessor is restorable from its start, even if it holds a later
            // base.
            let has_predecessor = reached_ends.contains(&(segment.chain, segment.after.position()));
            let first = match self.oldest_base_within(segment, route) {
                Some(base) if !has_predecessor => base.mark(),
                _ => segment.after,
            };
            ranges.push((first, segment.last));
            reached_ends.insert((segment.chain, segment.last.position()));
        }
        merge_ranges(ranges)
    }

    /// The oldest complete base of `segment`'s chain within the segment. The search goes back from the base
    /// of `route`.
    fn oldest_base_within(&self, segment: &Segment, route: Route) -> Option<&Base> {
        let newest_first = self.bases[..=route.base].iter().rev();
        let within = newest_first.take_while(|base| base.mark().index >= segment.after.index);
        within.filter(|base| base.chain() == segment.chain && base.is_complete()).last()
    }

    /// The earliest mark of the first base and the first segment, restorable or not.
    pub(super) fn oldest(&self) -> Option<Mark> {
        let base = self.bases.first().map(Base::mark);
        let segment = self.segments.first().map(|segment| segment.object.after);
        [base, segment].into_iter().flatten().min_by_key(|mark| mark.index)
    }

    /// The furthest mark that the history is known to have reached, restorable or not; index 0 for an empty
    /// history.
    pub(crate) fn newest(&self) -> Mark {
        let segment = self.segments.last().map(|segment| segment.object.last);
        let head = self.heads.last().map(|head| head.last);
        let base = self.complete_bases().next_back().map(|(_, base)| base.mark());
        [segment, head, base].into_iter().flatten().max_by_key(|mark| mark.index).unwrap_or_default()
    }
}

/// Finds the newest of `bases` that is of `segment`'s chain and within the segment. Returns its position in
/// the catalog.
fn newest_base_within(bases: &[(usize, &Base)], segment: &Segment) -> Option<usize> {
    let end = bases.partition_point(|(_, base)| base.mark().index <= segment.last.index);
    let mut within =
        bases[..end].iter().rev().take_while(|(_, base)| base.mark().index >= segment.after.index);
    within.find(|(_, base)| base.chain() == segment.chain).map(|(at, _)| *at)
}

/// Merges ranges that overlap, or between which no revision is missing. A restart may begin a new chain at a
/// later index but the same revision, which is no gap to a user.
fn merge_ranges(mut ranges: Vec<(Mark, Mark)>) -> Vec<(Mark, Mark)> {
    ranges.sort_by_key(|(first, _)| first.index);
    let mut spans: Vec<(Mark, Mark)> = Vec::new();
    for (first, last) in ranges {
        match spans.last_mut() {
            Some((_, end)) if first.index <= end.index || first.revision == end.revision => {
                if last.index > end.index {
                    *end = last;
                }
            }
            _ => spans.push((first, last)),
        }
    }
    spans
}

//! One history as its listing shows it: which states can be reached, by which objects, and what is missing.

use super::objects::{Flow, Folder, Object, Objects};
use crate::{
    error::{Damage, Error},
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
    fn part(&self) -> &Part {
        &self.0[0].object
    }

    pub(crate) fn mark(&self) -> Mark {
        self.part().mark
    }

    pub(crate) fn chain(&self) -> u32 {
        self.part().chain
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.iter().map(|part| part.bytes).sum()
    }

    /// When the store received its last part.
    pub(crate) fn modified_us(&self) -> i64 {
        self.0.iter().map(|part| part.modified_us).max().unwrap_or_default()
    }

    /// The number of the first part that is missing.
    fn missing(&self) -> Option<u32> {
        let has =
            |number: u32| self.0.get(number as usize - 1).is_some_and(|part| part.object.number == number);
        (1..=self.part().count).find(|number| !has(*number))
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing().is_none()
    }
}

/// The objects of a history, each kind by ascending index.
#[derive(Clone)]
pub(crate) struct Catalog {
    pub(crate) id: HistoryId,
    /// Includes uploads that were interrupted.
    pub(crate) bases: Vec<Base>,
    pub(crate) segments: Vec<Stored<Segment>>,
    pub(crate) heads: Vec<Segment>,
}

/// How a replay gets to a segment.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    /// The position in `bases` of the base that it starts from.
    pub(crate) base: usize,
    /// The position in `segments` of the segment before; `None` if the base is within this one.
    pub(crate) previous: Option<usize>,
}

impl Catalog {
    pub(crate) fn new(id: HistoryId) -> Catalog {
        Catalog { id, bases: Vec::new(), segments: Vec::new(), heads: Vec::new() }
    }

    /// Adds the objects of a folder for which `select` returns [`Flow::Continue`].
    pub(super) async fn list(
        &mut self,
        store: &impl Objects,
        folder: Folder,
        select: impl Fn(&Object) -> Option<Flow>,
    ) -> Result<(), Error> {
        let mut parts = Vec::new();
        let mut visit = |Stored { object, bytes, modified_us }| {
            let flow = select(&object);
            match object {
                _ if flow != Some(Flow::Continue) => {}
                Object::Segment(object) => self.segments.push(Stored { object, bytes, modified_us }),
                Object::Part(object) => parts.push(Stored { object, bytes, modified_us }),
                Object::Head(_) => {}
            }
            flow.unwrap_or(Flow::Continue)
        };
        store.list(folder, &mut visit).await?;
        self.segments.sort_unstable_by_key(|segment| (segment.object.last.index, segment.modified_us));
        let upload =
            |part: &Stored<Part>| (part.object.mark.index, part.object.mark.time_us, part.object.upload);
        parts.sort_unstable_by_key(|part| (upload(part), part.object.number));
        self.bases.extend(parts.chunk_by(|a, b| upload(a) == upload(b)).map(|parts| Base(parts.to_vec())));
        self.bases.sort_by_key(|base| (base.mark().index, base.modified_us()));
        Ok(())
    }

    /// For each chain that has complete bases before `index` and none at it, the index of the newest. Its log from `index` on
    /// needs that one.
    pub(super) fn bases_before(&self, index: u64) -> BTreeMap<u32, u64> {
        let bases = self.complete_bases().map(|(_, base)| (base.chain(), base.mark().index));
        let mut newest: BTreeMap<_, _> = bases.filter(|(_, at)| *at <= index).collect();
        newest.retain(|_, at| *at < index);
        newest
    }

    /// Whether the state at `head` or a later one can be restored, and so can the segments that continue it.
    pub(super) fn restores(&self, head: &Segment) -> bool {
        let mut routed = self.routes(|_| true).into_iter().zip(&self.segments);
        let is_head =
            |segment: Segment| (segment.chain, segment.last.position()) == (head.chain, head.last.position());
        self.complete_bases()
            .any(|(_, base)| base.chain() == head.chain && base.mark().index >= head.last.index)
            || routed.any(|(route, segment)| route.is_some() && is_head(segment.object))
    }

    /// Drops the object `name`, as if it were missing.
    pub(crate) fn remove(&mut self, name: &str) {
        self.segments.retain(|segment| segment.object.name() != name);
        self.bases.iter_mut().for_each(|base| base.0.retain(|part| part.object.name() != name));
        self.bases.retain(|base| !base.0.is_empty());
    }

    /// Drops the segment `name` if the others hold its entries too. Returns whether it did.
    pub(crate) fn remove_duplicate(&mut self, name: &str) -> bool {
        let Some(segment) = Segment::parse(name) else { return false };
        let mut rest = self.clone();
        rest.remove(name);
        let revisions = |catalog: &Catalog| -> Vec<_> {
            catalog.spans().iter().map(|(first, last)| (first.revision, last.revision)).collect()
        };
        let covers = |other: &Stored<Segment>| {
            let Segment { chain, after, last, .. } = other.object;
            chain == segment.chain && after.index <= segment.after.index && segment.after.index < last.index
        };
        let is_duplicate = rest.segments.iter().any(covers) && revisions(&rest) == revisions(self);
        if is_duplicate {
            *self = rest;
        }
        is_duplicate
    }

    /// The complete bases, with their positions in `bases`.
    pub(crate) fn complete_bases(&self) -> impl DoubleEndedIterator<Item = (usize, &Base)> {
        self.bases.iter().enumerate().filter(|(_, base)| base.is_complete())
    }

    /// For each segment, the route from the newest base whose mark is `usable`.
    pub(crate) fn routes(&self, usable: impl Fn(Mark) -> bool) -> Vec<Option<Route>> {
        let bases: Vec<_> = self.complete_bases().filter(|(_, base)| usable(base.mark())).collect();
        let mut reached = HashMap::new();
        let route = |(at, segment): (usize, &Stored<Segment>)| {
            let Segment { chain, after, last, .. } = segment.object;
            let earlier = &bases[..bases.partition_point(|(_, base)| base.mark().index <= last.index)];
            let mut within = earlier.iter().rev().take_while(|(_, base)| base.mark().index >= after.index);
            let route = match within.find(|(_, base)| base.chain() == chain) {
                Some((base, _)) => Some(Route { base: *base, previous: None }),
                None => reached.get(&(chain, after.position())).copied(),
            }?;
            reached.insert((chain, last.position()), Route { previous: Some(at), ..route });
            Some(route)
        };
        self.segments.iter().enumerate().map(route).collect()
    }

    /// The first and last marks of each stretch that can be restored, in order.
    pub(crate) fn spans(&self) -> Vec<(Mark, Mark)> {
        let mut pieces: Vec<_> = self.complete_bases().map(|(_, base)| (base.mark(), base.mark())).collect();
        let mut ends = HashSet::new();
        for (route, segment) in self.routes(|_| true).into_iter().zip(&self.segments) {
            let (Some(route), Segment { chain, after, last, .. }) = (route, segment.object) else { continue };
            // A segment whose predecessor can be reached is restorable from its start, also if it holds a later base.
            let is_continued = ends.contains(&(chain, after.position()));
            let within =
                self.bases[..=route.base].iter().rev().take_while(|base| base.mark().index >= after.index);
            let first = within.filter(|base| base.chain() == chain && base.is_complete()).last();
            pieces.push((first.filter(|_| !is_continued).map_or(after, Base::mark), last));
            ends.insert((chain, last.position()));
        }
        pieces.sort_by_key(|(first, _)| first.index);
        let mut spans: Vec<(Mark, Mark)> = Vec::new();
        for (first, last) in pieces {
            match spans.last_mut() {
                // A restart begins a new chain, at the same revision if the stop was clean.
                Some((_, end)) if first.index <= end.index || first.revision == end.revision => {
                    *end = if last.index > end.index { last } else { *end };
                }
                _ => spans.push((first, last)),
            }
        }
        spans
    }

    /// The objects that are missing although others refer to them, each with the mark at which it ends.
    pub(crate) fn missing(&self) -> Vec<(Mark, Damage)> {
        let log = || self.segments.iter().map(|segment| &segment.object);
        let ends: HashSet<_> = log().map(|segment| segment.last.position()).collect();
        let complete: HashSet<_> = self.complete_bases().map(|(_, base)| base.mark().index).collect();
        let oldest = complete.iter().min().copied().unwrap_or(u64::MAX);
        let mut starts = HashMap::new();
        let bases = self.bases.iter().map(|base| (base.chain(), base.mark().index));
        for (chain, index) in bases.chain(log().map(|segment| (segment.chain, segment.last.index))) {
            starts.entry(chain).and_modify(|start| *start = index.min(*start)).or_insert(index);
        }
        let mut missing = BTreeMap::new();
        for segment in log().chain(&self.heads) {
            let Segment { chain, after, last, base, .. } = *segment;
            if !segment.is_empty() && !ends.contains(&last.position()) && last.index >= oldest {
                missing.insert((last.index, "log"), (last, segment.name()));
            }
            if !ends.contains(&after.position())
                && starts.get(&chain).is_some_and(|start| *start < after.index)
            {
                missing.entry((after.index, "log")).or_insert_with(|| (after, self.id.segment_at(after)));
            }
            // Retention keeps the segments around the oldest base, which still name its predecessor.
            let is_kept = base > oldest || last.index < oldest && ends.contains(&last.position());
            if base != 0 && !complete.contains(&base) && is_kept {
                missing.entry((base, "base")).or_insert_with(|| (after, self.missing_base(base)));
            }
        }
        // Parts are uploaded in order, so an interrupted upload lacks the last one.
        for base in self.bases.iter().filter(|base| !complete.contains(&base.mark().index)) {
            if base.0.last().is_some_and(|last| last.object.number == last.object.count) {
                missing
                    .insert((base.mark().index, "base"), (base.mark(), self.missing_base(base.mark().index)));
            }
        }
        // The newest state was logged before its chain had a base, and none has followed.
        let (newest, reached) = (self.newest(), self.spans().last().map(|(_, last)| *last));
        let is_logged = ends.contains(&newest.position());
        let is_behind =
            |reached: Mark| reached.index < newest.index && (is_logged || reached.revision < newest.revision);
        if reached.is_none_or(is_behind)
            && missing.values().all(|(mark, _)| reached.is_some_and(|end| mark.index <= end.index))
        {
            missing.insert((newest.index, "base"), (newest, format!("{}/*", self.id.bases())));
        }
        missing.into_values().map(|(mark, name)| (mark, Damage::Missing(name))).collect()
    }

    fn missing_base(&self, index: u64) -> String {
        let base =
            self.bases.iter().filter(|base| base.mark().index == index).max_by_key(|base| base.0.len());
        base.and_then(|base| Some(base.part().sibling(base.missing()?)))
            .unwrap_or_else(|| self.id.base_at(index))
    }

    /// The furthest mark that the history is known to have reached.
    pub(crate) fn newest(&self) -> Mark {
        let base = self.complete_bases().next_back().map(|(_, base)| base.mark());
        let log = self.segments.last().map(|segment| &segment.object).into_iter().chain(self.heads.last());
        log.map(|segment| segment.last).chain(base).max_by_key(|mark| mark.index).unwrap_or_default()
    }
}

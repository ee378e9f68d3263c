//! Finds the objects that a history has lost, from its listing alone.
//!
//! Names refer to other objects: a marker to its segment, a segment to its predecessor and to a base, and a
//! part to the other parts. A dangling reference is a loss, unless retention, the start of a chain or an
//! interrupted upload explains it.

use super::catalog::Catalog;
use crate::{
    error::Damage,
    format::{Mark, Segment},
};
use std::collections::{BTreeMap, HashMap, HashSet};

/// At one index, a missing base is reported before a missing segment.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Base,
    Segment,
}

/// Lookup tables of the objects that are listed.
struct Present {
    /// The positions at which a segment ends.
    segment_ends: HashSet<(u64, u64)>,
    /// The indexes of the complete bases.
    bases: HashSet<u64>,
    /// The lowest of `bases`, before which retention may have deleted anything; `u64::MAX` without a base.
    horizon: u64,
    /// For each chain, the lowest index at which one of its objects ends.
    chain_starts: HashMap<u32, u64>,
}

impl Present {
    fn new(catalog: &Catalog) -> Present {
        let segments = || catalog.segments.iter().map(|segment| &segment.object);
        let bases: HashSet<u64> = catalog.complete_bases().map(|(_, base)| base.mark().index).collect();
        let mut chain_starts = HashMap::new();
        let base_ends = catalog.bases.iter().map(|base| (base.chain(), base.mark().index));
        for (chain, index) in base_ends.chain(segments().map(|segment| (segment.chain, segment.last.index))) {
            let start = chain_starts.entry(chain).or_insert(index);
            *start = index.min(*start);
        }
        Present {
            segment_ends: segments().map(|segment| segment.last.position()).collect(),
            horizon: bases.iter().min().copied().unwrap_or(u64::MAX),
            bases,
            chain_starts,
        }
    }

    fn has_segment_ending_at(&self, mark: Mark) -> bool {
        self.segment_ends.contains(&mark.position())
    }

    /// Whether the segment that a marker names is lost. The empty head that starts a chain never had an
    /// object.
    fn lacks_segment(&self, head: &Segment) -> bool {
        !head.is_empty() && !self.has_segment_ending_at(head.last) && head.last.index >= self.horizon
    }

    /// Whether the segment before `segment` is lost. Only an older object of the chain shows that there
    /// should be one.
    fn lacks_predecessor(&self, segment: &Segment) -> bool {
        let has_older_object =
            self.chain_starts.get(&segment.chain).is_some_and(|start| *start < segment.after.index);
        has_older_object && !self.has_segment_ending_at(segment.after)
    }

    /// Whether the base that `segment` names is lost.
    ///
    /// Retention keeps the segments around the oldest base, and they still name the deleted base before it.
    /// So a base before the horizon counts as lost only if the segment is listed, and would have been deleted
    /// with that base.
    fn lacks_base(&self, segment: &Segment) -> bool {
        let names_base = segment.base != 0;
        let has_outlived_base = segment.last.index < self.horizon && self.has_segment_ending_at(segment.last);
        let should_exist = segment.base > self.horizon || has_outlived_base;
        names_base && should_exist && !self.bases.contains(&segment.base)
    }
}

impl Catalog {
    /// The objects that are missing although others refer to them, by index. Each comes with the mark at
    /// which it ends or, for a base known only by its index, the start of the first segment that names it.
    pub(crate) fn missing(&self) -> Vec<(Mark, Damage)> {
        let present = Present::new(self);
        // Several references may reveal one loss. An exact name or mark replaces an inferred one.
        let mut missing = BTreeMap::new();
        for segment in self.segments.iter().map(|segment| &segment.object).chain(&self.heads) {
            let Segment { after, last, base, .. } = *segment;
            if present.lacks_segment(segment) {
                missing.insert((last.index, Kind::Segment), (last, segment.name()));
            }
            if present.lacks_predecessor(segment) {
                missing
                    .entry((after.index, Kind::Segment))
                    .or_insert_with(|| (after, self.id.segment_at(after)));
            }
            if present.lacks_base(segment) {
                missing.entry((base, Kind::Base)).or_insert_with(|| (after, self.missing_base_name(base)));
            }
        }
        for base in &self.bases {
            let mark = base.mark();
            let has_lost_part = base.was_finished() && !present.bases.contains(&mark.index);
            if has_lost_part {
                missing.insert((mark.index, Kind::Base), (mark, self.missing_base_name(mark.index)));
            }
        }
        let last_loss = missing.values().map(|(mark, _)| mark.index).max();
        if self.lacks_first_base(&present, last_loss) {
            let newest = self.newest();
            missing.insert((newest.index, Kind::Base), (newest, format!("{}/*", self.id.bases())));
        }
        missing.into_values().map(|(mark, name)| (mark, Damage::Missing(name))).collect()
    }

    /// Whether the newest state cannot be restored, and the losses up to the index `last_loss` do not explain
    /// that. The state was then logged before its chain had a base, and no base has followed.
    fn lacks_first_base(&self, present: &Present, last_loss: Option<u64>) -> bool {
        let Some((_, reached)) = self.spans().pop() else { return last_loss.is_none() };
        let newest = self.newest();
        // A new chain's marker alone, at a revision that can be restored, adds nothing.
        let has_more_data = present.has_segment_ending_at(newest) || reached.revision < newest.revision;
        let is_explained = last_loss.is_some_and(|index| index > reached.index);
        reached.index < newest.index && has_more_data && !is_explained
    }

    /// The name pattern to report for the base at `index`: a part that its fullest upload lacks, or else the
    /// whole base.
    fn missing_base_name(&self, index: u64) -> String {
        let uploads = self.bases.iter().filter(|base| base.mark().index == index);
        let fullest = uploads.max_by_key(|base| base.0.len());
        fullest.and_then(|base| base.missing_part_name()).unwrap_or_else(|| self.id.base_at(index))
    }
}

/// Whether `damage` concerns a base, rather than a segment.
pub(super) fn is_base(damage: &Damage) -> bool {
    damage.name().contains("/base/")
}

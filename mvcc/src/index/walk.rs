//! Walks over a range of the index.
//!
//! A leaf knows its number of live keys, its last change, and its last creation or deletion. So a walk passes
//! over leaves of deleted or unchanged keys, and counts whole leaves that were at most updated, without
//! looking at their contents.

use super::{
    Index,
    history::{At, KeyVersion},
    leaf::{KeyRef, LEAF_KEYS, Leaf, Summary},
    span::Span,
    tree::Tree,
};
use crate::work::Work;
use std::ops::{ControlFlow, Range};

/// Approximate number of keys that a reader visits per hold of the lock.
pub(crate) const WALK_KEYS: usize = LEAF_KEYS;
/// The cost of reaching a leaf, in steps. Visiting one key is one step.
const LEAF_STEPS: usize = 4;
/// Steps of a count under one hold of the lock.
const COUNT_STEPS: usize = 1024;

/// An iterator over a range, ascending or descending, that locks the index per batch.
pub(crate) struct Walk<'a> {
    index: &'a Index,
    span: Span<'a>,
    at: At,
    descending: bool,
    modified_from: i64,
    skips: Option<&'a dyn Fn(&Summary) -> bool>,
    /// Where to resume: the next key when ascending, the exclusive upper bound when descending.
    next: Option<Vec<u8>>,
    /// The cost of the last batch, in keys visited.
    steps: usize,
}

impl<'a> Walk<'a> {
    /// An ascending walk over the keys of `span` that are live at `at`, which must be pinned.
    pub(crate) fn new(index: &'a Index, span: Span<'a>, at: impl Into<At>) -> Self {
        Walk {
            index,
            span,
            at: at.into(),
            descending: false,
            modified_from: 0,
            skips: None,
            next: None,
            steps: 0,
        }
    }

    /// Reverses the direction of the walk if `descending` is set.
    pub(crate) fn descending_if(self, descending: bool) -> Self {
        Walk { descending, ..self }
    }

    /// Allows the walk to leave out keys that were last modified before `revision`.
    pub(crate) fn modified_from(self, revision: i64) -> Self {
        Walk { modified_from: revision, ..self }
    }

    /// Lets the walk skip leaves for whose summary `skips` returns `true`. Only a leaf that is wholly inside
    /// the range, and unchanged since the walk's revision, can be skipped.
    pub(crate) fn skipping(self, skips: &'a dyn Fn(&Summary) -> bool) -> Self {
        Walk { skips: Some(skips), ..self }
    }

    /// Passes all live keys to `visit`, under the lock, until it breaks or the budget is spent.
    pub(crate) fn run(
        mut self,
        work: &Work<'_>,
        mut visit: impl FnMut(KeyRef<'_>, KeyVersion) -> ControlFlow<()>,
    ) {
        loop {
            let has_more = self.next(WALK_KEYS, &mut visit);
            if !(work.spend(self.steps) && has_more) {
                return;
            }
        }
    }

    /// Passes the live keys among the next `keys_max` or so to `visit`, under the lock. `false` at the end of
    /// the range, or when `visit` breaks.
    pub(crate) fn next(
        &mut self,
        keys_max: usize,
        mut visit: impl FnMut(KeyRef<'_>, KeyVersion) -> ControlFlow<()>,
    ) -> bool {
        let Walk { at, descending, modified_from, skips, .. } = *self;
        let mut visited = 0;
        let has_more = self.next_leaves(keys_max, &mut |leaf, inside| {
            if leaf.newest() < modified_from || leaf.live_at(at) == Some(0) {
                return ControlFlow::Continue(0);
            }
            if let Some(skips) = skips
                && inside.len() == leaf.len()
                && leaf.newest() <= at.complete()
                && leaf.summary(&mut visited).is_some_and(skips)
            {
                return ControlFlow::Continue(std::mem::take(&mut visited));
            }
            for number in inside.clone() {
                let number = if descending { inside.start + inside.end - 1 - number } else { number };
                visited += 1;
                if let Some(key_version) = leaf.history(number).at(at) {
                    visit(leaf.key(number), key_version)?;
                }
            }
            ControlFlow::Continue(std::mem::take(&mut visited))
        });
        self.steps += visited;
        has_more
    }

    /// Counts the live keys of the range.
    pub(crate) fn count(mut self, work: &Work<'_>) -> i64 {
        let at = self.at;
        let mut count = 0;
        loop {
            let has_more = self.next_leaves(COUNT_STEPS, &mut |leaf, inside| {
                if let Some(live) = leaf.live_at(at).filter(|_| inside.len() == leaf.len()) {
                    count += i64::from(live);
                    return ControlFlow::Continue(0);
                }
                count +=
                    inside.clone().filter(|number| leaf.history(*number).at(at).is_some()).count() as i64;
                ControlFlow::Continue(inside.len())
            });
            if !(work.spend(self.steps) && has_more) {
                return count;
            }
        }
    }

    /// Passes leaves to `visit`, each with its part that is inside the range, until they have cost
    /// `steps_max`. `visit` returns the number of keys that it looked at.
    pub(super) fn next_leaves(
        &mut self,
        steps_max: usize,
        visit: &mut impl FnMut(&Leaf, Range<usize>) -> ControlFlow<(), usize>,
    ) -> bool {
        self.steps = LEAF_STEPS;
        if self.span.is_empty() {
            return false;
        }
        let tree = self.index.tree.read();
        self.next = if self.descending {
            self.descend(&tree, steps_max, visit)
        } else {
            self.ascend(&tree, steps_max, visit)
        };
        self.next.is_some()
    }

    fn ascend(
        &mut self,
        tree: &Tree,
        steps_max: usize,
        visit: &mut impl FnMut(&Leaf, Range<usize>) -> ControlFlow<(), usize>,
    ) -> Option<Vec<u8>> {
        let from = self.next.as_deref().unwrap_or(self.span.start);
        let mut after = tree.leaves_after(from);
        let mut leaf = tree.leaf(from);
        let mut start = leaf.count_below(from);
        loop {
            let next =
                after.next().filter(|(bound, _)| self.span.end.is_none_or(|end| bound.as_slice() < end));
            let end =
                self.span.end.filter(|_| next.is_none()).map_or(leaf.len(), |end| leaf.count_below(end));
            self.steps += LEAF_STEPS + visit(leaf, start..end).continue_value()?;
            let (bound, next) = next?;
            if self.steps >= steps_max {
                return Some(bound.as_slice().to_vec());
            }
            (leaf, start) = (next, 0);
        }
    }

    fn descend(
        &mut self,
        tree: &Tree,
        steps_max: usize,
        visit: &mut impl FnMut(&Leaf, Range<usize>) -> ControlFlow<(), usize>,
    ) -> Option<Vec<u8>> {
        let upper = self.next.as_deref().or(self.span.end);
        for (bound, leaf) in tree.leaves_before(upper) {
            let start = leaf.count_below(self.span.start);
            let end = upper.map_or(leaf.len(), |upper| leaf.count_below(upper));
            self.steps += LEAF_STEPS + visit(leaf, start..end.max(start)).continue_value()?;
            if bound.as_slice() <= self.span.start {
                return None;
            }
            if self.steps >= steps_max {
                return Some(bound.as_slice().to_vec());
            }
        }
        None
    }
}

//! Lookups of single keys in one tree, through the cache.

use super::{
    cold::Timed,
    file::{DbFile, Holds},
};
use crate::{
    Result,
    format::precedes,
    page::{Bounds, Page},
    walk::{MAX_DEPTH, Root},
};
use std::sync::Arc;

/// Remembers the path to the last key: the records of a range often share a leaf, and nearly always a branch.
pub(super) struct Lookup<'a> {
    file: &'a DbFile,
    source: &'a Timed<'a>,
    bounds: Bounds,
    holds: Holds,
    /// From the root down, each with the result of its last search; never empty.
    path: Vec<(Arc<Page>, usize)>,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(
        file: &'a DbFile,
        source: &'a Timed<'a>,
        bounds: Bounds,
        root: Root,
        holds: Holds,
    ) -> Result<Self> {
        let root = match root {
            Root::Page(id) => file.page(source, bounds, id, holds)?,
            Root::Inline(leaf) => Arc::new(Page::inline(leaf)?),
        };
        Ok(Lookup { file, source, bounds, holds, path: vec![(root, 0)] })
    }

    /// The leaf that holds `key`, and the key's index in it.
    pub(super) fn find(&mut self, key: &[u8]) -> Result<Option<(&Page, usize)>> {
        let is_next = self.is_next(key) || self.descend(key).map(|()| self.is_next(key))?;
        let depth = self.path.len() - 1;
        let (leaf, hint) = &mut self.path[depth];
        *hint = if is_next { *hint + 1 } else { leaf.up_to_from(key, *hint) };
        Ok(hint.checked_sub(1).filter(|at| is_next || leaf.key(*at) == key).map(|at| (&**leaf, at)))
    }

    /// The overflow pages of the last key's leaf.
    pub(super) fn leaf_overflow(&self) -> u32 {
        self.path[self.path.len() - 1].0.overflow()
    }

    /// The id of the leaf for `key`, which is not read. All leaves are as deep as that of the last key.
    /// `None` if the tree is a single leaf, or a branch cannot be read.
    pub(super) fn leaf_of(&self, key: &[u8]) -> Option<u64> {
        let child = |page: &Page| {
            (!page.is_leaf() && page.count() > 0).then(|| page.child(page.up_to(key).saturating_sub(1)))
        };
        (2..self.path.len()).try_fold(child(&self.path[0].0)?, |id, _| {
            child(&*self.file.page(self.source, self.bounds, id, self.holds).ok()?)
        })
    }

    /// Whether `key` directly follows the last one in its leaf, or begins a leaf that was just reached.
    fn is_next(&self, key: &[u8]) -> bool {
        self.path
            .last()
            .is_some_and(|(page, at)| page.is_leaf() && *at < page.count() && page.key(*at) == key)
    }

    /// Makes the path end in the leaf for `key`.
    fn descend(&mut self, key: &[u8]) -> Result<()> {
        let spans = |page: &Page| {
            page.count() > 0 && !precedes(key, page.key(0)) && !precedes(page.key(page.count() - 1), key)
        };
        let mut depth = self.path.iter().rposition(|(page, _)| spans(page)).unwrap_or(0);
        while !self.path[depth].0.is_leaf() {
            let (branch, hint) = &mut self.path[depth];
            if branch.count() == 0 {
                return Err(branch.damage("a branch without children"));
            }
            if depth >= MAX_DEPTH {
                return Err(branch.damage("pages nested too deep"));
            }
            *hint = branch.up_to_from(key, *hint);
            let id = branch.child(hint.saturating_sub(1));
            depth += 1;
            if self.path.get(depth).is_none_or(|(page, _)| page.id() != id) {
                self.path.truncate(depth);
                self.path.push((self.file.page(self.source, self.bounds, id, self.holds)?, 0));
            }
        }
        Ok(())
    }
}

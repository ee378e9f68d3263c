//! The index: from a key to the revisions of its records.
//!
//! One tree under one lock, which is held only briefly: by a writer for one key, and by a range reader ([`Walk`]) for
//! one batch of keys, after which it resumes by key. Changes between batches do not affect the reader: it ignores newer
//! versions, and those that it needs are not compacted while its revision is pinned.

use crate::{
    history::{History, KeyVersion},
    leaf::{KeyRef, LEAF_KEYS, Leaf},
    log::{Entry, Garbage},
    span::Span,
    tree::Tree,
};
use oxetcd_api::Revision;
use parking_lot::RwLock;
use std::{
    ops::ControlFlow,
    sync::atomic::{AtomicI64, Ordering},
};

/// Approximate number of keys that a reader visits per hold of the lock.
pub(crate) const WALK_KEYS: usize = LEAF_KEYS;
/// Keys or whole leaves that a reader counts under one hold of the lock.
const COUNT_STEPS: usize = 512;

/// All keys that are live or have versions that are not compacted away.
#[derive(Default)]
pub(crate) struct Index {
    tree: RwLock<Tree>,
    /// Number of keys that are live now.
    live: AtomicI64,
}

/// What a put changed in the index.
pub(crate) struct Put {
    /// The fields of the new record.
    pub(crate) key_version: KeyVersion,
    /// Record of the old version if that had a lease.
    pub(crate) leased_before: Option<Revision>,
}

/// Receives each deleted key, its last version, and the sub-revision of its tombstone.
pub(crate) type VisitDeleted<'v> = dyn FnMut(KeyRef<'_>, KeyVersion, u32) + 'v;

impl Index {
    pub(crate) fn new(tree: Tree) -> Self {
        let live = AtomicI64::new(tree.live());
        Index { tree: RwLock::new(tree), live }
    }

    /// Number of live keys.
    pub(crate) fn live(&self) -> i64 {
        self.live.load(Ordering::Relaxed)
    }

    /// The version of `key` that a reader at revision `main` sees.
    pub(crate) fn get(&self, key: &[u8], main: i64) -> Option<KeyVersion> {
        self.tree.read().get(key)?.at(main)
    }

    /// Adds a put of `key`, newer than all existing revisions.
    pub(crate) fn put(&self, key: &[u8], main: i64, sub: u32, leased: bool) -> Put {
        let mut tree = self.tree.write();
        let leaf = tree.leaf_mut(key);
        let (before, key_version) = match leaf.search(key) {
            Ok(at) => leaf.put(at, main, sub, leased),
            Err(at) => {
                let entry = Entry { main, version: 1, sub, leased };
                let history = History::new(main, entry);
                if leaf.is_full() {
                    tree.insert(key, history);
                } else {
                    leaf.insert(at, key, history);
                }
                (None, KeyVersion { revision: entry.revision(), created: main, version: 1, leased })
            }
        };
        drop(tree);
        if before.is_none() {
            self.live.fetch_add(1, Ordering::Relaxed);
        }
        let leased_before = before.filter(|before| before.leased).map(|before| before.revision);
        Put { key_version, leased_before }
    }

    /// Adds tombstones, numbered from (`main`, `sub`), to the live keys in the first leaf of `span`. Returns the key to
    /// continue from.
    pub(crate) fn delete(
        &self,
        span: Span<'_>,
        main: i64,
        sub: u32,
        visit: &mut VisitDeleted<'_>,
    ) -> Option<Vec<u8>> {
        if span.is_empty() {
            return None;
        }
        let mut deleted = 0;
        let mut tree = self.tree.write();
        let leaf = tree.leaf_mut(span.start);
        let end = span.end.map_or(leaf.len(), |end| leaf.count_below(end));
        for at in leaf.count_below(span.start)..end {
            if let Some(before) = leaf.delete(at, main, sub + deleted) {
                visit(leaf.key(at), before, sub + deleted);
                deleted += 1;
            }
        }
        self.live.fetch_sub(i64::from(deleted), Ordering::Relaxed);
        let next = tree.leaves_after(span.start).next().map(|(bound, _)| bound.as_slice());
        next.filter(|next| span.end.is_none_or(|end| *next < end)).map(<[u8]>::to_vec)
    }

    /// The record of `key` that a compaction at `main` keeps.
    pub(crate) fn kept(&self, key: &[u8], main: i64) -> Option<Entry> {
        self.find(key, &|history| history.kept(main))
    }

    /// What `of` finds in the history of `key`.
    pub(crate) fn find(&self, key: &[u8], of: &dyn Fn(&History) -> Option<Entry>) -> Option<Entry> {
        of(self.tree.read().get(key)?)
    }

    /// Passes the histories in `span` that may have changed at or after `main` to `visit`, under one hold of the lock.
    /// `visit` returns the work that it did; each leaf and each key adds one. `false` if it stopped at `work_max`.
    pub(crate) fn changed_since(
        &self,
        span: Span<'_>,
        main: i64,
        work_max: usize,
        visit: &mut dyn FnMut(&History) -> usize,
    ) -> bool {
        let (tree, mut work) = (self.tree.read(), 0);
        let inside = |(bound, _): &(&crate::key::Key, _)| span.end.is_none_or(|end| bound.as_slice() < end);
        let later = tree.leaves_after(span.start).take_while(inside).map(|(_, leaf)| leaf);
        for leaf in std::iter::once(tree.leaf(span.start)).chain(later) {
            work += 1;
            if leaf.newest() >= main {
                let end = span.end.map_or(leaf.len(), |end| leaf.count_below(end));
                for at in leaf.count_below(span.start)..end {
                    work += 1 + visit(leaf.history(at));
                    if work > work_max {
                        return false;
                    }
                }
            }
            if work > work_max {
                return false;
            }
        }
        true
    }

    /// Whether `of` finds anything in the history of any key that was changed up to `main`.
    pub(crate) fn any(&self, main: i64, of: &dyn Fn(&History) -> Option<Entry>) -> bool {
        let everything = Span { start: b"", end: None };
        let (mut walk, mut found) = (Walk::new(self, everything, main, false), false);
        while walk.next_raw(WALK_KEYS, &mut |leaf, at| {
            found = of(leaf.history(at)).is_some();
            if found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        }) {}
        found
    }

    /// Passes the keys from `from` to the end of its leaf to `visit`, deleted ones too. Returns the key to continue from.
    pub(crate) fn histories(
        &self,
        from: &[u8],
        mut visit: impl FnMut(KeyRef<'_>, &History),
    ) -> Option<Vec<u8>> {
        let tree = self.tree.read();
        let leaf = tree.leaf(from);
        (leaf.count_below(from)..leaf.len()).for_each(|at| visit(leaf.key(at), leaf.history(at)));
        tree.leaves_after(from).next().map(|(bound, _)| bound.as_slice().to_vec())
    }

    /// Drops the versions of `keys` that a compaction at `main` removes.
    pub(crate) fn compact<'a>(&self, keys: impl Iterator<Item = &'a [u8]>, main: i64) {
        let mut garbage = Garbage::new();
        let mut tree = self.tree.write();
        for key in keys {
            let leaf = tree.leaf_mut(key);
            if leaf.search(key).is_ok_and(|at| !leaf.compact(at, main, &mut garbage)) {
                tree.remove(key);
            }
        }
        // Release the lock before the garbage is freed.
        drop(tree);
    }
}

/// An iterator over a range, ascending or descending, that locks the index per batch.
pub(crate) struct Walk<'a> {
    index: &'a Index,
    span: Span<'a>,
    main: i64,
    descending: bool,
    /// Where to resume: the next key when ascending, the exclusive upper bound when descending.
    next: Option<Vec<u8>>,
}

impl<'a> Walk<'a> {
    /// A walk over the keys of `span` that are live at revision `main`, which must be pinned.
    pub(crate) fn new(index: &'a Index, span: Span<'a>, main: i64, descending: bool) -> Self {
        Walk { index, span, main, descending, next: None }
    }

    /// Passes the live keys among the next `keys_max` or so to `visit`, under the lock. `false` at the end of the
    /// range, or when `visit` breaks.
    pub(crate) fn next(
        &mut self,
        keys_max: usize,
        mut visit: impl FnMut(KeyRef<'_>, KeyVersion) -> ControlFlow<()>,
    ) -> bool {
        let main = self.main;
        self.next_raw(keys_max, &mut |leaf, at| match leaf.history(at).at(main) {
            Some(key_version) => visit(leaf.key(at), key_version),
            None => ControlFlow::Continue(()),
        })
    }

    fn next_raw(&mut self, keys_max: usize, visit: &mut impl FnMut(&Leaf, usize) -> ControlFlow<()>) -> bool {
        if self.span.is_empty() {
            return false;
        }
        let tree = self.index.tree.read();
        self.next = if self.descending {
            self.descend(&tree, keys_max, visit)
        } else {
            self.ascend(&tree, keys_max, visit)
        };
        self.next.is_some()
    }

    fn ascend(
        &self,
        tree: &Tree,
        keys_max: usize,
        visit: &mut impl FnMut(&Leaf, usize) -> ControlFlow<()>,
    ) -> Option<Vec<u8>> {
        let from = self.next.as_deref().unwrap_or(self.span.start);
        let mut after = tree.leaves_after(from);
        let mut leaf = tree.leaf(from);
        let (mut start, mut seen) = (leaf.count_below(from), 0);
        loop {
            let end = self.span.end.map_or(leaf.len(), |end| leaf.count_below(end));
            for at in start..end {
                if visit(leaf, at).is_break() {
                    return None;
                }
            }
            seen += end - start;
            let (bound, next) = after.next()?;
            if self.span.end.is_some_and(|end| end <= bound.as_slice()) {
                return None;
            }
            if seen >= keys_max {
                return Some(bound.as_slice().to_vec());
            }
            (leaf, start) = (next, 0);
        }
    }

    fn descend(
        &self,
        tree: &Tree,
        keys_max: usize,
        visit: &mut impl FnMut(&Leaf, usize) -> ControlFlow<()>,
    ) -> Option<Vec<u8>> {
        let upper = self.next.as_deref().or(self.span.end);
        let mut seen = 0;
        for (bound, leaf) in tree.leaves_before(upper) {
            let start = leaf.count_below(self.span.start);
            let end = upper.map_or(leaf.len(), |upper| leaf.count_below(upper));
            for at in (start..end).rev() {
                if visit(leaf, at).is_break() {
                    return None;
                }
            }
            seen += end.saturating_sub(start);
            if bound.as_slice() <= self.span.start {
                return None;
            }
            if seen >= keys_max {
                return Some(bound.as_slice().to_vec());
            }
        }
        None
    }

    /// Counts the live keys from the current position to the end of the range; ascending only. A leaf is inspected only
    /// if the range ends in it or it changed after the walk's revision.
    pub(crate) fn count_rest(mut self) -> i64 {
        let mut count = 0;
        if self.span.is_empty() {
            return count;
        }
        loop {
            let tree = self.index.tree.read();
            let from = self.next.as_deref().unwrap_or(self.span.start);
            self.next = self.count_some(&tree, from, &mut count);
            if self.next.is_none() {
                return count;
            }
        }
    }

    fn count_some(&self, tree: &Tree, from: &[u8], count: &mut i64) -> Option<Vec<u8>> {
        let mut after = tree.leaves_after(from);
        let mut leaf = tree.leaf(from);
        let (mut start, mut steps) = (leaf.count_below(from), 0);
        loop {
            let end = self.span.end.map_or(leaf.len(), |end| leaf.count_below(end));
            if end - start == leaf.len() && leaf.newest() <= self.main {
                *count += i64::from(leaf.live());
                steps += 1;
            } else {
                let live = (start..end).filter(|at| leaf.history(*at).at(self.main).is_some());
                *count += live.count() as i64;
                steps += end - start;
            }
            let (bound, next) = after.next()?;
            if self.span.end.is_some_and(|end| end <= bound.as_slice()) {
                return None;
            }
            if steps >= COUNT_STEPS {
                return Some(bound.as_slice().to_vec());
            }
            (leaf, start) = (next, 0);
        }
    }
}

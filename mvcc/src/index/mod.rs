//! The index: from a key to the revisions of its records.
//!
//! One tree under one lock, which is held only briefly: by a writer for one key, and by a range reader
//! ([`Walk`]) for one batch of keys, after which it resumes by key. Changes between batches do not affect the
//! reader: it ignores newer versions, and those that it needs are not compacted while its revision is pinned.
//!
//! The `tree` is made of leaves. A `leaf` holds neighbouring keys, each with its `history`. A history of
//! several versions keeps them in a `version_log`.

pub(crate) mod history;
mod key;
pub(crate) mod leaf;
pub(crate) mod span;
pub(crate) mod tree;
pub(crate) mod version_log;
mod walk;

pub(crate) use walk::{WALK_KEYS, Walk};

use self::{
    history::{History, KeyVersion},
    leaf::KeyRef,
    span::Span,
    tree::Tree,
    version_log::{Entry, Garbage, RecordInfo},
};
use oxetcd_api::Revision;
use parking_lot::RwLock;
use std::{
    ops::ControlFlow,
    sync::atomic::{AtomicI64, Ordering},
};

/// The most leaves that a deletion or a compaction skips under one hold of the lock.
const SKIPPED_LEAVES: usize = 64;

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
    /// The revision of the replaced version, if that version had a lease.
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
    pub(crate) fn put(
        &self,
        key: &[u8],
        main: i64,
        sub: u32,
        record: impl FnOnce(i64, i64) -> RecordInfo,
    ) -> Put {
        let mut tree = self.tree.write();
        let leaf = tree.leaf_mut(key);
        let (before, key_version) = match leaf.search(key) {
            Ok(at) => leaf.put(at, main, sub, record),
            Err(at) => {
                let entry = Entry { main, version: 1, sub, record: record(main, 1) };
                let history = History::new(main, entry);
                if leaf.is_full() {
                    tree.insert(key, history);
                } else {
                    leaf.insert(at, key, history);
                }
                (None, KeyVersion::new(main, &entry))
            }
        };
        drop(tree);
        debug_assert_eq!(
            before.is_none(),
            key_version.version == 1,
            "a put begins a generation exactly if its key was not live"
        );
        if before.is_none() {
            self.live.fetch_add(1, Ordering::Relaxed);
        }
        let leased_before = before.filter(|before| before.leased).map(|before| before.revision);
        Put { key_version, leased_before }
    }

    /// Adds tombstones, numbered from (`main`, `sub`), to the live keys in the first leaf of `span`. Returns
    /// the key to continue from.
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
        self.count_deleted(deleted);
        let mut next = None;
        for (bound, leaf) in tree.leaves_after(span.start).take(SKIPPED_LEAVES) {
            next = Some(bound.as_slice()).filter(|next| span.end.is_none_or(|end| *next < end));
            if next.is_none() || leaf.live() > 0 {
                break;
            }
        }
        next.map(<[u8]>::to_vec)
    }

    /// As [`Index::delete`], for the first of `keys` and those after it that are in the same leaf. Returns
    /// the rest.
    pub(crate) fn delete_keys<'k>(
        &self,
        keys: &'k [&'k [u8]],
        main: i64,
        sub: u32,
        visit: &mut VisitDeleted<'_>,
    ) -> &'k [&'k [u8]] {
        let Some(first) = keys.first() else { return keys };
        let mut found = 0;
        let mut deleted = 0;
        let mut tree = self.tree.write();
        let leaf = tree.leaf_mut(first);
        while let Some(Ok(at)) = keys.get(found).map(|key| leaf.search(key)) {
            if let Some(before) = leaf.delete(at, main, sub + deleted) {
                visit(leaf.key(at), before, sub + deleted);
                deleted += 1;
            }
            found += 1;
        }
        self.count_deleted(deleted);
        // Always consumes the first key: if its leaf lacks it, the key does not exist.
        &keys[found.max(1)..]
    }

    /// Subtracts deleted keys from the number of live keys.
    fn count_deleted(&self, deleted: u32) {
        let live = self.live.fetch_sub(i64::from(deleted), Ordering::Relaxed);
        debug_assert!(live >= i64::from(deleted), "every deleted key was counted as live");
    }

    /// The record of `key` that a compaction at `main` keeps.
    pub(crate) fn kept(&self, key: &[u8], main: i64) -> Option<Entry> {
        self.find(key, &|history| history.kept(main))
    }

    /// Returns the entry that `of` selects from the history of `key`.
    pub(crate) fn find(&self, key: &[u8], of: &dyn Fn(&History) -> Option<Entry>) -> Option<Entry> {
        of(self.tree.read().get(key)?)
    }

    /// Passes the histories in `span` that may have changed at or after `main` to `visit`, under one hold of
    /// the lock. `visit` returns the work that it did; each leaf and each key adds one. `false` if it stopped
    /// at `work_max`.
    pub(crate) fn changed_since(
        &self,
        span: Span<'_>,
        main: i64,
        work_max: usize,
        visit: &mut dyn FnMut(&History) -> usize,
    ) -> bool {
        let tree = self.tree.read();
        let mut work = 0;
        let inside =
            |(bound, _): &(&crate::index::key::Key, _)| span.end.is_none_or(|end| bound.as_slice() < end);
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

    /// Whether `of` selects an entry from the history of any key.
    pub(crate) fn any(&self, main: i64, of: &dyn Fn(&History) -> Option<Entry>) -> bool {
        let mut found = false;
        let mut walk = Walk::new(self, Span { start: b"", end: None }, main);
        while walk.next_leaves(WALK_KEYS, &mut |leaf, mut inside| {
            let visited = inside.len();
            found = inside.any(|at| of(leaf.history(at)).is_some());
            if found { ControlFlow::Break(()) } else { ControlFlow::Continue(visited) }
        }) {}
        found
    }

    /// Passes the keys from `from` to the end of its leaf to `visit`, deleted ones too. Returns the key to
    /// continue from. Visits nothing if the leaf has not changed since revision `changed_after`.
    pub(crate) fn histories(
        &self,
        from: &[u8],
        changed_after: i64,
        mut visit: impl FnMut(KeyRef<'_>, &History),
    ) -> Option<Vec<u8>> {
        let tree = self.tree.read();
        let leaf = tree.leaf(from);
        if leaf.newest() > changed_after {
            for at in leaf.count_below(from)..leaf.len() {
                visit(leaf.key(at), leaf.history(at));
            }
        }
        tree.leaves_after(from).next().map(|(bound, _)| bound.as_slice().to_vec())
    }

    /// As [`Index::histories`], but skips leaves from which a compaction at `main` removes nothing, and may
    /// therefore visit no key. Adds the cost of skipping to `work`: one for each leaf, and for each key that
    /// it had to check.
    pub(crate) fn compactable_histories(
        &self,
        from: &[u8],
        main: i64,
        work: &mut usize,
        mut visit: impl FnMut(KeyRef<'_>, &History),
    ) -> Option<Vec<u8>> {
        let tree = self.tree.read();
        let work_max = *work + SKIPPED_LEAVES;
        let mut later = tree.leaves_after(from);
        let mut leaf = tree.leaf(from);
        loop {
            *work += 1;
            let is_compactable = leaf.is_compactable(main, work);
            if is_compactable {
                for at in leaf.count_below(from)..leaf.len() {
                    visit(leaf.key(at), leaf.history(at));
                }
            }
            let (bound, next) = later.next()?;
            if is_compactable || *work >= work_max {
                return Some(bound.as_slice().to_vec());
            }
            leaf = next;
        }
    }

    /// Passes all keys to `visit`, deleted ones too.
    pub(crate) fn all_histories(&self, mut visit: impl FnMut(KeyRef<'_>, &History)) {
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            next = self.histories(&from, i64::MIN, &mut visit);
        }
    }

    /// Counts the versions of all keys.
    pub(crate) fn versions(&self) -> u64 {
        let mut count = 0;
        self.all_histories(|_, history| count += history.len() as u64);
        count
    }

    /// Drops the versions of `keys` that a compaction at `main` removes.
    pub(crate) fn compact<'a>(&self, keys: impl Iterator<Item = &'a [u8]>, main: i64) {
        self.compact_up_to(keys, main, Revision::new(main, i64::MAX));
    }

    /// As [`Index::compact`], but keeps all versions after `last`.
    pub(crate) fn compact_up_to<'a>(&self, keys: impl Iterator<Item = &'a [u8]>, main: i64, last: Revision) {
        let mut garbage = Garbage::new();
        let mut tree = self.tree.write();
        for key in keys {
            let leaf = tree.leaf_mut(key);
            if leaf.search(key).is_ok_and(|at| !leaf.compact(at, main, last, &mut garbage)) {
                tree.remove(key);
            }
        }
        // Release the lock before the garbage is freed.
        drop(tree);
    }
}

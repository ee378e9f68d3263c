//! Reads and checks all pages of a commit in the order of the file, which is called a *sweep*.
//!
//! After many updates, a walk in key order is random I/O. But nearly all pages are leaves of the key table,
//! and its branches list them. So a sweep first walks only the branches and the small tables to list the
//! pages, which takes 24 bytes of memory for each. One sequential pass then reads them all.
//!
//! The gaps between the listed pages become the free list. A page that the sweep missed would be overwritten,
//! so any tree that it does not fully understand is an error.

use super::free::FreePages;
use crate::{
    LockedFile, Reader, Result, page::Page, prefetch::Prefetch, read_ahead::ReadAhead, reader::plain_record,
    walk::Root,
};
use oxetcd_storage::{Table, Visit};
use std::ops::ControlFlow;

const KEY_TABLE: &[u8] = Table::Key.name().as_bytes();

/// A leaf of the key table, as its branch describes it.
struct Leaf {
    id: u64,
    /// The inclusive bounds of the first eight bytes of its keys, which are a record's main revision.
    lowest: u64,
    highest: u64,
}

/// The pages of one commit.
pub(super) struct Sweep<'a> {
    reader: Reader<&'a LockedFile>,
    leaves: Vec<Leaf>,
    /// All other pages. The walk has checked them.
    others: Vec<u64>,
    /// The key table, if it is small enough to have no page of its own.
    pub(super) inline_leaf: Option<Page>,
}

impl<'a> Sweep<'a> {
    /// Lists the pages.
    pub(super) fn plan(reader: Reader<&'a LockedFile>) -> Result<Self> {
        let mut buckets = Vec::new();
        reader.each_bucket(|name, root| {
            buckets.push((name.to_vec(), root));
            Ok(())
        })?;
        let mut sweep = Sweep { reader, leaves: Vec::new(), others: Vec::new(), inline_leaf: None };
        sweep.add_tree(sweep.reader.root(), None)?;
        for (name, root) in buckets {
            match root {
                Root::Page(id) if name == KEY_TABLE => sweep.add_key_table(id)?,
                Root::Page(_) => sweep.add_tree(root, Some(&name))?,
                Root::Inline(data) => {
                    let leaf = Page::inline(data)?;
                    refuse_nested(&leaf, &name)?;
                    if name == KEY_TABLE {
                        sweep.inline_leaf = Some(leaf);
                    }
                }
            }
        }
        sweep.leaves.sort_unstable_by_key(|leaf| leaf.id);
        sweep.others.sort_unstable();
        Ok(sweep)
    }

    /// The number of branches and leaves.
    pub(super) fn runs(&self) -> usize {
        self.leaves.len() + self.others.len()
    }

    /// Adds the tree of `bucket`, or that of the buckets.
    fn add_tree(&mut self, root: Root, bucket: Option<&[u8]>) -> Result<()> {
        let mut walk = self.reader.walk(root, b"");
        while let Some((page, _)) = walk.next_page()? {
            if let Some(bucket) = bucket.filter(|_| page.is_leaf()) {
                refuse_nested(page, bucket)?;
            }
            self.others.push(page.id());
        }
        Ok(())
    }

    fn add_key_table(&mut self, root: u64) -> Result<()> {
        // All leaves are at the same depth, so the first one shows how many levels of branches there are.
        let mut first = self.reader.walk(Root::Page(root), b"");
        first.next_leaf()?;
        let branch_levels = first.depth().saturating_sub(1);
        if branch_levels == 0 {
            self.leaves.push(Leaf { id: root, lowest: 0, highest: u64::MAX });
            return Ok(());
        }
        let mut walk = self.reader.walk(Root::Page(root), b"").down_to(branch_levels);
        while walk.next_page()?.is_some()
            && let Some((branch, end)) = walk.current()
        {
            if branch.is_leaf() {
                return Err(branch.damage("a leaf among the branches"));
            }
            self.others.push(branch.id());
            if walk.depth() == branch_levels {
                self.leaves.extend((0..branch.count()).map(|at| {
                    let next = if at + 1 < branch.count() { Some(branch.key(at + 1)) } else { end };
                    Leaf {
                        id: branch.child(at),
                        lowest: head(branch.key(at)),
                        highest: next.map_or(u64::MAX, head),
                    }
                }));
            }
        }
        Ok(())
    }

    /// Passes the key table's records to `visit`, and returns the pages that are in no tree; `None` if
    /// `visit` breaks.
    ///
    /// The pages of a free list that bbolt has stored are in no tree, so they are among the result. The
    /// caller must not reuse them while a meta page names that list. Our own commits store none.
    pub(super) fn find_free_pages(&self, visit: &mut Visit<'_>) -> Result<Option<FreePages>> {
        let mut visit_leaf = |leaf: &Page| {
            (0..leaf.count()).map(|at| leaf.record(at)).try_for_each(|(key, value)| visit(key, value))
        };
        let mut free = FreePages::default();
        // Pages 0 and 1 are the meta pages. `run` visits the others in order and without overlaps, so each
        // gap before a visited page is free.
        let mut used_end = 2;
        let swept = self.run(|page, has_records| {
            free.add(used_end, page.id() - used_end);
            used_end = page.id() + u64::from(page.overflow()) + 1;
            if has_records { visit_leaf(page) } else { ControlFlow::Continue(()) }
        })?;
        if swept.is_break() || self.inline_leaf.iter().try_for_each(visit_leaf).is_break() {
            return Ok(None);
        }
        free.add(used_end, self.reader.meta().high_water - used_end);
        Ok(Some(free))
    }

    /// Passes each page to `visit` in ascending order of ids, and whether it is a leaf of the key table.
    pub(super) fn run<B>(
        &self,
        mut visit: impl FnMut(&Page, bool) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>> {
        let bounds = self.reader.bounds();
        let source = ReadAhead::new(self.reader.source(), bounds);
        let mut prefetch = Prefetch::new(bounds.page_bytes);
        let mut others = self.others.iter().copied().peekable();
        let mut buffer = Vec::new();
        let mut next_leaf = 0;
        let mut unannounced = 0;
        let mut previous_end = 0;
        loop {
            let upcoming = self.leaves.get(next_leaf);
            let other = others.next_if(|id| upcoming.is_none_or(|leaf| *id < leaf.id));
            let (id, leaf) = match (other, upcoming) {
                (Some(id), _) => (id, None),
                (None, Some(leaf)) => (leaf.id, Some(leaf)),
                (None, None) => return Ok(ControlFlow::Continue(())),
            };
            if next_leaf >= unannounced {
                unannounced = next_leaf
                    + prefetch.announce(&source, self.leaves[next_leaf..].iter().map(|leaf| leaf.id));
            }
            let page = Page::load(&source, bounds, id, buffer)?;
            prefetch.note(page.overflow());
            if id < previous_end {
                return Err(page.damage("used twice"));
            }
            previous_end = id + u64::from(page.overflow()) + 1;
            if let Some(leaf) = leaf {
                leaf.check(&page, self.leaves.len() == 1)?;
                next_leaf += 1;
            }
            if let broken @ ControlFlow::Break(_) = visit(&page, leaf.is_some()) {
                return Ok(broken);
            }
            buffer = page.into_buffer();
        }
    }

    /// As [`Sweep::run`], without the leaves of the key table.
    pub(super) fn run_without_records<B>(
        &self,
        mut visit: impl FnMut(&Page) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>> {
        let source = self.reader.source();
        let bounds = self.reader.bounds();
        let mut prefetch = Prefetch::new(bounds.page_bytes);
        let mut unannounced = 0;
        for (at, &id) in self.others.iter().enumerate() {
            if at >= unannounced {
                unannounced = at + prefetch.announce(source, self.others[at..].iter().copied());
            }
            let page = Page::load(source, bounds, id, Vec::new())?;
            prefetch.note(page.overflow());
            if let broken @ ControlFlow::Break(_) = visit(&page) {
                return Ok(broken);
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl Leaf {
    fn check(&self, page: &Page, is_root: bool) -> Result<()> {
        if !page.is_leaf() {
            return Err(page.damage("a branch among the leaves"));
        }
        match page.count().checked_sub(1) {
            None if !is_root => Err(page.damage("an empty page that is not a root")),
            Some(last) if head(page.key(0)) < self.lowest || head(page.key(last)) > self.highest => {
                Err(page.damage("keys outside of the branch's interval"))
            }
            _ => refuse_nested(page, KEY_TABLE),
        }
    }
}

/// Fails if a leaf of `bucket` contains a nested bucket. A sweep does not descend into those, so their pages
/// would be taken for free ones.
fn refuse_nested(leaf: &Page, bucket: &[u8]) -> Result<()> {
    (0..leaf.count()).try_for_each(|at| plain_record(leaf, at, bucket).map(drop))
}

/// The first eight bytes of a key, as a number that keeps their order.
fn head(key: &[u8]) -> u64 {
    let mut head = [0; 8];
    let length = key.len().min(8);
    head[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(head)
}

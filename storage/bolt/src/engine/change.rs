//! Copy-on-write tree updates: no page that a reader can see is modified.
//!
//! Every page on the path from the root to a change is copied; the old ones are freed once no reader can see them. A
//! commit is thus a set of new pages and one meta page that points to them.
//!
//! Pages that deletions leave less than a quarter full are merged with a sibling, and deletions never add leaves. bbolt relies on three rules that its
//! own `check` does not verify, and panics or loses keys if they are broken:
//!
//! * a branch has two children at least;
//! * a branch's key is the first key of its child;
//! * all leaves of a tree are at the same depth.

use super::{
    free::FreePages,
    node::{self, Content, Element, Fill},
};
use crate::{
    Error, ReadAt, Result,
    format::BUCKET_BYTES,
    page::{Bounds, Page},
    prefetch::Prefetch,
    walk::{MAX_DEPTH, Root},
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A commit that may end early does so once it has copied this much. The old and the new pages are in memory until it is
/// written, and both on disk until it is durable. Counting edits would not do: a tiny record may share its leaf with a megabyte.
const COPIED_BYTES_MAX: usize = 8 << 20;

/// A change of one key; `None` deletes it.
pub(super) type Edit = (Bytes, Option<Content>);

/// A run of consecutive pages: first id and length.
pub(super) type Run = (u64, u64);

/// The pages of a commit in progress.
pub(super) struct Change<'a, S> {
    source: &'a S,
    /// As of the last commit.
    bounds: Bounds,
    free: &'a mut FreePages,
    /// Pages in use, the new ones among them.
    pub(super) high_water: u64,
    /// New pages by number.
    pub(super) pages: BTreeMap<u64, Vec<u8>>,
    /// Pages that are no longer needed after this commit.
    pub(super) freed: Vec<Run>,
    /// Runs taken from the free list: length by first page.
    taken: BTreeMap<u64, u64>,
    /// Pages allocated beyond the old high-water mark that turned out to be unused.
    pub(super) unused: Vec<Run>,
    /// New branches with a single child. The parent merges them with a sibling before it is written.
    lone: BTreeSet<u64>,
    fill: Fill,
    /// See [`Edits::splits_all`](super::edits::Edits::splits_all).
    splits_all: bool,
    depth: usize,
    prefetch: Prefetch,
    /// Bytes of the old leaves that still have records after their edits.
    copied_bytes: usize,
    /// How many edits of the current tree are applied, and after how many at most the commit may end.
    applied: usize,
    separable: usize,
}

impl<'a, S: ReadAt> Change<'a, S> {
    /// A commit on top of what `source` holds.
    pub(super) fn new(source: &'a S, bounds: Bounds, free: &'a mut FreePages, splits_all: bool) -> Self {
        let high_water = bounds.high_water;
        let (pages, freed, taken, unused) = (BTreeMap::new(), Vec::new(), BTreeMap::new(), Vec::new());
        Change {
            source,
            bounds,
            free,
            high_water,
            pages,
            freed,
            taken,
            unused,
            lone: BTreeSet::new(),
            fill: Fill::Even,
            splits_all,
            depth: 0,
            prefetch: Prefetch::new(bounds.page_bytes),
            copied_bytes: 0,
            applied: 0,
            separable: 0,
        }
    }

    /// The free pages that this commit has not taken, and those that it frees.
    pub(super) fn unused_pages(&self) -> u64 {
        self.free.pages() + self.freed.iter().chain(&self.unused).map(|(_, length)| length).sum::<u64>()
    }

    /// Checks that no page is both free and in a tree, as far as this commit has seen. A damaged file can cause that too, so it is an
    /// error and not a panic.
    pub(super) fn check_pages(&self) -> Result<()> {
        let mut replaced = FreePages::default();
        for &(page, length) in &self.freed {
            let last_taken = self.taken.range(..page + length).next_back();
            if self.free.overlaps(page, length)
                || last_taken.is_some_and(|(first, its_length)| first + its_length > page)
            {
                return Err(Error::Page { page, problem: "both free and in use" });
            }
            replaced.add(page, length);
        }
        match self.free.freed_twice.or(replaced.freed_twice) {
            Some(page) => Err(Error::Page { page, problem: "used twice" }),
            None => Ok(()),
        }
    }

    /// Aborts the commit, returning its pages to the free list.
    pub(super) fn undo(self) {
        self.taken.into_iter().for_each(|(first, length)| self.free.add(first, length));
    }

    /// Applies the sorted `edits` to a bucket. A large commit may end after any of the first `separable` ones.
    /// Returns the bucket's new entry in the tree of buckets, and the number of applied edits.
    pub(super) fn bucket(
        &mut self,
        root: Root,
        edits: &[Edit],
        fill: Fill,
        separable: usize,
    ) -> Result<(Content, usize)> {
        let (is_leaf, elements) = self.top(root, edits, fill, separable)?;
        // The root's id, then bbolt's sequence number, which etcd does not use.
        let mut entry = vec![0; BUCKET_BYTES];
        if is_leaf && node::page_bytes(&elements) <= self.page_bytes() / 4 {
            entry.extend(node::encode(0, &elements, true, 0));
        } else {
            entry[..8].copy_from_slice(&self.put(&elements, is_leaf)?.to_le_bytes());
        }
        Ok((Content::Bucket(entry.into()), self.applied))
    }

    /// Applies `edits` to the tree of buckets. Returns its new root.
    pub(super) fn buckets(&mut self, root: Root, edits: &[Edit]) -> Result<u64> {
        let (is_leaf, elements) = self.top(root, edits, Fill::Even, 0)?;
        self.put(&elements, is_leaf)
    }

    /// Edits a tree and writes all of it but its root, whose elements it returns.
    fn top(
        &mut self,
        root: Root,
        edits: &[Edit],
        fill: Fill,
        separable: usize,
    ) -> Result<(bool, Vec<Element>)> {
        (self.fill, self.applied, self.separable) = (fill, 0, separable);
        let (mut is_leaf, mut elements) = match root {
            Root::Page(id) => self.edited(id, edits)?,
            Root::Inline(leaf) => (true, self.edited_leaf(node::elements(Page::inline(leaf)?), edits)),
        };
        self.join_lone(&mut elements)?;
        while elements.len() > 1 && node::page_bytes(&elements) > self.page_bytes() {
            elements = self.put_all(elements, is_leaf)?;
            is_leaf = false;
        }
        while let [only] = &elements[..]
            && let Some(id) = only.child()
        {
            (is_leaf, elements) = self.take(id)?;
        }
        Ok((is_leaf || elements.is_empty(), elements))
    }

    fn page_bytes(&self) -> usize {
        self.bounds.page_bytes as usize
    }

    /// Takes a page out of the tree.
    fn take(&mut self, id: u64) -> Result<(bool, Vec<Element>)> {
        let page = match self.pages.remove(&id) {
            // Made by this very commit.
            Some(bytes) => {
                self.lone.remove(&id);
                match self.taken.remove(&id) {
                    Some(length) => self.free.add(id, length),
                    None => self.unused.push((id, self.run_pages(bytes.len()))),
                }
                Page::unwritten(bytes)?
            }
            None => {
                let page = Page::load(self.source, self.bounds, id, Vec::new())?;
                self.prefetch.note(page.overflow());
                self.freed.push((id, u64::from(page.overflow()) + 1));
                page
            }
        };
        Ok((page.is_leaf(), node::elements(page)))
    }

    /// The elements of page `id` after applying the edits to its subtree.
    fn edited(&mut self, id: u64, edits: &[Edit]) -> Result<(bool, Vec<Element>)> {
        let (is_leaf, elements) = self.take(id)?;
        if is_leaf {
            return Ok((true, self.edited_leaf(elements, edits)));
        }
        if elements.is_empty() {
            return Err(Error::Page { page: id, problem: "a branch without children" });
        }
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(Error::Page { page: id, problem: "pages nested too deep" });
        }
        let mut below = Below { is_leaf: false, elements: Vec::new(), children: Vec::new() };
        let mut changed = changed_children(&elements, edits).into_iter();
        let mut announced = 0;
        for (at, child) in elements.iter().enumerate() {
            let Content::Child(page) = child.content else {
                return Err(Error::Page { page: id, problem: "a record in a branch" });
            };
            let mut mine = &[][..];
            if changed.as_slice().first().is_some_and(|(next, _)| *next == at) && !self.has_ended() {
                if announced == 0 {
                    let upcoming = changed.as_slice().iter().filter_map(|(at, _)| elements[*at].child());
                    announced = self.prefetch.announce(self.source, upcoming);
                }
                announced = announced.saturating_sub(1);
                mine = changed.next().map_or(mine, |(_, edits)| edits);
            }
            if mine.is_empty() && !self.merges_with(&below, page)? {
                self.flush(&mut below)?;
                below.children.push(child.clone());
                continue;
            }
            let (is_leaf, elements) = self.edited(page, mine)?;
            below.is_leaf = is_leaf;
            below.elements.extend(elements);
            // Packed leaves get no inserts in the middle, so adjacent ones that a compaction has thinned out are
            // merged.
            let is_repacked = is_leaf && self.fill == Fill::Packed;
            if !is_repacked && !self.is_small(&below.elements) {
                self.flush(&mut below)?;
            }
        }
        // The last child has only a left sibling.
        if let Some(page) = below.children.last().and_then(Element::child)
            && self.merges_with(&below, page)?
        {
            below.children.pop();
            let (_, mut elements) = self.edited(page, &[])?;
            elements.append(&mut below.elements);
            below.elements = elements;
        }
        self.flush(&mut below)?;
        self.depth -= 1;
        Ok((false, below.children))
    }

    /// The elements of a leaf after its edits.
    fn edited_leaf(&mut self, elements: Vec<Element>, edits: &[Edit]) -> Vec<Element> {
        let old_bytes = node::page_bytes(&elements);
        let mut elements = merged(elements, edits);
        self.applied += edits.len();
        // An element shares the memory of its whole page.
        self.copied_bytes += if elements.is_empty() { 0 } else { old_bytes };
        if !self.splits_all && edits.iter().all(|(_, content)| content.is_none()) {
            node::keep_together(&mut elements, self.page_bytes());
        }
        elements
    }

    /// Whether the remaining edits are left to the next commit. Once true, it stays true for this tree.
    fn has_ended(&self) -> bool {
        self.copied_bytes >= COPIED_BYTES_MAX && (1..=self.separable).contains(&self.applied)
    }

    /// Whether the elements that wait in `below` are merged with their sibling. A leaf that is too long to take them would be copied
    /// for nothing.
    fn merges_with(&self, below: &Below, sibling: u64) -> Result<bool> {
        if !self.is_small(&below.elements) {
            return Ok(false);
        }
        if !below.is_leaf {
            return Ok(true);
        }
        Ok(node::is_shared(match self.pages.get(&sibling) {
            Some(bytes) => self.run_pages(bytes.len()),
            None => u64::from(self.bounds.header(self.source, sibling)?.overflow) + 1,
        }))
    }

    /// Whether the elements are too few for a page of their own.
    fn is_small(&self, elements: &[Element]) -> bool {
        !elements.is_empty() && node::page_bytes(elements) < self.page_bytes() / 4
    }

    fn flush(&mut self, below: &mut Below) -> Result<()> {
        let elements = std::mem::take(&mut below.elements);
        below.children.extend(self.put_all(elements, below.is_leaf)?);
        Ok(())
    }

    /// Writes elements to new pages and returns the entries for their parent.
    fn put_all(&mut self, mut elements: Vec<Element>, is_leaf: bool) -> Result<Vec<Element>> {
        if elements.iter().any(|element| element.child().is_none() != is_leaf) {
            let page = self.freed.last().map_or(0, |(page, _)| *page);
            return Err(Error::Page { page, problem: "a leaf beside a branch" });
        }
        self.join_lone(&mut elements)?;
        let pieces = node::split(elements, self.page_bytes(), is_leaf, self.fill);
        let put = |piece: Vec<Element>| {
            let content = Content::Child(self.put(&piece, is_leaf)?);
            Ok(Element::new(piece[0].key.clone(), content))
        };
        pieces.into_iter().map(put).collect()
    }

    /// Merges each single-child branch among `children` with a sibling, while there is one.
    fn join_lone(&mut self, children: &mut Vec<Element>) -> Result<()> {
        while children.len() > 1
            && let Some(at) =
                children.iter().position(|child| child.child().is_some_and(|id| self.lone.contains(&id)))
        {
            let left = at.saturating_sub(1);
            let mut joined = Vec::new();
            for id in children[left..=left + 1].iter().filter_map(Element::child) {
                joined.extend(self.take(id)?.1);
            }
            children.splice(left..=left + 1, self.put_all(joined, false)?);
        }
        Ok(())
    }

    fn put(&mut self, elements: &[Element], is_leaf: bool) -> Result<u64> {
        let length = self.run_pages(node::page_bytes(elements));
        let overflow =
            u32::try_from(length - 1).map_err(|_| Error::LargeValue(node::page_bytes(elements)))?;
        let id = match self.free.take(length) {
            Some(id) => {
                self.taken.insert(id, length);
                id
            }
            None => {
                self.high_water += length;
                self.high_water - length
            }
        };
        if !is_leaf && elements.len() == 1 {
            self.lone.insert(id);
        }
        self.pages.insert(id, node::encode(id, elements, is_leaf, overflow));
        Ok(id)
    }

    fn run_pages(&self, bytes: usize) -> u64 {
        (bytes as u64).div_ceil(self.bounds.page_bytes)
    }
}

/// The processed part of a branch.
struct Below {
    /// Whether the elements are those of leaves.
    is_leaf: bool,
    /// Elements of changed children that have no new page yet.
    elements: Vec<Element>,
    children: Vec<Element>,
}

/// The positions of a branch's children that have edits, each with its own.
fn changed_children<'e>(children: &[Element], mut edits: &'e [Edit]) -> Vec<(usize, &'e [Edit])> {
    let mut changed = Vec::new();
    while let Some((first, _)) = edits.first() {
        let at = children.partition_point(|child| child.key <= *first).saturating_sub(1);
        let next = children.get(at + 1);
        let count = next.map_or(edits.len(), |next| edits.partition_point(|(key, _)| *key < next.key));
        changed.push((at, &edits[..count]));
        edits = &edits[count..];
    }
    changed
}

/// Merges sorted edits into the sorted elements of a leaf.
fn merged(elements: Vec<Element>, edits: &[Edit]) -> Vec<Element> {
    let mut out = Vec::with_capacity(elements.len() + edits.len());
    let mut edits = edits.iter().peekable();
    let push = |out: &mut Vec<Element>, (key, content): &Edit| {
        let content = content.clone();
        out.extend(content.map(|content| Element::new(key.clone(), content)));
    };
    for element in elements {
        while let Some(edit) = edits.next_if(|(key, _)| *key < element.key) {
            push(&mut out, edit);
        }
        match edits.next_if(|(key, _)| *key == element.key) {
            Some(edit) => push(&mut out, edit),
            None => out.push(element),
        }
    }
    edits.for_each(|edit| push(&mut out, edit));
    out
}

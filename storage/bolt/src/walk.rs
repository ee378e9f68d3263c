//! Traversal of one tree, starting at a key.
//!
//! Pages are visited in pre-order, with an explicit stack. Every child must lie between its key in the branch
//! and the next one. That check guarantees termination, since a page visited twice would have to lie in two
//! disjoint intervals. The one exception, a chain of single-child branches, is stopped by the depth limit.

use crate::{
    Error, ReadAt, Result,
    page::{Bounds, Page},
    prefetch::Prefetch,
    read_ahead::ReadAhead,
};

/// Deeper than any tree of branches with two children could be in a file of 2^64 bytes.
pub(crate) const MAX_DEPTH: usize = 64;

/// Root of a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Root {
    Page(u64),
    /// The leaf of an inline bucket.
    Inline(Vec<u8>),
}

struct Frame {
    page: Page,
    /// The child to visit next; the one being visited is the one before.
    next: usize,
    /// The first child that was not announced to the source.
    unannounced: usize,
}

/// A traversal of one tree, which checks each page against its parent.
pub(crate) struct Walk<'a, S> {
    source: ReadAhead<'a, S>,
    bounds: Bounds,
    prefetch: Prefetch,
    /// Taken by the first step.
    root: Option<Root>,
    /// The start key, until the first leaf is reached.
    from: Option<&'a [u8]>,
    /// The path from the root to the current page.
    stack: Vec<Frame>,
    /// Buffers for reuse.
    spare: Vec<Vec<u8>>,
    /// Pages below this depth are left out.
    last_depth: usize,
}

impl<'a, S: ReadAt> Walk<'a, S> {
    /// A walk over the pages that can hold `from` and what follows it.
    pub(crate) fn new(source: &'a S, bounds: Bounds, root: Root, from: &'a [u8]) -> Self {
        let source = ReadAhead::new(source, bounds);
        Walk {
            source,
            bounds,
            prefetch: Prefetch::new(bounds.page_bytes),
            root: Some(root),
            from: Some(from),
            stack: Vec::new(),
            spare: Vec::new(),
            last_depth: usize::MAX,
        }
    }

    /// Leaves out the pages below `last_depth`. The root is at depth 1.
    pub(crate) fn down_to(self, last_depth: usize) -> Self {
        Walk { last_depth, ..self }
    }

    /// The current page, and the key at which its interval ends.
    pub(crate) fn current(&self) -> Option<(&Page, Option<&[u8]>)> {
        self.stack.split_last().map(|(frame, above)| (&frame.page, interval_end(above)))
    }

    /// The next page, and the index of its first element at or after the start key.
    pub(crate) fn next_page(&mut self) -> Result<Option<(&Page, usize)>> {
        let Some(page) = self.load_next()? else { return Ok(None) };
        let first = match self.from {
            None => 0,
            Some(from) if page.is_leaf() => page.below(from),
            // The child whose interval holds the key; the first one if the key precedes them all.
            Some(from) => page.up_to(from).saturating_sub(1),
        };
        if page.is_leaf() {
            self.from = None;
        }
        self.prefetch.note(page.overflow());
        self.stack.push(Frame { page, next: first, unannounced: first });
        Ok(self.stack.last().map(|frame| (&frame.page, frame.next)))
    }

    /// The next leaf, and the index of its first element at or after the start key.
    pub(crate) fn next_leaf(&mut self) -> Result<Option<(&Page, usize)>> {
        while let Some((page, _)) = self.next_page()? {
            if page.is_leaf() {
                return Ok(self.stack.last().map(|frame| (&frame.page, frame.next)));
            }
        }
        Ok(None)
    }

    /// Depth of the current page.
    pub(crate) fn depth(&self) -> usize {
        self.stack.len()
    }

    fn load_next(&mut self) -> Result<Option<Page>> {
        if let Some(root) = self.root.take() {
            let page = match root {
                Root::Page(id) => Page::load(&self.source, self.bounds, id, Vec::new())?,
                Root::Inline(data) => Page::inline(data)?,
            };
            if page.count() == 0 && !page.is_leaf() {
                return Err(page.damage("a branch without children"));
            }
            return Ok(Some(page));
        }
        if self.stack.len() >= self.last_depth {
            self.spare.extend(self.stack.pop().map(|frame| frame.page.into_buffer()));
        }
        while let Some(frame) = self.stack.last_mut() {
            if !frame.page.is_leaf() && frame.next < frame.page.count() {
                if frame.next >= frame.unannounced {
                    let upcoming = (frame.next..frame.page.count()).map(|at| frame.page.child(at));
                    frame.unannounced = frame.next + self.prefetch.announce(&self.source, upcoming);
                }
                let id = frame.page.child(frame.next);
                frame.next += 1;
                return self.load_child(id).map(Some);
            }
            if let Some(frame) = self.stack.pop() {
                self.spare.push(frame.page.into_buffer());
            }
        }
        Ok(None)
    }

    fn load_child(&mut self, id: u64) -> Result<Page> {
        if self.stack.len() >= MAX_DEPTH {
            return Err(Error::Page { page: id, problem: "pages nested too deep" });
        }
        let page = Page::load(&self.source, self.bounds, id, self.spare.pop().unwrap_or_default())?;
        let Some(last) = page.count().checked_sub(1) else {
            return Err(page.damage("an empty page that is not a root"));
        };
        let lower = self.stack.last().map(|frame| frame.page.key(frame.next - 1));
        let upper = interval_end(&self.stack);
        if lower.is_some_and(|lower| page.key(0) < lower)
            || upper.is_some_and(|upper| page.key(last) >= upper)
        {
            return Err(page.damage("keys outside of the branch's interval"));
        }
        Ok(page)
    }
}

/// A page's interval ends at the next key in its branch, or else where the branch's own interval does.
fn interval_end(above: &[Frame]) -> Option<&[u8]> {
    above.iter().rfind(|frame| frame.next < frame.page.count()).map(|frame| frame.page.key(frame.next))
}

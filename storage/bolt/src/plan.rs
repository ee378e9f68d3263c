//! The first pass of an export: computes the file's size and root page.

use crate::{
    Result,
    format::PAGE_BYTES,
    meta::Meta,
    tree::{Builder, Node, Pages},
};

/// The size and root page of a planned file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    root: u64,
    pages: u64,
}

impl Layout {
    pub(crate) fn new(root: u64, pages: u64) -> Self {
        Layout { root, pages }
    }

    /// Exact length of the file.
    pub fn bytes(&self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }

    /// Number of its pages, the two metas included.
    pub fn pages(&self) -> u64 {
        self.pages
    }

    /// Appends both meta pages.
    pub(crate) fn encode_metas(&self, out: &mut Vec<u8>) {
        let meta = Meta {
            page_bytes: PAGE_BYTES as u64,
            root: self.root,
            free_list: None,
            high_water: self.pages,
            transaction: 2,
        };
        meta.encode_for_copy(out);
    }
}

/// Computes a [`Layout`] from the records that a [`Writer`](crate::Writer) will get, in the same order.
pub struct Plan(Builder<Counting>);

impl std::fmt::Debug for Plan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Plan").finish_non_exhaustive()
    }
}

impl Plan {
    /// A plan for a file without buckets.
    #[expect(clippy::new_without_default, reason = "a plan is made to be filled and finished")]
    pub fn new() -> Self {
        Plan(Builder::new(Counting))
    }

    /// Finishes the current bucket and starts another. Buckets may come in any order.
    ///
    /// # Errors
    /// When the name is empty, longer than [`MAX_KEY_BYTES`](crate::MAX_KEY_BYTES), or a duplicate.
    pub fn bucket(&mut self, name: &[u8]) -> Result<()> {
        self.0.bucket(name)
    }

    /// Adds a record to the current bucket. Only the value's length is used.
    ///
    /// # Errors
    /// When the key is out of order or too long for bbolt, or the value is longer than 1,023 MiB.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.0.put(key, value)
    }

    /// Returns the layout.
    ///
    /// # Errors
    /// None that the methods above do not report first.
    pub fn finish(self) -> Result<Layout> {
        let (root, pages, Counting) = self.0.finish()?;
        Ok(Layout { root, pages })
    }
}

/// Discards pages, for a pass that only counts them.
struct Counting;

impl Pages for Counting {
    fn element(&mut self, _: u32, _: &[u8], _: &[u8]) {}

    fn leaf(&mut self, _: u64, _: usize) -> Result<()> {
        Ok(())
    }

    fn inline_leaf(&mut self, used_bytes: usize) -> Vec<u8> {
        // Only its length counts; it is a quarter of a page at most.
        vec![0; used_bytes]
    }

    fn branch(&mut self, _: u64, _: &Node) -> Result<()> {
        Ok(())
    }
}

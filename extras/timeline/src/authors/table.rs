//! The authors in memory. This module does no I/O.
//!
//! Revisions are kept in *pages*. A page stores each author's name once, and four bytes for each revision. Pages
//! share nothing, so dropping the oldest page also frees the names that only it has used.

use bytes::Bytes;
use std::collections::{HashMap, VecDeque};

/// The author of the deletions at the end of a lease. Any other author is a user's name, which is never empty.
pub(super) const LEASE_ENDED: &[u8] = b"";
/// The most memory that the pages take. It holds about four million revisions of a few users.
const MAX_BYTES: usize = 16 << 20;
/// A page of this size is full.
const PAGE_BYTES: usize = 256 << 10;
/// Longer names are not recorded, so that they cannot displace the others.
const MAX_NAME_BYTES: usize = 1024;
/// The memory that a page or a name takes beside its contents.
const OVERHEAD_BYTES: usize = 96;
/// A longer run of unknown authors begins a new page.
const MAX_GAP: i64 = 64;

/// The authors of consecutive revisions. It is also a part of the file's format.
#[derive(Clone, prost::Message)]
pub(super) struct Page {
    #[prost(int64, tag = "1")]
    first: i64,
    /// For each revision from `first` on, its author's position in `names`, counted from 1; 0 if it is unknown.
    #[prost(uint32, repeated, tag = "2")]
    positions: Vec<u32>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    names: Vec<Bytes>,
}

impl Page {
    pub(super) fn last(&self) -> i64 {
        self.first + self.positions.len() as i64 - 1
    }

    fn get(&self, revision: i64) -> Option<&Bytes> {
        let position = *self.positions.get(usize::try_from(revision.checked_sub(self.first)?).ok()?)?;
        self.names.get(position.checked_sub(1)? as usize)
    }

    /// The revisions with a known author.
    pub(super) fn iter(&self) -> impl Iterator<Item = (i64, &Bytes)> {
        (self.first..=self.last()).filter_map(|revision| Some((revision, self.get(revision)?)))
    }

    /// The part of this page after `revision`, with only the names that the part uses.
    pub(super) fn after(&self, revision: i64) -> Page {
        let mut part = Page { first: self.first.max(revision + 1), ..Page::default() };
        let mut positions = HashMap::new();
        for revision in part.first..=self.last() {
            if let Some(author) = self.get(revision) {
                part.push(revision, author, &mut positions);
            }
        }
        part
    }

    /// Adds a revision after the last one, and returns the memory that this takes. `positions` indexes the names.
    fn push(&mut self, revision: i64, author: &[u8], positions: &mut HashMap<Bytes, u32>) -> usize {
        let mut bytes = (revision - self.last()) as usize * size_of::<u32>();
        let position = positions.get(author).copied().unwrap_or_else(|| {
            // The copy lets go of the log entry, which may be large.
            let name = Bytes::copy_from_slice(author);
            self.names.push(name.clone());
            positions.insert(name, self.names.len() as u32);
            bytes += author.len() + OVERHEAD_BYTES;
            self.names.len() as u32
        });
        self.positions.resize((revision - self.first) as usize, 0);
        self.positions.push(position);
        bytes
    }
}

/// A map from revisions to their authors, which drops the oldest when it exceeds [`MAX_BYTES`].
#[derive(Default)]
pub(super) struct Table {
    /// The pages in the order of their revisions, each with the memory that it takes.
    pages: VecDeque<(Page, usize)>,
    /// The positions of the names in the last page.
    positions: HashMap<Bytes, u32>,
    bytes: usize,
    /// How often the table was cleared.
    generation: u64,
}

impl Table {
    /// Records the author of the newest revision. A revision that does not rise belongs to another history, so
    /// the earlier authors are then forgotten.
    pub(super) fn push(&mut self, revision: i64, author: &[u8]) {
        if self.pages.back().is_some_and(|(page, _)| revision <= page.last()) {
            self.clear();
        }
        if author.len() > MAX_NAME_BYTES {
            return;
        }
        let has_room =
            |(page, bytes): &(Page, usize)| *bytes < PAGE_BYTES && revision - page.last() <= MAX_GAP;
        if !self.pages.back().is_some_and(has_room) {
            self.begin_page(revision);
        }
        let (page, bytes) = self.pages.back_mut().expect("a page was begun");
        let added = page.push(revision, author, &mut self.positions);
        *bytes += added;
        self.bytes += added;
        while self.bytes > MAX_BYTES {
            self.drop_oldest_page();
        }
    }

    fn begin_page(&mut self, first: i64) {
        if let Some((page, _)) = self.pages.back_mut() {
            page.positions.shrink_to_fit();
            page.names.shrink_to_fit();
        }
        self.positions.clear();
        self.pages.push_back((Page { first, ..Page::default() }, OVERHEAD_BYTES));
        self.bytes += OVERHEAD_BYTES;
    }

    fn drop_oldest_page(&mut self) {
        self.bytes -= self.pages.pop_front().map_or(0, |(_, bytes)| bytes);
    }

    /// Drops the pages that end before the compacted revision.
    pub(super) fn compact(&mut self, compacted: i64) {
        while self.pages.front().is_some_and(|(page, _)| page.last() < compacted) {
            self.drop_oldest_page();
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Table { generation: self.generation + 1, ..Table::default() };
    }

    pub(super) fn get(&self, revision: i64) -> Option<Bytes> {
        self.page_from(revision)?.get(revision).cloned()
    }

    /// The first page that ends at `revision` or later.
    pub(super) fn page_from(&self, revision: i64) -> Option<&Page> {
        let index = self.pages.partition_point(|(page, _)| page.last() < revision);
        self.pages.get(index).map(|(page, _)| page)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// A number that changes whenever the authors so far become invalid.
    pub(super) fn generation(&self) -> u64 {
        self.generation
    }
}

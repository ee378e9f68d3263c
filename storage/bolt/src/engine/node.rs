//! Decodes pages into editable elements, and splits and encodes elements into pages.
//!
//! An *element* is an entry of a tree node: a record or a bucket in a leaf, or a child in a branch. A node
//! that is larger than a page takes a *run* of consecutive pages, all but the first of which are *overflow*
//! pages.

use crate::{
    format::{BRANCH, BUCKET_FLAG, ELEMENT_BYTES, HEADER_BYTES, Header, LEAF},
    page::Page,
};
use bytes::Bytes;

/// Maximum elements per page: the count has 16 bits, and 0xffff is reserved.
const COUNT_MAX: usize = 0xfffe;
/// Maximum length of a run with several records: a lookup reads all of it, and a fragmented file has few long
/// free runs.
const SHARED_RUN_PAGES: usize = 5;

/// An element of a leaf or of a branch.
#[derive(Clone, Debug)]
pub(super) struct Element {
    pub(super) key: Bytes,
    pub(super) content: Content,
    /// Whether a split must leave it on the page of the element before it.
    is_attached: bool,
}

/// The payload of an element.
#[derive(Clone, Debug)]
pub(super) enum Content {
    Value(Bytes),
    /// A bucket header, possibly followed by an inline leaf.
    Bucket(Bytes),
    /// The child page of a branch element.
    Child(u64),
}

impl Element {
    pub(super) fn new(key: Bytes, content: Content) -> Self {
        Element { key, content, is_attached: false }
    }

    /// The child page, if this is a branch element.
    pub(super) fn child(&self) -> Option<u64> {
        if let Content::Child(id) = self.content { Some(id) } else { None }
    }

    /// Bytes that it takes in a page.
    fn bytes(&self) -> usize {
        let value = match &self.content {
            Content::Value(value) | Content::Bucket(value) => value.len(),
            Content::Child(_) => 0,
        };
        ELEMENT_BYTES + self.key.len() + value
    }
}

/// Bytes of a page with these elements.
pub(super) fn page_bytes(elements: &[Element]) -> usize {
    HEADER_BYTES + elements.iter().map(Element::bytes).sum::<usize>()
}

/// The elements of a page, sharing its memory.
pub(super) fn elements(page: Page) -> Vec<Element> {
    let is_leaf = page.is_leaf();
    let count = page.count();
    let spans: Vec<_> = (0..count)
        .map(|at| {
            let (key, value) = page.spans(at);
            let child = if is_leaf { 0 } else { page.child(at) };
            (key, value, is_leaf && page.is_bucket(at), child)
        })
        .collect();
    let data = Bytes::from(page.into_buffer());
    let element = |(key, value, is_bucket, child)| {
        let content = match (is_leaf, is_bucket) {
            (false, _) => Content::Child(child),
            (true, false) => Content::Value(data.slice(value)),
            (true, true) => Content::Bucket(data.slice(value)),
        };
        Element::new(data.slice(key), content)
    };
    spans.into_iter().map(element).collect()
}

/// Keeps a [`split`] from dividing the records of a leaf that has gained nothing, so that deletions never add
/// pages.
///
/// A defragmentation and etcd both pack runs more tightly than `split` does. For example, they store seven
/// records of 2 KiB in four pages, while `split` gives each a page of its own. A leaf that fits one page
/// needs no protection, because `split` fills single pages as tightly as the order of the keys allows.
pub(super) fn keep_together(leaf: &mut [Element], size: usize) {
    if page_bytes(leaf) > size {
        for element in leaf.iter_mut().skip(1) {
            element.is_attached = true;
        }
    }
}

/// Whether a run of this many pages can take another record.
pub(super) fn is_shared(run_pages: u64) -> bool {
    run_pages <= SHARED_RUN_PAGES as u64
}

/// How the last two pages of a split share their elements.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fill {
    /// For appended keys, such as revisions: the last page gets only the remainder.
    Packed,
    /// For random inserts: a full page would split again at the next one.
    Even,
}

/// Splits elements into nodes for pages of `size` bytes. A record that is larger than a page gets overflow
/// pages. A branch gets at least two children, however long their keys are, unless there is only one.
pub(super) fn split(elements: Vec<Element>, size: usize, is_leaf: bool, fill: Fill) -> Vec<Vec<Element>> {
    let least = if is_leaf { 1 } else { 2 };
    let mut pieces = Vec::new();
    let mut piece = Vec::new();
    let mut used_bytes = HEADER_BYTES;
    let mut elements = elements.into_iter();
    while let Some(group) = elements.as_slice().chunk_by(|_, next| next.is_attached).next() {
        let count = group.len();
        let bytes = page_bytes(group) - HEADER_BYTES;
        let pages = (used_bytes + bytes).div_ceil(size);
        // A group of attached elements joins the current node if that takes fewer pages than starting a new
        // one. This may lengthen a run: otherwise records slightly longer than a page would waste half of
        // their space.
        let saves_a_page = pages < used_bytes.div_ceil(size) + (HEADER_BYTES + bytes).div_ceil(size);
        let joins = saves_a_page && pages <= SHARED_RUN_PAGES && piece.len() + count <= COUNT_MAX;
        if piece.len() >= least && !joins {
            pieces.push(std::mem::take(&mut piece));
            used_bytes = HEADER_BYTES;
        }
        used_bytes += bytes;
        piece.extend(elements.by_ref().take(count));
    }
    // The last node may be too small. Move elements into it from the node before, or else merge the two.
    if let Some(before) = pieces.last_mut() {
        while before.len() > least {
            let grown_bytes = used_bytes + before[before.len() - 1].bytes();
            let evens_out = fill == Fill::Even && used_bytes < size / 3 && grown_bytes <= size;
            if piece.len() >= least && !evens_out {
                break;
            }
            used_bytes = grown_bytes;
            piece.insert(0, before.remove(before.len() - 1));
        }
        if piece.len() < least {
            before.append(&mut piece);
        }
    }
    if !piece.is_empty() {
        pieces.push(piece);
    }
    pieces
}

/// The bytes of a page, up to the end of its last element.
pub(super) fn encode(id: u64, elements: &[Element], is_leaf: bool, overflow: u32) -> Vec<u8> {
    let mut out = Vec::with_capacity(page_bytes(elements));
    let kind = if is_leaf { LEAF } else { BRANCH };
    // The count fits, because `split` limits it to `COUNT_MAX`.
    Header { id, kind, count: elements.len() as u16, overflow }.encode(&mut out);
    // A table of fixed-size entries is followed by the keys and values. Each entry holds the distance from
    // itself to its key.
    let mut distance = elements.len() * ELEMENT_BYTES;
    for element in elements {
        // A run is far shorter than 4 GiB: larger values are refused.
        let at = distance as u32;
        let key_bytes = element.key.len() as u32;
        match &element.content {
            Content::Child(page) => {
                out.extend_from_slice(&at.to_le_bytes());
                out.extend_from_slice(&key_bytes.to_le_bytes());
                out.extend_from_slice(&page.to_le_bytes());
            }
            Content::Value(value) | Content::Bucket(value) => {
                let is_bucket = matches!(element.content, Content::Bucket(_));
                let flags = if is_bucket { BUCKET_FLAG } else { 0 };
                for number in [flags, at, key_bytes, value.len() as u32] {
                    out.extend_from_slice(&number.to_le_bytes());
                }
            }
        }
        distance = distance + element.bytes() - 2 * ELEMENT_BYTES;
    }
    for element in elements {
        out.extend_from_slice(&element.key);
        if let Content::Value(value) | Content::Bucket(value) = &element.content {
            out.extend_from_slice(value);
        }
    }
    out
}

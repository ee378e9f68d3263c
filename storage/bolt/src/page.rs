//! One branch or leaf page, loaded and checked.
//!
//! A page has a header, a table of fixed-size *elements*, and then the keys and values that they point to. If
//! that is longer than one page, it continues in *overflow* pages. A page with its overflow is called a
//! *run*.
//!
//! Only the bytes that the elements refer to are loaded, and these must lie within the run. So a corrupt
//! length cannot cause a large allocation, unless the overflow count and the file's length agree with it.

use crate::{
    Error, ReadAt, Result,
    format::{BRANCH, BUCKET_FLAG, ELEMENT_BYTES, HEADER_BYTES, Header, LEAF, precedes, u32_at, u64_at},
};
use std::ops::Range;

/// Maximum length of a run: enough for several of the largest requests that etcd can be configured to accept.
const MAX_RUN_BYTES: u64 = 1 << 30;

/// The limits against which pages are validated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) page_bytes: u64,
    pub(crate) high_water: u64,
}

impl Bounds {
    /// Reads the header of page `id` and checks that its whole run is in use.
    pub(crate) fn header(&self, source: &impl ReadAt, id: u64) -> Result<Header> {
        let mut bytes = [0; HEADER_BYTES];
        self.first_bytes(source, id, &mut bytes)?;
        self.check(Header::decode(&bytes), id)
    }

    /// Length of a page with its overflow.
    pub(crate) fn run_bytes(&self, header: Header) -> u64 {
        (u64::from(header.overflow) + 1) * self.page_bytes
    }

    fn first_bytes(&self, source: &impl ReadAt, id: u64, buffer: &mut [u8]) -> Result<()> {
        // Pages 0 and 1 are the metas; no other page points to them.
        if !(2..self.high_water).contains(&id) {
            return Err(Error::OutOfBounds { page: id });
        }
        Ok(source.read_exact_at(buffer, id * self.page_bytes)?)
    }

    fn check(&self, header: Header, id: u64) -> Result<Header> {
        if header.id != id {
            return Err(Error::Page { page: id, problem: "another page's id in its header" });
        }
        if self.high_water - id <= u64::from(header.overflow) {
            return Err(Error::Page { page: id, problem: "overflow beyond the pages in use" });
        }
        if self.run_bytes(header) > MAX_RUN_BYTES {
            return Err(Error::Page { page: id, problem: "a run of pages longer than 1 GiB" });
        }
        Ok(header)
    }
}

/// A branch or leaf whose elements are in bounds and in ascending order of keys.
#[derive(Debug)]
pub(crate) struct Page {
    id: u64,
    leaf: bool,
    count: usize,
    /// Number of overflow pages.
    overflow: u32,
    /// Whether it holds the positions of its values instead of the values; see [`outline`].
    is_outline: bool,
    /// From the header to the end of the last element.
    data: Vec<u8>,
}

/// The first bytes of a run, with at least its table of elements, which are in bounds.
struct Beginning {
    header: Header,
    /// The run's offset in the file.
    offset: u64,
    /// Where the last element ends.
    used_bytes: usize,
    data: Vec<u8>,
}

impl Beginning {
    fn load(source: &impl ReadAt, bounds: Bounds, id: u64, mut data: Vec<u8>) -> Result<Beginning> {
        data.resize(bounds.page_bytes as usize, 0);
        bounds.first_bytes(source, id, &mut data)?;
        let header = bounds.check(Header::decode(&data), id)?;
        let run_bytes = bounds.run_bytes(header);
        let offset = id * bounds.page_bytes;
        let table_bytes = table_bytes(header);
        if table_bytes as u64 > run_bytes {
            return Err(Error::Page { page: id, problem: "more elements than fit" });
        }
        read_up_to(source, offset, table_bytes, &mut data)?;
        // The run is at most 1 GiB, so it fits a usize on any machine that this runs on.
        let used_bytes = used_bytes(header, &data, run_bytes as usize)?;
        Ok(Beginning { header, offset, used_bytes, data })
    }

    /// Reads the rest of the run.
    fn complete(mut self, source: &impl ReadAt) -> Result<Page> {
        read_up_to(source, self.offset, self.used_bytes, &mut self.data)?;
        self.data.truncate(self.used_bytes);
        Page::ordered(self.header, self.data)
    }
}

impl Page {
    /// Loads page `id`, reusing the buffer `data`.
    pub(crate) fn load(source: &impl ReadAt, bounds: Bounds, id: u64, data: Vec<u8>) -> Result<Page> {
        Beginning::load(source, bounds, id, data)?.complete(source)
    }

    /// The leaf of an inline bucket, from the bytes that follow the bucket's header.
    pub(crate) fn inline(data: Vec<u8>) -> Result<Page> {
        let damage = |problem| Error::Page { page: 0, problem };
        if data.len() < HEADER_BYTES {
            return Err(damage("a truncated inline bucket"));
        }
        let header = Header::decode(&data);
        if header.kind != LEAF {
            return Err(damage("an inline bucket that is not a leaf"));
        }
        if table_bytes(header) > data.len() {
            return Err(damage("more elements than fit"));
        }
        used_bytes(header, &data, data.len())?;
        Page::ordered(Header { id: 0, overflow: 0, ..header }, data)
    }

    /// A page that has not been written yet.
    pub(crate) fn unwritten(data: Vec<u8>) -> Result<Page> {
        let header = Header::decode(&data);
        used_bytes(header, &data, data.len())?;
        Page::ordered(header, data)
    }

    fn ordered(header: Header, data: Vec<u8>) -> Result<Page> {
        let Header { id, kind, count, overflow } = header;
        let page =
            Page { id, leaf: kind == LEAF, count: usize::from(count), overflow, is_outline: false, data };
        if (1..page.count).any(|at| !precedes(page.key(at - 1), page.key(at))) {
            return Err(page.damage("keys out of order"));
        }
        Ok(page)
    }

    /// An error about this page.
    pub(crate) fn damage(&self, problem: &'static str) -> Error {
        Error::Page { page: self.id, problem }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    pub(crate) fn is_leaf(&self) -> bool {
        self.leaf
    }

    /// Number of elements.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn overflow(&self) -> u32 {
        self.overflow
    }

    /// Bytes that its header, elements, keys and values take.
    pub(crate) fn used_bytes(&self) -> usize {
        self.data.len()
    }

    /// The bytes of the header, elements, keys and values.
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.data
    }

    /// Returns the buffer for reuse.
    pub(crate) fn into_buffer(self) -> Vec<u8> {
        self.data
    }

    /// Byte ranges of an element's key and value, which were validated at load.
    #[inline]
    pub(crate) fn spans(&self, at: usize) -> (Range<usize>, Range<usize>) {
        let spans = spans(&self.data, self.leaf, at);
        let begin = spans.begin as usize;
        let middle = begin + spans.key_bytes as usize;
        (begin..middle, middle..middle + spans.value_bytes as usize)
    }

    #[inline]
    pub(crate) fn key(&self, at: usize) -> &[u8] {
        &self.data[self.spans(at).0]
    }

    /// Key and value of a leaf's element.
    #[inline]
    pub(crate) fn record(&self, at: usize) -> (&[u8], &[u8]) {
        let (key, value) = self.spans(at);
        (&self.data[key], &self.data[value])
    }

    /// Whether a leaf's element is a bucket.
    #[inline]
    pub(crate) fn is_bucket(&self, at: usize) -> bool {
        u32_at(&self.data, element(at)) == BUCKET_FLAG
    }

    /// Page id of a branch's child.
    pub(crate) fn child(&self, at: usize) -> u64 {
        u64_at(&self.data, element(at) + 8)
    }

    /// Number of elements whose key is below `key`.
    pub(crate) fn below(&self, key: &[u8]) -> usize {
        self.partition(|found| precedes(found, key))
    }

    /// Number of elements whose key is `key` or below.
    pub(crate) fn up_to(&self, key: &[u8]) -> usize {
        self.partition(|found| !precedes(key, found))
    }

    /// As [`Page::up_to`], by exponential search from `hint`: the result for a key that probably precedes
    /// this one, or 0.
    pub(crate) fn up_to_from(&self, key: &[u8], hint: usize) -> usize {
        let before = |found: &[u8]| !precedes(key, found);
        if hint == 0 || !before(self.key(hint - 1)) {
            return self.partition(before);
        }
        let mut low = hint;
        let mut step = 1;
        while low + step <= self.count && before(self.key(low + step - 1)) {
            (low, step) = (low + step, step * 2);
        }
        self.partition_within(low, self.count.min(low + step - 1), before)
    }

    fn partition(&self, before: impl Fn(&[u8]) -> bool) -> usize {
        self.partition_within(0, self.count, before)
    }

    fn partition_within(&self, mut low: usize, mut high: usize, before: impl Fn(&[u8]) -> bool) -> usize {
        while low < high {
            let middle = low + (high - low) / 2;
            if before(self.key(middle)) { low = middle + 1 } else { high = middle }
        }
        low
    }
}

const fn element(at: usize) -> usize {
    HEADER_BYTES + at * ELEMENT_BYTES
}

fn table_bytes(header: Header) -> usize {
    element(usize::from(header.count))
}

/// Reads the run's bytes that `data` lacks, up to `length`.
fn read_up_to(source: &impl ReadAt, offset: u64, length: usize, data: &mut Vec<u8>) -> Result<()> {
    let have = data.len();
    if length > have {
        data.resize(length, 0);
        source.read_exact_at(&mut data[have..], offset + have as u64)?;
    }
    Ok(())
}

struct Spans {
    begin: u64,
    key_bytes: u64,
    value_bytes: u64,
}

/// The position and lengths of element `at`, relative to the start of the page.
#[inline]
fn spans(data: &[u8], leaf: bool, at: usize) -> Spans {
    let begin = element(at);
    let fields = &data[begin..begin + ELEMENT_BYTES];
    let number = |at: usize| u64::from(u32_at(fields, at));
    let (distance, key_bytes, value_bytes) =
        if leaf { (number(4), number(8), number(12)) } else { (number(0), number(4), 0) };
    Spans { begin: begin as u64 + distance, key_bytes, value_bytes }
}

/// Validates all elements against the run, and returns the end of the last one.
fn used_bytes(header: Header, data: &[u8], run_bytes: usize) -> Result<usize> {
    let damage = |problem| Error::Page { page: header.id, problem };
    let leaf = match header.kind {
        LEAF => true,
        BRANCH => false,
        _ => return Err(damage("neither branch nor leaf")),
    };
    let table_bytes = table_bytes(header);
    let mut used_bytes = table_bytes as u64;
    for at in 0..usize::from(header.count) {
        let Spans { begin, key_bytes, value_bytes } = spans(data, leaf, at);
        let end = begin + key_bytes + value_bytes;
        if begin < table_bytes as u64 || end > run_bytes as u64 {
            return Err(damage("an element out of bounds"));
        }
        if key_bytes == 0 {
            return Err(damage("an empty key"));
        }
        if leaf && u32_at(data, element(at)) > BUCKET_FLAG {
            return Err(damage("an element with unknown flags"));
        }
        used_bytes = used_bytes.max(end);
    }
    Ok(used_bytes as usize)
}

// The outline of a leaf: its keys, with the position and length of each value in place of the value.
//
// A leaf with overflow pages may hold a megabyte beside the few bytes that a lookup wants. Its outline is
// small enough to be cached, and the lookup reads only its own value.

/// Length of a value in an outline: two numbers of 32 bits, since a run has at most 1 GiB.
const POSITION_BYTES: usize = 8;
/// A run of two pages with more records than this is read whole: that takes fewer system calls.
const FEW_RECORDS: u16 = 4;
/// If a value is shorter than this, one read fetches its key and the following keys.
const SHORT_VALUE_BYTES: u64 = 256;
/// Size of a read that fetches several keys.
const WINDOW_BYTES: usize = 2048;

impl Page {
    /// Loads page `id` whole, or as an outline if it is a leaf with long values.
    pub(crate) fn load_for_lookup(source: &impl ReadAt, bounds: Bounds, id: u64) -> Result<Page> {
        let run = Beginning::load(source, bounds, id, Vec::new())?;
        let header = run.header;
        let count = usize::from(run.header.count);
        if header.kind != LEAF || header.overflow == 0 || header.overflow == 1 && header.count > FEW_RECORDS {
            return run.complete(source);
        }
        let key_bytes: u64 = (0..count).map(|at| spans(&run.data, true, at).key_bytes).sum();
        // This also bounds the memory that overlapping keys could take.
        if key_bytes > run.used_bytes as u64 / 2 {
            return run.complete(source);
        }
        let mut data = Vec::with_capacity(element(count) + key_bytes as usize + count * POSITION_BYTES);
        data.extend_from_slice(&run.data[..element(count)]);
        let mut window_at = 0;
        let mut window = Vec::new();
        for at in 0..count {
            let Spans { begin, key_bytes, value_bytes } = spans(&run.data, true, at);
            let end = (begin + key_bytes) as usize;
            let begin = begin as usize;
            if end > run.data.len() && (begin < window_at || end > window_at + window.len()) {
                let ahead = if value_bytes < SHORT_VALUE_BYTES { WINDOW_BYTES } else { 0 };
                window.resize((end + ahead).min(run.used_bytes) - begin, 0);
                source.read_exact_at(&mut window, run.offset + begin as u64)?;
                window_at = begin;
            }
            let distance = (data.len() - element(at)) as u32;
            let entry = &mut data[element(at)..][..ELEMENT_BYTES];
            entry[4..8].copy_from_slice(&distance.to_le_bytes());
            entry[12..].copy_from_slice(&(POSITION_BYTES as u32).to_le_bytes());
            let key = run.data.get(begin..end).unwrap_or_else(|| &window[begin - window_at..end - window_at]);
            data.extend_from_slice(key);
            data.extend_from_slice(&(end as u32).to_le_bytes());
            data.extend_from_slice(&(value_bytes as u32).to_le_bytes());
        }
        Ok(Page { is_outline: true, ..Page::ordered(header, data)? })
    }

    pub(crate) fn is_outline(&self) -> bool {
        self.is_outline
    }

    /// The value of a leaf's element. That of an outline is read into `buffer`.
    pub(crate) fn value<'v>(
        &'v self,
        at: usize,
        source: &impl ReadAt,
        bounds: Bounds,
        buffer: &'v mut Vec<u8>,
    ) -> Result<&'v [u8]> {
        let (_, held) = self.record(at);
        if !self.is_outline {
            return Ok(held);
        }
        let position = u64::from(u32_at(held, 0));
        let len = u32_at(held, 4) as usize;
        if buffer.len() < len {
            *buffer = vec![0; len];
        }
        source.read_exact_at(&mut buffer[..len], self.id * bounds.page_bytes + position)?;
        Ok(&buffer[..len])
    }
}

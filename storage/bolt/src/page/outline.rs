//! The outline of a leaf: its keys, with the position and length of each value in place of the value.
//!
//! A leaf with overflow pages may hold a megabyte beside the few bytes that a lookup wants. Its outline is
//! small enough to be cached, and the lookup reads only its own value.

use super::{Beginning, Bounds, Page, Spans, element, spans};
use crate::{
    ReadAt, Result,
    format::{ELEMENT_BYTES, LEAF, u32_at},
};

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

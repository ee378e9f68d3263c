//! Reads ahead while a walk moves forward through the file, which saves a system call per page.
//!
//! The bytes that are read ahead may belong to other trees, and may change. That is harmless, because the
//! walk uses only the pages of its own tree, which do not change while it runs.

use crate::{ReadAt, page::Bounds};
use std::{cell::RefCell, io};

/// The first window; each following one is twice as long.
const WINDOW_MIN_BYTES: usize = 16 << 10;
/// The longest window. It should stay in the CPU's cache.
const WINDOW_MAX_BYTES: usize = 128 << 10;
/// A read that skips at most so many pages is still sequential.
const GAP_PAGES: u64 = 2;

/// A source with a buffer.
pub(crate) struct ReadAhead<'a, S> {
    source: &'a S,
    bounds: Bounds,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    window: Vec<u8>,
    /// Offset of the window in the source.
    offset: u64,
    /// Where the last read that bypassed the window ended.
    direct_end: u64,
}

impl<'a, S: ReadAt> ReadAhead<'a, S> {
    pub(crate) fn new(source: &'a S, bounds: Bounds) -> Self {
        ReadAhead { source, bounds, state: RefCell::default() }
    }

    /// Moves the window to `offset`, if the reads are sequential. Returns whether it has `len` bytes then.
    fn refill(&self, state: &mut State, offset: u64, len: usize) -> bool {
        let follows =
            |end: u64| end > 0 && (end..=end + GAP_PAGES * self.bounds.page_bytes).contains(&offset);
        let window_bytes = if follows(state.offset + state.window.len() as u64) {
            (state.window.len() * 2).clamp(WINDOW_MIN_BYTES, WINDOW_MAX_BYTES)
        } else if follows(state.direct_end) {
            WINDOW_MIN_BYTES
        } else {
            return false;
        };
        let rest = (self.bounds.high_water * self.bounds.page_bytes).saturating_sub(offset);
        let window_bytes = rest.min(window_bytes as u64) as usize;
        if window_bytes <= len {
            return false;
        }
        state.window.resize(window_bytes, 0);
        state.offset = offset;
        // Ignore the error: it may lie beyond the requested bytes, and otherwise the direct read reports it.
        self.source.read_exact_at(&mut state.window, offset).inspect_err(|_| state.window.clear()).is_ok()
    }
}

impl<S: ReadAt> ReadAt for ReadAhead<'_, S> {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let state = &mut *self.state.borrow_mut();
        let skipped = offset.checked_sub(state.offset).and_then(|skipped| usize::try_from(skipped).ok());
        let held = skipped.and_then(|skipped| state.window.get(skipped..)).unwrap_or_default();
        let (first, rest) = buffer.split_at_mut(held.len().min(buffer.len()));
        first.copy_from_slice(&held[..first.len()]);
        let offset = offset + first.len() as u64;
        if rest.is_empty() {
            return Ok(());
        }
        if self.refill(state, offset, rest.len()) {
            rest.copy_from_slice(&state.window[..rest.len()]);
            return Ok(());
        }
        state.direct_end = offset + rest.len() as u64;
        self.source.read_exact_at(rest, offset)
    }

    fn will_need(&self, offset: u64, length: u64) {
        self.source.will_need(offset, length);
    }

    fn total_bytes(&self) -> io::Result<u64> {
        self.source.total_bytes()
    }
}

//! Tells the kernel which pages a pass over a tree reads next.
//!
//! After many updates, most leaves no longer follow their predecessor in the file. The kernel's own
//! read-ahead then sees no pattern, and each leaf would cost one wait for the disk. So the next pages are
//! *announced*: the kernel is asked to read them, which it does in parallel, and for neighbours in one
//! request.

use crate::ReadAt;

/// The approximate maximum of bytes that are announced at once. WAL syncs queue behind these reads, for 17 ms
/// at 125 MB/s.
const WINDOW_BYTES: u64 = 2 << 20;
/// Maximum runs prefetched at once. Each may be one disk request: 21 ms in all at 3,000 IOPS.
const WINDOW_RUNS: u64 = 64;
/// A gap of this size is read too, which costs a cloud disk less than another request.
const GAP_BYTES: u64 = 32 << 10;
/// Maximum length of one hint. Linux truncates a hint to the device's read-ahead size, by default at least
/// this.
const ADVICE_BYTES: u64 = 128 << 10;
/// A pass announces nothing before it has read this many runs, so lookups and short scans fetch only their
/// own.
const WARM_UP_RUNS: u64 = 8;

/// The read-ahead of one pass.
pub(crate) struct Prefetch {
    page_bytes: u64,
    runs_read: u64,
    /// Estimated length of a run, which branches do not store: a slowly decaying maximum of the lengths seen.
    run_bytes: u64,
}

impl Prefetch {
    pub(crate) fn new(page_bytes: u64) -> Self {
        Prefetch { page_bytes, runs_read: 0, run_bytes: page_bytes }
    }

    /// A read-ahead that starts at once, for a caller that is certain to read all the pages that it
    /// announces.
    pub(crate) fn without_warm_up(page_bytes: u64) -> Self {
        Prefetch { runs_read: WINDOW_RUNS, ..Prefetch::new(page_bytes) }
    }

    /// Notes that a page with `overflow` further ones was read.
    pub(crate) fn note(&mut self, overflow: u32) {
        self.runs_read += 1;
        let read_bytes = (u64::from(overflow) + 1) * self.page_bytes;
        self.run_bytes = read_bytes.max(self.run_bytes - self.run_bytes / 16).min(ADVICE_BYTES);
    }

    /// Prefetches the first pages of `upcoming`, and returns their number. That number never exceeds the runs
    /// read so far, which bounds the waste if the pass ends early.
    pub(crate) fn announce(&self, source: &impl ReadAt, upcoming: impl Iterator<Item = u64>) -> usize {
        if self.runs_read < WARM_UP_RUNS {
            return 0;
        }
        let count = self.runs_read.min(WINDOW_RUNS).min(WINDOW_BYTES / self.run_bytes);
        // The ids are not validated yet.
        let mut offsets: Vec<u64> =
            upcoming.take(count as usize).map(|id| id.saturating_mul(self.page_bytes)).collect();
        offsets.sort_unstable();
        for neighbours in offsets.chunk_by(|before, after| after - before <= self.run_bytes + GAP_BYTES) {
            let end = neighbours[neighbours.len() - 1].saturating_add(self.run_bytes);
            for offset in (neighbours[0]..end).step_by(ADVICE_BYTES as usize) {
                source.will_need(offset, ADVICE_BYTES.min(end - offset));
            }
        }
        offsets.len()
    }
}

//! The bound on the events that all streams together hold in memory.
//!
//! An event counts once, however many watchers share it, from its publication or its read until its last
//! reply is dropped. Once half the limit is in use, each stream may hold only a share of what is left. A
//! stream that has sent everything always gets another reply, so stuck clients cannot starve the others. The
//! limit is therefore exceeded by at most [`MIN_SHARE_BYTES`] and one revision per stream.

use std::sync::atomic::{AtomicUsize, Ordering};

const DEFAULT_LIMIT_BYTES: usize = 256 << 20;
/// A stream's share is the free part of the limit divided by this.
const SHARES: usize = 8;
/// The smallest share.
const MIN_SHARE_BYTES: usize = 16 << 10;

/// The bytes held and their limit.
#[derive(Debug)]
pub(crate) struct Budget {
    used_bytes: AtomicUsize,
    limit_bytes: AtomicUsize,
}

impl Budget {
    pub(crate) fn new() -> Self {
        Budget { used_bytes: AtomicUsize::new(0), limit_bytes: AtomicUsize::new(DEFAULT_LIMIT_BYTES) }
    }

    pub(crate) fn set_limit(&self, limit_bytes: usize) {
        self.limit_bytes.store(limit_bytes, Ordering::Relaxed);
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn is_overdrawn(&self) -> bool {
        self.used_bytes() > self.limit_bytes.load(Ordering::Relaxed)
    }

    /// The bytes that can still be charged before streams are limited to their shares.
    pub(crate) fn spare_bytes(&self) -> usize {
        (self.limit_bytes.load(Ordering::Relaxed) / 2).saturating_sub(self.used_bytes())
    }

    pub(crate) fn charge(&self, bytes: usize) {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn release(&self, bytes: usize) {
        let used_bytes = self.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
        debug_assert!(used_bytes >= bytes, "only charged bytes are released");
    }

    /// The bytes that one stream may hold; `None` while only its sink limits it.
    pub(crate) fn share_bytes(&self) -> Option<usize> {
        let used = self.used_bytes();
        let limit = self.limit_bytes.load(Ordering::Relaxed);
        (used >= limit / 2).then(|| (limit.saturating_sub(used) / SHARES).max(MIN_SHARE_BYTES))
    }
}

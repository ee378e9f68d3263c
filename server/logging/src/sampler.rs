//! Sampling keeps one call site from flooding the log. As in etcd, its first 100 lines per second are
//! written, and then every 100th.

use std::{
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};
use tracing::callsite::Identifier;

/// Per-call-site counters, indexed by hash. Call sites that collide share a counter, which is harmless.
#[derive(Debug)]
pub(super) struct Sampler {
    start: Instant,
    /// The second in the upper 32 bits, and its line count in the lower.
    counters: [AtomicU64; COUNTERS],
}

const COUNTERS: usize = 512;
const FIRST: u64 = 100;
const THEREAFTER: u64 = 100;
const COUNT: u64 = u32::MAX as u64;

impl Sampler {
    pub(super) fn new() -> Self {
        Sampler { start: Instant::now(), counters: [const { AtomicU64::new(0) }; COUNTERS] }
    }

    /// Counts a line of this call site, and returns whether to write it.
    pub(super) fn admits(&self, call_site: &Identifier) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(call_site);
        self.admits_at(hash, self.start.elapsed().as_secs())
    }

    fn admits_at(&self, hash: u64, second: u64) -> bool {
        let counter = &self.counters[(hash % COUNTERS as u64) as usize];
        let next = |seen: u64| {
            let count =
                if seen >> 32 == second & COUNT { (seen & COUNT).saturating_add(1).min(COUNT) } else { 1 };
            (second & COUNT) << 32 | count
        };
        let seen = counter.try_update(Ordering::Relaxed, Ordering::Relaxed, |seen| Some(next(seen)));
        let count = next(seen.unwrap_or_else(|seen| seen)) & COUNT;
        count <= FIRST || (count - FIRST).is_multiple_of(THEREAFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sampling_limit_resets_each_second() {
        let sampler = Sampler::new();
        let taken = |second| (0..1000).filter(|_| sampler.admits_at(7, second)).count();
        assert_eq!(taken(0), 100 + 9);
        assert_eq!(taken(1), 100 + 9);
    }

    #[test]
    fn call_sites_are_sampled_separately() {
        let sampler = Sampler::new();
        assert_eq!((0..200).filter(|_| sampler.admits_at(1, 0)).count(), 101);
        assert!(sampler.admits_at(2, 0));
    }
}

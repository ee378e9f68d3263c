//! Lets a monitor see for how long another thread has been in a call that can hang.

use std::sync::atomic::{AtomicU32, Ordering};

/// Holds 0 outside the call, and otherwise 1 more than the number of checks that have seen the call. Checks
/// are counted instead of time, so that a process that was frozen does not blame its disk.
#[derive(Debug, Default)]
pub(crate) struct Stall(AtomicU32);

impl Stall {
    /// Makes the call. Only one thread may use this.
    pub(crate) fn during<T>(&self, call: impl FnOnce() -> T) -> T {
        self.0.store(1, Ordering::Relaxed);
        let outcome = call();
        self.0.store(0, Ordering::Relaxed);
        outcome
    }

    /// Counts a check, and returns how many earlier ones have seen the same call.
    pub(crate) fn check(&self) -> u32 {
        let count = |seen: u32| (seen > 0).then(|| seen.saturating_add(1));
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, count).map_or(0, |seen| seen - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_checks_within_one_call_add_up() {
        let stall = Stall::default();
        for _ in 0..2 {
            assert_eq!(stall.during(|| [(); 3].map(|()| stall.check())), [0, 1, 2]);
            assert_eq!([(); 2].map(|()| stall.check()), [0, 0]);
        }
    }
}

//! Selects a simulation's seeds, and runs them on all cores.

use crate::env_number;
use std::{ops::Range, panic, thread};

/// `SIM_SEEDS` seeds, or `default_count`, from `SIM_FIRST` on.
pub fn selected(default_count: u64) -> Range<u64> {
    let first = env_number("SIM_FIRST").unwrap_or(0);
    first..first + env_number("SIM_SEEDS").unwrap_or(default_count)
}

/// The results of `run`, in the order of `seeds`. Each seed runs in one thread, so it still repeats exactly.
///
/// # Panics
/// If `run` does. The message names the lowest such seed.
pub fn map<T: Send>(seeds: Range<u64>, run: impl Fn(u64) -> T + Sync) -> Vec<T> {
    let seeds = Vec::from_iter(seeds);
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let run = |&seed: &u64| panic::catch_unwind(panic::AssertUnwindSafe(|| run(seed))).map_err(|_| seed);
    let results: Result<Vec<Vec<T>>, u64> = thread::scope(|scope| {
        let shares = seeds.chunks(seeds.len().div_ceil(cores).max(1));
        let threads: Vec<_> = shares.map(|share| scope.spawn(|| share.iter().map(run).collect())).collect();
        threads.into_iter().map(|thread| thread.join().expect("panics are caught")).collect()
    });
    results.unwrap_or_else(|seed| panic!("seed {seed} has failed")).into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_seed_runs_once() {
        for count in [0, 1, 2, 3, 257] {
            assert_eq!(map(7..7 + count, |seed| seed), Vec::from_iter(7..7 + count));
        }
    }

    #[test]
    #[should_panic(expected = "seed 98 has failed")]
    fn a_panic_names_its_seed() {
        map(0..100, |seed| assert_ne!(seed, 98));
    }
}

//! Clusters with a random past under official releases move over member by member, and back.
//!
//! A seed draws the release of the cluster's birth and a series of ordinary [`events`]. If etcd itself does not survive them, the past
//! is discarded. Otherwise the cluster must pass all [`checks`] after each step of the move. The first member may refuse to move, if
//! its [`rehearsal`] said so, and the way out that it names works.

mod checks;
mod cluster;
mod events;
mod member;
mod moving;
mod rehearsal;
mod releases;

pub(super) use releases::Releases;

use crate::parallel;
use anyhow::{Result, ensure};
use cluster::Cluster;
use std::ops::Range;

#[derive(PartialEq)]
enum Verdict {
    Passed,
    Discarded,
    Failed,
}

/// Runs the `seeds`, `jobs` at a time. With `is_first_only`, each ends once its first member has moved.
pub(super) fn run(releases: &Releases, seeds: Range<u64>, jobs: usize, is_first_only: bool) -> Result<()> {
    let seeds = Vec::from_iter(seeds);
    let verdicts = parallel::map(seeds.len(), jobs, |at| run_seed(releases, seeds[at], is_first_only));
    let seeds_with = |wanted: Verdict| -> Vec<u64> {
        seeds
            .iter()
            .zip(&verdicts)
            .filter(|(_, verdict)| **verdict == wanted)
            .map(|(seed, _)| *seed)
            .collect()
    };
    let [passed, discarded, failed] = [Verdict::Passed, Verdict::Discarded, Verdict::Failed].map(seeds_with);
    println!("pasts: {} passed, {} discarded, {} failed", passed.len(), discarded.len(), failed.len());
    ensure!(failed.is_empty(), "clusters with these seeds did not move: {failed:?}");
    ensure!(!passed.is_empty(), "etcd survived none of the pasts");
    Ok(())
}

fn run_seed(releases: &Releases, seed: u64, is_first_only: bool) -> Verdict {
    let mut cluster = match Cluster::new(releases, seed) {
        Ok(cluster) => cluster,
        Err(error) => {
            println!("seed {seed} FAILED: {error:#}");
            return Verdict::Failed;
        }
    };
    if let Err(error) = events::live(&mut cluster) {
        println!("seed {seed} discarded: {}: {error:#}", cluster.story());
        return Verdict::Discarded;
    }
    let moved = if is_first_only {
        moving::move_first(&mut cluster).map(drop)
    } else {
        moving::over_and_back(&mut cluster)
    };
    match moved {
        Ok(()) => {
            println!("seed {seed} passed: {}", cluster.story());
            Verdict::Passed
        }
        Err(error) => {
            println!("seed {seed} FAILED: {}: {error:#}", cluster.story());
            println!("seed {seed}: its data dirs and logs are in {}", cluster.keep().display());
            Verdict::Failed
        }
    }
}

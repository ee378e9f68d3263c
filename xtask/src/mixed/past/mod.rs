//! Migrates clusters with a random history under official releases to ours, member by member, and rolls them
//! back.
//!
//! A seed selects the release that bootstraps the cluster, and a series of ordinary [`events`]. If etcd
//! itself does not survive those, the history is discarded. Otherwise the cluster must pass all [`checks`]
//! after each step of the migration. The first member may refuse to migrate, but only if its [`dry_run`] has
//! predicted the refusal, and the remedy that the refusal names works.

mod checks;
mod cluster;
mod dry_run;
mod events;
mod member;
mod migration;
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

/// Runs the `seeds`, `jobs` at a time. With `is_first_only`, each ends once its first member has migrated.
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
    println!("histories: {} passed, {} discarded, {} failed", passed.len(), discarded.len(), failed.len());
    ensure!(failed.is_empty(), "clusters with these seeds did not migrate: {failed:?}");
    ensure!(!passed.is_empty(), "etcd survived none of the histories");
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
    if let Err(error) = events::create_history(&mut cluster) {
        println!("seed {seed} discarded: {}: {error:#}", cluster.history());
        return Verdict::Discarded;
    }
    let migrated = if is_first_only {
        migration::migrate_first(&mut cluster).map(drop)
    } else {
        migration::migrate_and_roll_back(&mut cluster)
    };
    match migrated {
        Ok(()) => {
            println!("seed {seed} passed: {}", cluster.history());
            Verdict::Passed
        }
        Err(error) => {
            println!("seed {seed} FAILED: {}: {error:#}", cluster.history());
            println!("seed {seed}: its data dirs and logs are in {}", cluster.keep().display());
            Verdict::Failed
        }
    }
}

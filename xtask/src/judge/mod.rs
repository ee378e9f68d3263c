//! `cargo xtask judge`: random well-behaved clients must fare as well with ours as with the official server.
//!
//! A seed draws a [`scenario`]. Each [`side`] plays it on fresh [`members`], both at the same time, and the
//! [`verdict`] compares what the clients got. Times are printed, but not judged.

mod client;
mod data;
mod gateway;
mod members;
mod scenario;
mod side;
mod verdict;
mod work;

use crate::{build, official, parallel};
use anyhow::{Context, Result, ensure};
use clap::Args;
use oxetcd_testkit::free_address;
use scenario::Scenario;
use std::{
    array,
    path::{Path, PathBuf},
    thread,
};
use verdict::Verdict;

#[derive(Args)]
pub(crate) struct Options {
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The number of seeds.
    #[arg(long, default_value_t = 1)]
    seeds: u64,
    /// Seeds that run at the same time. They mostly wait.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
    /// Directory of the official binaries; by default the release whose behaviour ours follows, built with
    /// Go.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Our server; built by default.
    #[arg(long, value_name = "PROGRAM")]
    ours: Option<PathBuf>,
}

/// A few fixed seeds, for under a minute.
pub(crate) fn run_briefly() -> Result<()> {
    run(&Options { seed: 1, seeds: 7, jobs: 3, official: None, ours: None })
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let official = options.official.clone().map_or_else(official::current, Ok)?.join("etcd");
    let ours = build::server_or(&options.ours, build::debug)?;
    thread_local! {
        /// Each port is reserved with an open file until the process ends, so a thread reuses its ports.
        static PORTS: [members::Ports; 2] = array::from_fn(|_| array::from_fn(|_| [free_address(), free_address()]));
    }
    summarise(&parallel::map(options.seeds as usize, options.jobs.into(), |number| {
        let seed = options.seed.wrapping_add(number as u64);
        (seed, PORTS.with(|ports| judge(seed, [&official, &ours], ports)))
    }))
}

/// Prints the seed's line, with remarks below it. `None` if a side could not be set up.
fn judge(seed: u64, programs: [&Path; 2], ports: &[members::Ports; 2]) -> Option<Verdict> {
    let scenario = Scenario::draw(seed);
    let play = |side: usize| side::play(&scenario, programs[side], &ports[side]);
    let (official, ours) = thread::scope(|scope| {
        // On a busy machine, the official server may time out on the first values.
        let official = scope.spawn(|| play(0).or_else(|_| play(0)));
        let ours = play(1);
        (official.join().expect("a side does not panic"), ours)
    });
    match (official.context("etcd"), ours.context("ours")) {
        (Ok(official), Ok(ours)) => {
            let verdict = Verdict::of(scenario.is_overloaded(), &official, &ours);
            let word = if verdict.failed { "FAILED" } else { "ok" };
            let ratio = verdict.ratio.map_or("none".to_owned(), |ratio| format!("{ratio:.2}"));
            let times = format!("etcd {:.1} s, ours {:.1} s, ratio {ratio}", official.seconds, ours.seconds);
            let remarks: String = verdict.remarks.iter().map(|remark| format!("\n    {remark}")).collect();
            println!("seed {seed}: {word}, {times}: {scenario}{remarks}");
            Some(verdict)
        }
        (Err(error), _) | (_, Err(error)) => {
            println!("seed {seed}: FAILED to set up: {scenario}\n    {error:#}");
            None
        }
    }
}

fn summarise(results: &[(u64, Option<Verdict>)]) -> Result<()> {
    ensure!(!results.is_empty(), "no seed ran: --seeds and --jobs must be positive");
    let mut ratios: Vec<_> =
        results.iter().filter_map(|(seed, verdict)| Some((verdict.as_ref()?.ratio?, seed))).collect();
    ratios.sort_by(|a, b| a.0.total_cmp(&b.0));
    let failed = results.iter().filter(|(_, verdict)| verdict.as_ref().is_none_or(|verdict| verdict.failed));
    let failed: Vec<_> = failed.map(|(seed, _)| seed).collect();
    println!("{} of {} seeds passed", results.len() - failed.len(), results.len());
    if let Some((worst, seed)) = ratios.last() {
        let count = ratios.len();
        let median = ratios[ratios.len() / 2].0;
        println!("{count} completed on both: median ratio {median:.2}, worst {worst:.2} (seed {seed})");
    }
    ensure!(
        failed.is_empty(),
        "these seeds failed: {failed:?}; repeat one with `cargo xtask judge --seed N`"
    );
    Ok(())
}

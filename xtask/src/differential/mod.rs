//! `cargo xtask differential`: sends random requests to the official server and to ours, and compares all
//! responses.
//!
//! Sequences of calls, watches and restarts are generated from a seed and sent to two fresh members in
//! lockstep. Responses, errors and watch events must be equal except for member ids, terms, tokens and
//! remaining TTLs. A failing sequence is shrunk and printed, with requests as JSON that `curl` can send to
//! the gateway.

mod call;
mod database;
mod generate;
mod pair;
mod shrink;
mod side;
mod step;
mod watches;

pub(crate) use call::API;

use crate::{build, official, target::start_postgres};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use database::Database;
use generate::Generator;
use pair::{Difference, Pair, Programs};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

#[derive(Args)]
pub(crate) struct Options {
    /// Duration.
    #[arg(long, default_value_t = 1.0)]
    minutes: f64,
    /// The first seed; each sequence has the next one. Random by default, and printed.
    #[arg(long)]
    seed: Option<u64>,
    /// Steps per sequence.
    #[arg(long, default_value_t = 500)]
    steps: usize,
    /// Stop after this many sequences, or at the time limit.
    #[arg(long)]
    sequences: Option<u64>,
    /// Print a sequence that differs in full, and continue with the next seed.
    #[arg(long)]
    keep_going: bool,
    /// Directory of the official binaries; by default the release whose behaviour ours follows, built with
    /// Go.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Our server; built by default.
    #[arg(long)]
    server: Option<PathBuf>,
    /// Run ours on PostgreSQL: a temporary server, or `OXETCD_TEST_POSTGRES_URL`.
    #[arg(long)]
    postgres: bool,
    /// Between steps, pause ours, cut its connections to the database, and promote a standby of a temporary
    /// server.
    #[arg(long, requires = "postgres")]
    faults: bool,
}

/// Runs a fixed number of sequences, with the programs already built. The seeds are fixed, so that a failure
/// points to the change under test.
pub(crate) fn run_briefly() -> Result<()> {
    let on_raft = Options {
        // The same sequences on every machine.
        minutes: 20.0,
        seed: Some(1),
        steps: 500,
        sequences: Some(12),
        keep_going: false,
        official: None,
        server: None,
        postgres: false,
        faults: false,
    };
    run(&on_raft)?;
    run(&Options { postgres: true, faults: true, sequences: Some(2), ..on_raft })
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let official = options.official.clone().map_or_else(official::current, Ok)?.join("etcd");
    let ours = build::server_or(&options.server, build::debug)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let database = options.postgres.then(start_postgres).transpose()?;
    let database = database.map(|postgres| Database::new(postgres, options.faults));
    runtime.block_on(compare(
        options,
        Programs { official: &official, ours: &ours, database: database.as_ref() },
    ))
}

async fn compare(options: &Options, programs: Programs<'_>) -> Result<()> {
    let end = Instant::now() + Duration::from_secs_f64(options.minutes * 60.0);
    let first = options.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    println!("first seed: {first}");
    let mut seed = first;
    let mut taken = 0;
    let mut failed = Vec::new();
    while Instant::now() < end && options.sequences.is_none_or(|most| seed - first < most) {
        let steps = Generator::new(seed).steps(options.steps)?;
        let pair = Pair::start(programs).await?;
        match pair.run(&steps).await {
            Ok(None) => {}
            Ok(Some(difference)) if options.keep_going => {
                show(&difference);
                println!("seed {seed} shows the difference above");
                failed.push(seed);
            }
            Ok(Some(difference)) => {
                println!("seed {seed} shows a difference; looking for a shorter sequence");
                show(&shrink::shrink(programs, steps, difference).await?);
                bail!("the servers differ: --seed {seed}");
            }
            Err(error) if options.keep_going => {
                println!("seed {seed} failed: {error:#}");
                failed.push(seed);
            }
            Err(error) => return Err(error).with_context(|| format!("--seed {seed}")),
        }
        taken += steps.len();
        seed += 1;
    }
    programs.database.inspect(|database| database.report());
    ensure!(failed.is_empty(), "of {} sequences, those of these seeds failed: {failed:?}", seed - first);
    println!("{taken} steps in {} sequences: no difference", seed - first);
    Ok(())
}

fn show(difference: &Difference) {
    let Difference { sent, official, ours } = difference;
    for step in sent {
        println!("  {step}");
    }
    println!("official  {official}");
    println!("ours      {ours}");
}

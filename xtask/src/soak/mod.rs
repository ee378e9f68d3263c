//! `cargo xtask soak`: one member at full load for minutes, with TLS and users.
//!
//! No request may fail, memory must be stable after a warm-up, and at the end the member's metrics must match the
//! requests and events exactly.

mod container;
mod load;
mod verdict;

use crate::{build, cuts, differential, life, secured::Secured};
use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use load::Sent;
use oxetcd_testkit::{Scrape, usage};
use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

/// The interval between memory samples.
const LOOK_EVERY: Duration = Duration::from_secs(5);

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    long_form: Option<LongForm>,
    /// Duration.
    #[arg(long, default_value_t = 10.0)]
    minutes: f64,
    /// Warm-up time after which memory must be stable; at most half of the duration.
    #[arg(long, default_value_t = 2.0)]
    settle_minutes: f64,
    /// Number of clients, each with one request in flight.
    #[arg(long, default_value_t = 64)]
    clients: usize,
    /// The program to start; ours, built for release, by default.
    #[arg(long)]
    server: Option<PathBuf>,
}

/// Long forms of the tests that CI runs briefly.
#[derive(Subcommand)]
enum LongForm {
    /// Add, remove, wipe, clone, move and kill members under load, also beside official ones.
    Life(life::Options),
    /// Run routine operations on a cluster whose data exceed its containers' memory limit, and check its memory use.
    Container(container::Options),
    /// Send random requests to the official server and to ours.
    Differential(differential::Options),
    /// The same as `cargo xtask cuts`.
    Cuts(cuts::Options),
}

pub(crate) fn run(options: &Options) -> Result<()> {
    match &options.long_form {
        Some(LongForm::Life(options)) => life::run(options),
        Some(LongForm::Differential(options)) => differential::run(options),
        Some(LongForm::Cuts(options)) => cuts::run(options),
        Some(LongForm::Container(options)) => container::run(options),
        None => full_load(options),
    }
}

fn full_load(options: &Options) -> Result<()> {
    let program = match &options.server {
        Some(program) => program.clone(),
        None => build::release()?.join("etcd"),
    };
    // Compactions keep the history short; the quota is too large to matter.
    let server = Secured::start(&program, &["--quota-backend-bytes=8589934592"])?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let report = runtime.block_on(soak(options, &server));
    let failures = match report {
        Ok(failures) => failures,
        Err(error) => vec![format!("{error:#}")],
    };
    if failures.is_empty() {
        println!("no errors, stable memory and exact counters");
        return Ok(());
    }
    eprintln!("the server's log ends with:\n{}", server.log_tail());
    bail!("{}", failures.join("\n"))
}

/// Runs the load for the requested time, and returns the failed checks.
async fn soak(options: &Options, server: &Secured) -> Result<Vec<String>> {
    let length = Duration::from_secs_f64(options.minutes * 60.0);
    let settled = Duration::from_secs_f64(options.settle_minutes * 60.0).min(length / 2);
    let users = load::prepare(server).await?;
    let before = Scrape::of(server.metrics())?;
    let (over, sent) = (CancellationToken::new(), Arc::new(Sent::default()));
    let running = load::start(users, options.clients, &over, &sent);
    let began = Instant::now();
    let mut memory = Vec::new();
    while began.elapsed() < length && sent.first_failure().is_none() {
        tokio::time::sleep(LOOK_EVERY.min(length)).await;
        let resident_kib = usage::resident_kib(server.pid()).context("the server has exited")?;
        let now = verdict::Memory { resident_kib, anonymous_kib: usage::anonymous_kib(server.pid())? };
        memory.push((began.elapsed(), now));
        println!(
            "{:>6.0} s  {:>7} KiB, {} anonymous  {}",
            began.elapsed().as_secs_f64(),
            now.resident_kib,
            now.anonymous_kib,
            sent.line()
        );
    }
    over.cancel();
    for task in running {
        task.await?;
    }
    let after = Scrape::of(server.metrics())?;
    let mut failures: Vec<String> = sent.first_failure().into_iter().collect();
    failures.extend(verdict::memory(&memory, settled));
    failures.extend(verdict::counts(&before, &after, &sent));
    Ok(failures)
}

//! `cargo xtask bench`: puts several servers under the same load, and prints their figures side by side.
//!
//! All benchmarks start their members with [`Target`], and print a [`Table`]. Closed-loop load comes from
//! [`drive`], and load at a fixed rate from [`crate::paced`]. CPU time and memory come from `/proc`, and
//! exclude the preparation.

mod chart;
mod data;
mod drive;
mod engines;
mod large;
mod load_tool;
mod page;
mod pods;
mod scenario;

pub(crate) use page::table::{Figure, Table};

use crate::{
    build, official, paths,
    target::{Source, Target},
};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use scenario::Scenario;
use std::{num::NonZeroUsize, path::PathBuf};

#[derive(Subcommand)]
enum Kind {
    /// Compare the storage engines and etcd on Kubernetes objects, and write the figures into
    /// docs/performance.md.
    Engines(engines::Options),
    /// Time restarts, a compaction and a new member on a large store, beside the official etcd.
    Large(large::Options),
    /// Draw the charts of docs/performance.md from their tables.
    Chart,
}

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    kind: Option<Kind>,
    /// A server to measure; may be given several times. By default, the current official release and ours.
    #[arg(long, value_name = "NAME=PROGRAM")]
    server: Vec<String>,
    /// An extra flag for a server; may be given several times.
    #[arg(long, value_name = "NAME=FLAG", allow_hyphen_values = true)]
    server_arg: Vec<String>,
    /// Scenarios to run, comma-separated, such as put-1000; all by default. An unknown name lists them.
    #[arg(long, value_delimiter = ',', value_parser = Scenario::named)]
    scenario: Vec<Scenario>,
    /// Number of rounds; each starts every server once.
    #[arg(long, default_value_t = 1)]
    rounds: usize,
    /// Multiplies the number of requests of each scenario.
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Members of each cluster. Clients call the leader.
    #[arg(long, default_value = "1", conflicts_with = "page")]
    members: NonZeroUsize,
    /// Threads of the load generator.
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Directory for the servers' data; the temporary directory by default.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Measure all tables of this page, and rewrite them and its chart.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "docs/performance.md")]
    #[arg(conflicts_with = "scenario")]
    page: Option<PathBuf>,
    /// Instead of the scenarios: measures puts with this program, which is etcd's `tools/benchmark`.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["scenario", "page", "pods"])]
    load_tool: Option<PathBuf>,
    /// Our server, instead of building it with the `dist` profile.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "server")]
    ours: Option<PathBuf>,
    /// Do not rebuild the load generator with optimisation. It then limits the rates, so only use this to try
    /// the task.
    #[arg(long)]
    unoptimised: bool,
    #[command(flatten)]
    pods: pods::Options,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    match &options.kind {
        Some(Kind::Engines(options)) => engines::run(options),
        Some(Kind::Large(options)) => large::run(options),
        Some(Kind::Chart) => chart::run(),
        None => run_load(options),
    }
}

fn run_load(options: &Options) -> Result<()> {
    ensure!(options.scale > 0.0 && options.scale.is_finite(), "--scale must be a positive number");
    if cfg!(debug_assertions) && !options.unoptimised {
        return build::run_optimised();
    }
    let sources = sources(options)?;
    if let Some(gigabytes) = options.pods.gigabytes {
        return pods::print(&sources, options, gigabytes);
    }
    if let Some(program) = &options.load_tool {
        return load_tool::print(program, &sources, options);
    }
    if let Some(path) = &options.page {
        let path = paths::root().join(path);
        page::write(&path, &sources, options)?;
        return chart::PERFORMANCE.write(&path);
    }
    let scenarios = if options.scenario.is_empty() { &scenario::all() } else { &options.scenario };
    let figures =
        [Figure::Rate, Figure::P99, Figure::Cpu, Figure::Memory, Figure::GreedyRate, Figure::Failed];
    let table = Table::measure("Load", &sources, options.rounds, |source, record| {
        let target = Target::cluster(source, options.dir.as_deref(), options.members.get())?;
        page::measure(&target, scenarios, &figures, options, record)
    })?;
    print!("{table}");
    Ok(())
}

/// The servers that were named, or else the official one and ours.
fn sources(options: &Options) -> Result<Vec<Source>> {
    let mut sources = Vec::new();
    for named in &options.server {
        let (name, program) = named.split_once('=').context("--server expects NAME=PROGRAM")?;
        sources.push(Source::program(name, program));
    }
    if sources.is_empty() {
        sources = usual_sources(options)?;
    }
    for named in &options.server_arg {
        let (name, flag) = named.split_once('=').context("--server-arg expects NAME=FLAG")?;
        let source = sources.iter_mut().find(|source| source.name == name);
        source.with_context(|| format!("no server is named {name}"))?.extra.push(flag.to_owned());
    }
    Ok(sources)
}

fn usual_sources(options: &Options) -> Result<Vec<Source>> {
    if options.pods.gigabytes.is_some() {
        return options.pods.usual_sources(options.ours.as_deref());
    }
    let ours = build::server_or(&options.ours, build::dist)?;
    Ok(vec![Source::official(official::CURRENT)?, Source::program("oxetcd", ours)])
}

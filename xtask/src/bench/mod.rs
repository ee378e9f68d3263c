//! `cargo xtask bench`: one load, several servers, side by side.
//!
//! Every round starts each server afresh, in turn (A B A B ...), so that a slowdown of the machine affects all alike.
//! The report shows medians over the rounds, with the first server as baseline. CPU time and memory come from `/proc`
//! and exclude the preparation.

pub(crate) mod archive;
pub(crate) mod chart;
mod drive;
pub(crate) mod engines;
pub(crate) mod large;
mod page;
mod pods;
mod report;
mod sample;
mod scenario;
mod threads;

use crate::{
    build, compat, official, paths,
    target::{Source, Target},
};
use anyhow::{Context, Result, bail};
use clap::Args;
use report::Report;
use scenario::Scenario;
use std::{num::NonZeroUsize, path::PathBuf};

#[derive(Args)]
pub(crate) struct Options {
    /// A server to start, as NAME=PROGRAM; may be given several times. Without any `--server` or `--endpoint`:
    /// the official release from PyPI, and ours.
    #[arg(long, value_name = "NAME=PROGRAM")]
    server: Vec<String>,
    /// A running server, as NAME=HOST:PORT or NAME=HOST:PORT,PID (with its process id its CPU time
    /// and memory are measured too). Its data grows.
    #[arg(long, value_name = "NAME=HOST:PORT[,PID]")]
    endpoint: Vec<String>,
    /// Extra flags for a server to start, as NAME=FLAG; may be given several times.
    #[arg(long, value_name = "NAME=FLAG", allow_hyphen_values = true)]
    server_arg: Vec<String>,
    /// Scenarios to run, comma-separated; all by default.
    #[arg(long, value_delimiter = ',')]
    scenario: Vec<Scenario>,
    /// Number of rounds; each starts every server once.
    #[arg(long, default_value_t = 1)]
    rounds: usize,
    /// Multiplies the number of requests of each scenario. Without a number: a table of keys, leases, watchers and
    /// connections at the usual size and at ten times that.
    #[arg(long)]
    scale: Option<Option<f64>>,
    /// Members of each cluster. Clients call the leader.
    #[arg(long, default_value = "1", conflicts_with_all = ["page", "endpoint"])]
    members: NonZeroUsize,
    /// Clients connect over TLS.
    #[arg(long, conflicts_with_all = ["page", "endpoint", "members"])]
    tls: bool,
    /// Also prints the CPU time per request of each member's threads.
    #[arg(long, conflicts_with = "page")]
    by_thread: bool,
    /// Threads of the load generator.
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Folder for the servers' data; a temporary folder by default.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Also writes the results to this file, tab-separated.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Measures the current official release and ours, and rewrites the tables and the chart of this page.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "docs/performance.md")]
    #[arg(conflicts_with_all = ["endpoint", "scenario", "out"])]
    page: Option<PathBuf>,
    /// Our server, instead of building it with the `dist` profile.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["server", "endpoint"])]
    ours: Option<PathBuf>,
    /// Does not rebuild the load generator with optimisation. It then limits the rates: for trying the task only.
    #[arg(long)]
    unoptimised: bool,
    #[command(flatten)]
    pods: pods::Options,
}

impl Options {
    fn scale(&self) -> f64 {
        self.scale.flatten().unwrap_or(1.0)
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    if cfg!(debug_assertions) && !options.unoptimised {
        return build::run_optimised();
    }
    let sources = sources(options)?;
    if let Some(gigabytes) = options.pods.gigabytes {
        return pods::print(&sources, options, gigabytes);
    }
    if options.scale == Some(None) {
        return page::growth::print(&sources, options);
    }
    let all = Scenario::all();
    let scenarios = if options.scenario.is_empty() { &all } else { &options.scenario };
    if !(options.scale() > 0.0 && options.scale().is_finite()) {
        bail!("--scale must be a positive number");
    }
    if let Some(path) = &options.page {
        let path = paths::root().join(path);
        page::write(&path, &sources, options)?;
        return chart::PERFORMANCE.write(&path);
    }
    let mut report = Report::new(sources.iter().map(|source| source.name.clone()).collect());
    for round in 1..=options.rounds.max(1) {
        for source in &sources {
            let target = match options.tls {
                true => Target::with_tls(source, options.dir.as_deref())?,
                false => Target::cluster(source, options.dir.as_deref(), options.members.get())?,
            };
            for scenario in scenarios {
                let before = options.by_thread.then(|| threads::Times::of(&target)).transpose()?;
                let sample = scenario
                    .run(&target, options.threads.max(1), options.scale())
                    .with_context(|| format!("{scenario} on {}{}", source.name, target.log_tail()))?;
                eprintln!("round {round}  {:<10} {scenario:<21} {sample}", source.name);
                if let Some(before) = before {
                    threads::Times::of(&target)?.print_since(&before, sample.requests);
                }
                report.add(&source.name, *scenario, sample);
            }
        }
    }
    print!("{report}");
    if let Some(path) = &options.out {
        std::fs::write(path, report.to_tsv()).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// The servers that were named, or the official one and ours.
fn sources(options: &Options) -> Result<Vec<Source>> {
    let mut sources = Vec::new();
    for named in &options.server {
        let (name, program) = named.split_once('=').context("--server expects NAME=PROGRAM")?;
        sources.push(Source::program(name, program));
    }
    for named in &options.endpoint {
        let (name, place) = named.split_once('=').context("--endpoint expects NAME=HOST:PORT")?;
        let (address, pid) = match place.split_once(',') {
            Some((address, pid)) => (address, Some(pid.parse().context("the process id is not a number")?)),
            None => (place, None),
        };
        sources.push(Source::endpoint(name, address, pid));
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
    let ours = match &options.ours {
        Some(program) => program.clone(),
        None => build::dist()?.join("etcd"),
    };
    if options.page.is_none() {
        let official = if options.scale == Some(None) {
            official::release(official::CURRENT)
        } else {
            compat::official()
        };
        return Ok(vec![
            Source::program("official", official?.join("etcd")),
            Source::program("oxetcd", ours),
        ]);
    }
    let theirs = official::release(official::CURRENT)?.join("etcd");
    Ok(vec![Source::program(&format!("etcd {}", official::CURRENT), theirs), Source::program("oxetcd", ours)])
}

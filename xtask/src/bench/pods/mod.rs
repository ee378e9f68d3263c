//! `cargo xtask bench --pods GB`: a large Kubernetes cluster's pods with as much history, updated through
//! each [`Phase`].
//!
//! It prints the figures of each phase, and then the [`summary`] for the manual.
//!
//! A server's run ends at wrong data, at a member's exit, or at a phase's time limit. It keeps the figures
//! that it has reached, the other servers still run, and the task fails. Failed updates and lost leases are
//! only counted.

mod data;
mod phases;
mod summary;
mod traffic;

use super::page::table::Table;
use crate::{
    build, official,
    target::{Source, Target},
};
use anyhow::{Context, Result, ensure};
use clap::Args;
use phases::{Phase, Run, WatchAt};
use std::{path::Path, time::Duration};

const MIN_GIGABYTES: f64 = 0.01;

#[derive(Args)]
#[group(id = "pods_options")]
pub(super) struct Options {
    /// Instead of the scenarios: stores this many gigabytes of pods and as much history, and updates and
    /// watches them during maintenance. Each member needs up to five times as much disk.
    #[arg(id = "pods", long, value_name = "GB")]
    #[arg(conflicts_with_all = ["scenario", "scale", "page"])]
    pub(super) gigabytes: Option<f64>,
    /// What the pods consist of.
    #[arg(long, default_value = "text", requires = "pods")]
    values: data::Values,
    /// Updates of pods per second; 0 is unpaced.
    #[arg(long, default_value_t = 500, requires = "pods")]
    rate: u32,
    /// The phases between filling and verifying the pods, comma-separated, in any order.
    #[arg(long, value_delimiter = ',', requires = "pods")]
    #[arg(default_value = "history,steady,compact,list,snapshot,defrag,restart,join")]
    phases: Vec<Phase>,
    /// The member that serves the watch. The updates go to all voters in either case.
    #[arg(long, value_name = "MEMBER", default_value = "any", requires = "pods")]
    watch_at: WatchAt,
    /// The time limit of a phase; by default 120, and 120 more for each gigabyte and member.
    #[arg(long, value_name = "SECONDS", requires = "pods")]
    phase_seconds: Option<u32>,
    /// Our engines that store the pods beside etcd, comma-separated.
    #[arg(long, value_delimiter = ',', default_value = "bolt", requires = "pods", conflicts_with = "server")]
    engines: Vec<String>,
}

impl Options {
    /// The current official release, and ours on each engine.
    pub(super) fn usual_sources(&self, ours: Option<&Path>) -> Result<Vec<Source>> {
        let ours = match ours {
            Some(program) => program.to_owned(),
            None if self.engines.iter().any(|engine| engine == "rocksdb") => build::release_with_rocksdb()?,
            None => build::release()?.join("etcd"),
        };
        let theirs = official::release(official::CURRENT)?.join("etcd");
        let mut sources = vec![Source::program(&format!("etcd {}", official::CURRENT), theirs)];
        for engine in &self.engines {
            let mut source = Source::program(engine, &ours);
            source.extra.push(format!("--backend={engine}"));
            sources.push(source);
        }
        Ok(sources)
    }
}

pub(super) fn print(sources: &[Source], options: &super::Options, gigabytes: f64) -> Result<()> {
    ensure!(gigabytes >= MIN_GIGABYTES && gigabytes.is_finite(), "--pods must be at least {MIN_GIGABYTES}");
    let has_follower = options.members.get() > 1;
    ensure!(
        has_follower || options.pods.watch_at == WatchAt::Any,
        "--watch-at follower needs --members 2 or more"
    );
    let mut table = Table::new("Phase", sources.iter().map(|source| source.name.clone()).collect());
    let mut failures = Vec::new();
    for _ in 0..options.rounds.max(1) {
        for (column, source) in sources.iter().enumerate() {
            if let Err(error) = measure(source, options, gigabytes, &mut table, column) {
                eprintln!("{}: {error:#}", source.name);
                failures.push(format!("{}: {error}", source.name));
            }
        }
    }
    let heads: Vec<String> =
        sources.iter().map(|source| format!("{}, {gigabytes} GB", source.name)).collect();
    print!("{table}\n{}", summary::markdown(&table, &heads));
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

fn measure(
    source: &Source,
    options: &super::Options,
    gigabytes: f64,
    table: &mut Table,
    column: usize,
) -> Result<()> {
    let members = options.members.get();
    let own = &options.pods;
    let mut source = source.clone();
    // First, so that `--server-arg` overrides it.
    source.extra.insert(0, format!("--quota-backend-bytes={:.0}", (4.0 * gigabytes + 8.0) * 1e9));
    let target = Target::cluster(&source, options.dir.as_deref(), members)?;
    let limit_s = own.phase_seconds.map_or(120.0 + 120.0 * gigabytes * members as f64, f64::from);
    let limit = Duration::try_from_secs_f64(limit_s)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(options.threads.max(1))
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let pods = (gigabytes * 1e9) as usize / data::MEAN_BYTES;
        let mut run = Run::new(target, pods, own.values, own.rate, own.watch_at).await?;
        let mut done = Vec::new();
        for &phase in [Phase::Fill].iter().chain(&own.phases).chain(&[Phase::Verify]) {
            // A repeated phase gets a row of its own; the table would otherwise take it for another round.
            let row = match done.iter().filter(|earlier| **earlier == phase).count() {
                0 => format!("{phase:?}"),
                repeats => format!("{phase:?} {}", repeats + 1),
            };
            done.push(phase);
            let figures = tokio::time::timeout(limit, run.measure(phase)).await;
            let figures = figures.with_context(|| format!("{row} took over {limit_s:.0} s"))?;
            let mut line = format!("{:<12}{row:<10}", source.name);
            for (figure, value) in figures.with_context(|| format!("{row} failed"))? {
                table.add(&row, figure, column, value);
                line += &format!("  {}: {}", figure.label(), figure.format(value));
            }
            eprintln!("{line}");
        }
        Ok(())
    })
}

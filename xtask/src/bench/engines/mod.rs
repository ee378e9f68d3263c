//! `cargo xtask bench-engines`: the tables and the chart of docs/engines.md. etcd, and one member per engine, store pods.

mod cgroup;
mod measure;
mod pods;
mod report;

use super::{chart, page};
use crate::{build, official, target::Source};
use anyhow::{Context, Result, ensure};
use cgroup::Cgroup;
use clap::Args;
use measure::{Plan, measure};
use pods::Pods;
use report::{Report, Run};
use std::path::{Path, PathBuf};

/// The second load has this many times more data than memory.
const DATA_PER_MEMORY: usize = 10;

#[derive(Args)]
pub(crate) struct Options {
    /// The server; by default it is built for release, with RocksDB.
    #[arg(long, value_name = "PROGRAM")]
    ours: Option<PathBuf>,
    /// Engines to measure beside etcd, comma-separated.
    #[arg(long, value_delimiter = ',', default_value = "bolt,lmdb,sled,rocksdb,memory")]
    engines: Vec<String>,
    /// The number of pods in the first load, which has no memory limit.
    #[arg(long, default_value_t = 50_000)]
    pods: usize,
    /// Runs of the first load; its table has the medians.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The memory limit of the second load, which stores ten times as much and needs root; 0 leaves it out.
    #[arg(long, default_value_t = 256)]
    memory_mib: usize,
    /// Only print the tables, and leave docs/engines.md as it is.
    #[arg(long)]
    print: bool,
    /// Do not rebuild the load generator for release.
    #[arg(long)]
    unoptimised: bool,
}

/// A column of the tables.
struct Candidate {
    name: String,
    program: PathBuf,
    flag: Option<String>,
}

impl Candidate {
    /// `program` is the server, or a script that starts it.
    fn source(&self, program: &Path) -> Source {
        let mut source = Source::program(&self.name, program);
        source.extra.extend(self.flag.clone());
        source
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(options.rounds > 0 && options.pods > 0, "--rounds and --pods must be at least 1");
    ensure!(options.memory_mib > 0 || options.print, "the page needs both loads: add --print");
    if options.memory_mib > 0 {
        Cgroup::new(options.memory_mib << 20)
            .context("cannot limit memory: run as root, or with --memory-mib 0 --print")?;
    }
    if cfg!(debug_assertions) && !options.unoptimised {
        return build::run_optimised();
    }
    let candidates = candidates(options)?;
    let conditions = page::conditions(options.rounds)?;
    let within = within_memory(&candidates, options)?.to_string();
    println!("{within}");
    if options.memory_mib == 0 {
        return Ok(());
    }
    let beyond = beyond_memory(&candidates, options.memory_mib << 20)?.to_string();
    println!("{beyond}");
    if options.print {
        return Ok(());
    }
    let path = chart::ENGINES.page();
    for (marker, text) in [("conditions", conditions), ("Within memory", within), ("Beyond memory", beyond)] {
        page::replace(&path, marker, &text)?;
    }
    chart::ENGINES.write(&path)
}

fn candidates(options: &Options) -> Result<Vec<Candidate>> {
    let ours = options.ours.clone().map_or_else(build::release_with_rocksdb, Ok)?;
    let etcd = Candidate {
        name: format!("etcd {}", official::CURRENT),
        program: official::release(official::CURRENT)?.join("etcd"),
        flag: None,
    };
    let on = |engine: &String| Candidate {
        name: engine.clone(),
        program: ours.clone(),
        flag: Some(format!("--backend={engine}")),
    };
    Ok([etcd].into_iter().chain(options.engines.iter().map(on)).collect())
}

fn within_memory(candidates: &[Candidate], options: &Options) -> Result<Report> {
    let pods = Pods::new(options.pods)?;
    let plan = Plan { versions: 3, gets: options.pods, lists: 3 * pods.namespaces() };
    let mut report = Report::default();
    for _ in 0..options.rounds {
        for candidate in candidates {
            let mut run = Run::default();
            measure(&candidate.source(&candidate.program), &pods, plan, &mut run)
                .with_context(|| format!("on {}", candidate.name))?;
            report.add(&candidate.name, run);
        }
    }
    Ok(report)
}

/// Here a server that is killed, or fails a request, is a result. It keeps the figures that it has reached.
fn beyond_memory(candidates: &[Candidate], memory_bytes: usize) -> Result<Report> {
    let pods = Pods::filling(DATA_PER_MEMORY * memory_bytes);
    let plan = Plan { versions: 1, gets: 20_000, lists: 100 };
    let mut report = Report::default();
    for candidate in candidates {
        let (cgroup, mut run) = (Cgroup::new(memory_bytes)?, Run::default());
        let source = candidate.source(&cgroup.launcher(&candidate.program)?);
        if let Err(error) = measure(&source, &pods, plan, &mut run) {
            eprintln!("{}: {error:#}", candidate.name);
            run.failure = Some(if cgroup.has_killed()? { "killed" } else { "failed" });
        }
        report.add(&candidate.name, run);
    }
    Ok(report)
}

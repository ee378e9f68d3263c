//! `cargo xtask bench engines`: the tables and the chart of docs/performance.md. etcd, and one member per engine,
//! store pods.

mod cgroup;
mod measure;
mod pods;

use super::{Figure, Table, chart, page};
use crate::{build, official, target::Source};
use anyhow::{Context, Result, ensure};
use cgroup::Cgroup;
use clap::Args;
use measure::{Plan, ROWS, measure};
use pods::Pods;
use std::path::PathBuf;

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
    /// Only print the tables, and leave docs/performance.md as it is.
    #[arg(long)]
    print: bool,
    /// Do not rebuild the load generator for release.
    #[arg(long)]
    unoptimised: bool,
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
    let sources = sources(options)?;
    let conditions = page::conditions(options.rounds)?;
    let within = within_memory(&sources, options)?.to_string();
    println!("{within}");
    if options.memory_mib == 0 {
        return Ok(());
    }
    let beyond = beyond_memory(&sources, options.memory_mib << 20)?.to_string();
    println!("{beyond}");
    if options.print {
        return Ok(());
    }
    let path = chart::page();
    for (marker, text) in
        [("engine conditions", conditions), ("Within memory", within), ("Beyond memory", beyond)]
    {
        page::replace(&path, marker, &text)?;
    }
    chart::ENGINES.write(&path)
}

fn sources(options: &Options) -> Result<Vec<Source>> {
    let ours = options.ours.clone().map_or_else(build::release_with_rocksdb, Ok)?;
    let mut sources = vec![Source::official(official::CURRENT)?];
    for engine in &options.engines {
        let mut source = Source::program(engine, &ours);
        source.extra.push(format!("--backend={engine}"));
        sources.push(source);
    }
    Ok(sources)
}

fn within_memory(sources: &[Source], options: &Options) -> Result<Table> {
    let pods = Pods::new(options.pods)?;
    let plan = Plan { versions: 3, gets: options.pods, lists: 3 * pods.namespaces() };
    Table::measure("Figure", sources, options.rounds, |source, record| {
        let mut values = Vec::new();
        measure(source, &pods, plan, &mut values)?;
        for (row, value) in ROWS.iter().zip(values) {
            record(row, Figure::Plain, value);
        }
        Ok(())
    })
}

/// Here a server that is killed, or fails a request, is a result. It keeps the figures that it has reached.
fn beyond_memory(sources: &[Source], memory_bytes: usize) -> Result<Table> {
    let pods = Pods::filling(DATA_PER_MEMORY * memory_bytes);
    let plan = Plan { versions: 1, gets: 20_000, lists: 100 };
    let mut table = Table::of("Figure", sources);
    for (column, source) in sources.iter().enumerate() {
        let cgroup = Cgroup::new(memory_bytes)?;
        let mut limited = source.clone();
        limited.program = cgroup.launcher(&source.program)?;
        let mut values = Vec::new();
        let outcome = measure(&limited, &pods, plan, &mut values);
        eprintln!("{}: {values:.2?}", source.name);
        for (row, value) in ROWS.iter().zip(&values) {
            table.add(row, Figure::Plain, column, *value);
        }
        if let Err(error) = outcome {
            eprintln!("{}: {error:#}", source.name);
            let cause = if cgroup.has_killed()? { "killed" } else { "failed" };
            table.set_text(ROWS[values.len()], column, cause.to_owned());
        }
    }
    Ok(table)
}
